//! A server that follows Nomad, and its faults.

use std::process::Command;
use std::time::Instant;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use tidings_interop::{Agent, AgentOptions, tidings, unused_address, unused_ip};

use super::chat::Chat;
use super::plan::FollowerFault;
use super::state::{self, TOPICS};
use super::statuses::{StatusSampler, parse_server_status};
use super::timeline::Timeline;
use super::waiting::eventually;
use super::workload::{Denied, Workload};

/// Only comparisons find what the garbage collection deletes.
const COMPARE_EVERY: &str = "5s";

pub struct Following {
    status: StatusSampler,
    pub server: Agent,
    pub timeline: Timeline,
    chat: Chat,
    pub workload: Workload,
}

impl Following {
    pub fn start(workload: Workload) -> Result<Following> {
        workload.set_follower_policy(Denied::Nothing)?;
        let config = format!(
            "[nomad]\naddresses = {:?}\ntoken = {:?}\ntopics = {:?}\ncompare_every = {COMPARE_EVERY:?}\n",
            workload.nomad.addresses(),
            workload.create_token("follow")?,
            TOPICS.map(|(topic, ..)| topic),
        );
        let server = Agent::start_with(AgentOptions {
            config,
            // No other test uses this IP address, so the port stays free while the server is down.
            http: Some(unused_address(unused_ip())?),
            ..AgentOptions::default()
        })?;
        let mut status = Command::new(tidings()?);
        status.args(["status", "--output", "json"]);
        status.env("TIDINGS_ADDR", server.url());
        Ok(Following {
            status: StatusSampler::start(status, parse_server_status),
            chat: Chat::subscribe(&server)?,
            timeline: Timeline::default(),
            server,
            workload,
        })
    }

    /// Causes a fault while Nomad changes, ends it, and checks the result.
    pub fn run(&mut self, fault: Option<FollowerFault>) -> Result<()> {
        match fault {
            None => {}
            Some(FollowerFault::NamespaceCreated) => self.create_namespace()?,
            Some(FollowerFault::NamespaceDenied) => self.deny_namespace()?,
            Some(FollowerFault::TopicDenied) => self.deny_topic()?,
            Some(FollowerFault::GarbageCollected) => self.collect_garbage()?,
            Some(FollowerFault::NomadKilled) => self.kill_nomad()?,
            Some(FollowerFault::SnapshotRestored) => self.restore_snapshot(true)?,
            Some(FollowerFault::SnapshotRestoredUnseen) => self.restore_snapshot(false)?,
            Some(FollowerFault::ServerStopped) => self.stop_server()?,
            Some(FollowerFault::ServerKilled) => self.kill_server()?,
        }
        let ended = Instant::now();
        self.workload.mark_everywhere(|_| false)?;
        self.await_consistent()?;
        self.status.await_ok(ended)
    }

    /// Waits until the timeline, the state and the chat agree with Nomad.
    pub fn await_consistent(&mut self) -> Result<()> {
        self.await_markers()?;
        eventually(|| state::check_equal(&self.workload.nomad, &self.server))?;
        eventually(|| self.chat.check(&self.workload.outcomes))
    }

    fn await_markers(&mut self) -> Result<()> {
        eventually(|| {
            self.timeline.read(&self.server)?;
            self.timeline.check_markers(&self.workload.markers)
        })
    }

    fn create_namespace(&mut self) -> Result<()> {
        let namespace = self.workload.create_namespace()?;
        self.workload.mark_everywhere(|_| false)?;
        self.workload.run_short_job(&namespace)?;
        self.workload.deploy_and_revert(&namespace)
    }

    fn deny_namespace(&mut self) -> Result<()> {
        let (denied, begun) = (self.workload.newest_namespace(), Instant::now());
        let policy = Denied::Namespace(&denied);
        self.workload.set_follower_policy(policy)?;
        // The other namespaces are still followed.
        self.workload.mark("default", false)?;
        self.workload.mark("default", false)?;
        self.await_markers()?;
        self.workload.mark_everywhere(|it| it == denied)?;
        self.workload.deploy_and_revert(&denied)?;
        self.workload.overflow_buffer()?;
        self.status.check_names_problem(begun, &denied)?;
        self.workload.set_follower_policy(Denied::Nothing)
    }

    fn deny_topic(&mut self) -> Result<()> {
        let begun = Instant::now();
        self.workload.set_follower_policy(Denied::Nodes)?;
        self.workload.toggle_node()?;
        // The other topics are still followed.
        self.workload.mark_everywhere(|_| false)?;
        self.await_markers()?;
        self.status.check_names_problem(begun, "Node")?;
        self.workload.set_follower_policy(Denied::Nothing)
    }

    fn collect_garbage(&mut self) -> Result<()> {
        if self.workload.outcomes.is_empty() {
            self.workload.deploy_and_revert("default")?;
            self.await_consistent()?;
        }
        self.workload.collect_garbage()
    }

    fn kill_nomad(&mut self) -> Result<()> {
        self.workload.nomad.kill_server(0);
        self.status.check_names_problem(Instant::now(), "")?;
        self.workload.nomad.restart_server(0)?;
        self.workload.mark_everywhere(|_| false)?;
        let namespace = self.workload.newest_namespace();
        self.workload.deploy_and_revert(&namespace)
    }

    /// The restore undoes a new job, and new versions of the marker job, which are on the timeline.
    fn restore_snapshot(&mut self, is_server_up: bool) -> Result<()> {
        let snapshot = self.workload.save_snapshot()?;
        self.workload.register_idle_job("undone")?;
        self.workload.mark_everywhere(|_| false)?;
        self.await_consistent()?;
        if !is_server_up {
            self.server.stop()?;
            self.workload.mark_everywhere(|_| true)?;
        }
        let begun = Timestamp::now();
        self.workload.restore_snapshot(&snapshot)?;
        let ended = Timestamp::now();
        if !is_server_up {
            self.restart_server()?;
        }
        // New markers would replace the restored versions, so compare first.
        self.await_consistent()?;
        eventually(|| {
            self.timeline.read(&self.server)?;
            let gaps: Vec<_> = self.timeline.gaps_of("nomad").collect();
            let is_reported = gaps.iter().any(|gap| gap.overlaps(begun, ended));
            ensure!(is_reported, "no gap has the restore at {begun}: {gaps:#?}");
            Ok(())
        })
    }

    fn stop_server(&mut self) -> Result<()> {
        self.server.stop()?;
        self.workload.mark_everywhere(|_| false)?;
        self.workload.deploy_and_revert("default")?;
        self.restart_server()
    }

    fn kill_server(&mut self) -> Result<()> {
        self.workload.mark_everywhere(|_| true)?;
        self.server.kill()?;
        self.workload.mark_everywhere(|_| true)?;
        let namespace = self.workload.newest_namespace();
        self.workload.deploy_and_revert(&namespace)?;
        self.workload.overflow_buffer()?;
        self.restart_server()
    }

    fn restart_server(&mut self) -> Result<()> {
        self.chat.allow_redelivery();
        self.server.restart_in_place()?;
        self.server.await_ready()
    }
}
