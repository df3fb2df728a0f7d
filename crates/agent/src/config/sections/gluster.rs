use std::net::SocketAddr;
use std::path::PathBuf;

use tidings_settings::{File, GIB, List, MIB, OrOff, Size, section};

section! {
    /// Receives the events of Gluster's daemons, in place of `glustereventsd`: see
    /// `docs/guides/gluster.md`.
    #[section(gluster)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct GlusterConfig {
        /// UDP addresses at which the agent receives events from Gluster's daemons. The daemons send to port 55555, and
        /// before Gluster 9.6 to port 24009. Without an address, the agent receives no events. List both an IPv4 and an
        /// IPv6 address: the `gluster` command sends to `::1`, while bricks and clients send to the address under which
        /// they know the server. The agent does not start if an address is in use. If the machine has no IPv6, it only
        /// logs a warning.
        #[setting(ADDRESSES, flag("--gluster-udp"))]
        udp: Vec<String> = Vec::new(),
        /// Addresses and networks that may send events to `gluster.udp`, in addition to this machine and the other
        /// Gluster servers that the agent knows. Add the machines that mount a volume, and any Gluster server that
        /// sends from another address than the one under which Gluster knows it. Datagrams from elsewhere are dropped
        /// and counted.
        #[setting(NETWORKS)]
        udp_from: Vec<String> = Vec::new(),
        /// File in which this machine's Gluster server stores its UUID. The server's events carry
        /// this UUID. The folder `peers` beside it names the other Gluster servers.
        #[setting(OrOff(File))]
        info_file: Option<PathBuf> = Some(PathBuf::from(INFO_FILE)),
        /// Memory for events that cannot be stored at the moment, because there is no leader or the
        /// spool is full. When it is full, further events wait in the buffers of the sockets; when
        /// these are full too, events are lost.
        #[setting(Size(MIB..=16 * GIB))]
        waiting_bytes: usize = 64 << 20,
    }
}

const ADDRESSES: List = List {
    what: "IP addresses with ports",
    example: "0.0.0.0:55555",
    is_valid: |text| text.parse::<SocketAddr>().is_ok(),
};

const NETWORKS: List = List {
    what: "IP addresses and networks",
    example: "10.0.0.0/8",
    is_valid: |text| tidings_gluster::AllowedSenders::parse([text]).is_some(),
};

// glusterfs: glusterd-store.h GLUSTERD_INFO_FILE
const INFO_FILE: &str = "/var/lib/glusterd/glusterd.info";
