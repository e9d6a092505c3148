//! The `prometheus.*` components. Each is a module with one entry in [`COMPONENTS`]. The `scrape` and
//! `delivery` crates provide the engines.

mod admissions;
pub mod aggregate;
mod downstream_state;
pub mod echo;
pub mod enrich;
pub mod expose;
pub mod inspection;
pub mod limit;
pub mod operator;
mod reach;
pub mod receive_http;
pub mod relabel;
mod relabel_warnings;
pub mod remote_write;
pub mod scrape;
mod state_file;
mod text_format;

use component::{Input, Registration, Related, Replicas, TransformComponent};
use operator::{Operator, PodMonitor, Probe, ScrapeConfig, ServiceMonitor};
use push_source::PushComponent;
use sink::WriterComponent;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<aggregate::Aggregate>(Replicas::Combined),
    Registration::of::<echo::Echo>(Replicas::Local),
    Registration::of::<TransformComponent<enrich::Enrich>>(Replicas::Local),
    Registration::of::<expose::Expose>(Replicas::Local),
    Registration::of::<limit::Limit>(Replicas::Combined),
    Registration::of::<Operator<PodMonitor>>(Replicas::Clustered(Input::Global)),
    Registration::of::<Operator<Probe>>(Replicas::Clustered(Input::Global)),
    Registration::of::<Operator<ScrapeConfig>>(Replicas::Clustered(Input::Global)),
    Registration::of::<Operator<ServiceMonitor>>(Replicas::Clustered(Input::Global)),
    Registration::of::<PushComponent<receive_http::ReceiveHttp>>(Replicas::Local),
    Registration::of::<TransformComponent<relabel::Relabel>>(Replicas::Local),
    Registration::of::<WriterComponent<remote_write::RemoteWrite>>(Replicas::Routed(Related::Samples)),
    Registration::of::<scrape::Scrape>(Replicas::Clustered(Input::Targets)),
];
