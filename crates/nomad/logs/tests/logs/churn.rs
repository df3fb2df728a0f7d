//! A busy node with 2,000 allocations, of which 50 start and end each second, and with all simulated faults. A simulated
//! Vector must read each line once, and the shipper must ship each line once.
//!
//! `TIDINGS_LOGS_CHURN_SECONDS=180` runs it for minutes; `--nocapture` prints the measurements.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::fs::{self, File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_logs::{Collector, Config, TimeSpan};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use crate::nomad::Nomad;
use crate::vector::Vector;

/// Allocations that run during the whole test.
const STANDING: usize = 2000;
/// How many of them write many lines, with log rotation.
const BUSY: usize = 20;
/// Interval at which one allocation starts and one ends.
const TICK: Duration = Duration::from_millis(20);
/// Longest life of these allocations, in ticks.
const LIFE_MAX: usize = 50;
/// Time from an allocation's end to the removal of its files by Nomad, in ticks.
const REMOVED_AFTER: usize = 1000;
/// Writes of a busy allocation to each log file. This rotates its logs every five seconds.
const WRITES_PER_FILE: usize = 12;
/// Longest wait for the last line, and for the removal of finished tasks from the configuration.
const WAIT_MAX: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);

/// The allocation and the job that wrote a line.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Owner {
    alloc: String,
    job: String,
}

/// The lines that a reader has received. Clones share them.
#[derive(Clone, Default)]
struct Received(Arc<Mutex<ReceivedLines>>);

#[derive(Default)]
struct ReceivedLines {
    /// The owners of each line. A line that was received twice has two.
    lines: HashMap<String, Vec<Owner>>,
    /// Number of lines of each allocation.
    counts: HashMap<String, usize>,
}

impl Received {
    fn push(&self, text: String, owner: Owner) {
        let mut received = self.0.lock();
        *received.counts.entry(owner.alloc.clone()).or_default() += 1;
        received.lines.entry(text).or_default().push(owner);
    }

    fn count(&self, alloc: &str) -> usize {
        self.0.lock().counts.get(alloc).copied().unwrap_or(0)
    }

    /// Asserts that each written line was received once, with the right owner.
    fn compare(&self, reader: &str, written: &HashMap<String, Owner>) {
        let received = self.0.lock();
        for (text, owner) in written {
            let owners = received.lines.get(text).map_or(&[][..], Vec::as_slice);
            assert_eq!(owners, std::slice::from_ref(owner), "{reader}: {text}");
        }
        assert_eq!(
            received.lines.len(),
            written.len(),
            "{reader} received lines that no task wrote"
        );
    }
}

/// A simulated node, with the lines that its tasks wrote.
struct Node {
    nomad: Nomad,
    folder: TempDir,
    written: HashMap<String, Owner>,
    /// Number of written lines of each allocation.
    counts: HashMap<String, usize>,
    readers: [Received; 2],
    _runtime: Runtime,
}

impl Node {
    fn new() -> Node {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        Node {
            nomad: runtime.block_on(Nomad::start()),
            folder: tempfile::tempdir().unwrap(),
            written: HashMap::new(),
            counts: HashMap::new(),
            readers: Default::default(),
            _runtime: runtime,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn logs(&self, alloc: &str) -> PathBuf {
        self.path("alloc").join(alloc).join("alloc/logs")
    }

    fn write(&mut self, alloc: &str, job: &str, file: usize, count: usize) {
        let path = self.logs(alloc).join(format!("server.stdout.{file}"));
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        for _ in 0..count {
            let text = format!("line {} of {job}", self.written.len());
            writeln!(file, "{text}").unwrap();
            let (alloc, job) = (alloc.to_owned(), job.to_owned());
            self.written.insert(text, Owner { alloc, job });
        }
        *self.counts.entry(alloc.to_owned()).or_default() += count;
    }

    fn start_allocation(&mut self, alloc: &str, job: &str) {
        fs::create_dir_all(self.logs(alloc)).unwrap();
        self.nomad.set_allocation(alloc, job, "server", "pending");
        self.write(alloc, job, 0, 2);
    }

    fn is_collected(&self, alloc: &str) -> bool {
        self.readers.iter().all(|reader| reader.count(alloc) > 0)
    }

    fn is_read(&self, alloc: &str) -> bool {
        let written = self.counts[alloc];
        self.readers
            .iter()
            .all(|reader| reader.count(alloc) >= written)
    }

    fn config(&self, data_dir: &str) -> Config {
        Config {
            alloc_dir: self.path("alloc"),
            data_dir: self.path(data_dir),
            remove_delay: TimeSpan(Duration::from_secs(5)),
            refresh: TimeSpan(Duration::from_secs(5)),
            ..Config::default()
        }
    }

    /// One collector generates Vector's configuration, the other ships the logs.
    fn configs(&self) -> [Config; 2] {
        let direct = json!({ "to": "file", "path": self.path("shipped.ndjson") });
        [
            Config {
                out: Some(self.path("out")),
                vector_data_dir: Some(self.path("vector")),
                ..self.config("data")
            },
            Config {
                direct: Some(serde_json::from_value(direct).unwrap()),
                ..self.config("direct")
            },
        ]
    }
}

/// A collector in a separate thread.
struct CollectorThread {
    restarts: mpsc::UnboundedSender<()>,
    thread: JoinHandle<()>,
}

impl CollectorThread {
    fn start(config: Config, nomad: &Nomad) -> CollectorThread {
        let (restarts, mut requests) = mpsc::unbounded_channel();
        let nomad = nomad.client();
        let thread = thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            let mut is_running = true;
            while is_running {
                let collector = Collector::new(config.clone(), nomad.clone()).unwrap();
                let ended = collector.run(async { is_running = requests.recv().await.is_some() });
                LocalSet::new().block_on(&runtime, ended).unwrap();
            }
        });
        CollectorThread { restarts, thread }
    }

    fn restart(&self) {
        self.restarts.send(()).unwrap();
    }

    fn stop(self) {
        drop(self.restarts);
        self.thread.join().unwrap();
    }
}

/// Reads the logs with a simulated Vector until `stop` is set.
fn read_with_vector(node: &Node, stop: &Arc<AtomicBool>) -> JoinHandle<()> {
    let mut vector = Vector::new(&node.path("out"), &node.path("vector"));
    let (received, stop) = (node.readers[0].clone(), stop.clone());
    thread::spawn(move || {
        while !stop.load(Ordering::Relaxed) {
            vector.step();
            for mut line in vector.lines.drain(..) {
                let mut field = |name: &str| line.fields.remove(name).unwrap();
                let (alloc, job) = (field("alloc_id"), field("job_name"));
                received.push(line.text, Owner { alloc, job });
            }
            sleep(POLL);
        }
    })
}

/// Reads the shipped lines until `stop` is set.
fn read_shipped(path: PathBuf, received: Received, stop: Arc<AtomicBool>) -> JoinHandle<()> {
    File::create(&path).unwrap();
    thread::spawn(move || {
        let mut shipped = BufReader::new(File::open(path).unwrap());
        let mut text = String::new();
        while !stop.load(Ordering::Relaxed) {
            // The file may end with a part of a line.
            if shipped.read_line(&mut text).unwrap() == 0 || !text.ends_with('\n') {
                sleep(POLL);
                continue;
            }
            let line: Value = serde_json::from_str(&text).unwrap();
            let field = |value: &Value| value.as_str().unwrap().to_owned();
            let (alloc, job) = (
                field(&line["nomad"]["alloc_id"]),
                field(&line["nomad"]["job_name"]),
            );
            received.push(field(&line["message"]), Owner { alloc, job });
            text.clear();
        }
    })
}

fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_true() {
        assert!(begun.elapsed() < WAIT_MAX, "timeout: {what}");
        sleep(POLL);
    }
}

/// Starts and ends an allocation in each tick, and causes faults.
fn churn(node: &mut Node, ticks: usize) {
    let collectors = node
        .configs()
        .map(|config| CollectorThread::start(config, &node.nomad));
    let mut running = Vec::new();
    let mut ended_allocations = VecDeque::new();
    let mut unlisted = BTreeSet::new();
    let begun = Instant::now();
    for tick in 0..ticks + LIFE_MAX {
        sleep((TICK * tick as u32).saturating_sub(begun.elapsed()));
        if tick < ticks {
            let (alloc, job) = (format!("short-{tick}"), format!("report-{tick}"));
            node.start_allocation(&alloc, &job);
            running.push((alloc, job, tick + tick * 7 % LIFE_MAX));
        }
        let (ended, still): (Vec<_>, Vec<_>) =
            running.into_iter().partition(|(.., ends)| *ends <= tick);
        running = still;
        for (alloc, job, _) in ended {
            node.write(&alloc, &job, 0, 1);
            node.nomad
                .set_allocation(&alloc, &job, "server", "complete");
            // Nomad deletes some allocations before their last line is read.
            if tick % 5 == 0 && node.is_collected(&alloc) {
                node.nomad.delete_allocation_silently(&alloc);
                unlisted.insert(source_id(&alloc));
            }
            ended_allocations.push_back((alloc, tick));
        }
        // Nomad removes the files later.
        while let Some((alloc, _)) = ended_allocations
            .pop_front_if(|(alloc, ended)| *ended + REMOVED_AFTER < tick && node.is_read(alloc))
        {
            fs::remove_dir_all(node.path("alloc").join(&alloc)).unwrap();
            node.nomad.delete_allocation_silently(&alloc);
        }
        write_busy_allocation(node, tick);
        match tick % 600 {
            150 | 450 => node.nomad.close_streams(),
            300 => {
                let [for_vector, shipping] = &collectors;
                shipping.restart();
                // Restart this one only before any file was deleted: a restart closes the held files.
                if tick == 300 {
                    for_vector.restart();
                }
            }
            _ => {}
        }
    }
    let seconds = begun.elapsed().as_secs_f64();
    println!(
        "{ticks} allocations started and ended in {seconds:.0} s: {:.0}/s",
        ticks as f64 / seconds
    );
    until("the last line", || {
        node.counts.keys().all(|alloc| node.is_read(alloc))
    });
    println!(
        "{} lines were read; the last one {:.1} s after it was written",
        node.written.len(),
        begun.elapsed().as_secs_f64() - seconds
    );
    await_removal(node, &unlisted);
    for collector in collectors {
        collector.stop();
    }
}

/// Writes lines of one busy allocation, and deletes its old log files.
fn write_busy_allocation(node: &mut Node, tick: usize) {
    let (alloc, job) = (
        format!("standing-{}", tick % BUSY),
        format!("service-{}", tick % BUSY),
    );
    let number = tick / BUSY / WRITES_PER_FILE;
    node.write(&alloc, &job, number, 5);
    let is_new = (tick / BUSY).is_multiple_of(WRITES_PER_FILE);
    if is_new && number >= 2 && node.is_read(&alloc) {
        let old = node
            .logs(&alloc)
            .join(format!("server.stdout.{}", number - 2));
        // The next log file may reuse the inode of this one.
        let _ = fs::remove_file(old);
    }
}

/// Waits until the configuration contains only the running tasks. Unlisted allocations may stay, because their files
/// still exist.
fn await_removal(node: &Node, unlisted: &BTreeSet<String>) {
    let file = node.path("out").join("nomad.toml");
    let running: BTreeSet<_> = (0..STANDING)
        .map(|at| source_id(&format!("standing-{at}")))
        .collect();
    until("removal of finished tasks", || {
        let found = sources(&file);
        found.is_superset(&running) && found.difference(&running).all(|it| unlisted.contains(it))
    });
}

/// ID of the Vector source for an allocation.
fn source_id(alloc: &str) -> String {
    format!("source_nomad_alloc_{alloc}_server")
}

fn sources(file: &Path) -> BTreeSet<String> {
    let config: Value = toml::from_str(&fs::read_to_string(file).unwrap()).unwrap();
    let sources = config["sources"].as_object().unwrap();
    sources.keys().cloned().collect()
}

#[test]
#[ignore = "not quick"]
fn each_line_is_read_once_while_tasks_start_and_end() {
    let seconds = std::env::var("TIDINGS_LOGS_CHURN_SECONDS");
    let seconds: f64 = seconds.map_or(10.0, |seconds| seconds.parse().unwrap());
    let mut node = Node::new();
    for at in 0..STANDING {
        let (alloc, job) = (format!("standing-{at}"), format!("service-{at}"));
        node.start_allocation(&alloc, &job);
        node.nomad.set_allocation(&alloc, &job, "server", "running");
    }
    let faults = &node.nomad.faults;
    faults.truncate_every.store(3, Ordering::Relaxed);
    faults.list_delay_ms.store(50, Ordering::Relaxed);
    let stop = Arc::<AtomicBool>::default();
    let readers = [
        read_with_vector(&node, &stop),
        read_shipped(
            node.path("shipped.ndjson"),
            node.readers[1].clone(),
            stop.clone(),
        ),
    ];
    churn(&mut node, (seconds / TICK.as_secs_f64()) as usize);
    stop.store(true, Ordering::Relaxed);
    for reader in readers {
        reader.join().unwrap();
    }
    node.readers[0].compare("Vector", &node.written);
    node.readers[1].compare("the shipper", &node.written);
}
