//! The `pyroscope.*` components, which collect profiles and send them to Pyroscope. Each has its own file or
//! directory and one entry in [`COMPONENTS`].

pub mod ebpf;
pub mod enrich;
pub mod java;
mod messages;
mod names;
pub mod receive_http;
pub mod relabel;
pub mod scrape;
pub mod write;

use component::{Idle, Receiver, Registration, Transformer};
use model::profiles::Profiles;
use push_source::Pushing;
use sink::Writing;

/// A destination for profiles.
pub type ProfilesReceiver = Receiver<Profiles>;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Idle<ebpf::Ebpf>>(),
    Registration::of::<Transformer<enrich::Enrich>>(),
    Registration::of::<Idle<java::Java>>(),
    Registration::of::<Pushing<receive_http::ReceiveHttp>>(),
    Registration::of::<Transformer<relabel::Relabel>>(),
    Registration::of::<scrape::Scrape>(),
    Registration::of::<Writing<write::Write>>(),
];

/// Returns the current time in milliseconds since the epoch.
fn now() -> i64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as i64)
}
