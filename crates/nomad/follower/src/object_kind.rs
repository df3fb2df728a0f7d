use tidings_source::Kind;

use crate::polling::checks::CHECKS_TOPIC;

/// A kind of objects that Nomad can list.
#[derive(Debug, PartialEq, Eq)]
pub struct ObjectKind {
    /// Topic of its events.
    pub topic: &'static str,
    /// Name of the object in an event's payload.
    pub payload_field: &'static str,
    /// Path of the list, with the parameter `type` if the path lists several kinds.
    pub list: (&'static str, Option<&'static str>),
    /// Path of a single object, before its key. `None` if the list contains everything that an event needs.
    pub object_path: Option<&'static str>,
    /// What it means if a list lacks an object.
    pub absence: Absence,
    /// Field with the key in a list.
    pub key_field: &'static str,
    /// `Type` of the event for a missed change.
    pub update_type: &'static str,
    /// `Type` of the event for a silent deletion. Nomad defines some of these types, but sends few of them.
    pub deletion_type: &'static str,
    /// Whether its objects belong to namespaces.
    pub is_namespaced: bool,
    /// Whether the complete list requires a management token. With other tokens, Nomad omits objects without an error,
    /// and they would appear to be deleted.
    pub needs_management_token: bool,
    /// Fields whose values become the event's filter keys. `Target.Job` is the field `Job` of the object in `Target`.
    pub filter_key_fields: &'static [&'static str],
    /// Whether Nomad's event stream has this topic. Otherwise, comparisons are its only source.
    pub is_streamed: bool,
    /// Whether the index of the list is at least that of each event of the topic, unless the cluster was recreated.
    pub has_rising_index: bool,
}

impl ObjectKind {
    /// The kind of a topic. `None` if the topic is unknown.
    pub(crate) fn of(topic: &str) -> Option<&'static ObjectKind> {
        let mut kinds = OBJECT_KINDS.iter().chain([&CHECKS_KIND]);
        kinds.find(|kind| kind.topic == topic)
    }
}

impl Kind for &'static ObjectKind {
    fn topic(&self) -> &str {
        self.topic
    }

    fn is_namespaced(&self) -> bool {
        self.is_namespaced
    }

    fn deletion_type(&self) -> &str {
        self.deletion_type
    }
}

/// What it means if a list lacks an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// The object was deleted: if the token may not read the list, Nomad responds with an error.
    Deleted,
    /// The object was deleted, or the token may not read it. If it was deleted, this path with the key has status 404.
    Unclear(&'static str),
    /// The object was deleted if the token is a management token. Otherwise, its deletion remains unknown, because
    /// reading it would return a secret.
    DeletedForManagement,
}

/// Path of the list of services. It contains only names; each name has a list of its own.
pub(crate) const SERVICES: &str = "/v1/services";
pub(crate) const SCALING_POLICIES: &str = "/v1/scaling/policies";
/// Topic of the events that Nomad stores when a job is scaled. Their key is that of the job.
pub(crate) const SCALING_EVENT: &str = "ScalingEvent";
/// Paths of configurations. The response is one object instead of a list.
pub(crate) const SCHEDULER_CONFIG: &str = "/v1/operator/scheduler/configuration";
pub(crate) const AUTOPILOT_CONFIG: &str = "/v1/operator/autopilot/configuration";

/// Common values of most kinds with namespaces.
const NAMESPACED: ObjectKind = ObjectKind {
    topic: "",
    payload_field: "",
    list: ("", None),
    object_path: None,
    key_field: "ID",
    update_type: "",
    deletion_type: "",
    absence: Absence::Deleted,
    is_namespaced: true,
    needs_management_token: false,
    filter_key_fields: &[],
    is_streamed: true,
    has_rising_index: true,
};
/// Common values of most kinds without namespaces.
const GLOBAL: ObjectKind = ObjectKind {
    is_namespaced: false,
    ..NAMESPACED
};
/// Common values of the kinds for access control.
const ACL: ObjectKind = ObjectKind {
    needs_management_token: true,
    ..GLOBAL
};

/// The results of an allocation's checks. Nomad has no list of them.
pub(crate) static CHECKS_KIND: ObjectKind = ObjectKind {
    topic: CHECKS_TOPIC,
    payload_field: CHECKS_TOPIC,
    deletion_type: "ChecksEnded",
    is_streamed: false,
    ..NAMESPACED
};

/// The kinds that are compared with the state.
///
/// Single objects that contain secrets are never read: tokens, authentication methods and variables.
pub static OBJECT_KINDS: [ObjectKind; 23] = [
    ObjectKind {
        topic: "Namespace",
        payload_field: "Namespace",
        list: ("/v1/namespaces", None),
        absence: Absence::Unclear("/v1/namespace/"),
        is_streamed: false,
        key_field: "Name",
        update_type: "NamespaceUpserted",
        deletion_type: "NamespaceDeleted",
        ..GLOBAL
    },
    ObjectKind {
        topic: "NodePool",
        payload_field: "NodePool",
        list: ("/v1/node/pools", None),
        absence: Absence::Unclear("/v1/node/pool/"),
        key_field: "Name",
        update_type: "NodePoolUpserted",
        deletion_type: "NodePoolDeleted",
        ..GLOBAL
    },
    ObjectKind {
        topic: "Node",
        payload_field: "Node",
        list: ("/v1/nodes", None),
        object_path: Some("/v1/node/"),
        update_type: "NodeRegistration",
        deletion_type: "NodeDeregistration",
        ..GLOBAL
    },
    ObjectKind {
        topic: "Job",
        payload_field: "Job",
        list: ("/v1/jobs", None),
        object_path: Some("/v1/job/"),
        update_type: "JobRegistered",
        deletion_type: "JobDeregistered",
        ..NAMESPACED
    },
    ObjectKind {
        topic: "Evaluation",
        payload_field: "Evaluation",
        list: ("/v1/evaluations", None),
        update_type: "EvaluationUpdated",
        deletion_type: "EvaluationDeleted",
        filter_key_fields: &["JobID", "DeploymentID"],
        ..NAMESPACED
    },
    ObjectKind {
        topic: "Deployment",
        payload_field: "Deployment",
        list: ("/v1/deployments", None),
        update_type: "DeploymentStatusUpdate",
        deletion_type: "DeploymentDeleted",
        filter_key_fields: &["JobID"],
        ..NAMESPACED
    },
    ObjectKind {
        topic: "Allocation",
        payload_field: "Allocation",
        list: ("/v1/allocations", None),
        object_path: Some("/v1/allocation/"),
        update_type: "AllocationUpdated",
        deletion_type: "AllocationDeleted",
        filter_key_fields: &["JobID", "DeploymentID", "NodeID"],
        ..NAMESPACED
    },
    ObjectKind {
        topic: "Service",
        payload_field: "Service",
        list: (SERVICES, None),
        update_type: "ServiceRegistration",
        deletion_type: "ServiceDeregistration",
        filter_key_fields: &["JobID", "ServiceName", "NodeID"],
        ..NAMESPACED
    },
    ObjectKind {
        topic: "HostVolume",
        payload_field: "Volume",
        list: ("/v1/volumes", Some("host")),
        object_path: Some("/v1/volume/host/"),
        absence: Absence::Unclear("/v1/volume/host/"),
        update_type: "HostVolumeRegistered",
        deletion_type: "HostVolumeDeleted",
        filter_key_fields: &["ID", "Name", "PluginID"],
        ..NAMESPACED
    },
    ObjectKind {
        topic: "CSIVolume",
        payload_field: "Volume",
        list: ("/v1/volumes", Some("csi")),
        object_path: Some("/v1/volume/csi/"),
        update_type: "CSIVolumeRegistered",
        deletion_type: "CSIVolumeDeregistered",
        filter_key_fields: &["ID", "Name", "PluginID"],
        ..NAMESPACED
    },
    ObjectKind {
        topic: "CSIPlugin",
        payload_field: "Plugin",
        list: ("/v1/plugins", Some("csi")),
        object_path: Some("/v1/plugin/csi/"),
        // Nomad does not update it when an allocation changes a plugin.
        has_rising_index: false,
        update_type: "CSIPluginUpserted",
        deletion_type: "CSIPluginDeleted",
        filter_key_fields: &["ID"],
        ..GLOBAL
    },
    ObjectKind {
        topic: "Variable",
        payload_field: "Metadata",
        list: ("/v1/vars", None),
        absence: Absence::DeletedForManagement,
        key_field: "Path",
        update_type: "VariableUpdated",
        deletion_type: "VariableUpdated",
        ..NAMESPACED
    },
    ObjectKind {
        topic: "ScalingPolicy",
        payload_field: "ScalingPolicy",
        list: (SCALING_POLICIES, None),
        object_path: Some("/v1/scaling/policy/"),
        update_type: "ScalingPolicyUpserted",
        deletion_type: "ScalingPolicyDeleted",
        filter_key_fields: &["Target.Job", "Target.Group"],
        is_streamed: false,
        ..NAMESPACED
    },
    ObjectKind {
        topic: SCALING_EVENT,
        payload_field: "ScalingEvent",
        list: (SCALING_POLICIES, None),
        object_path: Some("/v1/job/"),
        update_type: "ScalingEventRegistered",
        deletion_type: "ScalingEventDeleted",
        filter_key_fields: &["TaskGroup"],
        is_streamed: false,
        has_rising_index: false,
        ..NAMESPACED
    },
    ObjectKind {
        topic: "SchedulerConfig",
        payload_field: "SchedulerConfig",
        list: (SCHEDULER_CONFIG, None),
        update_type: "SchedulerConfigUpserted",
        deletion_type: "SchedulerConfigDeleted",
        is_streamed: false,
        ..GLOBAL
    },
    ObjectKind {
        topic: "AutopilotConfig",
        payload_field: "AutopilotConfig",
        list: (AUTOPILOT_CONFIG, None),
        update_type: "AutopilotConfigUpserted",
        deletion_type: "AutopilotConfigDeleted",
        is_streamed: false,
        has_rising_index: false,
        ..GLOBAL
    },
    // Only Nomad Enterprise has the next two.
    ObjectKind {
        // GlusterFS's events about quotas have the topic `Quota`.
        topic: "QuotaSpec",
        payload_field: "QuotaSpec",
        list: ("/v1/quotas", None),
        absence: Absence::Unclear("/v1/quota/"),
        key_field: "Name",
        update_type: "QuotaSpecUpserted",
        deletion_type: "QuotaSpecDeleted",
        is_streamed: false,
        has_rising_index: false,
        ..GLOBAL
    },
    ObjectKind {
        topic: "SentinelPolicy",
        payload_field: "SentinelPolicy",
        list: ("/v1/sentinel/policies", None),
        object_path: Some("/v1/sentinel/policy/"),
        absence: Absence::Unclear("/v1/sentinel/policy/"),
        key_field: "Name",
        update_type: "SentinelPolicyUpserted",
        deletion_type: "SentinelPolicyDeleted",
        is_streamed: false,
        has_rising_index: false,
        ..GLOBAL
    },
    ObjectKind {
        topic: "ACLToken",
        payload_field: "ACLToken",
        list: ("/v1/acl/tokens", None),
        key_field: "AccessorID",
        update_type: "ACLTokenUpserted",
        deletion_type: "ACLTokenDeleted",
        ..ACL
    },
    ObjectKind {
        topic: "ACLPolicy",
        payload_field: "ACLPolicy",
        list: ("/v1/acl/policies", None),
        object_path: Some("/v1/acl/policy/"),
        key_field: "Name",
        update_type: "ACLPolicyUpserted",
        deletion_type: "ACLPolicyDeleted",
        ..ACL
    },
    ObjectKind {
        topic: "ACLRole",
        payload_field: "ACLRole",
        list: ("/v1/acl/roles", None),
        update_type: "ACLRoleUpserted",
        deletion_type: "ACLRoleDeleted",
        filter_key_fields: &["Name"],
        ..ACL
    },
    ObjectKind {
        topic: "ACLAuthMethod",
        payload_field: "AuthMethod",
        list: ("/v1/acl/auth-methods", None),
        key_field: "Name",
        update_type: "ACLAuthMethodUpserted",
        deletion_type: "ACLAuthMethodDeleted",
        ..ACL
    },
    ObjectKind {
        topic: "ACLBindingRule",
        payload_field: "ACLBindingRule",
        list: ("/v1/acl/binding-rules", None),
        object_path: Some("/v1/acl/binding-rule/"),
        update_type: "ACLBindingRuleUpserted",
        deletion_type: "ACLBindingRuleDeleted",
        filter_key_fields: &["AuthMethod"],
        ..ACL
    },
];
