//! Backend discovery for `otelcol.exporter.loadbalancing`.

use std::time::{Duration, Instant};

use component::{ClassifiedError, ErrorKind, Footprint};
use kubernetes::object::Endpoints;
use kubernetes::{Access, AnyView as _, HostEnvironment, Query, View, Watches};
use prometheus::{GaugeVec, IntCounterVec};
use syntax::Block;
use tokio::task::JoinHandle;

use super::cloud_map::{self, CloudMap};

/// How backends are discovered. Requires exactly one of the blocks `static`, `dns`, `kubernetes` and
/// `aws_cloud_map`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ResolverConfig {
    /// A fixed list of backends.
    #[syntax(block, name = "static")]
    pub listed: Option<Static>,
    /// Uses every IP address that a hostname resolves to as a backend.
    #[syntax(block)]
    pub dns: Option<Dns>,
    /// Uses the pods behind a Kubernetes Service as backends.
    #[syntax(block)]
    pub kubernetes: Option<Kubernetes>,
    /// Discovers the instances of a service in AWS Cloud Map. The region and credentials come from the
    /// standard AWS sources.
    #[syntax(block)]
    pub aws_cloud_map: Option<CloudMap>,
}

/// A fixed list of backends.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Static {
    /// Backends as `HOST` or `HOST:PORT`. The port defaults to 4317. Must not be empty.
    #[syntax(required)]
    pub hostnames: Vec<String>,
}

/// Uses every IP address that a hostname resolves to as a backend.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Dns {
    /// Hostname to resolve.
    #[syntax(required)]
    pub hostname: String,
    /// Port of every backend.
    #[syntax(default = "4317")]
    pub port: String,
    /// Interval between DNS lookups. 0 selects the default.
    #[syntax(default = Duration::from_secs(5))]
    pub interval: Duration,
    /// Timeout of each lookup. 0 selects the default.
    #[syntax(default = Duration::from_secs(1))]
    pub timeout: Duration,
}

/// Uses the pods behind a Kubernetes Service as backends.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Kubernetes {
    /// The Service, as `NAME` or `NAME.NAMESPACE`. The namespace defaults to the collector's own.
    #[syntax(required)]
    pub service: String,
    /// Ports to send to. Each combination of pod and port is a backend.
    #[syntax(default = vec![4317_u16])]
    pub ports: Vec<u16>,
    /// Address pods by hostname instead of IP address. Pods without a hostname are skipped, so this suits a
    /// StatefulSet.
    pub return_hostnames: bool,
    /// Has no effect: the Service's endpoints are watched continuously.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub timeout: Duration,
}

impl ResolverConfig {
    pub(super) fn check(&self) -> Result<(), String> {
        let configured = [
            self.listed.is_some(),
            self.dns.is_some(),
            self.kubernetes.is_some(),
            self.aws_cloud_map.is_some(),
        ];
        match configured.into_iter().filter(|configured| *configured).count() {
            1 => {}
            0 => {
                return Err("resolver: a `static`, `dns`, `kubernetes` or `aws_cloud_map` block is required"
                    .to_owned());
            }
            _ => return Err("resolver: only one block is allowed".to_owned()),
        }
        if self.listed.as_ref().is_some_and(|listed| listed.hostnames.is_empty()) {
            return Err("resolver > static: hostnames must not be empty".to_owned());
        }
        if self.dns.as_ref().is_some_and(|dns| dns.port.parse::<u16>().is_err()) {
            return Err("resolver > dns: port must be a number up to 65535".to_owned());
        }
        if self
            .aws_cloud_map
            .as_ref()
            .is_some_and(|map| map.namespace.is_empty() || map.service_name.is_empty())
        {
            return Err("resolver > aws_cloud_map: namespace and service_name must not be empty".to_owned());
        }
        Ok(())
    }

    /// Adds the name of the backends. Their resolved addresses change too often to identify them.
    pub(super) fn declare_footprint(&self, footprint: &mut Footprint) {
        for address in self.listed.iter().flat_map(|listed| &listed.hostnames) {
            footprint.add_address(address);
        }
        if let Some(dns) = &self.dns {
            footprint.add_address(&format!("{}:{}", dns.hostname, dns.port));
        }
        if let Some(kubernetes) = &self.kubernetes {
            for port in &kubernetes.ports {
                footprint.add("service", format!("{}:{port}", kubernetes.service));
            }
        }
        if let Some(map) = &self.aws_cloud_map {
            footprint.add("service", format!("{}.{}", map.service_name, map.namespace));
        }
    }

    /// Returns the Service's namespace if the Kubernetes resolver is configured. An empty string means the
    /// collector's own namespace.
    pub(super) fn namespace(&self) -> Option<String> {
        let service = &self.kubernetes.as_ref()?.service;
        Some(service.split('.').nth(1).unwrap_or_default().to_owned())
    }
}

/// Discovers the backends.
pub(super) struct Resolver {
    kind: ResolverKind,
    addresses: Vec<String>,
    last_error: Option<ClassifiedError>,
    metrics: ResolverMetrics,
}

/// Resolver metrics, labelled by resolver type (`metadata.yaml` in OpenTelemetry's `loadbalancingexporter`).
#[derive(Clone)]
pub(super) struct ResolverMetrics {
    backends: GaugeVec,
    updates: IntCounterVec,
    resolutions: IntCounterVec,
}

impl ResolverMetrics {
    pub fn new(metrics: &self_metrics::Metrics) -> Result<Self, self_metrics::Error> {
        let name = |suffix: &str| format!("otelcol_loadbalancer_num_{suffix}");
        Ok(Self {
            backends: metrics.gauges(
                &name("backends"),
                "Number of backends currently in use.",
                &["resolver"],
            )?,
            updates: metrics.counters(
                &name("backend_updates_total"),
                "Total number of updates to the list of backends.",
                &["resolver"],
            )?,
            resolutions: metrics.counters(
                &name("resolutions_total"),
                "Total number of backend resolutions.",
                &["resolver", "success"],
            )?,
        })
    }
}

/// Polling state: the time of the last query and the query in flight.
#[derive(Default)]
struct Poller(Option<Instant>, Option<JoinHandle<Resolution>>);

impl Poller {
    /// Waits for the result of the next query. Cancel-safe.
    async fn next<F>(&mut self, interval: Duration, query: impl FnOnce() -> F) -> Resolution
    where
        F: Future<Output = Resolution> + Send + 'static,
    {
        if let Self(Some(last_query), None) = self {
            tokio::time::sleep_until((*last_query + interval).into()).await;
        }
        // The query runs in its own task because the caller drops this future to handle other events.
        let task = self.1.get_or_insert_with(|| attribution::spawn(query()));
        let resolved = task.await.unwrap_or_else(|error| Err(error.to_string().into()));
        *self = Self(Some(Instant::now()), None);
        resolved
    }
}

/// Replaces a zero duration with the default, as the OpenTelemetry Collector does.
fn or_default(duration: &mut Duration, seconds: u64) {
    if duration.is_zero() {
        *duration = Duration::from_secs(seconds);
    }
}

type Resolution = Result<Vec<String>, ClassifiedError>;

enum ResolverKind {
    Static {
        listed: Static,
        /// Whether the list has been returned.
        is_returned: bool,
    },
    Dns(Dns, Poller),
    CloudMap(CloudMap, cloud_map::Api, Poller),
    Kubernetes(Kubernetes, Option<View<Endpoints>>),
    Unconfigured,
}

impl Resolver {
    pub fn new(config: &ResolverConfig, metrics: ResolverMetrics) -> Self {
        let kind = match config.clone() {
            ResolverConfig { listed: Some(listed), .. } => {
                ResolverKind::Static { listed, is_returned: false }
            }
            ResolverConfig { dns: Some(mut dns), .. } => {
                or_default(&mut dns.interval, 5);
                or_default(&mut dns.timeout, 1);
                ResolverKind::Dns(dns, Poller::default())
            }
            ResolverConfig { aws_cloud_map: Some(mut map), .. } => {
                or_default(&mut map.interval, 30);
                or_default(&mut map.timeout, 5);
                ResolverKind::CloudMap(map, cloud_map::Api::default(), Poller::default())
            }
            ResolverConfig { kubernetes: Some(kubernetes), .. } => ResolverKind::Kubernetes(kubernetes, None),
            _ => ResolverKind::Unconfigured,
        };
        metrics.backends.reset();
        Self { kind, addresses: Vec::new(), last_error: None, metrics }
    }

    /// Returns the value of the `resolver` metric label.
    const fn name(&self) -> &'static str {
        match self.kind {
            ResolverKind::Static { .. } | ResolverKind::Unconfigured => "static",
            ResolverKind::Dns(..) => "dns",
            ResolverKind::CloudMap(..) => "aws",
            ResolverKind::Kubernetes(..) => "k8s",
        }
    }

    /// Returns the most recently resolved backends, sorted.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the reason why the last resolution found no backends.
    pub fn last_error(&self) -> Option<ClassifiedError> {
        self.last_error.clone()
    }

    /// Waits until the set of backends changes. Cancel-safe.
    pub async fn changed(&mut self) {
        loop {
            let resolved = match &mut self.kind {
                ResolverKind::Static { listed, is_returned } if !*is_returned => {
                    *is_returned = true;
                    Ok(listed.hostnames.clone())
                }
                ResolverKind::Dns(dns, poller) => poller.next(dns.interval, || lookup(dns.clone())).await,
                ResolverKind::CloudMap(map, api, poller) => {
                    poller.next(map.interval, || cloud_map::discover(map.clone(), api.clone())).await
                }
                ResolverKind::Kubernetes(kubernetes, view) => match view {
                    Some(view) => {
                        view.changed().await;
                        endpoints(kubernetes, view)
                    }
                    None => match watch(kubernetes) {
                        Ok(new_view) => endpoints(kubernetes, view.insert(new_view)),
                        Err(error) => {
                            self.last_error = Some(error.into());
                            std::future::pending().await
                        }
                    },
                },
                ResolverKind::Static { .. } | ResolverKind::Unconfigured => std::future::pending().await,
            };
            let name = self.name();
            self.metrics
                .resolutions
                .with_label_values(&[name, if resolved.is_ok() { "true" } else { "false" }])
                .inc();
            // A failed or empty resolution keeps the previous backends.
            match resolved {
                Ok(mut resolved) if !resolved.is_empty() => {
                    self.last_error = None;
                    resolved.sort();
                    resolved.dedup();
                    if resolved != self.addresses {
                        self.metrics.backends.with_label_values(&[name]).set(resolved.len() as f64);
                        self.metrics.updates.with_label_values(&[name]).inc();
                        self.addresses = resolved;
                        return;
                    }
                }
                Ok(_) => self.last_error = Some("no backends found".into()),
                Err(error) => self.last_error = Some(error),
            }
        }
    }
}

async fn lookup(dns: Dns) -> Resolution {
    let port = dns.port.parse().unwrap_or(4317_u16);
    let result = tokio::time::timeout(dns.timeout, net::lookup_host(&dns.hostname, port)).await;
    let response =
        result.map_err(|_| ErrorKind::Dns.error(format!("{}: DNS lookup timed out", dns.hostname)))?;
    let addresses = response.map_err(|error| net::classified(error).context(&dns.hostname))?;
    Ok(addresses.map(|address| address.to_string()).collect())
}

fn watch(kubernetes: &Kubernetes) -> Result<View<Endpoints>, String> {
    let (name, namespace) = kubernetes.service.split_once('.').unwrap_or((&kubernetes.service, ""));
    let namespace = match namespace.split('.').next().unwrap_or_default() {
        "" => HostEnvironment::from_process().namespace()?,
        namespace => namespace.to_owned(),
    };
    let query = Query { namespace, labels: String::new(), fields: format!("metadata.name={name}") };
    Ok(Watches::shared().view(&Access::Pod, query))
}

fn endpoints(kubernetes: &Kubernetes, view: &mut View<Endpoints>) -> Result<Vec<String>, ClassifiedError> {
    let updates = view.take_status();
    if let Some(failure) = updates.failure() {
        return Err(failure);
    }
    let mut resolved = Vec::new();
    for service in view.objects().values() {
        let (name, namespace) = (service.metadata.name(), service.metadata.namespace());
        for address in service.subsets.iter().flat_map(|subset| &subset.addresses) {
            let host = match (kubernetes.return_hostnames, address.hostname()) {
                (true, "") => continue,
                (true, host) => format!("{host}.{name}.{namespace}"),
                (false, _) if address.address().contains(':') => format!("[{}]", address.address()),
                (false, _) => address.address().to_owned(),
            };
            resolved.extend(kubernetes.ports.iter().map(|port| format!("{host}:{port}")));
        }
    }
    Ok(resolved)
}
