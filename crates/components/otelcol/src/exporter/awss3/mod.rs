//! `otelcol.exporter.awss3`: writes telemetry to objects in Amazon S3, using the queue of the OTLP exporters.

mod marshal;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use net::{Environment, HttpClientConfig, ProxyConfig, SigV4Config};
use otlp::Kind;
use sink::ProbeStart;
use syntax::{Block, Stability};

use super::protocol::WireFormat;
use super::{OtlpExporter, Retry, SendingQueue, Target};
use crate::auth::Client;
use crate::client::Compression;
use crate::output::DebugMetrics;
pub(super) use upload::{Object, Uploader};

/// The values of `x-amz-storage-class` and `x-amz-acl`
/// (<https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutObject.html>).
const STORAGE_CLASSES: &str = "STANDARD, STANDARD_IA, ONEZONE_IA, INTELLIGENT_TIERING, GLACIER, GLACIER_IR, \
                               DEEP_ARCHIVE, REDUCED_REDUNDANCY, EXPRESS_ONEZONE, OUTPOSTS, SNOW";
const ACLS: &str = "private, public-read, public-read-write, authenticated-read, aws-exec-read, \
                    bucket-owner-read, bucket-owner-full-control";

/// Writes traces, metrics and logs to objects in Amazon S3 or a compatible service.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Timeout of each upload. 0 means no timeout.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// The bucket, the object keys and the connection settings.
    #[syntax(block, required)]
    pub s3_uploader: S3Uploader,
    /// The format of the objects.
    #[syntax(block)]
    pub marshaler: Marshaler,
    /// Resource attributes that override the bucket and the prefix.
    #[syntax(block)]
    pub resource_attrs_to_s3: Option<ResourceAttributes>,
    /// Settings of the queue that buffers telemetry until it is sent. Each signal has its own queue.
    #[syntax(block)]
    pub sending_queue: SendingQueue,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The bucket, the object keys and the connection settings.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct S3Uploader {
    /// Name of the bucket.
    #[syntax(required)]
    pub s3_bucket: String,
    /// Prefix of the object keys.
    #[syntax(required)]
    pub s3_prefix: String,
    /// Prefix that precedes `s3_prefix`, even if a resource attribute overrides that.
    pub s3_base_prefix: String,
    /// `strftime` format of the part of the key that follows the prefixes.
    #[syntax(default = "year=%Y/month=%m/day=%d/hour=%H/minute=%M")]
    pub s3_partition_format: String,
    /// IANA time zone for `s3_partition_format`. Defaults to the local time zone.
    pub s3_partition_timezone: String,
    /// Prefix of the last segment of the key.
    pub file_prefix: String,
    /// Set to `uuidv7` to end keys with a UUID instead of a random nine-digit number.
    pub unique_key_func_name: String,
    /// Region of the bucket.
    #[syntax(default = "us-east-1")]
    pub region: String,
    /// ARN of an IAM role to assume.
    pub role_arn: String,
    /// URL of an S3-compatible service. If empty, the region's Amazon S3 endpoint is used.
    pub endpoint: String,
    /// Whether to put the bucket name in the URL path instead of in the host name.
    pub s3_force_path_style: bool,
    /// Whether to use HTTP instead of HTTPS if `endpoint` has no scheme or is empty.
    pub disable_ssl: bool,
    /// Compression of the objects: `none`, `gzip` or `zstd`.
    #[syntax(default = Compression::None)]
    pub compression: Compression,
    /// Canned ACL of the objects, such as `bucket-owner-full-control`.
    pub acl: String,
    /// Storage class of the objects, such as `STANDARD_IA`.
    #[syntax(default = "STANDARD")]
    pub storage_class: String,
    /// `standard` and `adaptive` retry failed uploads with exponential backoff. `nop` drops their data.
    #[syntax(default = "standard")]
    pub retry_mode: String,
    /// Has no effect: uploads are retried until they succeed. Use `retry_mode = "nop"` to disable retries.
    #[syntax(default = 3_i64, ignored)]
    pub retry_max_attempts: i64,
    /// Maximum backoff between retries.
    #[syntax(default = Duration::from_secs(20))]
    pub retry_max_backoff: Duration,
}

/// The format of the objects.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Marshaler {
    /// Encoding of the telemetry in an object.
    #[syntax(name = "type", default = Format::OtlpJson)]
    pub format: Format,
}

syntax::text_enum! {
    /// The format of an object.
    pub enum Format {
        /// An OTLP export request in JSON.
        OtlpJson = "otlp_json",
        /// An OTLP export request in protobuf.
        OtlpProto = "otlp_proto",
        /// JSON lines for a Sumo Logic installed collector. Only logs are exported.
        SumoIc = "sumo_ic",
        /// The body of each log record on its own line. Only logs are exported.
        Body = "body",
    }
}

/// Resource attributes that override the bucket and the prefix.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ResourceAttributes {
    /// Resource attribute whose value, if present, replaces `s3_prefix`.
    #[syntax(required)]
    pub s3_prefix: String,
    /// Resource attribute whose value, if present, replaces `s3_bucket`.
    pub s3_bucket: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        let settings = &self.s3_uploader;
        for (name, value, allowed) in [
            ("storage_class", settings.storage_class.as_str(), STORAGE_CLASSES),
            ("acl", settings.acl.as_str(), ACLS),
            ("compression", settings.compression.as_str(), "none, gzip, zstd"),
            ("retry_mode", settings.retry_mode.as_str(), "standard, adaptive, nop"),
            ("unique_key_func_name", settings.unique_key_func_name.as_str(), "uuidv7"),
        ] {
            if !value.is_empty() && !allowed.split(", ").any(|choice| choice == value) {
                return Err(format!("s3_uploader: {name} {value:?} is invalid; use one of {allowed}"));
            }
        }
        if settings.region.is_empty() {
            return Err("s3_uploader: region must not be empty".to_owned());
        }
        if settings.s3_bucket.is_empty() && settings.endpoint.is_empty() {
            return Err("s3_uploader: s3_bucket or endpoint is required".to_owned());
        }
        Uploader::new(self).map(drop).map_err(|error| format!("s3_uploader: {error}"))
    }
}

/// The `otelcol.exporter.awss3` component.
pub struct S3;

impl OtlpExporter for S3 {
    const NAME: &'static str = "otelcol.exporter.awss3";
    const STABILITY: Stability = Stability::Experimental;
    type Arguments = Arguments;

    fn targets(arguments: &Arguments) -> Vec<Target> {
        // A signal that the format cannot store also has a target, which reports and counts the loss.
        Kind::ALL.into_iter().filter_map(|kind| target(arguments, kind)).collect()
    }
}

fn target(arguments: &Arguments, kind: Kind) -> Option<Target> {
    let settings = &arguments.s3_uploader;
    let uploader = Uploader::new(arguments).ok()?; // Already validated.
    let mut auth = Client::default();
    auth.cloud.sigv4 = Some(SigV4Config {
        region: settings.region.clone(),
        role_arn: settings.role_arn.clone(),
        service_name: "s3".to_owned(),
        ..<SigV4Config as Block>::defaults()?
    });
    let mut http = HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };
    http.tls_config.ca_file = Environment::from_process().get("AWS_CA_BUNDLE").unwrap_or_default();
    let is_json = arguments.marshaler.format == Format::OtlpJson;
    Some(Target {
        kind,
        name: kind.name().to_owned(),
        address: String::new(),
        url: uploader.endpoint.clone(),
        wire_format: if is_json { WireFormat::Json } else { WireFormat::Protobuf },
        compression: settings.compression,
        level: None,
        timeout: arguments.timeout,
        http,
        auth,
        stores_cookies: false,
        queue: arguments.sending_queue.clone(),
        retry: Retry {
            enabled: settings.retry_mode != "nop",
            initial_interval: settings
                .retry_max_backoff
                .clamp(Duration::from_millis(100), Duration::from_secs(1)),
            max_interval: settings.retry_max_backoff,
            ..<Retry as Block>::defaults()?
        },
        transport: super::TransportConfig::S3(Arc::new(uploader)),
        probe_start: ProbeStart::WithEndpoint,
        tenant: None,
    })
}
