//! The chat that gets deployments through the webhook of `docs/guides/nomad.md`.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tidings_interop::{Agent, process, tidings};

use super::endpoint::Endpoint;

const DOCUMENT: &str = include_str!("../../../../docs/guides/nomad.md");
/// The statuses of a deployment that has not ended.
const UNFINISHED: [&str; 3] = ["initializing", "pending", "running"];

pub struct Chat {
    endpoint: Endpoint,
    messages: Vec<String>,
    webhook_ids: BTreeSet<String>,
    /// The IDs from before the server's last restart. It may deliver these events again.
    repeatable: BTreeSet<String>,
}

impl Chat {
    /// Runs the command of the documentation, with the URL of this chat.
    pub fn subscribe(server: &Agent) -> Result<Chat> {
        let endpoint = Endpoint::start()?;
        let section = DOCUMENT.split_once("## Deployments in a chat");
        let command = section.and_then(|it| it.1.split_once("tidings webhook add https://"));
        let arguments = command.and_then(|it| it.1.split_once(' ')?.1.split_once("```"));
        let (arguments, _) = arguments.context("the documentation has no webhook for a chat")?;
        let script = format!("\"$0\" webhook add {} {arguments}", endpoint.url());
        let mut command = Command::new("sh");
        command.args(["-c", &script]).arg(tidings()?);
        let output = process::output(command.env("TIDINGS_ADDR", server.url()))?;
        ensure!(output.status.success(), "{script}: {output:?}");
        Ok(Chat {
            endpoint,
            messages: Vec::new(),
            webhook_ids: BTreeSet::new(),
            repeatable: BTreeSet::new(),
        })
    }

    fn receive(&mut self) {
        for request in self.endpoint.take_requests() {
            if !self.repeatable.contains(&request.webhook_id) {
                let text = request.body["text"].as_str().unwrap_or_default();
                self.messages.push(text.to_owned());
                self.webhook_ids.insert(request.webhook_id);
            }
        }
    }

    /// Call this while the server is down.
    pub fn allow_redelivery(&mut self) {
        self.receive();
        self.repeatable.clone_from(&self.webhook_ids);
    }

    /// Checks that the messages report exactly these outcomes of deployments, in this order.
    pub fn check(&mut self, outcomes: &[(String, String)]) -> Result<()> {
        self.receive();
        let titles = self.messages.iter().filter_map(|it| it.lines().next());
        let is_outcome = |title: &&str| {
            title.contains("Deployment") && !UNFINISHED.iter().any(|it| title.contains(it))
        };
        let titles: Vec<&str> = titles.filter(is_outcome).collect();
        let reports = |(title, (job, status)): (&&str, &(String, String))| {
            title.contains(job) && title.contains(status)
        };
        ensure!(
            titles.len() == outcomes.len() && titles.iter().zip(outcomes).all(reports),
            "the chat got {titles:#?}\ninstead of {outcomes:?}"
        );
        Ok(())
    }
}
