use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidings_vector_config::{Files, Generator, OptionalField, ReadProgress, Tracker, logs_dir};

use super::held_files::HeldFiles;
use super::log_links::LogLinks;
use super::out_dir::{FileChange, OutDir};
use super::stall::VectorStall;
use super::{command, templates};
use crate::clock::now;
use crate::log_files::log_files;
use crate::read_progress::{LogReader, ProgressChecker};
use crate::{CollectorStatus, Config, Error, Layout};

/// How long Vector may take to create a new source before this counts as a problem.
const SOURCE_DELAY_MAX: Duration = Duration::from_secs(60);

/// Writes Vector's configuration for the tasks, and checks that Vector reads their logs.
pub(crate) struct VectorOutput {
    config: Config,
    pub(crate) out: OutDir,
    held_files: HeldFiles,
    /// Links for the table layouts.
    pub(crate) links: Option<LogLinks>,
    /// Whether the latest change was postponed except for the table.
    wrote_only_table: bool,
    /// Sources that Vector has not created yet, with the time at which they were written.
    unread_sources: BTreeMap<String, Instant>,
    stall: VectorStall,
}

/// The configuration for the current tasks, and how it differs from the written one.
#[derive(Debug, Default)]
pub struct Plan {
    /// The contents of all files.
    pub files: Files,
    /// The files to write and to remove.
    pub changes: Vec<FileChange>,
    /// Invalid settings in jobs.
    pub problems: Vec<String>,
}

impl VectorOutput {
    pub(crate) fn new(config: &Config, out: OutDir) -> VectorOutput {
        VectorOutput {
            config: config.clone(),
            out,
            held_files: HeldFiles::new(),
            links: None,
            wrote_only_table: false,
            unread_sources: BTreeMap::new(),
            stall: VectorStall::default(),
        }
    }

    /// Creates the directory of the links, if Vector reads through them.
    pub(crate) fn open_links(&mut self) -> Result<(), Error> {
        if self.needs_links() {
            let config = &self.config;
            self.links = Some(LogLinks::open(&config.data_dir, &config.alloc_dir)?);
        }
        Ok(())
    }

    /// Generates the files for these tasks, and compares them with the written ones.
    pub(crate) fn plan(&self, tracker: &Tracker) -> Result<Plan, Error> {
        let generator = self.generator();
        let mut files = generator.files(tracker.tasks());
        if let Some(dir) = &self.config.templates {
            files.extend(templates::render(dir, &generator, tracker.tasks())?);
        }
        Ok(Plan {
            changes: self.out.changes(&files)?,
            files,
            problems: Vec::new(),
        })
    }

    /// Keeps only the changes that Vector can load together. Returns `false` if others must follow later.
    pub(crate) fn select_next_changes(&mut self, plan: &mut Plan, refreshes_rows: bool) -> bool {
        let Plan { files, changes, .. } = plan;
        let rows = FileChange::Write("nomad_tasks.ndjson".to_owned());
        if refreshes_rows && files.contains_key("nomad_tasks.ndjson") && !changes.contains(&rows) {
            changes.push(rows);
        }
        // If a table and other files change within a second, Vector reloads only the table.
        let orders: BTreeSet<_> = changes.iter().map(FileChange::order).collect();
        let is_mixed = orders.len() > 1 && !self.out.generated().is_empty();
        if is_mixed {
            let is_next = |order: &&u8| **order > 0 || !self.wrote_only_table;
            let next = orders.iter().find(is_next).copied();
            changes.retain(|change| Some(change.order()) == next);
            self.wrote_only_table = next == Some(0);
        }
        !is_mixed
    }

    /// Validates and writes the changes, then reloads Vector.
    pub(crate) async fn apply(&mut self, plan: &Plan) -> Result<(), Error> {
        // Write tables first, because Vector loads them when it validates the configuration.
        let changes = plan.changes.iter().cloned();
        let (tables, others): (Vec<_>, Vec<_>) = changes.partition(|it| it.order() == 0);
        self.out.write(&plan.files, &tables)?;
        if self.config.check && !others.is_empty() {
            command::validate(&plan.files, &self.config, &self.out).await?;
        }
        self.out.write(&plan.files, &others)?;
        if let Some(pid_file) = &self.config.vector_pid_file {
            command::reload(pid_file);
        }
        Ok(())
    }

    /// Opens new log files, and creates the links that are due.
    pub(crate) fn advance(&mut self) -> Result<(), Error> {
        self.held_files.open_new(now());
        let links = self.links.as_mut();
        links.map_or(Ok(()), |links| links.create_due(Instant::now()))
    }

    /// Opens all log files of these tasks, and adds the state of Vector's sources to the status.
    pub(crate) fn check(
        &mut self,
        tracker: &Tracker,
        at: Instant,
        status: &Mutex<CollectorStatus>,
    ) {
        let ids = tracker.allocations().keys();
        let dirs: Vec<_> = ids.map(|id| logs_dir(&self.config.alloc_dir, id)).collect();
        let files = dirs.iter().flat_map(|dir| log_files(dir));
        let files = files.map(|(path, _, metadata)| (path, (metadata.dev(), metadata.ino())));
        self.held_files.update(files, now());
        self.held_files.watch(dirs.into_iter());
        self.check_sources(tracker, at, status);
        status.lock().files_held = self.held_files.len();
    }

    /// Checks whether Vector has created the sources in its configuration, and reads them. It may not run, or reject the configuration.
    fn check_sources(&mut self, tracker: &Tracker, now: Instant, status: &Mutex<CollectorStatus>) {
        let Some(data_dir) = &self.config.vector_data_dir else {
            return;
        };
        let generator = self.generator();
        let collected = tracker.tasks().filter(|task| task.collected);
        // Vector creates a directory for the positions of each source.
        let missing = collected.map(|task| {
            let [source, _] = generator.components_of(task);
            source
        });
        let missing: BTreeSet<_> = missing
            .filter(|source| !data_dir.join(source).is_dir())
            .collect();
        self.unread_sources
            .retain(|source, _| missing.contains(source));
        for source in missing {
            self.unread_sources.entry(source).or_insert(now);
        }
        let is_late = |since: &&Instant| now.duration_since(**since) > SOURCE_DELAY_MAX;
        let late = self.unread_sources.values().filter(is_late).count();
        let reader = LogReader::Vector(data_dir, self.config.layout);
        let mut checker = ProgressChecker::new(&self.config.alloc_dir, reader);
        let is_stalled = self.stall.check(data_dir, now, || {
            let mut allocations = tracker.allocations().iter();
            allocations.any(|(id, it)| matches!(checker.check(id, it), ReadProgress::Pending(_)))
        });
        let mut status = status.lock();
        (status.unread_sources, status.is_vector_stalled) = (late, is_stalled);
    }

    /// Whether Vector reads the logs through links. It cannot do so in a container, which lacks their directory.
    fn needs_links(&self) -> bool {
        self.config.layout != Layout::PerTask && self.config.alloc_dir_in_vector.is_none()
    }

    fn generator(&self) -> Generator {
        let config = &self.config;
        let alloc_dir = config.alloc_dir_in_vector.as_ref();
        Generator {
            alloc_dir: alloc_dir.unwrap_or(&config.alloc_dir).clone(),
            out_dir: self.out.path().to_owned(),
            layout: config.layout.into(),
            format: config.format,
            with_stream: config.fields.contains(&OptionalField::Stream),
            own_alloc: config.own_alloc.clone(),
            max_line_bytes: config.max_line_bytes,
            // Only a running collector creates the links.
            links_dir: Some(LogLinks::dir(&config.data_dir))
                .filter(|dir| self.needs_links() && dir.is_dir()),
            has_templates: config.templates.is_some(),
        }
    }
}
