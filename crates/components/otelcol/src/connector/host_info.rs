//! `otelcol.connector.host_info`: a metric that lists the hosts that send traces.

use std::time::{Duration, Instant};

use component::{Buffering, BuildError, Fanout, Flush, Parts, Setup, StateCharge, StateLimit, Transform};
use hashbrown::HashMap;
use model::flow::Signal as _;
use otlp::encode::{self, EncodedAttributes, TimeRange};
use otlp::{Kind, MetricKind, Otlp, Resource, Telemetry, Temporality};
use parking_lot::Mutex;
use syntax::Block;

use super::now;
use crate::output::DebugMetrics;
use crate::tenant::{self, Tenant, TenantKeys};
use crate::{Consumer, Exports, Output, flush};

/// The maximum number of hosts tracked per flush interval, far more than one collector normally serves.
const MAX_HOSTS: usize = 100_000;
/// The estimated overhead of a host, including its data point during a flush.
const HOST_BYTES: usize = 160;

/// Emits the gauge `traces_host_info` with one data point for each host that sent traces since the last
/// flush. The attribute `grafana.host.id` identifies the host.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Resource attributes whose values identify a host. The first one that a resource has applies. Must not
    /// be empty.
    #[syntax(default = vec!["host.id".to_owned()])]
    pub host_identifiers: Vec<String>,
    /// Interval at which the metric is emitted.
    #[syntax(default = Duration::from_secs(60))]
    pub metrics_flush_interval: Duration,
    /// The components that receive the generated metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.host_identifiers.is_empty() {
            Err("host_identifiers must not be empty".to_owned())
        } else {
            Ok(())
        }
    }
}

/// A host's tenant and its identifier.
type HostKey = (Tenant, Box<str>);

/// The `otelcol.connector.host_info` component.
pub struct HostInfo {
    identifiers: Vec<String>,
    flush_interval: Duration,
    state: Mutex<(HashMap<HostKey, StateCharge>, Instant)>,
    tenant_keys: TenantKeys,
    limit: StateLimit,
}

impl Transform for HostInfo {
    const NAME: &'static str = "otelcol.connector.host_info";
    const ACTIVITY: &'static str = "tracking hosts";
    const EMITS: Option<Kind> = Some(Kind::Metrics);
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let state = Mutex::new((HashMap::new(), Instant::now()));
        Ok(Self {
            identifiers: arguments.host_identifiers.clone(),
            flush_interval: arguments.metrics_flush_interval,
            state,
            tenant_keys: TenantKeys::default(),
            limit: StateLimit::new(setup, "hosts", 16)?,
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        for (tenant, telemetry) in self.tenant_keys.split(telemetry, Kind::Metrics, next) {
            telemetry.resources().for_each(|group| self.record_host(&tenant, &group.resource()));
            Otlp::acknowledge(telemetry);
        }
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for HostInfo {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    fn release(&self, flush: Flush, next: &Fanout<Otlp>) {
        let mut state = self.state.lock();
        let (seen_hosts, last_flush) = &mut *state;
        if seen_hosts.is_empty() || (flush == Flush::Due && last_flush.elapsed() < self.flush_interval) {
            return;
        }
        let hosts = std::mem::take(seen_hosts);
        *last_flush = Instant::now();
        drop(state);

        let mut output = Telemetry::empty(Kind::Metrics);
        for (tenant, mut names) in tenant::group(hosts.keys().map(|(tenant, host)| (tenant, &**host))) {
            names.sort_unstable();
            output.push(tenant.part(encode_hosts(&names), names.len()));
        }
        flush::forward(output, next);
    }
}

impl HostInfo {
    fn record_host(&self, tenant: &Tenant, resource: &Resource<'_>) {
        // A host with several identifiers counts once, because users are billed by this number.
        let host = self.identifiers.iter().find_map(|name| resource.attributes().get(name));
        let Some(host) = host else { return };
        let key: HostKey = (tenant.clone(), host.to_text().into());

        let hosts = &mut self.state.lock().0;
        if hosts.contains_key(&key) {
            return;
        }
        if hosts.len() >= MAX_HOSTS {
            self.limit.record_limit_reached();
        } else if let Some(charge) = self.limit.admit(HOST_BYTES + 2 * key.1.len() + tenant.heap_bytes()) {
            hosts.insert(key, charge);
        }
    }
}

/// Returns an export request with one data point for each host.
fn encode_hosts(hosts: &[&str]) -> Vec<u8> {
    let (timestamp, mut out) = (now(), Vec::new());
    let shape = (MetricKind::Gauge, Temporality::UNSPECIFIED);

    encode::resource(&[], "hostinfoconnector", &mut out, |out| {
        encode::metric("traces_host_info", ["", ""], shape, out, |out| {
            for host in hosts {
                let mut pairs = EncodedAttributes::default();
                pairs.push("grafana.host.id", &(*host).into());
                encode::count(&pairs, TimeRange { start: timestamp, end: timestamp }, 1, &[], out);
            }
        });
    });
    out
}
