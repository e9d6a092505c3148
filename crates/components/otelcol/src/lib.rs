//! The `otelcol.*` components, which handle OTLP traces, metrics and logs.
//!
//! Each component has its own file or directory and one entry in [`COMPONENTS`]. The `otlp` crate defines the
//! data that passes between them.

pub mod auth;
mod batch_limit;
pub mod beyla;
mod client;
mod clustering;
pub mod connector;
mod dropped;
mod expansion;
pub mod exporter;
pub mod extension;
#[cfg_attr(unix, path = "file_metadata/unix.rs")]
#[cfg_attr(windows, path = "file_metadata/windows.rs")]
mod file_metadata;
mod flush;
mod identity;
mod kafka_client;
mod logfmt;
mod names;
mod output;
mod own_metrics;
pub mod processor;
pub mod receiver;
mod rpc;
mod server;
pub mod storage;
mod tenant;

use component::{BridgeComponent, Input, Receiver, Registration, Related, Replicas, TransformComponent};
use otlp::Otlp;
use push_source::PushComponent;
use sink::WriterComponent;

use auth::Authentication;
use clustering::Clustered;
#[doc(hidden)]
pub use clustering::fuzz as fuzz_forwarding;
pub use output::{Exports, Output};
use processor::counted::Counted;
use receiver::polling::Polling;
use receiver::socket::SocketComponent;

/// A destination for OTLP telemetry.
pub type Consumer = Receiver<Otlp>;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Authentication<auth::basic::Basic>>(Replicas::Local),
    Registration::of::<Authentication<auth::bearer::Bearer>>(Replicas::Local),
    Registration::of::<Authentication<auth::google::Google>>(Replicas::Local),
    Registration::of::<Authentication<auth::headers::Headers>>(Replicas::Local),
    Registration::of::<Authentication<auth::oauth2::OAuth2>>(Replicas::Local),
    Registration::of::<Authentication<auth::sigv4::SigV4>>(Replicas::Local),
    Registration::of::<beyla::Beyla>(Replicas::Local),
    Registration::of::<TransformComponent<connector::count::Count>>(Replicas::Local),
    Registration::of::<TransformComponent<Clustered<connector::host_info::HostInfo>>>(Replicas::Routed(
        Related::Host,
    )),
    Registration::of::<TransformComponent<Clustered<connector::servicegraph::ServiceGraph>>>(
        Replicas::Routed(Related::Trace),
    ),
    Registration::of::<TransformComponent<connector::signaltometrics::SignalToMetrics>>(Replicas::Local),
    Registration::of::<TransformComponent<connector::spanlogs::SpanLogs>>(Replicas::Local),
    Registration::of::<TransformComponent<Clustered<connector::spanmetrics::SpanMetrics>>>(Replicas::Routed(
        Related::Instance,
    )),
    Registration::of::<WriterComponent<exporter::ExportWriter<exporter::awss3::S3>>>(Replicas::Local),
    Registration::of::<TransformComponent<exporter::debug::Debug>>(Replicas::Local),
    Registration::of::<exporter::file::File>(Replicas::Local),
    Registration::of::<WriterComponent<exporter::ExportWriter<exporter::kafka::Kafka>>>(Replicas::Local),
    Registration::of::<exporter::loadbalancing::LoadBalancing>(Replicas::Local),
    Registration::of::<BridgeComponent<exporter::loki::Loki>>(Replicas::Local),
    Registration::of::<WriterComponent<exporter::ExportWriter<exporter::otlp::Grpc>>>(Replicas::Ordered),
    Registration::of::<WriterComponent<exporter::ExportWriter<exporter::otlphttp::Http>>>(Replicas::Ordered),
    Registration::of::<BridgeComponent<exporter::prometheus::Prometheus>>(Replicas::Routed(Related::Job)),
    Registration::of::<WriterComponent<exporter::syslog::Syslog>>(Replicas::Local),
    Registration::of::<PushComponent<extension::health_check::HealthCheck>>(Replicas::Local),
    Registration::of::<PushComponent<extension::jaeger_remote_sampling::RemoteSampling>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<processor::attributes::Attributes>>>(Replicas::Local),
    Registration::of::<TransformComponent<processor::batch::Batch>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<Clustered<processor::cumulativetodelta::CumulativeToDelta>>>>(
        Replicas::Routed(Related::Series),
    ),
    Registration::of::<TransformComponent<Clustered<processor::deltatocumulative::DeltaToCumulative>>>(
        Replicas::Routed(Related::Series),
    ),
    Registration::of::<TransformComponent<processor::discovery::Discovery>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<processor::filter::Filter>>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<processor::groupbyattrs::GroupByAttrs>>>(Replicas::Local),
    Registration::of::<TransformComponent<Clustered<processor::interval::Interval>>>(Replicas::Routed(
        Related::Series,
    )),
    Registration::of::<TransformComponent<Counted<processor::k8sattributes::K8sAttributes>>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<processor::limit::Limit>>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<processor::memory_limiter::MemoryLimiter>>>(
        Replicas::Local,
    ),
    Registration::of::<TransformComponent<Counted<Clustered<processor::metric_start_time::MetricStartTime>>>>(
        Replicas::Routed(Related::Series),
    ),
    Registration::of::<TransformComponent<Counted<processor::probabilistic_sampler::Sampler>>>(
        Replicas::Local,
    ),
    Registration::of::<TransformComponent<Counted<processor::redaction::Redaction>>>(Replicas::Local),
    Registration::of::<TransformComponent<Counted<processor::resourcedetection::ResourceDetection>>>(
        Replicas::Local,
    ),
    Registration::of::<TransformComponent<Counted<processor::span::Span>>>(Replicas::Local),
    Registration::of::<TransformComponent<Clustered<processor::tail_sampling::TailSampling>>>(
        Replicas::Routed(Related::Trace),
    ),
    Registration::of::<TransformComponent<Counted<processor::transform::TransformProcessor>>>(
        Replicas::Local,
    ),
    Registration::of::<PushComponent<receiver::faro::Faro>>(Replicas::Local),
    Registration::of::<Polling<receiver::file_stats::FileStats>>(Replicas::Local),
    Registration::of::<receiver::filelog::FileLog>(Replicas::Local),
    Registration::of::<SocketComponent<receiver::fluentforward::FluentForward>>(Replicas::Local),
    Registration::of::<PushComponent<receiver::influxdb::InfluxDb>>(Replicas::Local),
    Registration::of::<PushComponent<receiver::jaeger::Jaeger>>(Replicas::Local),
    Registration::of::<receiver::kafka::Kafka>(Replicas::Brokered),
    Registration::of::<BridgeComponent<receiver::loki::Loki>>(Replicas::Local),
    Registration::of::<Polling<receiver::nginx::Nginx>>(Replicas::Clustered(Input::Address("endpoint"))),
    Registration::of::<PushComponent<receiver::otlp::Receiver>>(Replicas::Local),
    Registration::of::<BridgeComponent<receiver::prometheus::Prometheus>>(Replicas::Local),
    Registration::of::<SocketComponent<receiver::syslog::Syslog>>(Replicas::Local),
    Registration::of::<SocketComponent<receiver::tcplog::TcpLog>>(Replicas::Local),
    Registration::of::<PushComponent<receiver::zipkin::Zipkin>>(Replicas::Local),
    Registration::of::<storage::File>(Replicas::Local),
];
