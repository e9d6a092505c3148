//! The `pyroscope.*` components, which collect profiles and send them to Pyroscope. Each has its own file or
//! directory and one entry in [`COMPONENTS`].

#[cfg(target_os = "linux")]
pub mod ebpf;
pub mod enrich;
#[cfg(target_os = "linux")]
pub mod java;
#[cfg_attr(not(target_os = "linux"), path = "linux_only_stubs.rs")]
mod linux_only;
mod messages;
mod names;
mod partial_push;
mod pprof;
#[cfg(target_os = "linux")]
mod process_target;
#[cfg(target_os = "linux")]
mod profile_builder;
pub mod receive_http;
pub mod relabel;
pub mod scrape;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod test_programs;
pub mod write;

use component::{Input, Receiver, Registration, Replicas, TransformComponent};
use model::profiles::Profiles;
use push_source::PushComponent;
use sink::WriterComponent;

/// A destination for profiles.
pub type ProfilesReceiver = Receiver<Profiles>;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    linux_only::EBPF.requires_linux("profile with a Pyroscope SDK and push to pyroscope.receive_http"),
    Registration::of::<TransformComponent<enrich::Enrich>>(Replicas::Local),
    linux_only::JAVA.requires_linux("profile with the Pyroscope Java SDK and push to pyroscope.receive_http"),
    Registration::of::<PushComponent<receive_http::ReceiveHttp>>(Replicas::Local),
    Registration::of::<TransformComponent<relabel::Relabel>>(Replicas::Local),
    Registration::of::<scrape::Scrape>(Replicas::Clustered(Input::Targets)),
    Registration::of::<WriterComponent<write::Write>>(Replicas::Local),
];

/// Returns the current time in milliseconds since the epoch.
fn now() -> i64 {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since_epoch.map_or(0, |since_epoch| since_epoch.as_millis() as i64)
}
