//! `loki.source.kubernetes_events`: converts Kubernetes events to log lines.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::Arc;

use component::{
    BuildError, ClassifiedError, Clustering, Footprint, Locality, Permission, PermissionScope, Setup,
};
use go_compat::json::{escape_html, escape_separators};
use kubernetes::object::Event;
use kubernetes::{Api, ChangeBatch, Changes, ClientArguments, HostEnvironment, Query, Watches};
use model::Labels;
use serde_json::{Map, Value};
use syntax::{Block, quoted};

use super::remote::{Batch, Cursor, Line, LogTarget, Remote, RemoteLog, RequestLimiter};
use crate::LogsReceiver;
use stages::rfc3339;

syntax::text_enum! {
    /// The format of a line.
    pub enum Format {
        /// `name=web kind=Pod reason=Killing msg="Stopping container web"`
        Logfmt = "logfmt",
        /// A JSON object with the same fields.
        Json = "json",
    }
}

/// Watches Kubernetes events and emits a log line for each event and each of its repetitions.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Value of the `job` label. Must not be empty.
    #[syntax(default = "loki.source.kubernetes_events".to_owned())]
    pub job_name: String,
    /// Namespaces to watch. If empty, all namespaces are watched.
    pub namespaces: Vec<String>,
    /// Line format: `logfmt` or `json`.
    #[syntax(default = Format::Logfmt)]
    pub log_format: Format,
    /// Connection settings for the Kubernetes API server.
    #[syntax(block)]
    pub client: ClientArguments,
    /// Overrides which nodes of a cluster share the namespaces.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.job_name.is_empty() { Err("job_name must not be empty".to_owned()) } else { Ok(()) }
    }
}

/// The component's state.
pub struct Events {
    /// The `instance` label.
    id: Arc<str>,
}

impl Remote for Events {
    const NAME: &'static str = "loki.source.kubernetes_events";
    const LINES_METRIC: &'static str = "collector_source_kubernetes_events_entries_total";
    type Arguments = Arguments;
    type RemoteLog = EventLog;

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        let namespaces = arguments.map(|arguments| arguments.namespaces.as_slice()).unwrap_or_default();
        let watch = |scope| Permission::watch("", "events", scope);
        match namespaces {
            [] => vec![watch(PermissionScope::Cluster)],
            listed => {
                listed.iter().map(|namespace| watch(PermissionScope::Namespace(namespace.clone()))).collect()
            }
        }
    }

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { id: setup.id().into() })
    }

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        // Unlike those of containers, the keys of these logs are the same in every Kubernetes cluster.
        match arguments.client.access().identity(&HostEnvironment::from_process()) {
            Some(server) => {
                footprint.add_address(&server.url);
                footprint.add("authority", server.authority);
            }
            None => footprint.restrict(Locality::Node),
        }
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        (&previous.client, &previous.job_name, previous.log_format)
            == (&current.client, &current.job_name, current.log_format)
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        _: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<EventLog>>, ClassifiedError> {
        let api = Watches::shared().api(&arguments.client.access());
        let all_namespaces = [String::new()];
        let namespaces = match arguments.namespaces.as_slice() {
            [] => &all_namespaces,
            listed => listed,
        };
        let to_target = |namespace: &String| LogTarget {
            key: if namespace.is_empty() { "events".to_owned() } else { format!("events-{namespace}") },
            // For display only: each event gets the labels of its own namespace.
            streams: vec![labels(arguments, &self.id, namespace)],
            log: EventLog {
                api: api.clone(),
                query: Query { namespace: namespace.clone(), ..Query::default() },
                formatter: EventFormatter {
                    arguments: arguments.clone(),
                    id: self.id.clone(),
                    labels_by_namespace: HashMap::new(),
                },
            },
        };
        Ok(namespaces.iter().map(to_target).collect())
    }
}

fn labels(arguments: &Arguments, id: &str, namespace: &str) -> Labels {
    [("instance", id), ("job", &*arguments.job_name), ("namespace", namespace)].into_iter().collect()
}

/// The events of a namespace, or of all.
#[derive(Clone)]
pub struct EventLog {
    api: Arc<Api>,
    query: Query,
    formatter: EventFormatter,
}

/// Formats events as lines.
#[derive(Clone)]
struct EventFormatter {
    arguments: Arguments,
    id: Arc<str>,
    /// Labels by namespace.
    labels_by_namespace: HashMap<Box<str>, Labels>,
}

/// An open watch of events.
pub struct EventWatch {
    changes: Changes<Event>,
    limiter: Arc<RequestLimiter>,
    formatter: EventFormatter,
    /// Events before this Unix second are skipped. Set if the cursor has no resource version.
    since: i64,
}

impl RemoteLog for EventLog {
    type Open = EventWatch;

    async fn open(&mut self, from: &Cursor) -> Result<Option<EventWatch>, ClassifiedError> {
        let limiter = RequestLimiter::of(&self.api);
        limiter.acquire(1).await;
        let changes = Changes::open(self.api.clone(), self.query.clone(), &from.token).await;
        let changes = changes.inspect_err(|error| limiter.pause(error.retry_after))?;

        let since = if from.token.is_empty() { from.since() } else { 0 };
        Ok(Some(EventWatch { changes, limiter, formatter: self.formatter.clone(), since }))
    }

    async fn read(open: &mut EventWatch) -> Result<Option<Batch>, ClassifiedError> {
        let ChangeBatch { objects, version, is_partial_list } =
            open.changes.next().await.inspect_err(|error| open.limiter.pause(error.retry_after))?;
        let mut batch = Batch { token: version, ..Batch::default() };
        for event in &objects {
            let time = time(event);
            if time >= open.since * 1_000_000_000 && !event.involved_object.name.is_empty() {
                let stream = batch.stream_index(open.formatter.labels(event));
                batch.lines.push(Line { time, text: open.formatter.format_line(event), stream });
            }
        }

        if !is_partial_list {
            open.since = 0; // later events are new, whatever their timestamp
        } else if batch.lines.is_empty() {
            // A token would override `since` after a restart, while older events may still follow.
            batch.token = None;
        }
        Ok(Some(batch))
    }
}

/// Returns the time of the event's last occurrence, or the current time if it has none.
fn time(event: &Event) -> i64 {
    let times = [&event.last_timestamp, &event.series.last_observed_time, &event.event_time];
    times.into_iter().find_map(|time| rfc3339(time)).unwrap_or_else(crate::now)
}

impl EventFormatter {
    fn labels(&mut self, event: &Event) -> Labels {
        let namespace = &event.involved_object.namespace;
        let build_labels = || labels(&self.arguments, &self.id, namespace);
        self.labels_by_namespace.entry(namespace.clone()).or_insert_with(build_labels).clone()
    }

    /// Formats an event with Alloy's field names and order, so that existing queries keep working.
    fn format_line(&self, event: &Event) -> String {
        let object = &event.involved_object;
        let count = if event.count == 0 { String::new() } else { event.count.to_string() };
        let fields: [(&str, &str); 13] = [
            ("name", &object.name),
            ("kind", &object.kind),
            ("action", &event.action),
            ("objectAPIversion", &object.api_version),
            ("objectRV", &object.resource_version),
            ("eventRV", event.metadata.version()),
            ("reportinginstance", &event.reporting_instance),
            ("reportingcontroller", &event.reporting_component),
            ("sourcecomponent", &event.source.component),
            ("sourcehost", &event.source.host),
            ("reason", &event.reason),
            ("type", &event.kind),
            ("count", &count),
        ];
        let fields = fields.into_iter().filter(|(_, value)| !value.is_empty());
        if self.arguments.log_format == Format::Json {
            let mut object: Map<String, Value> =
                fields.map(|(name, value)| (name.to_owned(), value.into())).collect();
            if event.count != 0 {
                object.insert("count".to_owned(), event.count.into());
            }
            object.insert("msg".to_owned(), (&*event.message).into());
            return escape_separators(&escape_html(&Value::Object(object).to_string()));
        }
        let mut text = String::new();
        for (name, value) in fields {
            let _ = write!(text, "{name}={value} "); // writing to a string cannot fail
        }
        let _ = write!(text, "msg={} ", quoted(&event.message));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn text(log_format: Format) -> String {
        let event: Event = serde_json::from_value(json!({
            "metadata": {"name": "web.1", "namespace": "shop", "resourceVersion": "17"},
            "involvedObject": {"kind": "Pod", "namespace": "shop", "name": "web", "apiVersion": "v1", "resourceVersion": "9"},
            "reason": "Pulled", "message": "Image \"a:1\"\nis there", "source": {"component": "kubelet", "host": "n1"},
            "lastTimestamp": "2026-01-02T03:04:05Z", "eventTime": null, "count": 2, "type": "Normal",
            "reportingComponent": "kubelet", "reportingInstance": "n1",
        }))
        .unwrap();
        assert_eq!(time(&event), 1_767_323_045_000_000_000);
        let arguments: Arguments = syntax::decode_str("forward_to = []", &syntax::Scope::new()).unwrap();
        let arguments = Arguments { log_format, ..arguments };
        EventFormatter { arguments, id: "x".into(), labels_by_namespace: HashMap::new() }.format_line(&event)
    }

    #[test]
    fn event_lines_match_alloy() {
        assert_eq!(
            text(Format::Logfmt),
            "name=web kind=Pod objectAPIversion=v1 objectRV=9 eventRV=17 reportinginstance=n1 reportingcontroller=kubelet \
             sourcecomponent=kubelet sourcehost=n1 reason=Pulled type=Normal count=2 msg=\"Image \\\"a:1\\\"\\nis there\" "
        );
        assert_eq!(
            text(Format::Json),
            r#"{"count":2,"eventRV":"17","kind":"Pod","msg":"Image \"a:1\"\nis there","name":"web","objectAPIversion":"v1","objectRV":"9","reason":"Pulled","reportingcontroller":"kubelet","reportinginstance":"n1","sourcecomponent":"kubelet","sourcehost":"n1","type":"Normal"}"#
        );
    }
}
