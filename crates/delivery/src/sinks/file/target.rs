use std::path::PathBuf;

use percent_encoding::percent_decode_str;

use crate::webhook::{Webhook, WebhookError};

const ROTATE_MIB: &str = "rotate-mib";
const KEEP: &str = "keep";
const SYNC: &str = "sync";
/// Names of the options.
pub(crate) const OPTIONS: &[&str] = &[ROTATE_MIB, KEEP, SYNC];

/// Default size limit of a file, in MiB.
const ROTATE_MIB_DEFAULT: u64 = 100;
/// Default number of rotated files.
const KEEP_DEFAULT: usize = 10;

/// `file:/path/to/events.ndjson`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub path: PathBuf,
    /// Size limit of the file, in bytes. A write that would exceed it rotates the file first.
    pub bytes_max: u64,
    /// Number of rotated files to keep.
    pub keep: usize,
    /// Whether events are flushed to the disk before they are acknowledged.
    pub syncs: bool,
}

impl Target {
    pub fn of(webhook: &Webhook) -> Result<Target, WebhookError> {
        let text = webhook.url.strip_prefix("file:").unwrap_or_default();
        // `file:///path` is allowed as well.
        let text = text.strip_prefix("//").unwrap_or(text);
        let path = percent_decode_str(text).decode_utf8();
        let path =
            PathBuf::from(&*path.map_err(|_| WebhookError::options("the path is not UTF-8"))?);
        if !path.is_absolute() || path.file_name().is_none() {
            let sentence =
                "use the absolute path of the file, as in file:/var/log/tidings/events.ndjson";
            return Err(WebhookError::options(sentence));
        }
        let number = |name: &str, default: u64, max: u64| {
            let given = webhook.options.get(name);
            let number = given.map_or(Ok(default), |text| text.parse());
            let number = number.ok().filter(|number| (1..=max).contains(number));
            let sentence = || format!("the option {name} must be a number from 1 to {max}");
            number.ok_or_else(|| WebhookError::Options(sentence()))
        };
        Ok(Target {
            path,
            bytes_max: number(ROTATE_MIB, ROTATE_MIB_DEFAULT, 1 << 20)? << 20,
            keep: number(KEEP, KEEP_DEFAULT as u64, 10_000)? as usize,
            syncs: webhook
                .choice(SYNC, &[("always", true), ("never", false)])?
                .unwrap_or(true),
        })
    }
}
