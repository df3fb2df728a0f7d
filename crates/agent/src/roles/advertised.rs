/// The addresses that an agent advertises to other agents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AdvertisedAddresses {
    /// Address for other servers. `None` unless the agent is a server of a cluster.
    pub(crate) peer: Option<String>,
    /// Address of the HTTP API. Empty if other machines cannot reach it.
    pub(crate) http: String,
}
