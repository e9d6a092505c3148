//! The receiver flags of `collector queue drain`, and the writer configuration generated from them.
//!
//! The configuration contains secrets. It stays in memory and is never printed. The flags are parsed here
//! rather than by clap, whose error messages repeat the value.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::Engine as _;
use clap::{Args, ValueEnum};
use net::HttpUrl;
use prometheus_components::remote_write::{LABELING_FILE, Labeling};
use syntax::{Block as _, Statement, quoted};

use super::discover::{DiskQueue, Writer};

/// The label of the generated component.
const LABEL: &str = "drain";
/// The queue may have been written with any size limit, and a lower one would drop its oldest data.
const DISK_QUEUE: &str = "disk_queue {\nmax_bytes = 1125899906842624\n}";

#[derive(Args)]
#[command(next_help_heading = "Backend")]
pub struct ReceiverFlags {
    /// URL to send to, as in the component's configuration; for OTLP over gRPC, http(s)://HOST:PORT
    #[arg(long, value_name = "URL")]
    url: String,
    /// Protocol; by default remote-write-v1, or the OTLP transport of the component
    #[arg(long, value_enum)]
    protocol: Option<Protocol>,
    /// Header to add to every request, such as 'X-Scope-OrgID: team-a'; repeatable
    #[arg(long, value_name = "NAME: VALUE")]
    header: Vec<String>,
    /// Header whose value is read from a file; repeatable
    #[arg(long, value_name = "NAME=FILE")]
    header_file: Vec<String>,
    /// File that contains a bearer token
    #[arg(long, value_name = "FILE", conflicts_with = "username")]
    bearer_token_file: Option<String>,
    /// User name for basic authentication
    #[arg(long, value_name = "NAME", requires = "password_file")]
    username: Option<String>,
    /// File that contains the password for basic authentication
    #[arg(long, value_name = "FILE", requires = "username")]
    password_file: Option<String>,
    /// Label to add to series that lack it, besides the external_labels that the queue has stored; repeatable
    #[arg(long, value_name = "NAME=VALUE")]
    external_label: Vec<String>,
    /// CA certificate to verify the backend with, instead of the system's roots
    #[arg(long = "tls.ca-file", value_name = "FILE")]
    ca_file: Option<String>,
    /// Client certificate
    #[arg(long = "tls.cert-file", value_name = "FILE", requires = "key_file")]
    cert_file: Option<String>,
    /// Private key of the client certificate
    #[arg(long = "tls.key-file", value_name = "FILE", requires = "cert_file")]
    key_file: Option<String>,
    /// Name to expect in the backend's certificate
    #[arg(long = "tls.server-name", value_name = "NAME")]
    server_name: Option<String>,
    /// Do not verify the backend's certificate
    #[arg(long = "tls.insecure-skip-verify")]
    insecure_skip_verify: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Protocol {
    /// Prometheus remote write 1.0
    RemoteWriteV1,
    /// Prometheus remote write 2.0, which histograms with custom buckets require
    RemoteWriteV2,
    /// OTLP over HTTP
    OtlpHttp,
    /// OTLP over gRPC
    OtlpGrpc,
}

/// A configuration with one writer component.
pub struct WriterConfig {
    /// The component's ID.
    pub id: String,
    pub text: String,
}

impl ReceiverFlags {
    /// Generates a writer that can send `queue`. The name of its endpoint is the queue's signal.
    ///
    /// # Errors
    /// A flag is invalid or does not apply to the queue, or a credentials file cannot be read.
    pub fn config(&self, queue: &DiskQueue) -> Result<WriterConfig> {
        let parsed: HttpUrl = self.url.parse().map_err(|error| anyhow!("--url {error}"))?;
        let writer = self.writer(queue)?;
        ensure!(
            writer == Writer::RemoteWrite || self.external_label.is_empty(),
            "--external-label applies only to queues of prometheus.remote_write"
        );
        let (url, signal, tls) = (quoted(&self.url), queue.signal, self.tls());
        let headers = format!("headers = {}", object(&self.headers()?));
        let endpoint = |extra_settings: &str| {
            format!(
                "endpoint {{\nname = \"{signal}\"\nurl = {url}\n{headers}\ntls_config {{\n{tls}}}\n\
                 {DISK_QUEUE}\n{extra_settings}\n}}"
            )
        };
        let exporter = |url: &str| {
            format!(
                "client {{\nendpoint = {url}\n{headers}\ntls {{\n{tls}}}\n}}\n\
                 sending_queue {{\n{DISK_QUEUE}\n}}\n\
                 retry_on_failure {{\ninitial_interval = \"500ms\"\nmax_interval = \"5s\"\n}}"
            )
        };
        let (name, body) = match writer {
            Writer::RemoteWrite => {
                let message = match self.protocol {
                    Some(Protocol::RemoteWriteV2) => "io.prometheus.write.v2.Request",
                    _ => "prometheus.WriteRequest",
                };
                let Labeling { mut external_labels, write_relabel_config } = labeling(queue)?;
                external_labels.extend(self.external_labels()?);
                let rule = |body| Statement::block("write_relabel_config", None, body).to_string();
                let rules: String = write_relabel_config.iter().map(|block| rule(block.to_body())).collect();

                let endpoint = endpoint(&format!(
                    "protobuf_message = \"{message}\"\n{rules}\
                     queue_config {{\nbatch_send_deadline = \"100ms\"\n}}"
                ));
                let labels = object(&external_labels);
                ("prometheus.remote_write", format!("external_labels = {labels}\n{endpoint}"))
            }
            Writer::Loki => ("loki.write", endpoint("batch_wait = \"100ms\"\nmax_backoff_period = \"5s\"")),
            Writer::Pyroscope => ("pyroscope.write", endpoint("max_backoff_period = \"5s\"")),
            Writer::OtlpHttp if parsed.parsed().path().ends_with(&format!("/v1/{signal}")) => {
                ("otelcol.exporter.otlphttp", format!("{signal}_endpoint = {url}\n{}", exporter("\"\"")))
            }
            Writer::OtlpHttp => ("otelcol.exporter.otlphttp", exporter(&url)),
            Writer::OtlpGrpc => ("otelcol.exporter.otlp", exporter(&url)),
        };
        Ok(WriterConfig {
            id: format!("{name}.{LABEL}"),
            text: format!("{name} \"{LABEL}\" {{\n{body}\n}}\n"),
        })
    }

    /// The writer that `--protocol` selects. Both OTLP exporters use the same record format.
    fn writer(&self, queue: &DiskQueue) -> Result<Writer> {
        let is_otlp = matches!(queue.writer, Writer::OtlpHttp | Writer::OtlpGrpc);
        match self.protocol {
            None => Ok(queue.writer),
            Some(Protocol::RemoteWriteV1 | Protocol::RemoteWriteV2)
                if queue.writer == Writer::RemoteWrite =>
            {
                Ok(Writer::RemoteWrite)
            }
            Some(Protocol::OtlpHttp) if is_otlp => Ok(Writer::OtlpHttp),
            Some(Protocol::OtlpGrpc) if is_otlp => Ok(Writer::OtlpGrpc),
            Some(_) => bail!("a queue of {} cannot be sent with this --protocol; omit it", queue.component),
        }
    }

    /// All request headers by lowercase name, including `authorization`.
    fn headers(&self) -> Result<BTreeMap<String, String>> {
        let mut pairs = Vec::new();
        for header in &self.header {
            let (name, value) =
                header.split_once(':').context("--header must have the form 'NAME: VALUE'")?;
            pairs.push((name, value.trim().to_owned()));
        }
        for header in &self.header_file {
            let (name, file) =
                header.split_once('=').context("--header-file must have the form NAME=FILE")?;
            pairs.push((name, read_secret("--header-file", file)?));
        }
        if let Some(file) = &self.bearer_token_file {
            pairs.push(("authorization", format!("Bearer {}", read_secret("--bearer-token-file", file)?)));
        }
        if let (Some(username), Some(file)) = (&self.username, &self.password_file) {
            let credentials = format!("{username}:{}", read_secret("--password-file", file)?);
            let encoded = base64::engine::general_purpose::STANDARD.encode(credentials);
            pairs.push(("authorization", format!("Basic {encoded}")));
        }
        let mut headers = BTreeMap::new();
        for (name, value) in pairs {
            let name: http::HeaderName = name
                .trim()
                .parse()
                .ok()
                .context("a name in --header or --header-file is not a valid header name")?;
            ensure!(
                http::HeaderValue::from_bytes(value.as_bytes()).is_ok(),
                "header {name} has an invalid value"
            );
            ensure!(headers.insert(name.to_string(), value).is_none(), "header {name} is set more than once");
        }
        Ok(headers)
    }

    fn external_labels(&self) -> Result<BTreeMap<String, String>> {
        let parse = |label: &String| {
            let pair = label.split_once('=').filter(|(name, _)| !name.is_empty());
            let (name, value) = pair.context("--external-label must have the form NAME=VALUE")?;
            Ok((name.to_owned(), value.to_owned()))
        };
        self.external_label.iter().map(parse).collect()
    }

    /// The attributes of the TLS block, which have the same names in all writers.
    fn tls(&self) -> String {
        let mut block = format!("insecure_skip_verify = {}\n", self.insecure_skip_verify);
        for (name, value) in [
            ("ca_file", &self.ca_file),
            ("cert_file", &self.cert_file),
            ("key_file", &self.key_file),
            ("server_name", &self.server_name),
        ] {
            block.extend(value.as_deref().map(|value| format!("{name} = {}\n", quoted(value))));
        }
        block
    }
}

fn labeling(queue: &DiskQueue) -> Result<Labeling> {
    Labeling::read(&queue.path).with_context(|| {
        let file = queue.path.join(LABELING_FILE);
        format!("cannot read {}; correct it, or delete it to send the series unchanged", file.display())
    })
}

fn read_secret(flag: &str, file: &str) -> Result<String> {
    let secret = net::secret_from_file(file).map_err(|error| anyhow!("{flag}: {error}"))?;
    ensure!(!secret.is_empty(), "{flag}: {file} is empty");
    Ok(secret.expose().to_owned())
}

/// An object literal of the configuration language.
fn object(pairs: &BTreeMap<String, String>) -> String {
    let fields: Vec<_> =
        pairs.iter().map(|(name, value)| format!("{} = {}", quoted(name), quoted(value))).collect();
    format!("{{{}}}", fields.join(", "))
}
