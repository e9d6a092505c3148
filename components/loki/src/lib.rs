//! The `loki.*` components, which collect, process and send logs. Each component is a module with one entry
//! in [`COMPONENTS`].

pub mod echo;
pub mod enrich;
mod labels;
pub mod relabel;
pub mod rules_kubernetes;
pub mod secretfilter;
pub mod source;
pub mod write;

use component::{Idle, Receiver, Registration, Transformer};
use kubernetes_sync::Mirroring;
use kubernetes_sync::ruler::Rules;
use model::logs::Logs;
use push_source::Pushing;
use sink::Writing;
use source::remote::Following;
pub(crate) use stages::now;

/// A receiver of log lines.
pub type LogsReceiver = Receiver<Logs>;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Transformer<echo::Echo>>(),
    Registration::of::<Transformer<enrich::Enrich>>(),
    Registration::of::<Transformer<stages::Process>>(),
    Registration::of::<Transformer<relabel::Relabel>>(),
    Registration::of::<Mirroring<Rules<rules_kubernetes::Loki>>>(),
    Registration::of::<Transformer<secretfilter::SecretFilter>>(),
    Registration::of::<Pushing<source::api::Api>>(),
    Registration::of::<Following<source::docker::Docker>>(),
    Registration::of::<source::file::File>(),
    Registration::of::<source::gelf::Gelf>(),
    Registration::of::<Following<source::journal::Journal>>(),
    Registration::of::<Following<source::kubernetes::Kubernetes>>(),
    Registration::of::<Following<source::kubernetes_events::Events>>(),
    Registration::of::<Following<source::podlogs::Chosen>>(),
    Registration::of::<source::syslog::Syslog>(),
    Registration::of::<Idle<source::windowsevent::WindowsEvent>>(),
    Registration::of::<Writing<write::Write>>(),
];

#[cfg(test)]
mod watched_tests;
