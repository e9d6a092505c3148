//! `otelcol.exporter.syslog`: sends log records to a syslog server.

mod connection;
mod format;
mod framing;
mod request;
mod sender;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use component::{BuildError, ClassifiedError, Setup};
use delivery::OpenedDelivery;
use model::flow::Consume;
use net::{CloudAuthConfig, Dialer, HttpClientConfig, HttpUrl};
use otlp::{Kind, Otlp};
use sink::{
    ConnectionCheck, EndpointIdentity, EndpointSpec, EndpointState, Outputs, ProbeStart, QueueSpec, Writer,
};
use syntax::{Block, Stability};
use tokio::runtime::Handle;

use super::input::QueueInput;
use super::payload::ORDERED;
use super::protocol::WireFormat;
use super::queue_limit::QueueLimit;
use super::{DebugInfo, EndpointInfo, ExporterInput, QueuedTelemetry, Retry, SendingQueue, Target, metrics};
use crate::client::{ClientTls, Compression};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports};
use connection::Connection;
use framing::Framing;
use sender::{Sender, SyslogCounters};

/// The timeout that stands in for a disabled one.
const NO_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

syntax::text_enum! {
    /// The transport protocol.
    pub enum Network {
        /// TCP, with TLS unless `tls` sets `insecure`.
        Tcp = "tcp",
        /// UDP, with one message per datagram.
        Udp = "udp",
        /// A Unix stream socket, whose path is `endpoint`.
        Unix = "unix",
    }
}

syntax::text_enum! {
    /// The message format.
    pub enum Format {
        /// RFC 5424.
        Rfc5424 = "rfc5424",
        /// RFC 3164, the BSD format.
        Rfc3164 = "rfc3164",
    }
}

/// Sends log records to a syslog server. Each message is built from the attributes of a record, such as
/// `message` and `hostname`. Metrics and traces are ignored.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Host name or IP address of the server, without a port.
    #[syntax(required)]
    pub endpoint: String,
    /// Port of the server.
    #[syntax(default = 514_u16)]
    pub port: u16,
    /// Transport protocol: `tcp`, `udp` or `unix`.
    #[syntax(default = Network::Tcp)]
    pub network: Network,
    /// Message format: `rfc5424` or `rfc3164`.
    #[syntax(default = Format::Rfc5424)]
    pub protocol: Format,
    /// Prefix each message with its length (RFC 6587), so that it may contain newlines. Requires `rfc5424`.
    /// Has no effect with `udp`.
    pub enable_octet_counting: bool,
    /// Timeout for connecting, and the time after which a server that does not read makes the component
    /// unhealthy. 0 means no timeout.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// TLS settings for connections to the server.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Settings of the queue that buffers log records until they are sent.
    #[syntax(block)]
    pub sending_queue: SendingQueue,
    /// Retry settings for failed requests.
    #[syntax(block)]
    pub retry_on_failure: Retry,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        if self.port == 0 && self.network != Network::Unix {
            return Err("port must be between 1 and 65535".into());
        }
        if self.enable_octet_counting && self.protocol != Format::Rfc5424 {
            return Err("enable_octet_counting requires protocol = \"rfc5424\"".into());
        }
        self.target()?.http.validate_tls()
    }

    fn host(&self) -> &str {
        self.endpoint.trim_matches(['[', ']'])
    }

    /// Returns `HOST:PORT`, or the path of a Unix socket.
    fn address(&self) -> String {
        match self.host() {
            _ if self.network == Network::Unix => self.endpoint.clone(),
            host if host.contains(':') => format!("[{host}]:{}", self.port),
            host => format!("{host}:{}", self.port),
        }
    }

    /// As in the OpenTelemetry Collector, a configured CA enables TLS in spite of `insecure`.
    fn uses_tls(&self) -> bool {
        !self.tls.insecure || !self.tls.ca_file.is_empty() || !self.tls.ca_pem.is_empty()
    }

    fn effective_timeout(&self) -> Duration {
        if self.timeout.is_zero() { NO_TIMEOUT } else { self.timeout.min(NO_TIMEOUT) }
    }

    fn framing(&self) -> Framing {
        // TLS does not imply RFC 5425: many servers, including the syslog receiver, default to newlines.
        match self.network {
            Network::Udp => Framing::Datagram,
            _ if self.enable_octet_counting => Framing::OctetCounting,
            _ => Framing::Newline,
        }
    }

    /// Returns the queue settings. The URL only identifies the server's queue and is never requested.
    fn target(&self) -> Result<Target, String> {
        let invalid = || format!("endpoint {:?} must be a host without a scheme or a port", self.endpoint);
        let is_unix = self.network == Network::Unix;
        if self.endpoint.is_empty() || (!is_unix && self.endpoint.contains(['/', '@'])) {
            return Err(invalid());
        }
        // A URL needs a host, which a socket path lacks.
        let address = if is_unix {
            format!("localhost/{}", self.endpoint.trim_start_matches('/'))
        } else {
            self.address()
        };
        let (http, auth) = self.tls.http_client(None, &BTreeMap::new())?;
        Ok(Target {
            kind: Kind::Logs,
            name: Kind::Logs.name().to_owned(),
            address: String::new(),
            url: HttpUrl::identifier(self.network.as_str(), &address).map_err(|_| invalid())?,
            wire_format: WireFormat::Protobuf,
            compression: Compression::None,
            level: None,
            timeout: self.timeout,
            http,
            auth,
            stores_cookies: false,
            queue: self.sending_queue.clone(),
            retry: self.retry_on_failure.clone(),
            transport: super::TransportConfig::Direct,
            probe_start: ProbeStart::WithEndpoint,
            tenant: None,
        })
    }
}

/// The syslog server and its queue settings.
#[derive(Clone, PartialEq)]
pub struct Server {
    arguments: Arguments,
    target: Target,
}

impl EndpointIdentity for Server {
    fn name(&self) -> &str {
        &self.target.name
    }

    fn url(&self) -> &HttpUrl {
        &self.target.url
    }
}

/// The `otelcol.exporter.syslog` component.
pub struct Syslog;

impl Writer for Syslog {
    const NAME: &'static str = "otelcol.exporter.syslog";
    const STABILITY: Stability = Stability::PublicPreview;
    const MAX_BUFFERED_ROWS: usize = 100_000;
    type Arguments = Arguments;
    type Exports = Exports;
    type Debug = DebugInfo;
    type Input = Otlp;
    type Output = Otlp;
    type Payload = QueuedTelemetry;
    type Endpoint = Server;

    fn new(
        _: &Arguments,
        _: &Setup,
        outputs: Arc<Outputs<Otlp>>,
    ) -> Result<(Self, impl Consume<Otlp> + 'static), BuildError> {
        Ok((Self, ExporterInput::All(outputs)))
    }

    fn exports(input: Consumer) -> Exports {
        Exports { input }
    }

    fn endpoints(arguments: &Arguments) -> Vec<Server> {
        arguments.target().into_iter().map(|target| Server { arguments: arguments.clone(), target }).collect()
    }

    fn client(server: &Server) -> (&HttpClientConfig, Option<&CloudAuthConfig>) {
        (&server.target.http, None)
    }

    fn items(_: &Server) -> &'static str {
        self_metrics::items::LOG_RECORDS
    }

    fn display_url(Server { arguments, .. }: &Server) -> String {
        format!("{}://{}", arguments.network.as_str(), arguments.address())
    }

    fn start(
        &self,
        _: &str,
        server: &Server,
        dir: &Path,
        setup: &Setup,
    ) -> Result<EndpointSpec<Otlp, QueuedTelemetry>, BuildError> {
        let Server { arguments, target } = server;
        let dialer = Dialer::with_tls_of(&target.http).map_err(BuildError::new)?;
        let url = Self::display_url(server);
        let (sets, counters, metrics) =
            metrics::register(Self::NAME, target, &url, None, setup).map_err(BuildError::new)?;

        let truncated = sets.endpoint.counter(
            "collector_exporter_syslog_truncated_messages_total",
            "Number of messages that were truncated to fit in a UDP datagram.",
        );
        let repeated = sets.endpoint.counter(
            "collector_exporter_syslog_repeated_messages_total",
            "Number of messages that are sent again after a failure, although the server may have read them.",
        );
        let syslog_counters = SyslogCounters {
            truncated: truncated.map_err(BuildError::new)?,
            repeated: repeated.map_err(BuildError::new)?,
        };

        let config = target.queue.config(Kind::Logs, target.url.as_written(), dir, &target.retry);
        let capacity = target.options(config.buffer.memory_bytes as u64, None, None).capacity;
        let opened = OpenedDelivery::new(&config, |_| counters).map_err(net::classified)?;
        let queue = opened.endpoint().clone();
        metrics.update_queue_gauges(&queue.status(), capacity);
        let sender = Sender {
            arguments: arguments.clone(),
            dialer,
            connection: Connection::default(),
            endpoint: queue.clone(),
            metrics: metrics.clone(),
            counters: syslog_counters,
            capacity,
        };
        let sender = Arc::new(sender);

        let prober = sender.clone();
        let connection_check = ConnectionCheck::new(move || prober.clone().probe());

        let input = QueueInput {
            push_group: None,
            last_arrival: <_>::default(),
            queue,
            metrics,
            limit: QueueLimit::new(&target.queue),
            tenant_keys: Vec::new(),
            target: target.clone(),
            next_source: AtomicU64::new(ORDERED + 1),
            payload_limit: Some(request::PAYLOAD_LIMIT),
            batch_limits: Arc::default(),
        };

        let delivery = opened.start(sender.clone(), &Handle::current());
        let queue = QueueSpec {
            monitor: Some(sender.clone()),
            ..QueueSpec::new(delivery, sets, move |_| sender.clone().probe())
        };
        Ok(EndpointSpec { queue, consumer: Arc::new(input), connection_check })
    }

    fn debug(endpoints: Vec<EndpointState>) -> DebugInfo {
        DebugInfo { endpoint: endpoints.into_iter().map(EndpointInfo::from).collect() }
    }
}
