//! `otelcol.processor.discovery`: adds the labels of discovered targets to the resources of spans.

use std::net::IpAddr;

use component::{BuildError, Fanout, Setup, Targets, Transform};
use hashbrown::HashMap;
use model::Labels;
use model::flow::Consume as _;
use otlp::{Entry, Kind, Level, Otlp, Telemetry, Value};
use syntax::{Block, LazyItems as _};

use crate::{Consumer, Exports, Output};

syntax::text_enum! {
    /// How a target label is applied to a resource.
    pub enum Operation {
        /// Add the attribute only if it does not exist.
        Insert = "insert",
        /// Replace the attribute only if it exists.
        Update = "update",
        /// Add or replace the attribute.
        Upsert = "upsert",
    }
}

syntax::text_enum! {
    /// A source of the address that identifies the target of a resource.
    pub enum Association {
        /// The resource attribute `ip`.
        Ip = "ip",
        /// The resource attribute `net.host.ip`.
        HostIp = "net.host.ip",
        /// The resource attribute `k8s.pod.ip`.
        PodIp = "k8s.pod.ip",
        /// The resource attribute `host.name`, if it is an IP address.
        Hostname = "hostname",
        /// The address of the client that sent the spans.
        Connection = "connection",
    }
}

/// Adds the labels of a discovered target to the resource attributes of the spans that come from its host.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Targets to match by the host in their `__address__` label. Labels that start with `__` are not added.
    #[syntax(required)]
    pub targets: Targets,
    /// Whether labels add attributes, replace them, or both.
    #[syntax(default = Operation::Upsert)]
    pub operation_type: Operation,
    /// Sources of a resource's address, in order of priority. Only the first address found is looked up.
    #[syntax(default = vec![
        Association::Ip,
        Association::HostIp,
        Association::PodIp,
        Association::Hostname,
        Association::Connection,
    ])]
    pub pod_associations: Vec<Association>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
}

/// The `otelcol.processor.discovery` component.
pub struct Discovery {
    labels_by_host: HashMap<String, Labels>,
    operation: Operation,
    associations: Vec<Association>,
}

impl Transform for Discovery {
    const NAME: &'static str = "otelcol.processor.discovery";
    const ACTIVITY: &'static str = "adding target labels";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        arguments.targets.admit_values().map_err(|error| BuildError::new(format!("the list {error}")))?;

        let (mut labels_by_host, mut skipped) = (HashMap::new(), 0_usize);
        for labels in arguments.targets.0.iter_retained() {
            if let Some(host) = labels.get("__address__").and_then(host_of) {
                labels_by_host.insert(host.to_owned(), labels.clone());
            } else {
                skipped += 1;
            }
        }
        if skipped > 0 {
            tracing::warn!(
                component_id = setup.id(),
                skipped,
                "ignoring targets without a valid __address__; set it to HOST or HOST:PORT"
            );
        }
        Ok(Self {
            labels_by_host,
            operation: arguments.operation_type,
            associations: arguments.pod_associations.clone(),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if telemetry.kind() != Kind::Traces {
            return next.consume(telemetry);
        }
        next.consume(telemetry.rewrite(Level::Resource, &mut |entry| {
            self.add_labels(entry);
            true
        }));
    }
}

impl Discovery {
    fn add_labels(&self, entry: &mut Entry<'_>) {
        let address = self.associations.iter().find_map(|association| address(*association, entry));
        let Some(labels) = address.and_then(|address| self.labels_by_host.get(&address)) else { return };
        for (name, value) in labels.iter().filter(|(name, _)| !name.starts_with("__")) {
            let should_set = match self.operation {
                Operation::Insert => entry.resource.attributes().get(name).is_none(),
                Operation::Update => entry.resource.attributes().get(name).is_some(),
                Operation::Upsert => true,
            };
            if should_set {
                entry.resource.attributes_mut().set(name, &Value::from(value));
            }
        }
    }
}

fn address(association: Association, entry: &Entry<'_>) -> Option<String> {
    let attribute = |key: &str| match entry.resource.attributes().get(key) {
        Some(Value::Text(text)) if !text.is_empty() => Some(text.into_owned()),
        _ => None,
    };
    match association {
        Association::Ip => attribute("ip"),
        Association::HostIp => attribute("net.host.ip"),
        Association::PodIp => attribute("k8s.pod.ip"),
        Association::Hostname => attribute("host.name").filter(|name| name.parse::<IpAddr>().is_ok()),
        // A dual-stack listener reports IPv4 clients as mapped IPv6 addresses.
        Association::Connection => Some(entry.origin?.peer?.to_canonical().to_string()),
    }
}

/// Returns the host of `HOST`, `HOST:PORT` or `[HOST]:PORT`.
fn host_of(address: &str) -> Option<&str> {
    let Some((host, _)) = address.rsplit_once(':') else { return Some(address) };
    match host.strip_prefix('[') {
        Some(bracketed) => bracketed.strip_suffix(']'),
        None => (!host.contains(':')).then_some(host),
    }
}
