//! The `prometheus.*` components. Each is a module with one entry in [`COMPONENTS`]. The `scrape` and
//! `delivery` crates provide the engines.

pub mod echo;
pub mod enrich;
mod oddities;
pub mod operator;
pub mod receive_http;
pub mod relabel;
pub mod remote_write;
pub mod scrape;

use component::{Registration, Transformer};
use operator::{Operator, PodMonitor, Probe, ScrapeConfig, ServiceMonitor};
use push_source::Pushing;
use sink::Writing;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<echo::Echo>(),
    Registration::of::<Transformer<enrich::Enrich>>(),
    Registration::of::<Operator<PodMonitor>>(),
    Registration::of::<Operator<Probe>>(),
    Registration::of::<Operator<ScrapeConfig>>(),
    Registration::of::<Operator<ServiceMonitor>>(),
    Registration::of::<Pushing<receive_http::ReceiveHttp>>(),
    Registration::of::<Transformer<relabel::Relabel>>(),
    Registration::of::<Writing<remote_write::RemoteWrite>>(),
    Registration::of::<scrape::Scrape>(),
];
