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

use component::{Receiver, Registration, TransformComponent, UnsupportedComponent};
use kubernetes_sync::MirrorComponent;
use kubernetes_sync::ruler::Rules;
use model::logs::Logs;
use push_source::PushComponent;
use sink::WriterComponent;
use source::kafka::KafkaSource;
use source::remote::RemoteSource;
pub(crate) use stages::now;

/// A receiver of log lines.
pub type LogsReceiver = Receiver<Logs>;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<TransformComponent<echo::Echo>>(),
    Registration::of::<TransformComponent<enrich::Enrich>>(),
    Registration::of::<TransformComponent<stages::Process>>(),
    Registration::of::<TransformComponent<relabel::Relabel>>(),
    Registration::of::<MirrorComponent<Rules<rules_kubernetes::Loki>>>(),
    Registration::of::<TransformComponent<secretfilter::SecretFilter>>(),
    Registration::of::<PushComponent<source::api::Api>>(),
    Registration::of::<KafkaSource<source::azure_event_hubs::EventHubs>>(),
    Registration::of::<PushComponent<source::awsfirehose::Firehose>>(),
    Registration::of::<RemoteSource<source::cloudflare::Cloudflare>>(),
    Registration::of::<RemoteSource<source::docker::Docker>>(),
    Registration::of::<source::file::File>(),
    Registration::of::<PushComponent<source::gcplog::GcpLog>>(),
    Registration::of::<source::gelf::Gelf>(),
    Registration::of::<PushComponent<source::heroku::Heroku>>(),
    Registration::of::<RemoteSource<source::journal::Journal>>()
        .requires_linux("read log files with loki.source.file instead"),
    Registration::of::<KafkaSource<source::kafka::Kafka>>(),
    Registration::of::<RemoteSource<source::kubernetes::Kubernetes>>(),
    Registration::of::<RemoteSource<source::kubernetes_events::Events>>(),
    Registration::of::<RemoteSource<source::podlogs::PodLogsSource>>(),
    Registration::of::<source::syslog::Syslog>(),
    Registration::of::<UnsupportedComponent<source::windowsevent::WindowsEvent>>(),
    Registration::of::<WriterComponent<write::Write>>(),
];

#[cfg(test)]
mod live_debugging_tests;
