use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use tidings_bucket::{BucketConfig, Endpoint, InvalidAddress, Location, Region};
use tidings_delivery::OutgoingProxy;
use tidings_settings::{
    Count, DAY, File, GIB, HOUR, MIB, OrOff, RawValue, SECOND, Section, Setting, Size, Switch, TIB,
    Text, TimeSpan, ValueFormat, YEAR,
};

/// `[archive]`: older history in object storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveConfig {
    /// Where the objects are. `None`: this agent has no archive.
    pub url: Option<Location>,
    /// The S3 server. `None`: that of the environment, or AWS.
    pub endpoint: Option<Endpoint>,
    /// The bucket's region. `None`: that of the environment.
    pub region: Option<Region>,
    /// Whether the bucket is part of the endpoint's host name.
    pub virtual_hosts: bool,
    /// File with an access key. `None`: the environment provides the credentials.
    pub credentials_file: Option<PathBuf>,
    /// Whether the instance metadata service may be asked for credentials.
    pub instance_metadata: bool,
    /// PEM file with the certificates to trust. `None`: the system's.
    pub ca_file: Option<PathBuf>,
    /// URL of an HTTP proxy.
    pub proxy: Option<String>,
    /// How long a request may make no progress.
    pub timeout: Duration,
    /// Age of its first frame at which a segment is sealed.
    pub seal_after: Duration,
    /// Age at which archived segments are deleted.
    pub retention_age: Option<Duration>,
    /// Size of the objects above which the oldest are deleted.
    pub retention_bytes: Option<u64>,
    /// Size of the local history above which archived segments are removed from the disk.
    pub local_bytes: Option<u64>,
    /// Size of the cache for parts of objects.
    pub cache_bytes: u64,
    /// Time between snapshots of the state. `None`: no snapshots.
    pub snapshot_interval: Option<Duration>,
    /// File with the key that encrypts snapshots. `None`: they have no secrets.
    pub snapshot_key_file: Option<PathBuf>,
    /// Number of snapshots that remain in the archive.
    pub snapshots_kept: usize,
    /// The archive that the timeline is to give up.
    pub detach: Option<Location>,
}

impl Default for ArchiveConfig {
    fn default() -> ArchiveConfig {
        ArchiveConfig {
            url: None,
            endpoint: None,
            region: None,
            virtual_hosts: false,
            credentials_file: None,
            instance_metadata: false,
            ca_file: None,
            proxy: None,
            timeout: BucketConfig::TIMEOUT_DEFAULT,
            seal_after: HOUR,
            retention_age: None,
            retention_bytes: None,
            local_bytes: None,
            cache_bytes: GIB,
            snapshot_interval: Some(HOUR),
            snapshot_key_file: None,
            snapshots_kept: 24,
            detach: None,
        }
    }
}

impl ArchiveConfig {
    /// How to reach the archive. `None` without `archive.url`.
    #[must_use]
    pub fn bucket_config(&self) -> Option<BucketConfig> {
        Some(BucketConfig {
            location: self.url.clone()?,
            endpoint: self.endpoint.clone(),
            region: self.region.clone(),
            virtual_hosts: self.virtual_hosts,
            credentials_file: self.credentials_file.clone(),
            instance_metadata: self.instance_metadata,
            ca_file: self.ca_file.clone(),
            proxy: self.proxy.clone(),
            timeout: self.timeout,
        })
    }
}

/// An address of the archive, with the description of its values.
struct Parsed(&'static str);

impl<T: FromStr<Err = InvalidAddress> + Display> ValueFormat<T> for Parsed {
    fn parse(&self, raw: &RawValue) -> Result<T, String> {
        let text: String = Text.parse(raw)?;
        text.parse()
            .map_err(|problem: InvalidAddress| problem.to_string())
    }

    fn to_toml(&self, value: &T) -> String {
        Text.to_toml(&value.to_string())
    }

    fn accepted_values(&self) -> String {
        self.0.to_owned()
    }
}

/// The URL of a proxy.
struct Proxy;

impl ValueFormat<String> for Proxy {
    fn parse(&self, raw: &RawValue) -> Result<String, String> {
        let text: String = Text.parse(raw)?;
        if !text.starts_with("http://") {
            return Err("must be a URL such as \"http://proxy.example:3128\"".to_owned());
        }
        OutgoingProxy::new(&text)?;
        Ok(text)
    }

    fn to_toml(&self, value: &String) -> String {
        Text.to_toml(value)
    }

    fn accepted_values(&self) -> String {
        "`http://HOST:PORT`, `http://USER:PASSWORD@HOST:PORT`".to_owned()
    }

    fn is_secret(&self, value: &String) -> bool {
        value.contains('@')
    }
}

const LOCATIONS: &str = "`s3://BUCKET/PREFIX`, absolute path";

type Field<T, F> = tidings_settings::Field<ArchiveConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "archive",
    description: "Keeps sealed segments of the history in S3-compatible storage or in a mounted \
                  directory: see `docs/archive.md`. Give all servers the same values. With an \
                  archive, `[retention]` only removes archived segments from the servers' disks.",
    instances: None,
    settings: &[
        Setting::new(
            "archive.url",
            &Field::new(|c| &mut c.url, OrOff(Parsed(LOCATIONS))),
            "The bucket with an optional prefix, or a directory that all servers have mounted. \
             The directory must contain a file `tidings-archive`, which shows that it is mounted.",
        ),
        Setting::new(
            "archive.endpoint",
            &Field::new(|c| &mut c.endpoint, OrOff(Parsed("URL"))),
            "The S3 server, such as `https://s3.example`. `\"off\"` uses `AWS_ENDPOINT_URL_S3` or \
             `AWS_ENDPOINT_URL`, and without them AWS.",
        ),
        Setting::new(
            "archive.region",
            &Field::new(|c| &mut c.region, OrOff(Parsed("text"))),
            "The region of the bucket. `\"off\"` uses `AWS_REGION` or `AWS_DEFAULT_REGION`, and \
             without them `us-east-1`.",
        ),
        Setting::new(
            "archive.virtual_hosts",
            &Field::new(|c| &mut c.virtual_hosts, Switch),
            "Whether requests go to `BUCKET.HOST` instead of `HOST/BUCKET` of the endpoint. \
             Requests to AWS need no setting.",
        ),
        Setting::new(
            "archive.credentials_file",
            &Field::new(|c| &mut c.credentials_file, OrOff(File)),
            "File with an access key, such as the lines `aws_access_key_id = …` and \
             `aws_secret_access_key = …`. The agent reads it again when it changes. `\"off\"` uses \
             AWS's environment variables or the identity of the workload.",
        ),
        Setting::new(
            "archive.instance_metadata",
            &Field::new(|c| &mut c.instance_metadata, Switch),
            "Whether the agent asks the metadata service of its EC2 instance for credentials, if \
             the environment provides none.",
        ),
        Setting::new(
            "archive.ca_file",
            &Field::new(|c| &mut c.ca_file, OrOff(File)),
            "PEM file with the CA certificates of the endpoint. `\"off\"` uses those of the \
             system. The agent reads the file again when it changes.",
        ),
        Setting::new(
            "archive.proxy",
            &Field::new(|c| &mut c.proxy, OrOff(Proxy)),
            "HTTP proxy for requests to the endpoint and to STS.",
        ),
        Setting::new(
            "archive.timeout",
            &Field::new(
                |c| &mut c.timeout,
                TimeSpan(Duration::from_millis(100)..=HOUR),
            ),
            "How long a request to the archive may make no progress. A slow transfer may take \
             longer.",
        ),
        Setting::new(
            "archive.seal_after",
            &Field::new(|c| &mut c.seal_after, TimeSpan(SECOND..=YEAR)),
            "Seals a segment whose first frame is this old, so that a quiet cluster archives too. \
             Only sealed segments are archived.",
        ),
        Setting::new(
            "archive.retention_age",
            &Field::new(
                |c| &mut c.retention_age,
                OrOff(TimeSpan(SECOND..=YEAR.saturating_mul(100))),
            ),
            "Deletes archived segments whose newest frame is older than this.",
        ),
        Setting::new(
            "archive.retention_bytes",
            &Field::new(
                |c| &mut c.retention_bytes,
                OrOff(Size(1..=1024 * 1024 * TIB)),
            ),
            "Deletes the oldest archived segments as long as the other objects have at least this \
             size.",
        ),
        Setting::new(
            "archive.local_bytes",
            &Field::new(|c| &mut c.local_bytes, OrOff(Size(1..=1024 * TIB))),
            "Removes the oldest archived segments from this server's disk while its history is \
             larger than this. Segments that are not archived yet always stay.",
        ),
        Setting::new(
            "archive.cache_bytes",
            &Field::new(|c| &mut c.cache_bytes, Size(MIB..=TIB)),
            "Disk space for the parts of objects that were read recently.",
        ),
        Setting::new(
            "archive.snapshot_interval",
            &Field::new(
                |c| &mut c.snapshot_interval,
                OrOff(TimeSpan(SECOND..=DAY.saturating_mul(30))),
            ),
            "How often the leader stores a snapshot of the state in the archive. Without \
             snapshots, the archive cannot start a lost cluster.",
        ),
        Setting::new(
            "archive.snapshot_key_file",
            &Field::new(|c| &mut c.snapshot_key_file, OrOff(File)),
            "File with the key that encrypts these snapshots. `\"off\"` leaves secrets out of \
             them. Keep a copy of the key outside of the cluster.",
        ),
        Setting::new(
            "archive.snapshots_kept",
            &Field::new(|c| &mut c.snapshots_kept, Count(1..=10_000)),
            "How many of the newest snapshots stay in the archive.",
        ),
        Setting::new(
            "archive.detach",
            &Field::new(|c| &mut c.detach, OrOff(Parsed(LOCATIONS))),
            "The previous value of `archive.url`, to give up that archive. The history then \
             begins after the archived frames. No object is deleted.",
        ),
    ],
};
