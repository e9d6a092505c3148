//! The `otelcol.*` components, which handle OTLP traces, metrics and logs.
//!
//! Each component has its own file or directory and one entry in [`COMPONENTS`]. The `otlp` crate defines the
//! data that passes between them.

pub mod auth;
mod client;
pub mod connector;
mod expansion;
pub mod exporter;
mod flush;
mod identity;
mod logfmt;
mod names;
mod output;
pub mod processor;
pub mod receiver;
mod rpc;
mod server;
pub mod storage;

use component::{Bridging, Receiver, Registration, Transformer};
use otlp::Otlp;
use push_source::Pushing;
use sink::Writing;

use auth::Authentication;
pub use output::{Exports, Output};

/// A destination for OTLP telemetry.
pub type Consumer = Receiver<Otlp>;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Authentication<auth::basic::Basic>>(),
    Registration::of::<Authentication<auth::bearer::Bearer>>(),
    Registration::of::<Authentication<auth::headers::Headers>>(),
    Registration::of::<Authentication<auth::oauth2::OAuth2>>(),
    Registration::of::<Authentication<auth::sigv4::SigV4>>(),
    Registration::of::<Transformer<connector::count::Count>>(),
    Registration::of::<Transformer<connector::host_info::HostInfo>>(),
    Registration::of::<Transformer<connector::servicegraph::ServiceGraph>>(),
    Registration::of::<Transformer<connector::spanlogs::SpanLogs>>(),
    Registration::of::<Transformer<connector::spanmetrics::SpanMetrics>>(),
    Registration::of::<Transformer<exporter::debug::Debug>>(),
    Registration::of::<exporter::loadbalancing::LoadBalancing>(),
    Registration::of::<Bridging<exporter::loki::Loki>>(),
    Registration::of::<Writing<exporter::Export<exporter::otlp::Grpc>>>(),
    Registration::of::<Writing<exporter::Export<exporter::otlphttp::Http>>>(),
    Registration::of::<Bridging<exporter::prometheus::Prometheus>>(),
    Registration::of::<Transformer<processor::attributes::Attributes>>(),
    Registration::of::<Transformer<processor::batch::Batch>>(),
    Registration::of::<Transformer<processor::cumulativetodelta::CumulativeToDelta>>(),
    Registration::of::<Transformer<processor::deltatocumulative::DeltaToCumulative>>(),
    Registration::of::<Transformer<processor::filter::Filter>>(),
    Registration::of::<Transformer<processor::groupbyattrs::GroupByAttrs>>(),
    Registration::of::<Transformer<processor::interval::Interval>>(),
    Registration::of::<Transformer<processor::k8sattributes::K8sAttributes>>(),
    Registration::of::<Transformer<processor::memory_limiter::MemoryLimiter>>(),
    Registration::of::<Transformer<processor::probabilistic_sampler::Sampler>>(),
    Registration::of::<Transformer<processor::resourcedetection::ResourceDetection>>(),
    Registration::of::<Transformer<processor::span::Span>>(),
    Registration::of::<Transformer<processor::tail_sampling::TailSampling>>(),
    Registration::of::<Transformer<processor::transform::Transformed>>(),
    Registration::of::<Pushing<receiver::faro::Faro>>(),
    Registration::of::<Pushing<receiver::jaeger::Jaeger>>(),
    Registration::of::<Bridging<receiver::loki::Loki>>(),
    Registration::of::<Pushing<receiver::otlp::Receiver>>(),
    Registration::of::<Bridging<receiver::prometheus::Prometheus>>(),
    Registration::of::<Pushing<receiver::zipkin::Zipkin>>(),
    Registration::of::<storage::File>(),
];
