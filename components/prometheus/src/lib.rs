//! The `prometheus.*` components. Each is a module with one entry in [`COMPONENTS`]. The `scrape` and
//! `delivery` crates provide the engines.

#[cfg(feature = "all")]
pub mod echo;
#[cfg(feature = "all")]
pub mod enrich;
mod oddities;
#[cfg(feature = "all")]
pub mod operator;
#[cfg(feature = "all")]
pub mod receive_http;
pub mod relabel;
pub mod remote_write;
pub mod scrape;

use component::{Registration, Transformer};
#[cfg(feature = "all")]
use endpoints::Pushing;
use endpoints::Writing;
#[cfg(feature = "all")]
use operator::{Operator, PodMonitor, Probe, ScrapeConfig, ServiceMonitor};

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    #[cfg(feature = "all")]
    Registration::of::<echo::Echo>(),
    #[cfg(feature = "all")]
    Registration::of::<Transformer<enrich::Enrich>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<PodMonitor>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<Probe>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<ScrapeConfig>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<ServiceMonitor>>(),
    #[cfg(feature = "all")]
    Registration::of::<Pushing<receive_http::ReceiveHttp>>(),
    Registration::of::<Transformer<relabel::Relabel>>(),
    Registration::of::<Writing<remote_write::RemoteWrite>>(),
    Registration::of::<scrape::Scrape>(),
];
