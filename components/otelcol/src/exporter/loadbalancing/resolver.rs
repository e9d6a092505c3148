//! Which receivers there are.

use std::time::{Duration, Instant};

use kubernetes::object::Endpoints;
use kubernetes::{Access, Query, Surroundings, View, Watched as _, Watches};
use prometheus::{GaugeVec, IntCounterVec};
use syntax::Block;
use tokio::task::JoinHandle;

use super::cloud_map::{self, CloudMap};

/// How receivers are found.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ResolverConfig {
    /// They are listed.
    #[syntax(block, name = "static")]
    pub listed: Option<Static>,
    /// All addresses of a name.
    #[syntax(block)]
    pub dns: Option<Dns>,
    /// The pods behind a service of Kubernetes.
    #[syntax(block)]
    pub kubernetes: Option<Kubernetes>,
    /// The instances of a service in AWS Cloud Map.
    #[syntax(block)]
    pub aws_cloud_map: Option<CloudMap>,
}

/// A list of receivers.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Static {
    /// Host names or addresses, with a port or port 4317.
    #[syntax(required)]
    pub hostnames: Vec<String>,
}

/// All addresses of a name.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Dns {
    /// The name.
    #[syntax(required)]
    pub hostname: String,
    /// The port of all receivers.
    #[syntax(default = "4317")]
    pub port: String,
    /// How often it is asked.
    #[syntax(default = Duration::from_secs(5))]
    pub interval: Duration,
    /// How long an answer may take.
    #[syntax(default = Duration::from_secs(1))]
    pub timeout: Duration,
}

/// The pods behind a service.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Kubernetes {
    /// `NAME` or `NAME.NAMESPACE`.
    #[syntax(required)]
    pub service: String,
    /// The ports of each.
    #[syntax(default = vec![4317_u16])]
    pub ports: Vec<u16>,
    /// Whether they are reached by their names, as the pods of a StatefulSet have them.
    pub return_hostnames: bool,
    /// Has no effect: changes are followed.
    #[syntax(default = Duration::from_secs(60))]
    pub timeout: Duration,
}

impl ResolverConfig {
    pub(super) fn check(&self) -> Result<(), String> {
        let given = [
            self.listed.is_some(),
            self.dns.is_some(),
            self.kubernetes.is_some(),
            self.aws_cloud_map.is_some(),
        ];
        match given.into_iter().filter(|given| *given).count() {
            1 => {}
            0 => {
                return Err("resolver: a block static, dns, kubernetes or aws_cloud_map is needed".to_owned());
            }
            _ => return Err("resolver: only one block is possible".to_owned()),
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

    /// That of the service, if there is one; empty for the own one.
    pub(super) fn namespace(&self) -> Option<String> {
        let service = &self.kubernetes.as_ref()?.service;
        Some(service.split('.').nth(1).unwrap_or_default().to_owned())
    }
}

/// Finds out which receivers there are.
pub(super) struct Resolver {
    how: How,
    addresses: Vec<String>,
    trouble: Option<String>,
    counted: Counted,
}

/// What resolvers count, by their kind (`metadata.yaml` of OpenTelemetry's `loadbalancingexporter`).
#[derive(Clone)]
pub(super) struct Counted {
    receivers: GaugeVec,
    changes: IntCounterVec,
    looks: IntCounterVec,
}

impl Counted {
    pub fn new(metrics: &metrics::Metrics) -> Result<Self, metrics::Error> {
        let name = |end: &str| format!("otelcol_loadbalancer_num_{end}");
        Ok(Self {
            receivers: metrics.gauges(&name("backends"), "Receivers that are known.", &["resolver"])?,
            changes: metrics.counters(
                &name("backend_updates_total"),
                "Changes of the receivers.",
                &["resolver"],
            )?,
            looks: metrics.counters(
                &name("resolutions_total"),
                "Looks for receivers.",
                &["resolver", "success"],
            )?,
        })
    }
}

/// When a service was last asked, and the question that is open.
#[derive(Default)]
struct Asking(Option<Instant>, Option<JoinHandle<Found>>);

impl Asking {
    /// The next answer. Cancel-safe.
    async fn next<F>(&mut self, interval: Duration, ask: impl FnOnce() -> F) -> Found
    where
        F: Future<Output = Found> + Send + 'static,
    {
        if let Self(Some(asked), None) = self {
            tokio::time::sleep_until((*asked + interval).into()).await;
        }
        // By itself, as whoever waits here has other things to do, too.
        let task = self.1.get_or_insert_with(|| tokio::spawn(ask()));
        let found = task.await.unwrap_or_else(|error| Err(error.to_string()));
        *self = Self(Some(Instant::now()), None);
        found
    }
}

/// As in OpenTelemetry's collector, a time of 0 stands for the default.
fn or_default(time: &mut Duration, seconds: u64) {
    if time.is_zero() {
        *time = Duration::from_secs(seconds);
    }
}

type Found = Result<Vec<String>, String>;

enum How {
    /// Whether they were told.
    Listed(Static, bool),
    Dns(Dns, Asking),
    CloudMap(CloudMap, cloud_map::Api, Asking),
    Kubernetes(Kubernetes, Option<View<Endpoints>>),
    Nothing,
}

impl Resolver {
    pub fn new(config: &ResolverConfig, counted: Counted) -> Self {
        let how = match config.clone() {
            ResolverConfig { listed: Some(listed), .. } => How::Listed(listed, false),
            ResolverConfig { dns: Some(mut dns), .. } => {
                or_default(&mut dns.interval, 5);
                or_default(&mut dns.timeout, 1);
                How::Dns(dns, Asking::default())
            }
            ResolverConfig { aws_cloud_map: Some(mut map), .. } => {
                or_default(&mut map.interval, 30);
                or_default(&mut map.timeout, 5);
                How::CloudMap(map, cloud_map::Api::default(), Asking::default())
            }
            ResolverConfig { kubernetes: Some(kubernetes), .. } => How::Kubernetes(kubernetes, None),
            _ => How::Nothing,
        };
        counted.receivers.reset();
        Self { how, addresses: Vec::new(), trouble: None, counted }
    }

    /// As metrics call it.
    const fn name(&self) -> &'static str {
        match self.how {
            How::Listed(..) | How::Nothing => "static",
            How::Dns(..) => "dns",
            How::CloudMap(..) => "aws",
            How::Kubernetes(..) => "k8s",
        }
    }

    /// The receivers that were last found, in order.
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Why the last look has found none.
    pub fn trouble(&self) -> Option<String> {
        self.trouble.clone()
    }

    /// Waits until there are others. Cancel-safe.
    pub async fn changed(&mut self) {
        loop {
            let found = match &mut self.how {
                How::Listed(listed, told) if !*told => {
                    *told = true;
                    Ok(listed.hostnames.clone())
                }
                How::Dns(dns, asking) => asking.next(dns.interval, || lookup(dns.clone())).await,
                How::CloudMap(map, api, asking) => {
                    asking.next(map.interval, || cloud_map::discover(map.clone(), api.clone())).await
                }
                How::Kubernetes(kubernetes, view) => match view {
                    Some(view) => {
                        view.changed().await;
                        endpoints(kubernetes, view)
                    }
                    None => match watch(kubernetes) {
                        Ok(begun) => endpoints(kubernetes, view.insert(begun)),
                        Err(error) => {
                            self.trouble = Some(error);
                            std::future::pending().await
                        }
                    },
                },
                How::Listed(..) | How::Nothing => std::future::pending().await,
            };
            let name = self.name();
            self.counted.looks.with_label_values(&[name, if found.is_ok() { "true" } else { "false" }]).inc();
            // What was found before counts until something else is.
            match found {
                Ok(mut found) if !found.is_empty() => {
                    self.trouble = None;
                    found.sort();
                    found.dedup();
                    if found != self.addresses {
                        self.counted.receivers.with_label_values(&[name]).set(found.len() as f64);
                        self.counted.changes.with_label_values(&[name]).inc();
                        self.addresses = found;
                        return;
                    }
                }
                Ok(_) => self.trouble = Some("there are no receivers".to_owned()),
                Err(error) => self.trouble = Some(error),
            }
        }
    }
}

async fn lookup(dns: Dns) -> Found {
    let port = dns.port.parse().unwrap_or(4317_u16);
    let asked = tokio::time::timeout(dns.timeout, tokio::net::lookup_host((&*dns.hostname, port))).await;
    let answer = asked.map_err(|_| format!("{}: no answer from DNS in time", dns.hostname))?;
    let addresses = answer.map_err(|error| format!("{}: {error}", dns.hostname))?;
    Ok(addresses.map(|address| address.to_string()).collect())
}

fn watch(kubernetes: &Kubernetes) -> Result<View<Endpoints>, String> {
    let (name, namespace) = kubernetes.service.split_once('.').unwrap_or((&kubernetes.service, ""));
    let namespace = match namespace.split('.').next().unwrap_or_default() {
        "" => Surroundings::of_process().namespace()?,
        namespace => namespace.to_owned(),
    };
    let query = Query { namespace, labels: String::new(), fields: format!("metadata.name={name}") };
    Ok(Watches::shared().view(&Access::Pod, query))
}

fn endpoints(kubernetes: &Kubernetes, view: &mut View<Endpoints>) -> Result<Vec<String>, String> {
    let news = view.news();
    if let Some(failure) = news.failure() {
        return Err(failure);
    }
    let mut found = Vec::new();
    for service in view.objects().values() {
        let (name, namespace) = (&service.metadata.name, &service.metadata.namespace);
        for address in service.subsets.iter().flat_map(|subset| &subset.addresses) {
            let host = match (kubernetes.return_hostnames, &*address.hostname) {
                (true, "") => continue,
                (true, host) => format!("{host}.{name}.{namespace}"),
                (false, _) if address.ip.contains(':') => format!("[{}]", address.ip),
                (false, _) => address.ip.to_string(),
            };
            found.extend(kubernetes.ports.iter().map(|port| format!("{host}:{port}")));
        }
    }
    Ok(found)
}
