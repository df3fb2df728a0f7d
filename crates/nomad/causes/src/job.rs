//! What a version of a job provides and needs.

use serde_json::Value;
use tidings_cause_rules::{Address, Json, ObjectId, Record, find_addresses};

pub(crate) const JOB: &str = "Job";
pub(crate) const ALLOCATION: &str = "Allocation";
pub(crate) const CHECKS: &str = "AllocationChecks";
pub(crate) const NODE: &str = "Node";
pub(crate) const VARIABLE: &str = "Variable";
pub(crate) const HOST_VOLUME: &str = "HostVolume";
pub(crate) const CSI_VOLUME: &str = "CSIVolume";

/// The key of `meta` in which users name further dependencies.
const DEPENDS_ON: &str = "tidings_depends_on";
/// The functions of templates that look up a service.
const SERVICE_FUNCTIONS: [&str; 3] = ["nomadService", "service", "connect"];

/// What Nomad appends to the ID of a job for each of its runs.
const RUN_MARKS: [&str; 2] = ["/periodic-", "/dispatch-"];

/// For a run of a periodic or parameterized job, that job.
pub(crate) fn parent_of(mut id: ObjectId) -> ObjectId {
    let mark = RUN_MARKS.iter().find_map(|it| id.key.find(it));
    id.key.truncate(mark.unwrap_or(id.key.len()));
    id
}

pub(crate) fn job(record: &Record) -> &Value {
    &record.json()["Job"]
}

pub(crate) fn groups(record: &Record) -> &[Value] {
    job(record)["TaskGroups"].items()
}

pub(crate) fn tasks(record: &Record) -> impl Iterator<Item = &Value> {
    groups(record).iter().flat_map(|it| it["Tasks"].items())
}

fn services(record: &Record) -> impl Iterator<Item = &Value> {
    groups(record)
        .iter()
        .chain(tasks(record))
        .flat_map(|it| it["Services"].items())
}

/// The names of the services that it registers.
pub(crate) fn service_names(record: &Record) -> Vec<String> {
    services(record).map(|it| it["Name"].plain()).collect()
}

/// The services that it names in upstreams, templates, variables, arguments and `meta`.
pub(crate) fn addresses(record: &Record) -> Vec<Address> {
    let upstreams = services(record)
        .flat_map(|it| it["Connect"].all_named("DestinationName"))
        .map(Json::text);
    let declared = job(record)["Meta"][DEPENDS_ON].text().split([',', ' ']);
    let names = upstreams.chain(declared).chain(
        SERVICE_FUNCTIONS
            .into_iter()
            .flat_map(|it| template_arguments(record, it)),
    );
    // A query of Consul can have a tag before the name, and a datacenter or a filter after it.
    let names = names
        .filter_map(|it| it.split(['@', '|', '~']).next()?.rsplit(['.', '/']).next())
        .filter(|it| !it.is_empty());
    let mut found: Vec<_> = names
        .map(|it| Address {
            host: it.to_owned(),
            port: None,
            place: String::new(),
        })
        .collect();
    for task in tasks(record) {
        task["Env"]
            .members()
            .for_each(|(name, value)| find_addresses(name, value.text(), &mut found));
        let arguments: Vec<_> = task["Config"]["args"]
            .items()
            .iter()
            .map(Json::text)
            .collect();
        find_addresses("args", &arguments.join(" "), &mut found);
        task["Templates"]
            .items()
            .iter()
            .for_each(|it| find_addresses("", it["EmbeddedTmpl"].text(), &mut found));
    }
    found
}

/// The first quoted argument of each call of a function in its templates.
pub(crate) fn template_arguments<'a>(
    record: &'a Record,
    function: &'a str,
) -> impl Iterator<Item = &'a str> {
    let templates = tasks(record)
        .flat_map(|it| it["Templates"].items())
        .map(|it| it["EmbeddedTmpl"].text());
    let actions = templates
        .flat_map(|it| it.split("{{").skip(1))
        .filter_map(|it| it.split("}}").next());
    let calls = actions.filter(move |it| {
        it.split(['"', '`'])
            .next()
            .is_some_and(|it| it.split([' ', '(', '-']).any(|it| it == function))
    });
    calls.filter_map(|it| it.rsplit(['"', '`']).nth(1))
}

/// Each volume of its groups, with the paths at which tasks mount it.
pub(crate) fn volumes(record: &Record) -> Vec<(&Value, Vec<String>)> {
    let volumes = groups(record).iter().flat_map(|it| it["Volumes"].members());
    let paths = |name: &str| {
        let mounts = tasks(record)
            .flat_map(|it| it["VolumeMounts"].items())
            .filter(|it| it["Volume"] == name);
        mounts.map(|it| it["Destination"].plain()).collect()
    };
    volumes
        .map(|(name, volume)| (volume, paths(name)))
        .collect()
}

/// The host's paths that Docker or Podman mount, each with its path in the container.
pub(crate) fn bind_mounts(record: &Record) -> Vec<(&str, &str)> {
    let configs = || tasks(record).map(|it| &it["Config"]);
    let short = configs()
        .flat_map(|it| it["volumes"].items())
        .filter_map(|it| it.text().split_once(':'));
    let long = configs().flat_map(|it| it["mount"].items().iter().chain(it["mounts"].items()));
    let short = short.map(|(source, rest)| (source, rest.split(':').next().unwrap_or_default()));
    short
        .chain(long.map(|it| (it["source"].text(), it["target"].text())))
        .collect()
}
