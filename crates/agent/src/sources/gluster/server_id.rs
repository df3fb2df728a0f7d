use std::fs;
use std::path::PathBuf;
use std::sync::OnceLock;

/// The UUID of this machine's Gluster server, which identifies the source of its events.
#[derive(Debug)]
pub(crate) struct GlusterServerId {
    info_file: Option<PathBuf>,
    id: OnceLock<String>,
}

impl GlusterServerId {
    /// Creates an id that is read from Gluster's `glusterd.info`.
    pub(crate) fn new(info_file: Option<PathBuf>) -> GlusterServerId {
        GlusterServerId {
            info_file,
            id: OnceLock::new(),
        }
    }

    /// The UUID. Empty while the file does not contain one.
    pub(crate) fn id(&self) -> &str {
        if let Some(id) = self.id.get() {
            return id;
        }
        // Gluster writes the UUID when its server starts for the first time, so try again on each call.
        let info = self.info_file.as_ref().map(fs::read_to_string);
        let info = info.and_then(Result::ok).unwrap_or_default();
        match info.lines().find_map(|line| line.strip_prefix("UUID=")) {
            Some(id) => self.id.get_or_init(|| id.trim().to_owned()),
            None => "",
        }
    }
}
