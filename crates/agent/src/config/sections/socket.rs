use tidings_settings::{List, OrOff, Text, section};

section! {
    /// Unix sockets at which programs on this machine publish events, without an address or a
    /// token: see `docs/guides/events-socket.md`.
    #[section(socket)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct SocketConfig {
        /// Paths of the sockets. By default, the path is `/run/tidings/events.sock`. An agent with another
        /// `node.data_dir` than the default uses `events.sock` in that directory instead. If the agent cannot create
        /// this socket, it logs a warning and starts without it. `off` as the only entry disables the sockets. If no
        /// path is set, `tidings agent --dev` at the default HTTP address also listens at `/run/tidings/events.sock`,
        /// or else at `$XDG_RUNTIME_DIR/tidings/events.sock`, or else at `/tmp/tidings-UID/events.sock`. Programs for
        /// Gluster's original design need `/var/run/gluster/events.sock`.
        #[setting(PATHS, flag("--socket"))]
        paths: Vec<String> = Vec::new(),
        /// Group whose members may publish events at the sockets, by name or number. Apart from
        /// them, only root and the agent's own user may. Under systemd, add the group to the unit
        /// with `SupplementaryGroups=GROUP`.
        #[setting(OrOff(Text))]
        group: Option<String> = None,
    }
}

const PATHS: List = List {
    what: "paths",
    example: "/run/tidings/events.sock",
    is_valid: |text| !text.is_empty(),
};
