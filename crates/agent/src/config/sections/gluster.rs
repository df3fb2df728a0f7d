use std::net::SocketAddr;
use std::path::PathBuf;

use tidings_settings::{File, GIB, List, MIB, OrOff, Section, Setting, Size};

/// `[gluster]`: events of Gluster's daemons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlusterConfig {
    /// `IP:PORT` at which the agent receives the events. Empty: nowhere.
    pub udp: Vec<String>,
    /// Networks whose datagrams are accepted in addition to those of this machine.
    pub udp_from: Vec<String>,
    /// File with the UUID of this machine's Gluster server.
    pub info_file: Option<PathBuf>,
    /// Memory for events that are not stored yet.
    pub waiting_bytes: usize,
}

// glusterfs: glusterd-store.h GLUSTERD_INFO_FILE
const INFO_FILE: &str = "/var/lib/glusterd/glusterd.info";

impl Default for GlusterConfig {
    fn default() -> GlusterConfig {
        GlusterConfig {
            udp: Vec::new(),
            udp_from: Vec::new(),
            info_file: Some(PathBuf::from(INFO_FILE)),
            waiting_bytes: 64 << 20,
        }
    }
}

type Field<T, F> = tidings_settings::Field<GlusterConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "gluster",
    description: "Receives the events of Gluster's daemons, in place of `glustereventsd`: see \
                  `docs/gluster.md`.",
    instances: None,
    settings: &[
        Setting::new(
            "gluster.udp",
            &Field::new(
                |c| &mut c.udp,
                List {
                    what: "IP addresses with ports",
                    example: "0.0.0.0:55555",
                    is_valid: |text| text.parse::<SocketAddr>().is_ok(),
                },
            ),
            "UDP addresses at which the agent receives events from Gluster's daemons. The \
             daemons send to port 55555, and before Gluster 9.6 to port 24009. Without an \
             address, the agent receives no events.",
        )
        .flag("--gluster-udp"),
        Setting::new(
            "gluster.udp_from",
            &Field::new(
                |c| &mut c.udp_from,
                List {
                    what: "IP addresses and networks",
                    example: "10.0.0.0/8",
                    is_valid: |text| tidings_gluster::AllowedSenders::parse([text]).is_some(),
                },
            ),
            "Addresses and networks that may send events to `gluster.udp`, in addition to this \
             machine and the other Gluster servers that the agent knows. Clients that mount a \
             volume on other machines need an entry. Datagrams from elsewhere are dropped and \
             counted.",
        ),
        Setting::new(
            "gluster.info_file",
            &Field::new(|c| &mut c.info_file, OrOff(File)),
            "File in which this machine's Gluster server stores its UUID. The server's events \
             carry this UUID. The folder `peers` beside it names the other Gluster servers.",
        ),
        Setting::new(
            "gluster.waiting_bytes",
            &Field::new(|c| &mut c.waiting_bytes, Size(MIB..=16 * GIB)),
            "Memory for events that cannot be stored at the moment, because there is no leader \
             or the spool is full. When it is full, further events wait in the buffers of the \
             sockets; when these are full too, events are lost.",
        ),
    ],
};
