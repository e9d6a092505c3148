//! Request metrics, with Alloy's names (`internal/component/common/loki/client/metrics.go`).

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{IdleEviction, StateCharge, StateLimit};
use net::HttpUrl;
use parking_lot::Mutex;
use prometheus::{HistogramVec, IntCounterVec};

/// Buckets of request sizes, as in Alloy.
const SIZE_BUCKETS: [f64; 12] = [
    1024.0, 4096.0, 16384.0, 65536.0, 262144.0, 524288.0, 1048576.0, 2097152.0, 4194304.0, 8388608.0,
    16777216.0, 20971520.0,
];

/// Buckets of propagation latency in seconds.
const LATENCY_BUCKETS: [f64; 10] = [0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0];

/// The maximum number of tenants with their own series, which bounds the size of `/metrics`.
const MAX_TENANTS: usize = 2000;
/// The `tenant` label of the tenants beyond the limit.
const OVERFLOW_TENANT: &str = "__overflow__";
/// The series of a tenant are removed after this long without requests.
const TENANT_TTL: Duration = Duration::from_secs(3600);
/// The minimum time between two searches for expired tenants.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);
/// The approximate number of series of a tenant.
const TENANT_SERIES: usize = 53;
/// The estimated memory of a series while `/metrics` is served, without the tenant's name.
const SERIES_BYTES: usize = 700;

/// The tenants that have their own series.
struct Tenants {
    by_name: HashMap<Box<str>, Tenant>,
    last_expiry: Instant,
    limit: StateLimit,
    eviction: IdleEviction,
}

/// The values of the other labels of a tenant's series, which are needed to remove them.
struct Tenant {
    statuses: BTreeSet<u16>,
    reasons: BTreeSet<String>,
    last_used: Instant,
    charge: StateCharge,
}

/// The metrics of an endpoint.
#[derive(Clone)]
pub(super) struct Metrics {
    host: Box<str>,
    sent_bytes: IntCounterVec,
    sent_entries: IntCounterVec,
    dropped_bytes: IntCounterVec,
    dropped_entries: IntCounterVec,
    retries: IntCounterVec,
    size: HistogramVec,
    duration: HistogramVec,
    latency: HistogramVec,
    /// The configured tenant, which is exempt from the limit and never expires.
    default_tenant: Box<str>,
    tenants: Arc<Mutex<Tenants>>,
}

/// The metrics of an endpoint for one tenant.
pub(super) struct TenantMetrics<'a> {
    endpoint: &'a Metrics,
    tenant: &'a str,
}

impl Metrics {
    pub fn new(
        metrics: &self_metrics::Metrics,
        url: &HttpUrl,
        limit: StateLimit,
    ) -> Result<Self, self_metrics::Error> {
        let host = url.parsed().authority().rsplit('@').next().unwrap_or_default(); // with its port, as in Go
        let labels = ["host", "tenant"];
        let dropped = ["host", "tenant", "reason"];
        let help = "dropped because failed to be sent to the ingester after all retries.";
        Ok(Self {
            host: host.into(),
            default_tenant: Box::default(),
            tenants: Arc::new(Mutex::new(Tenants {
                by_name: HashMap::new(),
                last_expiry: Instant::now(),
                limit,
                eviction: IdleEviction::default(),
            })),
            sent_bytes: metrics.counters("loki_write_sent_bytes_total", "Number of bytes sent.", &labels)?,
            sent_entries: metrics.counters(
                "loki_write_sent_entries_total",
                "Number of log entries sent to the ingester.",
                &labels,
            )?,
            dropped_bytes: metrics.counters(
                "loki_write_dropped_bytes_total",
                &format!("Number of bytes {help}"),
                &dropped,
            )?,
            dropped_entries: metrics.counters(
                "loki_write_dropped_entries_total",
                &format!("Number of log entries {help}"),
                &dropped,
            )?,
            retries: metrics.counters(
                "loki_write_batch_retries_total",
                "Number of times batches has had to be retried.",
                &labels,
            )?,
            size: metrics.histograms(
                "loki_write_request_size_bytes",
                "Number of bytes for requests.",
                &labels,
                &SIZE_BUCKETS,
            )?,
            latency: metrics.histograms(
                "loki_write_entry_propagation_latency_seconds",
                "Time from receiving a log entry until it was sent or dropped.",
                &labels,
                &LATENCY_BUCKETS,
            )?,
            duration: metrics.histograms(
                "loki_write_request_duration_seconds",
                "Duration of send requests.",
                &["status_code", "host", "tenant"],
                prometheus::DEFAULT_BUCKETS,
            )?,
        })
    }

    pub fn with_default_tenant(self, tenant: &str) -> Self {
        Self { default_tenant: tenant.into(), ..self }
    }

    /// Returns the metrics of a tenant, or those of the overflow tenant if a new one would exceed the limit.
    pub fn tenant<'a>(&'a self, tenant: &'a str) -> TenantMetrics<'a> {
        let has_own_series = self.track(tenant, Instant::now());
        TenantMetrics { endpoint: self, tenant: if has_own_series { tenant } else { OVERFLOW_TENANT } }
    }

    /// Marks a tenant as used and removes the expired ones. Returns whether the tenant has its own series.
    fn track(&self, name: &str, now: Instant) -> bool {
        let mut tenants = self.tenants.lock();
        let Tenants { by_name, last_expiry, limit, eviction } = &mut *tenants;
        if now.saturating_duration_since(*last_expiry) >= EXPIRY_INTERVAL {
            *last_expiry = now;
            self.remove_tenants(by_name, |last_used| now.saturating_duration_since(last_used) >= TENANT_TTL);

            // A tenant is idle only after five minutes, in which its last values have been scraped.
            eviction.record_read(now);
        }

        if name == &*self.default_tenant {
            return true;
        }
        if let Some(tenant) = by_name.get_mut(name) {
            tenant.last_used = now;
            return true;
        }

        let bytes = TENANT_SERIES * (SERIES_BYTES + name.len());
        let usages = by_name.values().map(|tenant| tenant.charge.usage(tenant.last_used));
        if (by_name.len() >= MAX_TENANTS || eviction.is_due(limit, bytes))
            && let Some(newest) = eviction.select(limit, bytes, usages)
        {
            self.remove_tenants(by_name, |last_used| last_used <= newest);
        }

        if by_name.len() >= MAX_TENANTS {
            limit.record_limit_reached();
            return false;
        }
        let Some(charge) = limit.admit(bytes) else { return false };
        let tenant = Tenant { statuses: BTreeSet::new(), reasons: BTreeSet::new(), last_used: now, charge };
        by_name.insert(name.into(), tenant);
        true
    }

    /// Removes the tenants whose last use passes `has_ended`, with their series.
    fn remove_tenants(&self, by_name: &mut HashMap<Box<str>, Tenant>, has_ended: impl Fn(Instant) -> bool) {
        for (name, tenant) in by_name.extract_if(|_, tenant| has_ended(tenant.last_used)) {
            self.remove_series(&name, &tenant);
        }
    }

    /// Removes the series of a tenant. A removal fails only if the series was never recorded.
    fn remove_series(&self, name: &str, tenant: &Tenant) {
        let host = &*self.host;
        for counters in [&self.sent_bytes, &self.sent_entries, &self.retries] {
            let _ = counters.remove_label_values(&[host, name]);
        }
        for histograms in [&self.size, &self.latency] {
            let _ = histograms.remove_label_values(&[host, name]);
        }
        for reason in &tenant.reasons {
            let _ = self.dropped_bytes.remove_label_values(&[host, name, reason.as_str()]);
            let _ = self.dropped_entries.remove_label_values(&[host, name, reason.as_str()]);
        }
        for status in &tenant.statuses {
            let _ = self.duration.remove_label_values(&[status_label(*status).as_str(), host, name]);
        }
    }
}

fn status_label(status: u16) -> String {
    if status == 0 { "-1".to_owned() } else { status.to_string() }
}

impl TenantMetrics<'_> {
    /// Initializes the counters to zero, so that they are exposed before the first event.
    pub fn initialize(&self) {
        self.record_sent(0, 0);
        self.endpoint.retries.with_label_values(&[&*self.endpoint.host, self.tenant]).inc_by(0);
        for reason in ["ingester_error", "rate_limited", "stream_limited", "queue_is_full"] {
            self.record_dropped(reason, 0, 0);
        }
    }

    pub fn record_sent(&self, entries: usize, bytes: usize) {
        let labels = [&*self.endpoint.host, self.tenant];
        self.endpoint.sent_entries.with_label_values(&labels).inc_by(entries as u64);
        self.endpoint.sent_bytes.with_label_values(&labels).inc_by(bytes as u64);
        if bytes > 0 {
            self.endpoint.size.with_label_values(&labels).observe(bytes as f64);
        }
    }

    pub fn record_dropped(&self, reason: &str, entries: usize, bytes: usize) {
        if let Some(tenant) = self.endpoint.tenants.lock().by_name.get_mut(self.tenant) {
            tenant.reasons.insert(reason.to_owned());
        }
        let labels = [&*self.endpoint.host, self.tenant, reason];
        self.endpoint.dropped_entries.with_label_values(&labels).inc_by(entries as u64);
        self.endpoint.dropped_bytes.with_label_values(&labels).inc_by(bytes as u64);
    }

    /// Records the latency of finished blocks, each given as its receive time in Unix milliseconds and its
    /// line count.
    pub fn record_latency(&self, blocks: &[(i64, u32)]) {
        let now = stages::now() / 1_000_000;
        // Use a local histogram, because each line is an observation.
        let latency = self.endpoint.latency.with_label_values(&[&*self.endpoint.host, self.tenant]).local();
        for (received_at, entries) in blocks {
            let seconds = now.saturating_sub(*received_at).max(0) as f64 / 1e3;
            (0..*entries).for_each(|_| latency.observe(seconds));
        }
        latency.flush();
    }

    pub fn record_retry(&self) {
        self.endpoint.retries.with_label_values(&[&*self.endpoint.host, self.tenant]).inc();
    }

    /// Records a request's duration. A `status` of 0 means no response, and is exposed as -1 as in Alloy.
    pub fn record_duration(&self, status: u16, duration: Duration) {
        if let Some(tenant) = self.endpoint.tenants.lock().by_name.get_mut(self.tenant) {
            tenant.statuses.insert(status);
        }
        let status = status_label(status);
        let labels = [&*status, &*self.endpoint.host, self.tenant];
        self.endpoint.duration.with_label_values(&labels).observe(duration.as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenant_series_are_capped_and_expire() {
        static BUDGET: memory::Budget = memory::Budget::new(50_000);
        let registry = self_metrics::Metrics::detached();
        let limit = StateLimit::with_budget(&BUDGET, &registry, "loki.write.x", "tenant_metrics", 1).unwrap();
        let url: HttpUrl = "http://127.0.0.1:1/push".parse().unwrap();
        let metrics = Metrics::new(&registry, &url, limit).unwrap().with_default_tenant("main");
        for name in ["first", "second", "main"] {
            let tenant = metrics.tenant(name);
            tenant.initialize();
            tenant.record_sent(1, 1);
            tenant.record_latency(&[(0, 1)]);
            tenant.record_duration(204, Duration::ZERO);
        }
        let has_series = |name: &str| registry.text().contains(&format!("tenant=\"{name}\""));
        assert_eq!(["first", "second", OVERFLOW_TENANT, "main"].map(has_series), [true, false, true, true]);
        assert!(metrics.track("second", Instant::now() + TENANT_TTL));
        assert_eq!(["first", "main"].map(has_series), [false, true]);
    }

    #[test]
    fn idle_tenant_yields_to_a_new_one_at_the_limit() {
        static BUDGET: memory::Budget = memory::Budget::new(80_000);
        let registry = self_metrics::Metrics::detached();
        let limit = StateLimit::with_budget(&BUDGET, &registry, "loki.write.x", "tenant_metrics", 1).unwrap();
        let metrics = Metrics::new(&registry, &"http://127.0.0.1:1/push".parse().unwrap(), limit).unwrap();
        ["idle", "busy"].into_iter().for_each(|name| metrics.tenant(name).initialize());
        let after = |minutes: u64| Instant::now() + Duration::from_secs(60 * minutes);

        assert!(metrics.track("busy", after(4)) && !metrics.track("new", after(4)));
        assert!(metrics.track("new", after(6)) && !metrics.track("further", after(6)));

        let has_series = |name: &str| registry.text().contains(&format!("tenant=\"{name}\""));
        assert_eq!(["idle", "busy"].map(has_series), [false, true]);
    }
}
