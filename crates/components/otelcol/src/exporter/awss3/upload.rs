//! Object keys and `PutObject` requests
//! (<https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutObject.html>).

use std::time::Duration;

use bytes::Bytes;
use component::{ErrorKind, Footprint};
use delivery::{Outcome, Response};
use http::{HeaderMap, HeaderValue, Uri};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use net::HttpUrl;
use otlp::{Kind, Resource, Telemetry};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sink::{HttpResponse, Poster};

use super::{Arguments, Format, marshal};
use crate::client::Compression;
use crate::exporter::resource_groups::group_by_resource;

/// The characters that Signature Version 4 requires to be escaped in a key.
const KEY_ESCAPES: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
/// The names under which a queued payload stores its overrides, in place of forwarded headers.
const BUCKET: &str = "s3-bucket: ";
const PREFIX: &str = "s3-prefix: ";
/// The error codes that a retry cannot fix. Others with status 400, such as `ExpiredToken`, are temporary.
const PERMANENT_ERRORS: [&str; 3] = ["InvalidBucketName", "InvalidURI", "KeyTooLongError"];
/// A `Content-MD5` that an empty body does not have.
const WRONG_DIGEST: HeaderValue = HeaderValue::from_static("AAAAAAAAAAAAAAAAAAAAAA==");

/// The URL of an object, or the reason why it has none.
pub(crate) type Object = Result<Uri, String>;

/// Names and uploads objects.
#[derive(Debug, PartialEq)]
pub(crate) struct Uploader {
    pub endpoint: HttpUrl,
    arguments: Arguments,
    time_zone: TimeZone,
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, KEY_ESCAPES).to_string()
}

impl Uploader {
    pub fn new(arguments: &Arguments) -> Result<Self, String> {
        let settings = &arguments.s3_uploader;
        let scheme = if settings.disable_ssl { "http://" } else { "https://" };
        let endpoint = match settings.endpoint.as_str() {
            "" => net::aws_endpoint("s3", &settings.region).replacen("https://", scheme, 1),
            url if url.contains("://") => url.to_owned(),
            host => format!("{scheme}{host}"),
        };
        let time_zone = match settings.s3_partition_timezone.as_str() {
            "" | "Local" => TimeZone::system(),
            name => TimeZone::get(name).map_err(|error| format!("s3_partition_timezone: {error}"))?,
        };
        let endpoint: HttpUrl = endpoint.parse().map_err(|error| format!("endpoint {error}"))?;
        let uploader = Self { endpoint, arguments: arguments.clone(), time_zone };
        uploader.object(Kind::Logs, "", Timestamp::UNIX_EPOCH)?;
        Ok(uploader)
    }

    /// Adds the location of the objects.
    pub fn declare_footprint(&self, footprint: &mut Footprint) {
        let settings = &self.arguments.s3_uploader;
        let parts =
            [&settings.s3_bucket, &settings.s3_base_prefix, &settings.s3_prefix, &settings.file_prefix];
        footprint.add("objects", parts.map(String::as_str).join("/"));
    }

    /// Groups telemetry by the bucket and prefix that its resources select.
    pub fn group(&self, telemetry: Telemetry) -> Vec<(Box<str>, Telemetry)> {
        let Some(names) = &self.arguments.resource_attrs_to_s3 else {
            return vec![(Box::default(), telemetry)];
        };
        let overrides = |resource: &Resource<'_>| {
            let mut lines = String::new();
            for (label, name) in [(BUCKET, &names.s3_bucket), (PREFIX, &names.s3_prefix)] {
                let value = resource.attributes().get(name).unwrap_or_default();
                let value = escape(&value.to_text());
                if !name.is_empty() && !value.is_empty() {
                    lines.extend([label, value.as_str(), "\n"]);
                }
            }
            lines
        };

        let groups = group_by_resource(telemetry, overrides);
        groups.into_iter().map(|(lines, group)| (lines.into(), group)).collect()
    }

    fn can_store(&self, kind: Kind) -> bool {
        kind == Kind::Logs || matches!(self.arguments.marshaler.format, Format::OtlpJson | Format::OtlpProto)
    }

    /// Converts an export request to a line-based format. The OTLP formats are left to the caller.
    pub fn marshal(&self, kind: Kind, request: Bytes) -> Result<Bytes, String> {
        let logs =
            |request: Bytes| Telemetry::validate(Kind::Logs, request).map_err(|error| error.to_string());
        match self.arguments.marshaler.format {
            Format::OtlpJson | Format::OtlpProto => Ok(request),
            _ if !self.can_store(kind) => Err(format!(
                "the body and sumo_ic formats cannot store {}; send them to an exporter with the marshaler \
                 type otlp_json or otlp_proto",
                kind.name()
            )),
            Format::Body => Ok(marshal::bodies(&logs(request)?).into()),
            Format::SumoIc => marshal::sumo(&logs(request)?).map(Bytes::from),
        }
    }

    /// Returns the URL of a new object. `overrides` comes from [`Uploader::group`].
    pub fn object(&self, kind: Kind, overrides: &str, now: Timestamp) -> Object {
        self.object_named(&self.file_name(kind), overrides, now)
    }

    fn object_named(&self, file_name: &str, overrides: &str, now: Timestamp) -> Object {
        let settings = &self.arguments.s3_uploader;
        let setting = |label: &str, default: &str| {
            let value = overrides.lines().find_map(|line| line.strip_prefix(label));
            value.map_or_else(|| escape(default), str::to_owned)
        };
        let bucket = setting(BUCKET, &settings.s3_bucket);
        // The name can come from telemetry and becomes part of the host name.
        if bucket.starts_with('.') || bucket.contains(['/', '%', '~']) {
            return Err(format!("{bucket:?} is not a bucket name; use letters, digits, dots and hyphens"));
        }
        let local = now.to_zoned_datetime(self.time_zone.clone());
        let partition = jiff::fmt::strtime::format(&settings.s3_partition_format, &local)
            .map_err(|error| format!("s3_partition_format: {error}"))?;
        let key = [
            escape(&settings.s3_base_prefix),
            setting(PREFIX, &settings.s3_prefix),
            escape(&partition),
            escape(file_name),
        ]
        .join("/");
        let key = key
            .split('/')
            .filter(|segment| !matches!(*segment, "" | "." | ".."))
            .collect::<Vec<_>>()
            .join("/");
        let base = self.endpoint.as_written().trim_end_matches('/');
        // Like the AWS tools, use path style for IP addresses, which have no subdomains, and for bucket names
        // with dots, which a wildcard certificate does not cover.
        let is_path_style = settings.s3_force_path_style
            || self.endpoint.parsed().domain().is_none()
            || (base.starts_with("https://") && bucket.contains('.'));
        let url = if bucket.is_empty() {
            format!("{base}/{key}")
        } else if is_path_style {
            format!("{base}/{bucket}/{key}")
        } else {
            format!("{}/{key}", base.replacen("://", &format!("://{bucket}."), 1))
        };
        url.parse::<Uri>().map_err(|error| format!("invalid object URL: {error}"))
    }

    fn file_name(&self, kind: Kind) -> String {
        let settings = &self.arguments.s3_uploader;
        let unique = if settings.unique_key_func_name.is_empty() {
            rand::random_range(100_000_000_u32..1_000_000_000).to_string()
        } else {
            uuid::Uuid::now_v7().to_string()
        };
        let extension = match self.arguments.marshaler.format {
            Format::OtlpJson | Format::SumoIc => "json",
            Format::OtlpProto => "binpb",
            Format::Body => "txt",
        };
        let compression = match settings.compression {
            Compression::Gzip => ".gz",
            Compression::Zstd => ".zst",
            _ => "",
        };
        format!("{}{}_{unique}.{extension}{compression}", settings.file_prefix, kind.name())
    }

    fn headers(&self) -> HeaderMap {
        let settings = &self.arguments.s3_uploader;
        // Sumo Logic expects a compressed file, which HTTP clients must not decompress.
        let is_encoded = matches!(settings.compression, Compression::Gzip | Compression::Zstd)
            && self.arguments.marshaler.format != Format::SumoIc;
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("content-type", "application/octet-stream"),
            ("content-encoding", if is_encoded { settings.compression.as_str() } else { "" }),
            ("x-amz-storage-class", settings.storage_class.as_str()),
            ("x-amz-acl", settings.acl.as_str()),
        ] {
            if let Some(value) =
                HeaderValue::from_bytes(value.as_bytes()).ok().filter(|value| !value.is_empty())
            {
                headers.insert(name, value);
            }
        }
        headers
    }

    /// Tests the only operation that the credentials must permit. The upload has a wrong checksum, so that
    /// nothing is stored. Its key is constant, in case a server ignores the checksum.
    pub async fn probe(&self, poster: &Poster, overrides: &str) -> Response {
        let url = match self.object_named("collector-probe", overrides, Timestamp::UNIX_EPOCH) {
            Ok(url) => url,
            Err(error) => return Response::transport_error(error),
        };
        let mut headers = self.headers();
        headers.insert("content-md5", WRONG_DIGEST);

        match poster.put(url, headers, Bytes::new()).await {
            // The code is `BadDigest` or `InvalidDigest`.
            Ok(response) if response.excerpt.contains("Digest</Code>") => {
                Response::new(Outcome::Accepted, 200, String::new())
            }
            Ok(response) => classify(&response),
            Err(error) => Response::transport_error(error),
        }
    }

    /// Uploads an object.
    pub async fn put(
        &self,
        poster: &Poster,
        kind: Kind,
        object: Object,
        body: Result<Bytes, String>,
    ) -> Response {
        let (url, body) = match (object, body) {
            (Ok(url), Ok(body)) => (url, body),
            // The data causes these errors, so a retry would only block the queue.
            (Err(error), _) => return Response::unsendable(error),
            (_, Err(error)) if !self.can_store(kind) => return Response::unsendable(error),
            // Some resources lack an attribute. A rejection splits the request, so that the others arrive.
            (_, Err(error)) => return Response::new(Outcome::Rejected, 400, error),
        };
        let limit = if self.arguments.timeout.is_zero() { Duration::MAX } else { self.arguments.timeout };
        match tokio::time::timeout(limit, poster.put(url, self.headers(), body)).await {
            Ok(Ok(response)) => classify(&response),
            Ok(Err(error)) => Response::transport_error(error),
            Err(_) => Response::transport_error(
                ErrorKind::Timeout.error(format!("no response within {limit:?}; raise timeout")),
            ),
        }
    }
}

/// Classifies a response (<https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html>).
fn classify(response: &HttpResponse) -> Response {
    let element = |name: &str| {
        let rest = response.excerpt.split_once(&format!("<{name}>")).map_or("", |(_, rest)| rest);
        rest.split('<').next().unwrap_or_default().to_owned()
    };
    let (status, code) = (response.status, element("Code"));
    let (outcome, remedy) = match status {
        200..=299 => return Response::new(Outcome::Accepted, status, String::new()),
        400 if PERMANENT_ERRORS.contains(&code.as_str()) => {
            (Outcome::Rejected, "check the bucket and the prefix")
        }
        401 | 403 => (Outcome::Failed, "the telemetry stays queued: the credentials need s3:PutObject"),
        300..=499 => {
            (Outcome::Failed, "the telemetry stays queued: check the bucket, region and credentials")
        }
        _ => (Outcome::Failed, "the upload will be retried"),
    };

    let message = format!("status {status}: {code}: {} ({remedy})", element("Message"));
    let mut response = Response::new(outcome, status, message);
    response.error_kind = ErrorKind::of_status(status);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uploader(settings: &str) -> Uploader {
        let text = format!(
            "s3_uploader {{\ns3_bucket = \"b\"\ns3_prefix = \"p\"\ns3_partition_timezone = \"UTC\"\n\
             s3_partition_format = \"y=%Y\"\n{settings}\n}}\nresource_attrs_to_s3 {{\ns3_prefix = \"team\"\n}}"
        );
        let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
        Uploader::new(&arguments).unwrap()
    }

    #[test]
    fn object_urls_follow_the_settings() {
        for (settings, overrides, expected) in [
            ("endpoint = \"s3.test\"", "", "https://b.s3.test/p/y%3D1970/logs_"),
            ("endpoint = \"http://127.0.0.1:9\"", "s3-bucket: c\n", "http://127.0.0.1:9/c/p/y%3D1970/logs_"),
            (
                "endpoint = \"s3.test\"\ns3_base_prefix = \"x\"",
                "s3-prefix: ../q\n",
                "https://b.s3.test/x/q/y",
            ),
        ] {
            let url =
                uploader(settings).object(Kind::Logs, overrides, Timestamp::UNIX_EPOCH).unwrap().to_string();
            assert!(url.starts_with(expected) && url.ends_with(".json"), "{url}");
        }
        assert!(uploader("").object(Kind::Logs, "s3-bucket: host/\n", Timestamp::UNIX_EPOCH).is_err());
    }

    #[test]
    fn resources_are_grouped_by_prefix() {
        let json = br#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{}]}]},
            {"scopeLogs":[{"logRecords":[{},{}]}],
            "resource":{"attributes":[{"key":"team","value":{"stringValue":"a b"}}]}}]}"#;
        let logs =
            Telemetry::validate(Kind::Logs, otlp::from_json(Kind::Logs, json).unwrap().into()).unwrap();
        let groups = uploader("").group(logs);
        let groups: Vec<_> = groups.iter().map(|(lines, group)| (&**lines, group.items())).collect();
        assert_eq!(groups, [("", 1), ("s3-prefix: a%20b\n", 2)]);
    }

    #[test]
    fn only_permanent_errors_drop_data() {
        for (code, outcome) in [("ExpiredToken", Outcome::Failed), ("KeyTooLongError", Outcome::Rejected)] {
            let excerpt = format!("<Error><Code>{code}</Code></Error>").into();
            assert_eq!(
                classify(&HttpResponse { status: 400, excerpt, ..HttpResponse::default() }).outcome,
                outcome
            );
        }
    }

    #[test]
    fn line_formats_reject_other_signals() {
        let mut uploader = uploader("");
        for format in [Format::Body, Format::SumoIc] {
            uploader.arguments.marshaler.format = format;
            assert_eq!(
                <crate::exporter::awss3::S3 as crate::exporter::OtlpExporter>::targets(&uploader.arguments)
                    .len(),
                Kind::ALL.len()
            );
            assert!(uploader.marshal(Kind::Traces, Bytes::new()).unwrap_err().contains("otlp_json"));
        }
    }
}
