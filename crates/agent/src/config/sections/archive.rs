use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use tidings_bucket::{
    BucketConfig, Endpoint, InvalidAddress, KmsKey, Location, Region, ServerSideEncryption,
};
use tidings_delivery::OutgoingProxy;
use tidings_settings::{
    Choice, Count, DAY, File, GIB, HOUR, InvalidValue, MIB, OrOff, RawValue, SECOND, Size, Switch,
    TIB, Text, TimeSpan, Url, ValueFormat, YEAR, section,
};
use tidings_text::secret_url::SecretUrl;

section! {
    /// Keeps sealed segments of the history in S3-compatible storage or in a mounted directory: see
    /// `docs/operating/archive.md`. Give all servers the same values. With an archive, `[retention]` only removes
    /// archived segments from the servers' disks. A change that keeps less takes effect after a day, or after `tidings
    /// retention confirm`.
    #[section(archive)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ArchiveConfig {
        /// Where to archive older history: an S3 bucket with an optional prefix, or a directory that all servers have
        /// mounted. The directory must contain a file `tidings-archive`, which shows that it is mounted.
        #[setting(OrOff(Parsed(LOCATIONS)))]
        url: Option<Location> = None,
        /// The S3 server, such as `https://s3.example`. `"off"` uses `AWS_ENDPOINT_URL_S3` or
        /// `AWS_ENDPOINT_URL`, and without them AWS.
        #[setting(OrOff(Parsed("URL")))]
        endpoint: Option<Endpoint> = None,
        /// The region of the bucket. `"off"` uses `AWS_REGION` or `AWS_DEFAULT_REGION`, and without
        /// them `us-east-1`.
        #[setting(OrOff(Parsed("text")))]
        region: Option<Region> = None,
        /// Whether requests go to `BUCKET.HOST` instead of `HOST/BUCKET` of the endpoint. You do not need this setting
        /// for AWS itself.
        #[setting(Switch)]
        virtual_hosts: bool = false,
        /// File with an access key, such as the lines `aws_access_key_id = …` and
        /// `aws_secret_access_key = …`. Shell assignments, JSON and the CSV file of AWS's console
        /// work too, and `AWS_PROFILE` selects a profile. The agent reads a changed file again.
        /// `"off"` uses AWS's environment variables or the identity of the workload.
        #[setting(OrOff(File))]
        credentials_file: Option<PathBuf> = None,
        /// Whether the agent asks the metadata service of its EC2 instance for credentials, if the
        /// environment provides none.
        #[setting(Switch)]
        instance_metadata: bool = false,
        /// PEM file with the CA certificates of the endpoint. `"off"` uses those of the system. The
        /// agent reads the file again when it changes.
        #[setting(OrOff(File))]
        ca_file: Option<PathBuf> = None,
        /// HTTP proxy for requests to the endpoint and to STS.
        #[setting(OrOff(Proxy))]
        proxy: Option<SecretUrl> = None,
        /// The encryption that each upload requests, for a bucket whose policy demands that.
        /// `"off"` leaves the encryption to the bucket's default.
        #[setting(OrOff(ENCRYPTIONS))]
        server_side_encryption: Option<ServerSideEncryption> = None,
        /// The ID, alias or ARN of the KMS key for that encryption. With `"off"`, the storage
        /// chooses the key.
        #[setting(OrOff(Parsed("text")))]
        kms_key: Option<KmsKey> = None,
        /// How long a request to the archive may make no progress. A slow transfer may take longer.
        #[setting(TimeSpan(Duration::from_millis(100)..=HOUR))]
        timeout: Duration = BucketConfig::TIMEOUT_DEFAULT,
        /// Seals a segment whose first frame is this old, so that a quiet cluster archives too.
        /// Only sealed segments are archived.
        #[setting(TimeSpan(SECOND..=YEAR))]
        seal_after: Duration = HOUR,
        /// Deletes archived segments whose newest frame is older than this. Age counts from when
        /// the timeline recorded the frame, not from the `Time` of its events.
        #[setting(OrOff(TimeSpan(SECOND..=YEAR.saturating_mul(100))))]
        retention_age: Option<Duration> = None,
        /// How many bytes the archive keeps, after compression. The leader deletes the oldest archived segments as long
        /// as at least this size remains.
        #[setting(OrOff(Size(1..=1024 * 1024 * TIB)))]
        retention_bytes: Option<u64> = None,
        /// Removes the oldest archived segments from this server's disk while its history is larger
        /// than this, after compression. Segments that are not archived yet always stay.
        #[setting(OrOff(Size(1..=1024 * TIB)))]
        local_bytes: Option<u64> = None,
        /// Disk space for the parts of objects that were read recently. The cache is empty after a
        /// start.
        #[setting(Size(MIB..=TIB))]
        cache_bytes: u64 = GIB,
        /// How often the leader stores a snapshot of the state in the archive. Each snapshot seals
        /// the newest segment. Without snapshots, a cluster that is restored from the archive has
        /// no stored tokens or webhooks.
        #[setting(OrOff(TimeSpan(SECOND..=DAY.saturating_mul(30))))]
        snapshot_interval: Option<Duration> = Some(HOUR),
        /// File with the key that encrypts these snapshots. `"off"` leaves secrets out of them.
        /// Keep a copy of the key outside of the cluster.
        #[setting(OrOff(File))]
        snapshot_key_file: Option<PathBuf> = None,
        /// How many of the newest snapshots stay in the archive.
        #[setting(Count(1..=10_000))]
        snapshots_kept: usize = 24,
        /// To stop using an archive, set this to its previous `archive.url` on all servers. The history then begins
        /// after the archived frames, and no object is deleted. The change takes effect after a day, or after `tidings
        /// retention confirm`.
        #[setting(OrOff(Parsed(LOCATIONS)))]
        detach: Option<Location> = None,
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
            encryption: self.server_side_encryption,
            kms_key: self.kms_key.clone(),
        })
    }
}

/// An address of the archive, with the description of its values.
struct Parsed(&'static str);

impl<T: FromStr<Err = InvalidAddress> + Display> ValueFormat<T> for Parsed {
    fn parse(&self, raw: &RawValue) -> Result<T, InvalidValue> {
        let text: String = Text.parse(raw)?;
        text.parse().map_err(InvalidValue::other)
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

impl ValueFormat<SecretUrl> for Proxy {
    fn parse(&self, raw: &RawValue) -> Result<SecretUrl, InvalidValue> {
        let text: String = Text.parse(raw)?;
        if !text.starts_with("http://") {
            let problem = "must be a URL such as \"http://proxy.example:3128\"";
            return Err(InvalidValue::other(problem));
        }
        OutgoingProxy::new(&text).map_err(InvalidValue::other)?;
        Ok(text.into())
    }

    fn to_toml(&self, value: &SecretUrl) -> String {
        Url.to_toml(value)
    }

    fn accepted_values(&self) -> String {
        "`http://HOST:PORT`, `http://USER:PASSWORD@HOST:PORT`".to_owned()
    }

    fn is_secret(&self, value: &SecretUrl) -> bool {
        Url.is_secret(value)
    }
}

const ENCRYPTIONS: Choice<ServerSideEncryption> = {
    use ServerSideEncryption::{Aes256, DualLayerKms, Kms};
    const NAMED: [(&str, ServerSideEncryption); 3] = [
        (Aes256.name(), Aes256),
        (Kms.name(), Kms),
        (DualLayerKms.name(), DualLayerKms),
    ];
    Choice(&NAMED)
};

const LOCATIONS: &str = "`s3://BUCKET/PREFIX`, absolute path";
