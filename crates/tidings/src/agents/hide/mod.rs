//! `tidings hide`: shows what would be hidden in a file.

mod input;

use std::path::PathBuf;

use anyhow::{Context as _, bail};
use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::Value;
use tidings_agent::{Config, HiddenSource};
use tidings_kubernetes_follower::{Explanation, KubernetesConfig};
use tidings_redaction::{Finding, Policy, Redactor};
use tidings_text::text_file::{read, read_document, read_from};

use crate::options::config_layers::config_layers;
use crate::random_key::random_key;
use crate::terminal::output::{OutputArgs, print_warning};
use crate::terminal::table::{Table, non_empty};
use input::{Head, Input};

/// The arguments of `tidings hide`.
#[derive(Args, Debug)]
pub struct HideArgs {
    /// File with JSON, lines of JSON, YAML or any text; - is standard input
    #[arg(value_name = "FILE")]
    file: String,
    /// The source whose rules for hiding apply [default: kubernetes or nomad for their objects, and otherwise inboxes]
    #[arg(long, value_enum, value_name = "SOURCE")]
    source: Option<Source>,
    /// Configuration file or directory of the agent (repeatable); for last-lines, the file of the collector
    #[arg(long, value_name = "FILE|DIR")]
    config: Vec<PathBuf>,
    /// Use the settings of [kubernetes.clusters.NAME]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Print the content with its digests, instead of the list
    #[arg(long)]
    print: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
enum Source {
    Kubernetes,
    Nomad,
    Inboxes,
    LastLines,
    Published,
}

/// The result of the command.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    source: Source,
    hidden: Vec<Hidden>,
    /// Each document as JSON, or the text.
    #[serde(skip_serializing_if = "Option::is_none")]
    results: Option<Vec<String>>,
}

/// A hidden value, without the value.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Hidden {
    /// The kind and name of an object of Kubernetes, or the number of a document among several.
    object: String,
    path: String,
    line: usize,
    kind: &'static str,
    reason: &'static str,
}

/// A document or a text after hiding.
struct Part {
    name: String,
    result: String,
    findings: Vec<Finding>,
}

pub fn run(args: &HideArgs) -> anyhow::Result<()> {
    let file = args.file.as_str();
    let text = match file {
        "-" => read_from(std::io::stdin()),
        _ => read(file),
    };
    let text = text.with_context(|| format!("cannot read {file}"))?;
    let input = match args.source {
        Some(Source::LastLines) => Input::Text(None),
        _ => Input::parse(&text, [".yaml", ".yml"].iter().any(|it| file.ends_with(it))),
    };
    let source = args.source.unwrap_or_else(|| source_of(&input));
    let (policy, kubernetes) = rules(args, source)?;
    let redactor = Redactor::new(&random_key()?, policy);
    let parts = match input {
        Input::Documents(documents) if source == Source::Kubernetes => {
            hide_in_kubernetes(&documents, &kubernetes)?
        }
        Input::Documents(documents) => hide_in_payloads(&documents, source, &redactor),
        Input::Text(problem) => {
            let warning = problem
                .map(|it| format!("the input is searched as a text, without paths, because {it}"));
            print_warning(warning.as_deref());
            let mut redaction = redactor.explain("");
            vec![Part {
                name: String::new(),
                result: redaction.text(&text).into_owned(),
                findings: redaction.into_findings(),
            }]
        }
    };
    let report = Report {
        source,
        hidden: parts.iter().flat_map(Part::hidden).collect(),
        results: (args.print).then(|| parts.into_iter().map(|it| it.result).collect()),
    };
    args.output.print(&report, |_| report.render())
}

fn source_of(input: &Input) -> Source {
    let head = match input {
        Input::Documents(documents) => documents.first().map(|it| Head::of(it)),
        Input::Text(_) => None,
    };
    match head {
        Some(head) if head.is_of_kubernetes() => Source::Kubernetes,
        Some(head) if head.is_of_nomad() => Source::Nomad,
        _ => Source::Inboxes,
    }
}

/// The policy of a source as in a new installation, and the settings of the Kubernetes cluster with it.
fn rules(args: &HideArgs, source: Source) -> anyhow::Result<(Policy, KubernetesConfig)> {
    let of_agent = match source {
        Source::Kubernetes => HiddenSource::Kubernetes,
        Source::Nomad => HiddenSource::Nomad,
        Source::Inboxes => HiddenSource::Inboxes,
        Source::Published => HiddenSource::Published,
        Source::LastLines => return Ok((last_lines_policy(args)?, KubernetesConfig::default())),
    };
    // The agent may get --server as a flag. Without it, settings of servers would be refused.
    let layers = || config_layers(&args.config);
    let as_server = || layers().flag("--server", "server.enabled", "true".to_owned());
    let loaded = layers()
        .load()
        .or_else(|error| as_server().load().or(Err(error)))?;
    let Config {
        hide,
        kubernetes,
        node,
        ..
    } = loaded.config;
    let policy = hide.policy(of_agent, true)?;
    if policy.hides_nothing() && source != Source::Kubernetes {
        let name = of_agent.name();
        eprintln!(
            "note: nothing is hidden in this source; set credentials = true in [hide.sources.{name}]"
        );
    } else if hide.recognises_credentials(of_agent).is_none() && !node.installation.knows_hiding() {
        eprintln!(
            "note: an earlier release created {}, so its agent needs hide.credentials = true for this result",
            node.data_dir
        );
    }
    let mut cluster = match &args.cluster {
        None => kubernetes,
        Some(name) => kubernetes.clusters.get(name).cloned().with_context(|| {
            format!(
                "the configuration has no [kubernetes.clusters.{name}]; name its file with --config"
            )
        })?,
    };
    cluster.redaction = policy.clone();
    Ok((policy, cluster))
}

fn last_lines_policy(args: &HideArgs) -> anyhow::Result<Policy> {
    let path = match &args.config[..] {
        [] => return Ok(Policy::built_in()),
        [path] => path,
        _ => bail!("a collector has one configuration file; give --config once"),
    };
    let text = read_document(path).with_context(|| format!("cannot read {}", path.display()))?;
    let config = tidings_logs::Config::parse(&text)?;
    if config.last_lines.is_none() {
        eprintln!(
            "note: {} has no [logs.last_lines], so the defaults apply",
            path.display()
        );
    }
    Ok(config.last_lines.unwrap_or_default().policy(true)?)
}

fn hide_in_kubernetes(
    documents: &[String],
    config: &KubernetesConfig,
) -> anyhow::Result<Vec<Part>> {
    let (key, mut parts) = (random_key()?, Vec::new());
    for object in documents
        .iter()
        .flat_map(|it| input::kubernetes_objects(it))
    {
        let number = parts.len() + 1;
        let explained = Explanation::of(config, &key, &object).with_context(|| {
            format!(
                "object {number} has no kind or no apiVersion; add them, or choose another --source"
            )
        })?;
        let fields: Value = serde_json::from_str(&object).unwrap_or_default();
        let names = [&fields["kind"], &fields["metadata"]["name"]];
        parts.push(Part {
            name: names.map(|it| it.as_str().unwrap_or("-")).join("/"),
            result: explained.object,
            findings: explained.findings,
        });
    }
    Ok(parts)
}

fn hide_in_payloads(documents: &[String], source: Source, redactor: &Redactor) -> Vec<Part> {
    let in_events = documents.iter().flat_map(|it| input::payloads(it));
    let payloads: Vec<String> = match source {
        Source::Nomad => in_events.map(input::nomad_payload).collect(),
        Source::Published => in_events.collect(),
        _ => documents.to_vec(),
    };
    let hide = |(at, payload): (usize, &String)| {
        let mut redaction = redactor.explain("");
        Part {
            name: if payloads.len() > 1 {
                (at + 1).to_string()
            } else {
                String::new()
            },
            result: redaction.json(payload).into_owned(),
            findings: redaction.into_findings(),
        }
    };
    payloads.iter().enumerate().map(hide).collect()
}

impl Part {
    fn hidden(&self) -> impl Iterator<Item = Hidden> {
        self.findings.iter().map(|finding| Hidden {
            object: self.name.clone(),
            path: finding.path.clone(),
            line: finding.line,
            kind: finding.kind.as_str(),
            reason: finding.kind.description(),
        })
    }
}

impl Report {
    fn render(&self) -> String {
        if let Some(results) = &self.results {
            let lines = results.iter().map(|it| it.strip_suffix('\n').unwrap_or(it));
            return lines.flat_map(|it| [it, "\n"]).collect();
        }
        let mut table = Table::of(&self.hidden);
        if self.hidden.iter().any(|it| !it.object.is_empty()) {
            table = table.column("OBJECT", |it| &it.object);
        }
        if self.hidden.iter().any(|it| !it.path.is_empty()) {
            table = table.optional("PATH", |it| non_empty(&it.path));
        }
        let table = table
            .column("LINE", |it| it.line)
            .column("REASON", |it| it.reason);
        table.render_or("nothing would be hidden")
    }
}
