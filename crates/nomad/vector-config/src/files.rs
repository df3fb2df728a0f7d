//! Combines the components of all tasks into the files of Vector's configuration.

use crate::component::{Component, Value, push_toml, push_yaml, text};
use crate::generator::{ConfigFormat, Files, Generator, Layout, TableKind};
use crate::quote::vrl_string;
use crate::{Task, component_id, per_task, table};

/// ID of the transform that all lines pass. The sinks of operators use it as their input.
const ALL_TASKS: &str = "transform_nomad_allocs";

/// First line of each file. Its first sentence identifies the files that `tidings logs` may overwrite.
const HEADER: &str =
    "# Written by tidings logs. The next change of the configuration overwrites manual edits.\n";

impl Generator {
    /// Generates the files for these tasks. The same tasks in the same order produce the same bytes.
    pub fn files<'a>(&self, tasks: impl Iterator<Item = &'a Task>) -> Files {
        let tasks: Vec<_> = tasks.collect();
        let collected = || tasks.iter().filter(|task| task.collected);
        let mut files = Files::new();
        let mut components = Vec::new();
        if let Layout::Table(kind) = self.layout {
            let name = match kind {
                TableKind::Csv => "nomad_tasks.csv",
                TableKind::Memory => "nomad_tasks.ndjson",
            };
            files.insert(name.to_owned(), table::rows(kind, &tasks).into_bytes());
            components.extend(table::components(self, kind, &self.out_dir.join(name)));
        }
        for task in collected().filter(|task| self.has_own_source(task)) {
            components.extend(per_task::components(self, task));
        }
        if components.is_empty() {
            components.extend(per_task::placeholder(self));
        }
        // All tasks pass this transform, so that the inputs of sinks never change. Vector would stop and rebuild a sink whose
        // inputs change, and wait until the previous one has sent its lines.
        components.push(Component::filter(ALL_TASKS, "task_nomad_alloc*", "true"));
        if self.has_templates {
            components.extend(collected().filter_map(|task| self.filter(task)));
            if collected().next().is_none() {
                components.push(placeholder_sink());
            }
        }
        let mut text = String::with_capacity(components.len() * 500 + 100);
        text.push_str(HEADER);
        let name = match self.format {
            ConfigFormat::Toml => {
                components
                    .iter()
                    .for_each(|component| push_toml(&mut text, component));
                "nomad.toml"
            }
            ConfigFormat::Yaml => {
                push_yaml(&mut text, &components);
                "nomad.yaml"
            }
        };
        files.insert(name.to_owned(), text.into_bytes());
        files
    }

    /// Whether a task has a source of its own. In the table layouts, only those need one whose settings are settings of the
    /// source.
    fn has_own_source(&self, task: &Task) -> bool {
        self.layout == Layout::PerTask || task.settings.need_own_source()
    }

    /// IDs of the source and the transform of a task, for templates.
    pub fn components_of(&self, task: &Task) -> [String; 2] {
        let id = component_id(&task.key);
        match self.has_own_source(task) {
            true => [format!("source_{id}"), format!("task_{id}")],
            false => [table::SOURCE.to_owned(), format!("filter_{id}")],
        }
    }

    /// In the table layouts, the transform that selects the lines of one task, for templates.
    fn filter(&self, task: &Task) -> Option<Component> {
        let [_, id] = self.components_of(task);
        let condition = format!(
            ".nomad.alloc_id == {} && .nomad.task_name == {}",
            vrl_string(&task.key.alloc_id),
            vrl_string(&task.key.task)
        );
        (!self.has_own_source(task)).then(|| Component::filter(id, ALL_TASKS, &condition))
    }
}

/// Creates a sink for a node without tasks. If all sinks come from templates, there would be none, and Vector would end.
fn placeholder_sink() -> Component {
    Component {
        kind: "sinks",
        id: "sink_nomad_none".into(),
        fields: vec![
            ("type", text("blackhole")),
            ("inputs", Value::List(vec![ALL_TASKS.into()])),
        ],
    }
}
