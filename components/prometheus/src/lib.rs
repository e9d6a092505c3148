//! The family `prometheus.*`. Each component is a file or folder and one line in [`COMPONENTS`]; the engines
//! behind them are the crates `scrape` and `delivery`.

pub mod echo;
pub mod enrich;
mod oddities;
#[cfg(feature = "all")]
pub mod operator;
pub mod receive_http;
pub mod relabel;
pub mod remote_write;
pub mod scrape;

use component::{Registration, Transformer};
use endpoints::{Pushing, Writing};
#[cfg(feature = "all")]
use operator::{Operator, PodMonitor, Probe, ScrapeConfig, ServiceMonitor};

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<echo::Echo>(),
    Registration::of::<Transformer<enrich::Enrich>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<PodMonitor>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<Probe>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<ScrapeConfig>>(),
    #[cfg(feature = "all")]
    Registration::of::<Operator<ServiceMonitor>>(),
    Registration::of::<Pushing<receive_http::ReceiveHttp>>(),
    Registration::of::<Transformer<relabel::Relabel>>(),
    Registration::of::<Writing<remote_write::RemoteWrite>>(),
    Registration::of::<scrape::Scrape>(),
];
