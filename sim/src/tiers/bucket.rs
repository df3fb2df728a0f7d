//! The object storage of a run, and each server's connection to it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_archive::{
    Bucket, BucketError, BucketErrorKind, Fault, MemoryBucket, ObjectInfo, Operation,
};
use tidings_platform::simulated::{Disk, Mutex, Rng, world};

use crate::trace::{Trace, note};

/// How long after its failure a request can still take effect, in milliseconds.
const LATE_MS_MAX: u64 = 5_000;

/// What goes wrong with requests at the moment.
#[derive(Debug, Default)]
pub(crate) struct BucketFaults {
    /// The servers that cannot reach the storage.
    pub cut_off: BTreeSet<String>,
    /// Share of the requests that fail, take effect late, or have damaged or lost bytes.
    pub failure_percent: u64,
    /// A server, and the number of its writes after which it loses power.
    pub power_cut: Option<(String, u64)>,
}

/// The storage that all servers share.
pub(crate) struct Storage {
    objects: Arc<MemoryBucket>,
    faults: Mutex<BucketFaults>,
    rng: Mutex<Rng>,
    /// The fault of the request that `objects` gets next.
    next_fault: Arc<Mutex<Option<Fault>>>,
    trace: Trace,
}

/// The storage, as one run of one server reaches it.
struct Connection {
    storage: Arc<Storage>,
    server: String,
    disk: Arc<Disk>,
}

// === impl Storage ===

impl Storage {
    pub fn new(seed: u64, trace: &Trace) -> Arc<Self> {
        let objects = Arc::new(MemoryBucket::new("memory://archive"));
        let next_fault = Arc::new(Mutex::new(None));
        let fault = next_fault.clone();
        objects.set_hook(move |_, _| fault.lock().take());
        Arc::new(Self {
            objects,
            faults: Mutex::default(),
            rng: Mutex::new(Rng::new(seed).fork("storage")),
            next_fault,
            trace: trace.clone(),
        })
    }

    pub fn connect(self: &Arc<Self>, server: &str, disk: Arc<Disk>) -> Arc<dyn Bucket> {
        Arc::new(Connection {
            storage: self.clone(),
            server: server.to_owned(),
            disk,
        })
    }

    pub fn set_faults(&self, change: impl FnOnce(&mut BucketFaults)) {
        change(&mut self.faults.lock());
    }

    /// All objects, by name.
    pub fn contents(&self) -> BTreeMap<String, Bytes> {
        let with_bytes = |name: String| Some((name.clone(), self.objects.object(&name)?));
        let names = self.objects.names().into_iter();
        names.filter_map(with_bytes).collect()
    }
}

// === impl Connection ===

impl Connection {
    /// Decides what goes wrong with the next request.
    fn draw_fault(&self, operation: Operation, name: &str) -> Option<Fault> {
        let storage = &self.storage;
        let (faults, mut rng) = (storage.faults.lock(), storage.rng.lock());
        let fail = Fault::Fail(BucketErrorKind::Unavailable);
        if faults.cut_off.contains(&self.server) || self.disk.is_powered_off() {
            return Some(fail);
        }
        if !rng.percent(faults.failure_percent) {
            return None;
        }
        let mut choices = vec![fail, Fault::FailAfter(BucketErrorKind::Unavailable)];
        match operation {
            Operation::Get => choices.push(Fault::Corrupt),
            // No server could prevent the storage from damaging an object that it has already checked.
            Operation::Put if storage.objects.object(name).is_none() => {
                choices.extend([Fault::Corrupt, Fault::Lose]);
            }
            Operation::Put | Operation::List | Operation::Delete => {}
        }
        let fault = choices[rng.index_below(choices.len())];
        note!(
            storage.trace,
            "{}: {operation} {name}: {fault:?}",
            self.server
        );
        Some(fault)
    }

    /// The objects, which answer the next request with its fault.
    fn request(&self, operation: Operation, name: &str) -> &MemoryBucket {
        let fault = self.draw_fault(operation, name);
        *self.storage.next_fault.lock() = fault;
        &self.storage.objects
    }

    /// Lets some failed writes arrive later, as after a timeout.
    fn put_late(&self, name: &str, bytes: Bytes) {
        let mut rng = self.storage.rng.lock();
        if rng.percent(30) {
            let (objects, name) = (self.storage.objects.clone(), name.to_owned());
            let delay = Duration::from_millis(rng.within(0..LATE_MS_MAX));
            world::run_after(delay, move || objects.insert(&name, bytes));
        }
    }

    fn count_write(&self) {
        let mut faults = self.storage.faults.lock();
        let is_last = |(server, writes): &mut (String, u64)| {
            *writes -= u64::from(*server == self.server);
            *writes == 0
        };
        if faults.power_cut.take_if(is_last).is_some() {
            self.disk.cut_power();
        }
    }
}

impl Bucket for Connection {
    fn location(&self) -> &str {
        self.storage.objects.location()
    }

    fn put(&self, name: &str, bytes: Bytes) -> Result<(), BucketError> {
        let objects = self.request(Operation::Put, name);
        let mut sent = bytes.to_vec();
        // A damaged read flips the same bit as a damaged write, and must not undo all of it.
        if *self.storage.next_fault.lock() == Some(Fault::Corrupt) {
            sent[bytes.len() / 3] ^= 1;
        }
        let stored = objects.put(name, sent.into());
        let (trace, is_ok) = (&self.storage.trace, stored.is_ok());
        note!(trace, "{} writes {name}: {is_ok}", self.server);
        if !is_ok {
            self.put_late(name, bytes);
        }
        self.count_write();
        stored
    }

    fn get(&self, name: &str) -> Result<Bytes, BucketError> {
        self.request(Operation::Get, name).get(name)
    }

    fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes, BucketError> {
        self.request(Operation::Get, name).get_range(name, range)
    }

    fn list(&self, folder: &str) -> Result<Vec<ObjectInfo>, BucketError> {
        self.request(Operation::List, folder).list(folder)
    }

    fn list_folders(&self, folder: &str) -> Result<Vec<String>, BucketError> {
        self.request(Operation::List, folder).list_folders(folder)
    }

    fn delete(&self, name: &str) -> Result<(), BucketError> {
        note!(self.storage.trace, "{} deletes {name}", self.server);
        self.request(Operation::Delete, name).delete(name)
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Connection").field(&self.server).finish()
    }
}
