//! A shipper that sends the logs of Nomad's node to a target, and its faults.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jiff::Timestamp;
use rustix::process::Signal;
use tempfile::TempDir;

use super::endpoint::Mode;
use super::losses::{self, Loss, LostCount};
use super::plan::ShipperFault;
use super::printer::{LINE_BYTES, Printer};
use super::shipper::Shipper;
use super::statuses::{StatusSampler, parse_shipper_status};
use super::target::Target;
use super::timeline::Timeline;
use super::waiting::{eventually, within};
use super::workload::Workload;

const POLICY: &str = include_str!("../../../../deploy/nomad/logs.policy.hcl");
/// How long the shipper may take to open a new log file. This is less than the time limit of a request that hangs.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// Rotations during an outage. Nomad then has deleted the rest of one file, and two whole ones.
const ROTATIONS: usize = 4;
/// Lines that need no rotation.
const FEW_LINES: u64 = 10;

pub struct Shipping {
    status: StatusSampler,
    pub shipper: Shipper,
    target: Target,
    printer: Printer,
    /// The first line that must arrive.
    first_kept: u64,
    losses: Vec<Loss>,
    /// What the status counted after the last step.
    counted: LostCount,
    _folder: TempDir,
}

impl Shipping {
    pub fn start(workload: &Workload, server_url: &str) -> Result<Shipping> {
        let folder = tempfile::tempdir()?;
        let target = Target::start()?;
        let token_file = folder.path().join("token");
        workload.set_policy("logs", POLICY)?;
        fs::write(&token_file, workload.create_token("logs")?)?;
        // With rare lists, the shipper depends on Nomad's events to find tasks in time.
        let config = format!(
            "[logs]\nalloc_dir = {:?}\ndata_dir = {:?}\nnomad_addr = {:?}\nnomad_token_file = {token_file:?}\n\
             refresh = \"5m\"\ngaps_to = {server_url:?}\n\
             [logs.direct]\nto = \"loki\"\nurl = {:?}\n",
            workload.nomad.alloc_dir(),
            folder.path().join("data"),
            workload.nomad.node_address()?,
            target.endpoint.url(),
        );
        let shipper = Shipper::start(folder.path(), &config)?;
        Ok(Shipping {
            status: StatusSampler::start(shipper.command("status")?, parse_shipper_status),
            printer: Printer::start(workload, folder.path())?,
            shipper,
            target,
            first_kept: 0,
            losses: Vec::new(),
            counted: LostCount::default(),
            _folder: folder,
        })
    }

    /// Causes a fault while the task prints, ends it, and waits until each line has arrived or is counted as lost.
    pub fn run(&mut self, fault: Option<ShipperFault>) -> Result<()> {
        let (first, begun) = (self.printer.printed, Timestamp::now());
        match fault {
            None => {}
            Some(ShipperFault::TargetDown) => self.interrupt_target(Mode::Down)?,
            Some(ShipperFault::TargetHangs) => self.interrupt_target(Mode::Hanging)?,
            Some(ShipperFault::ShipperKilled) => self.kill_shipper()?,
            Some(ShipperFault::ShipperStopped) => self.stop_shipper()?,
            Some(ShipperFault::ShipperKilledDuringOutage) => self.kill_shipper_during_outage()?,
        }
        let ended = Timestamp::now();
        self.printer.print(FEW_LINES)?;
        self.await_lines()?;

        let lines = self.target.missing(first..self.printer.printed);
        let files: BTreeSet<_> = lines.iter().map(|it| self.printer.file_of(*it)).collect();
        let amount = LostCount {
            files: files.len() as u64,
            bytes: lines.len() as u64 * LINE_BYTES,
        };
        if !lines.is_empty() {
            self.losses.push(Loss { begun, ended });
        }
        let was_killed = matches!(
            fault,
            Some(ShipperFault::ShipperKilled | ShipperFault::ShipperKilledDuringOutage)
        );
        self.counted = eventually(|| {
            let counted = LostCount::parse(&self.shipper.status_after(ended)?)?;
            counted.check_growth(self.counted, amount, was_killed)?;
            Ok(counted)
        })?;
        Ok(())
    }

    /// Checks that the timeline reports each loss of lines.
    pub fn check_gap_events(&self, timeline: &Timeline) -> Result<()> {
        losses::check_gap_events(timeline, &self.losses, self.counted)
    }

    /// Waits until the lines of these short jobs have arrived, and the status reports "ok".
    pub fn await_healthy(&mut self, short_jobs: &[String]) -> Result<()> {
        let begun = Instant::now();
        eventually(|| self.target.check_short_jobs(short_jobs))?;
        self.target.check_contents()?;
        self.status.await_ok(begun)
    }

    fn await_lines(&mut self) -> Result<()> {
        let lines = self.first_kept..self.printer.printed;
        eventually(|| self.target.check_arrived(lines.clone()))
    }

    /// Rotates the log files as fast as the shipper opens them. A fixed rate could be too high for a busy machine.
    fn rotate_while_shipper_runs(&mut self) -> Result<()> {
        for _ in 0..ROTATIONS {
            self.printer.rotate()?;
            let file = self.printer.newest_file();
            within(OPEN_TIMEOUT, || {
                let is_open = self.shipper.holds(&file)?;
                ensure!(is_open, "the shipper has not opened {file:?}");
                Ok(())
            })?;
        }
        Ok(())
    }

    fn interrupt_target(&mut self, mode: Mode) -> Result<()> {
        let begun = Instant::now();
        self.target.endpoint.set_mode(mode)?;
        self.rotate_while_shipper_runs()?;
        self.status.check_names_problem(begun, "target")?;
        self.target.endpoint.set_mode(Mode::Accepting)
    }

    /// The shipper dies before it has saved its position, so it sends lines again.
    fn kill_shipper(&mut self) -> Result<()> {
        self.printer.print(FEW_LINES)?;
        self.await_lines()?;
        self.shipper.end(Signal::KILL)?;
        let ended = Instant::now();
        self.printer.rotate()?;
        self.status.check_names_problem(ended, "")?;
        self.shipper.restart()
    }

    fn stop_shipper(&mut self) -> Result<()> {
        self.shipper.end(Signal::TERM)?;
        let ended = Instant::now();
        (0..ROTATIONS).try_for_each(|_| self.printer.rotate())?;
        self.status.check_names_problem(ended, "")?;
        self.restart_after_loss()
    }

    /// Nomad has deleted files that only the shipper's process keeps.
    fn kill_shipper_during_outage(&mut self) -> Result<()> {
        self.target.endpoint.set_mode(Mode::Down)?;
        self.rotate_while_shipper_runs()?;
        self.shipper.end(Signal::KILL)?;
        self.target.endpoint.set_mode(Mode::Accepting)?;
        self.restart_after_loss()
    }

    /// Only the lines of files that still exist must arrive.
    fn restart_after_loss(&mut self) -> Result<()> {
        self.first_kept = self.printer.oldest_line();
        self.shipper.restart()
    }
}
