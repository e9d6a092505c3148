//! `remote.s3`: polls an object in Amazon S3 or a compatible service.

use std::time::Duration;

use component::remote::Remote;
use component::{ClassifiedError, ErrorKind, Setup};
use http::{Request, StatusCode};
use http_body_util::Full;
use net::{
    Client, ClientOptions, CloudAuthConfig, Environment, HttpClientConfig, HttpUrl, SigV4Config, TlsConfig,
};
use percent_encoding::utf8_percent_encode;
use prometheus::{IntCounter, IntGauge};
use syntax::{Block, OptionalSecret, Secret};

/// The maximum object size, far more than configuration content needs.
const MAX_OBJECT_BYTES: usize = 16 << 20;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Polls an object in Amazon S3 or a compatible service and exports its content as a string.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Location of the object, in the form `s3://bucket/path/to/file`.
    #[syntax(required)]
    pub path: String,
    /// How often to read the object. Must be greater than `30s`.
    #[syntax(default = Duration::from_secs(600))]
    pub poll_frequency: Duration,
    /// Whether to export the content as a secret, which hides it in the UI and the API.
    pub is_secret: bool,
    /// Connection settings and credentials for the S3 service.
    #[syntax(block)]
    pub client: S3Client,
}

/// Connection settings and credentials for the S3 service. If no keys are set, credentials come from the same
/// sources as in the AWS tools.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct S3Client {
    /// Access key ID. Must be set together with `secret`.
    pub key: String,
    /// Secret access key. Must be set together with `key`.
    pub secret: Secret,
    /// URL of an S3-compatible service. If empty, the region's Amazon S3 endpoint is used.
    pub endpoint: String,
    /// Whether to skip verification of the service's TLS certificate.
    pub disable_ssl: bool,
    /// Whether to put the bucket name in the URL path instead of in the host name.
    pub use_path_style: bool,
    /// Region of the bucket. If empty, the region comes from the environment.
    pub region: String,
    /// Region to sign requests for, if it differs from `region`, as a custom `endpoint` may require.
    pub signing_region: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.poll_frequency <= Duration::from_secs(30) {
            return Err("poll_frequency must be greater than 30s".to_owned());
        }
        if self.client.key.is_empty() != self.client.secret.is_empty() {
            return Err("`key` and `secret` in the client block must be set together".to_owned());
        }
        self.url().map(drop)
    }

    fn url(&self) -> Result<HttpUrl, String> {
        let object = self.path.strip_prefix("s3://").and_then(|path| path.split_once('/'));
        let Some((bucket, key)) = object.filter(|(bucket, key)| !bucket.is_empty() && !key.is_empty()) else {
            return Err(format!(
                "path {:?} does not name an object; use s3://bucket/path/to/file",
                self.path
            ));
        };
        let S3Client { endpoint, region, use_path_style, .. } = &self.client;
        let env_var = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let region = Some(region.clone()).filter(|region| !region.is_empty());
        let region = region.or_else(|| env_var("AWS_REGION")).or_else(|| env_var("AWS_DEFAULT_REGION"));
        let region = region.unwrap_or_else(|| "us-east-1".to_owned());
        let base = match &**endpoint {
            "" => net::aws_endpoint("s3", &region).trim_end_matches('/').to_owned(),
            endpoint => endpoint.trim_end_matches('/').to_owned(),
        };
        let (scheme, host) = base.split_once("://").ok_or("endpoint is not a URL; use https://host:port")?;
        let key = utf8_percent_encode(key, crate::PATH_ENCODE_SET);
        // Like the AWS tools, use path style for IP addresses, which have no subdomains, and for bucket names
        // with dots, which a wildcard certificate does not cover.
        let is_ip_address = base.parse::<HttpUrl>().is_ok_and(|base| base.parsed().domain().is_none());
        let url = match *use_path_style || is_ip_address || scheme == "https" && bucket.contains('.') {
            true => format!("{scheme}://{host}/{bucket}/{key}"),
            false => format!("{scheme}://{bucket}.{host}/{key}"),
        };
        url.parse().map_err(|error| format!("endpoint {error}"))
    }
}

/// The content of the object.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The object's content as a string. A secret if `is_secret` is true.
    #[syntax(required)]
    pub content: OptionalSecret,
}

/// The `remote.s3` implementation.
pub struct S3 {
    arguments: Arguments,
    url: HttpUrl,
    client: Client,
    errors: IntCounter,
    last_accessed: IntGauge,
}

impl Remote for S3 {
    const NAME: &'static str = "remote.s3";
    const VALUE_DESCRIPTION: &'static str = "object";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, ClassifiedError> {
        let S3Client { key, secret, region, signing_region, disable_ssl, .. } = &arguments.client;
        let sigv4 = SigV4Config {
            region: if signing_region.is_empty() { region } else { signing_region }.clone(),
            access_key: key.clone(),
            secret_key: secret.clone(),
            profile: String::new(),
            role_arn: String::new(),
            external_id: String::new(),
            session_name: String::new(),
            tags: Default::default(),
            use_fips_sts_endpoint: false,
            service_name: "s3".to_owned(),
        };
        let cloud = CloudAuthConfig { sigv4: Some(sigv4), ..CloudAuthConfig::default() };
        let tls_config = tls_settings(*disable_ssl, &Environment::from_process());
        let proxy = net::ProxyConfig::from_environment();
        let config = HttpClientConfig { tls_config, proxy, ..HttpClientConfig::default() };
        let client = Client::with_cloud_auth(&config, &cloud, ClientOptions::default());
        let metrics = setup.metrics();
        let errors = metrics.counter("remote_s3_errors_total", "Total errors while accessing S3.");
        let last_accessed = metrics.gauge(
            "remote_s3_timestamp_last_accessed_unix_seconds",
            "Time of the last successful access, in seconds since the epoch.",
        );
        Ok(Self {
            url: arguments.url()?,
            arguments,
            client: client.map_err(|error| error.to_string())?,
            errors: errors.map_err(|error| error.to_string())?,
            last_accessed: last_accessed.map_err(|error| error.to_string())?,
        })
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.arguments.poll_frequency)
    }

    async fn read(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        let read = tokio::time::timeout(REQUEST_TIMEOUT, self.get_object()).await;
        let read = read.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("no response within {REQUEST_TIMEOUT:?}")))
        });
        let text = read.map_err(|error| {
            self.errors.inc();
            error.context(&self.arguments.path)
        })?;
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        self.last_accessed.set(i64::try_from(now.as_secs()).unwrap_or_default());
        let wrap = if self.arguments.is_secret { OptionalSecret::hidden } else { OptionalSecret::plain };
        Ok(Some(Exports { content: wrap(text) }))
    }
}

impl S3 {
    async fn get_object(&self) -> Result<String, ClassifiedError> {
        let uri = self.url.to_uri().map_err(|error| error.to_string())?;
        let request = Request::get(uri).body(Full::default()).map_err(|error| error.to_string())?;
        let response = self.client.send(request).await?;
        let status = response.status();
        let body = net::read_body(response, MAX_OBJECT_BYTES).await.map_err(net::classified)?;
        let body = String::from_utf8_lossy(&body).into_owned();
        match status {
            StatusCode::OK => Ok(body),
            status => {
                let message = format!("{status}{}", error_details(&body));
                Err(ErrorKind::of_status(status.as_u16()).error(message))
            }
        }
    }
}

/// Returns the TLS settings. As in the AWS tools, `AWS_CA_BUNDLE` replaces the system's roots.
fn tls_settings(skip_verify: bool, environment: &Environment) -> TlsConfig {
    let ca_file = environment.get("AWS_CA_BUNDLE").filter(|_| !skip_verify).unwrap_or_default();
    TlsConfig { ca_file, insecure_skip_verify: skip_verify, ..TlsConfig::default() }
}

/// Extracts the code and message from an error body such as
/// `<Error><Code>NoSuchKey</Code><Message>…</Message>…` (Amazon S3 API reference, "Error responses").
fn error_details(body: &str) -> String {
    let part = |name: &str| {
        let (_, rest) = body.split_once(&format!("<{name}>"))?;
        rest.split_once(&format!("</{name}>")).map(|(text, _)| text)
    };
    let parts: Vec<&str> = ["Code", "Message"].into_iter().filter_map(part).collect();
    if parts.is_empty() { String::new() } else { format!(": {}", parts.join(": ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(body: &str) -> String {
        let arguments: Result<Arguments, _> = syntax::decode_str(body, &syntax::Scope::new());
        arguments.map_or_else(|error| error.to_string(), |arguments| arguments.url().unwrap().to_string())
    }

    #[test]
    fn path_is_converted_to_virtual_hosted_or_path_style_url() {
        assert_eq!(
            url("path = \"s3://b/a folder/f+1.txt\"\nclient { region = \"eu-west-1\" }"),
            "https://b.s3.eu-west-1.amazonaws.com/a%20folder/f%2B1.txt"
        );
        let custom_endpoint = "client {\nendpoint = \"http://minio:9000/\"\nuse_path_style = true\n}";
        assert_eq!(url(&format!("path = \"s3://b/f\"\n{custom_endpoint}")), "http://minio:9000/b/f");
        let address = "path = \"s3://b/f\"\nclient { endpoint = \"http://127.0.0.1:9000\" }";
        assert_eq!(url(address), "http://127.0.0.1:9000/b/f");
        let dotted = "path = \"s3://a.b/f\"\nclient { region = \"cn-north-1\" }";
        assert_eq!(url(dotted), "https://s3.cn-north-1.amazonaws.com.cn/a.b/f");
        for invalid in ["s3://b", "s3:///f", "b/f", "https://b/f"] {
            assert!(
                url(&format!("path = {invalid:?}")).contains("use s3://bucket/path/to/file"),
                "{invalid}"
            );
        }
    }

    #[test]
    fn error_code_and_message_are_extracted() {
        let body = "<?xml version=\"1.0\"?><Error><Code>NoSuchKey</Code><Message>The key does not exist.</Message></Error>";
        assert_eq!(error_details(body), ": NoSuchKey: The key does not exist.");
        assert_eq!(error_details("<html>"), "");
    }

    #[test]
    fn ca_bundle_comes_from_the_environment() {
        let environment = Environment::from_pairs([("AWS_CA_BUNDLE", "ca.pem")]);
        assert_eq!(tls_settings(false, &environment).ca_file, "ca.pem");
        assert_eq!(tls_settings(true, &environment).ca_file, "");
    }
}
