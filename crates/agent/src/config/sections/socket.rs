use tidings_settings::{List, OrOff, Section, Setting, Text};

/// `[socket]`: Unix sockets at which programs on this machine publish events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SocketConfig {
    /// Paths of the sockets. Empty: the default socket, if it can be created. `off` alone: none.
    pub paths: Vec<String>,
    /// Group whose members may connect, by name or number.
    pub group: Option<String>,
}

type Field<T, F> = tidings_settings::Field<SocketConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "socket",
    description: "Unix sockets at which programs on this machine publish events, without an \
                  address or a token: see `docs/events-socket.md`.",
    instances: None,
    settings: &[
        Setting::new(
            "socket.paths",
            &Field::new(
                |c| &mut c.paths,
                List {
                    what: "paths",
                    example: "/run/tidings/events.sock",
                    is_valid: |text| !text.is_empty(),
                },
            ),
            "Paths of the sockets. If none is set, the path is `/run/tidings/events.sock`, or \
             `events.sock` in the data directory if that is not the default directory. If the \
             agent cannot create this socket, it logs a warning and starts without it. `off` as \
             the only entry disables the sockets.",
        )
        .flag("--socket"),
        Setting::new(
            "socket.group",
            &Field::new(|c| &mut c.group, OrOff(Text)),
            "Group whose members may publish events at the sockets, by name or number. Apart \
             from them, only root and the agent's own user may.",
        ),
    ],
};
