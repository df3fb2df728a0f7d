use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_nomad_client::{Allocation, Job, Task as JobTask, TaskGroup};

use crate::interpolation::interpolate;
use crate::log_files::overlapping_tasks;
use crate::{NodeInfo, Task, TaskKey, TaskSettings};

/// Selects the tasks whose logs are collected, and the fields that are added to each line.
#[derive(Clone, Debug, Default)]
pub struct CollectionRules {
    /// Patterns for namespaces, in the format of [`jobs`](CollectionRules::jobs).
    pub namespaces: Vec<String>,
    /// Patterns for job IDs: `web`, `web-*`, or `!web-*` to exclude jobs. Empty: all.
    pub jobs: Vec<String>,
    /// Patterns for task drivers, such as `docker`.
    pub drivers: Vec<String>,
    /// Collects only tasks with `logs_enabled = "true"` in their `meta`.
    pub opt_in: bool,
    /// The allocation in which the collector runs. Collecting its logs would log further lines, without end.
    pub own_alloc: Option<String>,
    /// Fields in addition to the six that are always added.
    pub fields: Vec<OptionalField>,
    /// Keys of `meta` that are added as `.nomad.meta`.
    pub meta: Vec<String>,
}

/// Optional fields of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OptionalField {
    /// Type of the job: `service`, `batch`, …
    JobType,
    /// Version of the job.
    JobVersion,
    /// ID of the periodic or parameterized job that created this one.
    ParentJob,
    /// The same with the name that nomad-vector-logger uses.
    ParentJobName,
    /// Datacenter of the node.
    Datacenter,
    /// ID of the node.
    NodeId,
    /// Name of the allocation, such as `web.app[0]`.
    AllocName,
    /// Index of the allocation, such as 0 for `web.app[0]`.
    AllocIndex,
    /// Task driver.
    Driver,
    /// Tags of the task's services.
    Tags,
    /// `stdout` or `stderr`. It depends on the log file, so Vector or the shipper adds it.
    Stream,
}

impl OptionalField {
    /// All optional fields.
    pub const ALL: [OptionalField; 11] = [
        OptionalField::JobType,
        OptionalField::JobVersion,
        OptionalField::ParentJob,
        OptionalField::ParentJobName,
        OptionalField::Datacenter,
        OptionalField::NodeId,
        OptionalField::AllocName,
        OptionalField::AllocIndex,
        OptionalField::Driver,
        OptionalField::Tags,
        OptionalField::Stream,
    ];

    /// Name under `.nomad` and in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            OptionalField::JobType => "job_type",
            OptionalField::JobVersion => "job_version",
            OptionalField::ParentJob => "parent_job",
            OptionalField::ParentJobName => "parent_job_name",
            OptionalField::Datacenter => "datacenter",
            OptionalField::NodeId => "node_id",
            OptionalField::AllocName => "alloc_name",
            OptionalField::AllocIndex => "alloc_index",
            OptionalField::Driver => "driver",
            OptionalField::Tags => "tags",
            OptionalField::Stream => "stream",
        }
    }
}

/// The tasks of an allocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskSelection {
    /// All tasks, including those whose logs are not collected.
    pub tasks: Vec<Task>,
    /// Messages about invalid settings in the job.
    pub problems: Vec<String>,
}

impl CollectionRules {
    /// Returns the tasks of an allocation. Without the job, the rules that need it do not apply.
    pub fn select(&self, allocation: &Allocation, node: &NodeInfo) -> TaskSelection {
        let mut selection = TaskSelection::default();
        let names = allocation.task_names();
        for name in &names {
            let key = TaskKey {
                alloc_id: allocation.id.clone(),
                task: (*name).to_owned(),
            };
            if !key.is_valid_path() {
                selection
                    .problems
                    .push(format!("cannot collect task {name:?}: invalid file name"));
                continue;
            }
            let spec = TaskSpec::find(allocation, name);
            let (settings, mut problems) = TaskSettings::parse(&spec.metas);
            let keys = spec.metas.iter().flat_map(|meta| meta.keys());
            let unknown = keys.filter(|key| {
                key.starts_with("logs_")
                    && !TaskSettings::KEYS.contains(&key.as_str())
                    && !self.meta.contains(key)
            });
            problems.extend(unknown.map(|key| {
                let known = TaskSettings::KEYS.join(", ");
                format!("{key:?} is ignored: the settings for logs are {known}")
            }));
            selection.problems.extend(
                problems
                    .into_iter()
                    .map(|problem| format!("{name}: {problem}")),
            );
            selection.tasks.push(Task {
                fields: self.fields(allocation, node, name, &spec),
                collected: self.is_collected(allocation, spec.driver, &settings),
                settings,
                overlapping_tasks: overlapping_tasks(name, &names),
                key,
            });
        }
        selection
    }

    fn is_collected(
        &self,
        allocation: &Allocation,
        driver: Option<&str>,
        settings: &TaskSettings,
    ) -> bool {
        self.own_alloc.as_ref() != Some(&allocation.id)
            && settings.enabled.unwrap_or(!self.opt_in)
            && matches_patterns(&self.namespaces, &allocation.namespace)
            && matches_patterns(&self.jobs, &allocation.job_id)
            && driver.is_none_or(|driver| matches_patterns(&self.drivers, driver))
    }

    fn fields(
        &self,
        allocation: &Allocation,
        node: &NodeInfo,
        task: &str,
        spec: &TaskSpec,
    ) -> Map<String, Value> {
        let mut fields = Map::new();
        let node_name = match allocation.node_name.is_empty() {
            true => &node.name,
            false => &allocation.node_name,
        };
        for (name, value) in [
            ("namespace", allocation.namespace.as_str()),
            ("node_name", node_name),
            ("job_name", &allocation.job_id),
            ("group_name", &allocation.task_group),
            ("task_name", task),
            ("alloc_id", &allocation.id),
        ] {
            fields.insert(name.to_owned(), value.into());
        }
        let value_of = |name: &str| {
            let value: &str = match name {
                "NOMAD_SHORT_ALLOC_ID" => allocation.id.get(..8)?,
                "NOMAD_ALLOC_ID" => &allocation.id,
                "NOMAD_ALLOC_NAME" => &allocation.name,
                "NOMAD_ALLOC_INDEX" => return Some(allocation.index_in_group()?.to_string()),
                "NOMAD_JOB_ID" | "NOMAD_JOB_NAME" => &allocation.job_id,
                "NOMAD_JOB_PARENT_ID" => &spec.job?.parent_id,
                "NOMAD_GROUP_NAME" => &allocation.task_group,
                "NOMAD_TASK_NAME" => task,
                "NOMAD_NAMESPACE" => &allocation.namespace,
                "NOMAD_DC" | "node.datacenter" => &node.datacenter,
                "node.unique.id" => &node.id,
                "node.unique.name" => node_name,
                _ => spec.meta(name.strip_prefix("NOMAD_META_")?)?,
            };
            Some(value.to_owned())
        };
        for field in &self.fields {
            let value = match field {
                OptionalField::Tags => {
                    let tags = spec.tags(task).into_iter();
                    let tags: Vec<_> = tags.map(|tag| interpolate(tag, value_of)).collect();
                    Some(Value::from(tags)).filter(|_| !spec.tags(task).is_empty())
                }
                field => spec.optional_field(*field, allocation, node),
            };
            if let Some(value) = value {
                fields.insert(field.name().to_owned(), value);
            }
        }
        let meta: Map<String, Value> = self
            .meta
            .iter()
            .filter_map(|key| Some((key.clone(), interpolate(spec.meta(key)?, value_of).into())))
            .collect();
        if !meta.is_empty() {
            fields.insert("meta".to_owned(), meta.into());
        }
        fields
    }
}

/// A task in the job specification. Empty if the job is unknown.
struct TaskSpec<'a> {
    job: Option<&'a Job>,
    group: Option<&'a TaskGroup>,
    task: Option<&'a JobTask>,
    driver: Option<&'a str>,
    /// The `meta` blocks of the job, the group and the task.
    metas: Vec<&'a std::collections::BTreeMap<String, String>>,
}

impl<'a> TaskSpec<'a> {
    fn find(allocation: &'a Allocation, task: &str) -> TaskSpec<'a> {
        let job = allocation.job.as_ref();
        let group = job.and_then(|job| {
            let mut groups = job.task_groups.iter();
            groups.find(|group| group.name == allocation.task_group)
        });
        let task = group.and_then(|group| group.tasks.iter().find(|it| it.name == task));
        let metas = [
            job.map(|job| &job.meta),
            group.map(|group| &group.meta),
            task.map(|task| &task.meta),
        ];
        TaskSpec {
            job,
            group,
            task,
            driver: task.map(|task| task.driver.as_str()),
            metas: metas.into_iter().flatten().collect(),
        }
    }

    fn meta(&self, key: &str) -> Option<&'a str> {
        self.metas
            .iter()
            .rev()
            .find_map(|meta| meta.get(key))
            .map(String::as_str)
    }

    /// Tags of the services of a task, in the task and in its group.
    fn tags(&self, task: &str) -> Vec<&'a str> {
        let of_task = self.task.iter().flat_map(|task| &task.services);
        let of_group = self.group.iter().flat_map(|group| &group.services);
        let of_group = of_group.filter(|it| it.task_name.is_empty() || it.task_name == task);
        let services = of_task.chain(of_group);
        services
            .flat_map(|it| it.tags.iter().map(String::as_str))
            .collect()
    }

    fn optional_field(
        &self,
        field: OptionalField,
        allocation: &Allocation,
        node: &NodeInfo,
    ) -> Option<Value> {
        let text = |text: &str| Some(Value::from(text)).filter(|_| !text.is_empty());
        match field {
            OptionalField::JobType => text(&self.job?.job_type),
            OptionalField::JobVersion => Some(self.job?.version.into()),
            OptionalField::ParentJob | OptionalField::ParentJobName => text(&self.job?.parent_id),
            OptionalField::Datacenter => text(&node.datacenter),
            OptionalField::NodeId => text(&node.id),
            OptionalField::AllocName => text(&allocation.name),
            OptionalField::AllocIndex => Some(allocation.index_in_group()?.into()),
            OptionalField::Driver => text(self.driver?),
            OptionalField::Tags | OptionalField::Stream => None,
        }
    }
}

/// Whether a name matches a list of patterns. Patterns with `!` exclude names. If there are no other patterns, they
/// exclude from all names.
fn matches_patterns(patterns: &[String], name: &str) -> bool {
    let matches = |pattern: &str| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    };
    let mut included = patterns
        .iter()
        .filter(|pattern| !pattern.starts_with('!'))
        .peekable();
    let is_included = included.peek().is_none() || included.any(|pattern| matches(pattern));
    let mut excluded = patterns
        .iter()
        .filter_map(|pattern| pattern.strip_prefix('!'));
    is_included && !excluded.any(matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ODD_NAMES: &str = include_str!("../../client/fixtures/node_allocations_odd_names.json");

    fn allocation() -> Allocation {
        let mut list: Vec<Allocation> = serde_json::from_str(ODD_NAMES).unwrap();
        list.remove(0)
    }

    fn node() -> NodeInfo {
        NodeInfo {
            id: "n".into(),
            name: "vm".into(),
            datacenter: "dc1".into(),
        }
    }

    #[test]
    fn selected_task_has_fields_of_job_allocation_and_node() {
        let rules = CollectionRules {
            fields: OptionalField::ALL.to_vec(),
            meta: vec!["team".into(), "absent".into()],
            ..CollectionRules::default()
        };
        let selection = rules.select(&allocation(), &node());
        let web = selection
            .tasks
            .iter()
            .find(|task| task.key.task == "web.v2")
            .unwrap();
        assert!(web.collected);
        assert_eq!(
            serde_json::to_value(&web.fields).unwrap(),
            serde_json::json!({
                "namespace": "default", "node_name": "vm", "job_name": "odd/job.v2", "group_name": "g one",
                "task_name": "web.v2", "alloc_id": "71d6f7bf-b22a-81b7-e1ac-fff2bdc0237a",
                "job_type": "service", "job_version": 0, "datacenter": "dc1", "node_id": "n",
                "alloc_name": "odd/job.v2.g one[0]", "alloc_index": 0, "driver": "raw_exec",
                "meta": {"team": "core"},
            })
        );
    }

    #[test]
    fn tags_and_meta_have_values_of_nomads_variables() {
        let allocation = serde_json::from_value(serde_json::json!({
            "ID": "71d6f7bf-b22a", "JobID": "web", "TaskGroup": "app", "Name": "web.app[2]", "TaskStates": {"a": {}},
            "Job": {"ID": "web", "Meta": {"team": "core"}, "TaskGroups": [{
                "Name": "app",
                "Services": [{"Tags": ["of-group"]}, {"Tags": ["of-b"], "TaskName": "b"}],
                "Tasks": [{"Name": "a", "Meta": {"instance": "${NOMAD_META_team}-${NOMAD_ALLOC_INDEX}"},
                    "Services": [{"Tags": ["at-${node.unique.name}"]}]}],
            }]},
        }))
        .unwrap();
        let rules = CollectionRules {
            fields: vec![OptionalField::Tags],
            meta: vec!["instance".into()],
            ..CollectionRules::default()
        };
        let fields = &rules.select(&allocation, &node()).tasks[0].fields;
        assert_eq!(fields["tags"], serde_json::json!(["at-vm", "of-group"]));
        assert_eq!(fields["meta"]["instance"], "core-2");
    }

    #[test]
    fn patterns_and_task_settings_select_tasks() {
        let collected = |rules: CollectionRules, allocation: &Allocation| {
            rules
                .select(allocation, &node())
                .tasks
                .iter()
                .filter(|task| task.collected)
                .count()
        };
        let jobs = |jobs: &[&str]| CollectionRules {
            jobs: jobs.iter().map(|job| (*job).to_owned()).collect(),
            ..CollectionRules::default()
        };
        let mut allocation = allocation();
        assert_eq!(collected(jobs(&["odd/*"]), &allocation), 3);
        assert_eq!(collected(jobs(&["!odd/*"]), &allocation), 0);
        assert_eq!(collected(jobs(&["odd"]), &allocation), 0);
        let opt_in = CollectionRules {
            opt_in: true,
            ..CollectionRules::default()
        };
        assert_eq!(collected(opt_in.clone(), &allocation), 0);
        let own = CollectionRules {
            own_alloc: Some(allocation.id.clone()),
            ..CollectionRules::default()
        };
        assert_eq!(collected(own, &allocation), 0);
        let job = allocation.job.as_mut().unwrap();
        job.task_groups[0].tasks[0]
            .meta
            .insert("logs_enabled".into(), "true".into());
        assert_eq!(collected(opt_in, &allocation), 1);
    }

    #[test]
    fn task_name_outside_of_log_directory_is_rejected() {
        let allocation: Allocation =
            serde_json::from_str(r#"{"ID":"a","TaskStates":{"../../x":{},"..":{},"ok":{}}}"#)
                .unwrap();
        let selection = CollectionRules::default().select(&allocation, &node());
        assert_eq!((selection.tasks.len(), selection.problems.len()), (1, 2));
    }
}
