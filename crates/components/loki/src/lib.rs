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

use component::{Input, Receiver, Registration, Replicas, TransformComponent, UnsupportedComponent};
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
    Registration::of::<TransformComponent<echo::Echo>>(Replicas::Local),
    Registration::of::<TransformComponent<enrich::Enrich>>(Replicas::Local),
    Registration::of::<TransformComponent<stages::Process>>(Replicas::Local),
    Registration::of::<TransformComponent<relabel::Relabel>>(Replicas::Local),
    Registration::of::<MirrorComponent<Rules<rules_kubernetes::Loki>>>(Replicas::Leader),
    Registration::of::<TransformComponent<secretfilter::SecretFilter>>(Replicas::Local),
    Registration::of::<PushComponent<source::api::Api>>(Replicas::Local),
    Registration::of::<KafkaSource<source::azure_event_hubs::EventHubs>>(Replicas::Brokered),
    Registration::of::<PushComponent<source::awsfirehose::Firehose>>(Replicas::Local),
    Registration::of::<RemoteSource<source::cloudflare::Cloudflare>>(Replicas::Leader),
    Registration::of::<RemoteSource<source::docker::Docker>>(Replicas::Clustered(Input::Address("host"))),
    Registration::of::<source::file::File>(Replicas::Local),
    Registration::of::<PushComponent<source::gcplog::GcpLog>>(Replicas::Brokered),
    Registration::of::<source::gelf::Gelf>(Replicas::Local),
    Registration::of::<PushComponent<source::heroku::Heroku>>(Replicas::Local),
    Registration::of::<RemoteSource<source::journal::Journal>>(Replicas::Local)
        .requires_linux("read log files with loki.source.file instead"),
    Registration::of::<KafkaSource<source::kafka::Kafka>>(Replicas::Brokered),
    Registration::of::<RemoteSource<source::kubernetes::Kubernetes>>(Replicas::Clustered(Input::Targets)),
    Registration::of::<RemoteSource<source::kubernetes_events::Events>>(Replicas::Clustered(Input::Global)),
    Registration::of::<RemoteSource<source::podlogs::PodLogsSource>>(Replicas::Clustered(
        Input::NodeFiltered,
    )),
    Registration::of::<source::syslog::Syslog>(Replicas::Local),
    Registration::of::<UnsupportedComponent<source::windowsevent::WindowsEvent>>(Replicas::Local),
    Registration::of::<WriterComponent<write::Write>>(Replicas::Local),
];

#[cfg(test)]
mod live_debugging_tests;
