//! The client for a `remotecfg` server. It makes unary Connect calls, with protobuf messages and JSON errors
//! (<https://connectrpc.com/docs/protocol#unary-request>).

use std::collections::HashMap;
use std::time::Instant;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind, Setup};
use http::{Request, StatusCode, header};
use http_body_util::Full;
use net::{Client, ClientOptions, HttpUrl};
use prometheus::{GaugeVec, Histogram, IntCounter, IntGauge};
use prost::Message;
use proto::collector::{
    AgentConfigFile, AgentConfigMap, EffectiveConfig, GetConfigRequest, GetConfigResponse,
    RegisterCollectorRequest, RegisterCollectorResponse, RemoteConfigStatus, UnregisterCollectorRequest,
    UnregisterCollectorResponse,
};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{Arguments, identity};

/// The maximum size of a response, and therefore of a remote configuration.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// The timeout of a call.
const CALL_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// A client for one server, and the identity that it presents.
pub(super) struct Server {
    client: Client,
    url: HttpUrl,
    id: String,
    name: String,
    attributes: HashMap<String, String>,
    /// The status and effective configuration that were last reported successfully. Only changes are sent.
    reported: Mutex<(RemoteConfigStatus, Option<String>)>,
}

impl Server {
    /// Creates a client. Returns `None` if no URL is configured.
    pub fn new(arguments: Arguments, setup: &Setup) -> Result<Option<Self>, String> {
        let Some(url) = arguments.url.0 else { return Ok(None) };
        let client =
            Client::new(&arguments.client, ClientOptions::default()).map_err(|error| error.to_string())?;
        let storage = setup.data_path().parent().unwrap_or(setup.data_path());
        let id = if arguments.id.is_empty() { identity::load_or_create(storage) } else { arguments.id };
        let builtin =
            [("collector.os", std::env::consts::OS), ("collector.version", env!("CARGO_PKG_VERSION"))];
        let builtin = builtin.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let attributes = arguments.attributes.into_iter().chain(builtin).collect();
        Ok(Some(Self { client, url, id, name: arguments.name, attributes, reported: Mutex::default() }))
    }

    pub async fn register(&self) -> Result<(), ClassifiedError> {
        let request = RegisterCollectorRequest {
            id: self.id.clone(),
            name: self.name.clone(),
            local_attributes: self.attributes.clone(),
        };
        self.call::<RegisterCollectorResponse>("RegisterCollector", &request).await.map(drop)
    }

    pub async fn unregister(&self) -> Result<(), ClassifiedError> {
        let request = UnregisterCollectorRequest { id: self.id.clone() };
        self.call::<UnregisterCollectorResponse>("UnregisterCollector", &request).await.map(drop)
    }

    /// Requests the configuration unless it still matches `hash`, and reports any changed status.
    pub async fn config(
        &self,
        hash: &str,
        status: &RemoteConfigStatus,
        effective: Option<&str>,
        metrics: &Metrics,
    ) -> Result<GetConfigResponse, ClassifiedError> {
        let mut reported = self.reported.lock().await;
        let effective = effective.map(str::to_owned);
        let request = GetConfigRequest {
            id: self.id.clone(),
            hash: hash.to_owned(),
            local_attributes: self.attributes.clone(),
            remote_config_status: (reported.0 != *status).then(|| status.clone()),
            effective_config: effective.clone().filter(|_| reported.1 != effective).map(effective_config),
        };
        let started = Instant::now();
        let response = self.call("GetConfig", &request).await?;
        metrics.duration.observe(started.elapsed().as_secs_f64());
        *reported = (status.clone(), effective);
        Ok(response)
    }

    async fn call<A: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<A, ClassifiedError> {
        let result = timeout(CALL_TIMEOUT, self.send(method, request)).await;
        let result = result.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("no response within {CALL_TIMEOUT:?}")))
        });
        result.map_err(|error| error.context(format_args!("{} {method}", self.url)))
    }

    async fn send<A: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<A, ClassifiedError> {
        let base = self.url.as_written().trim_end_matches('/');
        let request = Request::post(format!("{base}/collector.v1.CollectorService/{method}"))
            .header(header::CONTENT_TYPE, "application/proto")
            .header("connect-protocol-version", "1")
            .body(Full::new(Bytes::from(request.encode_to_vec())))
            .map_err(|error| error.to_string())?;
        let response = self.client.send(request).await.map_err(net::classified)?;
        let status = response.status();
        let body = net::read_body(response, MAX_RESPONSE_BYTES).await.map_err(net::classified)?;
        if status != StatusCode::OK {
            return Err(format_error(status, &body));
        }
        A::decode(body).map_err(|error| format!("failed to decode the response: {error}").into())
    }
}

/// Formats a Connect error body such as `{"code": "unavailable", "message": "…"}`.
fn format_error(status: StatusCode, body: &[u8]) -> ClassifiedError {
    let error: Value = serde_json::from_slice(body).unwrap_or_default();

    // A Connect error with status 404 shows that the server was found, so the URL is not at fault.
    let kind = match status {
        StatusCode::NOT_FOUND => ErrorKind::Other,
        _ => ErrorKind::of_status(status.as_u16()),
    };

    match (error["code"].as_str(), error["message"].as_str()) {
        (Some(code), Some(message)) => kind.error(format!("{code}: {message}")),
        (Some(code), None) => kind.error(code),
        _ => ErrorKind::of_status(status.as_u16()).error(format!("unexpected status code {status}")),
    }
}

fn effective_config(text: String) -> EffectiveConfig {
    // Send one file with an empty name, as Alloy does.
    let file = AgentConfigFile { body: text.into_bytes(), content_type: "text/plain".to_owned() };
    EffectiveConfig { config_map: Some(AgentConfigMap { config_map: [(String::new(), file)].into() }) }
}

/// The component's metrics, with Alloy's names.
pub(super) struct Metrics {
    hash: GaugeVec,
    received: GaugeVec,
    pub successful: IntGauge,
    pub not_modified: IntGauge,
    pub failures: IntCounter,
    pub attempts: IntCounter,
    success_time: IntGauge,
    duration: Histogram,
}

impl Metrics {
    pub fn new(metrics: &component::Metrics) -> Result<Self, prometheus::Error> {
        Ok(Self {
            hash: metrics.gauges(
                "remotecfg_hash",
                "Hash of the currently active remote configuration.",
                &["hash"],
            )?,
            received: metrics.gauges(
                "remotecfg_last_received_hash",
                "Hash of the last received remote configuration.",
                &["hash"],
            )?,
            successful: metrics
                .gauge("remotecfg_last_load_successful", "Remote config loaded successfully")?,
            not_modified: metrics
                .gauge("remotecfg_last_load_not_modified", "Remote config not modified since last fetch")?,
            failures: metrics
                .counter("remotecfg_load_failures_total", "Remote configuration load failures")?,
            attempts: metrics
                .counter("remotecfg_load_attempts_total", "Attempts to load remote configuration")?,
            success_time: metrics.gauge(
                "remotecfg_last_load_success_timestamp_seconds",
                "Timestamp of the last successful remote configuration load",
            )?,
            duration: metrics.histogram(
                "remotecfg_request_duration_seconds",
                "Duration of remote configuration requests.",
            )?,
        })
    }

    /// Records that a new configuration was received.
    pub fn received(&self, hash: &str) {
        self.received.reset();
        self.received.with_label_values(&[hash]).set(1.0);
    }

    /// Records that a configuration was loaded.
    pub fn loaded(&self, hash: &str) {
        self.hash.reset();
        self.hash.with_label_values(&[hash]).set(1.0);
        self.successful.set(1);
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        self.success_time.set(i64::try_from(now.as_secs()).unwrap_or_default());
    }
}
