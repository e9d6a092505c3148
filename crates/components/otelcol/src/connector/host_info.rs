//! `otelcol.connector.host_info`: a metric that lists the hosts that send traces.

use std::time::Duration;

use component::{Buffering, BuildError, Fanout, Flush, Parts, Setup, StateCharge, StateLimit, Transform};
use hashbrown::HashMap;
use model::flow::Signal as _;
use otlp::encode::{self, EncodedAttributes, TimeRange};
use otlp::{Kind, MetricKind, Otlp, Telemetry, Temporality};
use parking_lot::Mutex;
use syntax::Block;

use super::flush_clock::FlushClock;
use super::totals::MovedTotals;
use crate::clustering::{Clustering, Ownership, RouteBy, Routed, RoutingKey};
use crate::output::DebugMetrics;
use crate::tenant::{self, Tenant, TenantKeys};
use crate::{Consumer, Exports, Output, flush};

/// The maximum number of hosts tracked per flush interval, far more than one collector normally serves.
const MAX_HOSTS: usize = 100_000;
/// The estimated overhead of a host, including its data point during a flush.
const HOST_BYTES: usize = 160;
const HOST_ATTRIBUTE: &str = "grafana.host.id";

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
    /// Whether the nodes of a cluster report each host to one of them, which writes it. They do by default.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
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

/// A host that has sent spans since the last flush.
struct Host {
    key: RoutingKey,
    /// Whether the host has been reported to another node, which writes it.
    is_reported: bool,
    _charge: StateCharge,
}

/// The `otelcol.connector.host_info` component.
pub struct HostInfo {
    identifiers: Vec<String>,
    flush_interval: Duration,
    hosts: Mutex<HashMap<HostKey, Host>>,
    clock: FlushClock,
    ownership: Ownership,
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
        Ok(Self {
            identifiers: arguments.host_identifiers.clone(),
            flush_interval: arguments.metrics_flush_interval,
            hosts: Mutex::default(),
            clock: FlushClock::new(),
            ownership: Ownership::default(),
            tenant_keys: TenantKeys::default(),
            limit: StateLimit::new(setup, "hosts", 16)?.losing(self_metrics::items::DATA_POINTS),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        self.clock = previous.clock.clone();
        self.ownership = previous.ownership.clone();
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        for (tenant, telemetry) in self.tenant_keys.split(telemetry, Kind::Metrics, next) {
            for group in telemetry.resources() {
                // A host with several identifiers counts once, because users are billed by this number.
                let resource = group.resource();
                if let Some(host) = self.identifiers.iter().find_map(|name| resource.attributes().get(name)) {
                    self.record_host((tenant.clone(), host.to_text().into()));
                }
            }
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
        let owners = self.ownership.owners();
        let mut seen = self.hosts.lock();
        if seen.values().any(|host| !host.is_reported && owners.is_foreign(host.key)) {
            self.ownership.request_move();
        }

        // On a single node, the first host after an idle interval is written at once.
        if seen.is_empty() && !owners.is_shared() {
            return;
        }
        let Some(period) = self.clock.end_period(flush, self.flush_interval, &owners) else { return };

        seen.retain(|_, host| !host.is_reported);
        let own = Vec::from_iter(seen.extract_if(|_, host| match flush {
            Flush::Due => !owners.is_foreign(host.key) && owners.was_own(host.key),
            Flush::All => owners.was_own(host.key),
        }));
        seen.shrink_to_fit();
        drop(seen);

        let mut output = Telemetry::empty(Kind::Metrics);
        for (tenant, mut names) in tenant::group(own.iter().map(|((tenant, host), _)| (tenant, &**host))) {
            names.sort_unstable();
            output.push(tenant.part(encode_hosts(&names, period.end), names.len()));
        }
        if !output.is_empty() {
            flush::forward(output, next);
        }
    }
}

/// Spans stay on their node, which reports each host to its owner once per flush.
impl Routed for HostInfo {
    const ROUTE_BY: RouteBy = RouteBy::Key(Kind::Traces, |_| None);
    type Moved = MovedTotals;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn ownership(&self) -> Option<&Ownership> {
        Some(&self.ownership)
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<MovedTotals> {
        let mut hosts = self.hosts.lock();
        let foreign = hosts.iter_mut().filter(|(_, host)| !host.is_reported && is_foreign(host.key));

        let moved = foreign.map(|((tenant, name), host)| {
            host.is_reported = true;
            MovedTotals { key: host.key, flushed_at: None, part: tenant.part(encode_hosts(&[&**name], 0), 1) }
        });
        moved.collect()
    }

    fn adopt(&self, moved: Vec<MovedTotals>, next: &Fanout<Otlp>) {
        let tenant_of = self.tenant_keys.resolver(Kind::Metrics, next);

        for MovedTotals { part, .. } in moved {
            let tenant = tenant_of(part.origin.as_deref());
            let request = Telemetry::from_part(Kind::Metrics, part);
            let metrics = request.scopes().flat_map(|scope| scope.metrics());

            for point in metrics.filter_map(|metric| metric.points()).flat_map(|points| points.iter()) {
                let Some(host) = point.attributes().get(HOST_ATTRIBUTE) else { continue };
                let key: HostKey = (tenant.clone(), host.to_text().into());

                // The host may have been reported to a former owner.
                self.hosts.lock().remove(&key);
                self.record_host(key);
            }
        }
    }
}

impl HostInfo {
    fn record_host(&self, key: HostKey) {
        let mut hosts = self.hosts.lock();
        if hosts.contains_key(&key) {
            return;
        }

        let (tenant, name) = &key;
        if hosts.len() >= MAX_HOSTS {
            self.limit.record_limit_reached();
        } else if let Some(charge) = self.limit.admit(HOST_BYTES + 2 * name.len() + tenant.heap_bytes()) {
            let host = Host { key: RoutingKey::of_names([name]), is_reported: false, _charge: charge };
            hosts.insert(key, host);
        }
    }
}

/// Returns an export request with one data point for each host.
fn encode_hosts(hosts: &[&str], timestamp: u64) -> Vec<u8> {
    let mut out = Vec::new();
    let shape = (MetricKind::Gauge, Temporality::UNSPECIFIED);

    encode::resource(&[], "hostinfoconnector", &mut out, |out| {
        encode::metric("traces_host_info", ["", ""], shape, out, |out| {
            for host in hosts {
                let mut pairs = EncodedAttributes::default();
                pairs.push(HOST_ATTRIBUTE, &(*host).into());
                encode::count(&pairs, TimeRange { start: timestamp, end: timestamp }, 1, &[], out);
            }
        });
    });
    out
}
