//! The base of the `database_observability.*` components: scheduling, leadership, targets and health.
//!
//! Log lines, labels and metrics match those of Alloy 1.18, which Grafana's Database Observability reads.

pub mod arguments;
pub mod output;
pub mod plans;
pub mod schema;
pub mod sql;

use std::collections::BTreeMap;
use std::future::{Future, pending};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arguments::{CommonArguments, Provider};
use attribution::CostOwner;
use cluster::{Cluster, Leadership};
use component::exporter::{self, Exporter, Families, Scrape};
use component::{
    BuildError, ClassifiedError, Component, ComponentHttp, Context, ErrorKind, FailureLog, Fanout,
    HealthCell, HttpReply, HttpRequest, NoExports, Receiver, RunError, Setup, Target, WorkOutcome,
};
use futures_util::future::{BoxFuture, join_all};
use http::StatusCode;
use model::flow::{Consume, Visitor};
use model::logs::{Lines, Logs};
use output::Output;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use syntax::Block;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

const JOB: &str = "integrations/db-o11y";
/// The maximum duration of one run of a collector.
pub const COLLECT_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum number of series of a counter whose labels come from the database.
pub const MAX_SERIES: usize = 10_000;
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RECONNECT_DELAY: Duration = Duration::from_secs(10);
/// The number of consecutive failed checks after which `connection_info` is omitted.
const MAX_FAILED_CHECKS: u32 = 3;
const LEADERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The key of a connection failure among the errors of the collectors.
const CONNECTION: &str = "connection";

/// The identity of a database server.
#[derive(Clone, Debug, PartialEq)]
pub struct Server {
    /// The value of the `server_id` label.
    pub id: String,
    pub version: String,
}

impl Server {
    pub fn new(identity: &[&str], version: &str) -> Self {
        let id = data_encoding::HEXLOWER.encode(&Sha256::digest(identity.join(":").as_bytes()));
        Self { id, version: version.to_owned() }
    }
}

/// An enabled collector.
#[derive(Clone, Copy)]
pub struct Schedule {
    pub name: &'static str,
    pub interval: Duration,
    /// Whether it runs on every node of a cluster, because it provides metrics and any node can be scraped.
    pub is_per_node: bool,
}

impl Schedule {
    pub fn new(name: &'static str, interval: Duration) -> Self {
        Self { name, interval, is_per_node: false }
    }
}

/// The collectors for one database system. Each set of arguments gets a new instance.
pub trait Engine: Sized + Send + Sync + 'static {
    const NAME: &'static str;
    /// The value of the `engine` label.
    const ENGINE: &'static str;
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    type Exports: Block + Clone + PartialEq + Send + Sync + 'static;
    type Exporter: Exporter;
    /// The data that a collector keeps between runs. Each collector has its own value.
    type State: Default + Send;

    fn new(arguments: &Self::Arguments, setup: &Setup) -> Result<Self, BuildError>;
    fn exports(targets: Vec<Target>, receiver: Receiver<Logs>) -> Self::Exports;
    fn common(&self) -> &CommonArguments;
    fn exporter(&self) -> &Self::Exporter;
    /// Returns the server's hostname, or the path of its socket.
    fn host(&self) -> &str;
    fn schedules(&self) -> Vec<Schedule>;
    fn identify(&self) -> impl Future<Output = Result<Server, ClassifiedError>> + Send;
    /// Runs the collector `name` once. Lines in `out` are forwarded even if it fails.
    fn collect(
        &self,
        name: &'static str,
        server: &Server,
        state: &mut Self::State,
        out: &mut Output,
    ) -> impl Future<Output = Result<(), ClassifiedError>> + Send;
    fn add_metrics(&self, out: &mut Families);
    /// Processes a line of the server's log.
    fn receive(&self, _line: &str) {}
}

/// Adapts an [`Engine`] to the `Component` trait.
pub struct ObservabilityComponent<E: Engine> {
    active: Arc<Active<E>>,
    leadership: Leadership,
    receiver: Receiver<Logs>,
}

/// The engine for the current arguments, shared with scrapes and log senders.
struct Active<E> {
    engine: E,
    id: String,
    instance: String,
    base_target: Target,
    provider: Option<Provider>,
    fanout: Fanout<Logs>,
    account: CostOwner,
    health: HealthCell,
    is_leader: AtomicBool,
    /// The server's version while it is reachable.
    version: Mutex<Option<String>>,
    errors: Mutex<(BTreeMap<&'static str, ClassifiedError>, FailureLog)>,
    /// Triggers a connection check when a collector starts to fail.
    collector_failed: Notify,
}

impl<E: Engine> Component for ObservabilityComponent<E> {
    const NAME: &'static str = E::NAME;
    type Arguments = E::Arguments;
    type Exports = E::Exports;

    fn build(arguments: E::Arguments, setup: &Setup) -> Result<(Self, E::Exports), BuildError> {
        let receiver = setup.receiver::<Logs>();
        let active = Active::<E>::install(&arguments, &receiver, setup)?;
        let cluster = setup.services().get::<Cluster>();
        let leadership = Leadership::new(cluster.as_deref(), setup.id());
        // The targets need the server's ID, so they are exported after the first connection.
        let exports = E::exports(Vec::new(), receiver.clone());
        Ok((Self { active, leadership, receiver }, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut server: Option<Server> = None;
        context.health().healthy("connecting");
        loop {
            let active = self.active.clone();
            let work = active.work(server.clone(), &mut self.leadership);
            let outcome = context.run_until_event(&NoExports {}, work).await;
            match outcome {
                WorkOutcome::Done(found) => {
                    context.export(E::exports(active.targets(&found), self.receiver.clone()));
                    server = Some(found);
                }
                WorkOutcome::Update(arguments) => {
                    match Active::<E>::install(&arguments, &self.receiver, context.setup()) {
                        Ok(updated) => {
                            self.active = updated;
                            server = None;
                        }
                        Err(error) => context.health().reject_update(error),
                    }
                }
                WorkOutcome::Stop => {
                    self.receiver.clear();
                    return Ok(());
                }
            }
        }
    }
}

impl<E: Engine> Active<E> {
    /// Creates the engine, and routes scrapes and received lines to it.
    fn install(
        arguments: &E::Arguments,
        receiver: &Receiver<Logs>,
        setup: &Setup,
    ) -> Result<Arc<Self>, BuildError> {
        let engine = E::new(arguments, setup)?;
        let instance = engine.exporter().instance(setup);
        let own_server = exporter::self_metrics(setup)?;
        let active = Arc::new(Self {
            id: setup.id().to_owned(),
            base_target: exporter::target(setup.id(), E::NAME, &instance, &own_server.memory_addr),
            instance,
            provider: engine.common().provider(engine.host()).map_err(BuildError::new)?,
            fanout: Fanout::new(engine.common().forward_to.clone(), setup).map_err(BuildError::new)?,
            account: CostOwner::current(),
            health: setup.health().clone(),
            is_leader: AtomicBool::new(false),
            version: Mutex::default(),
            errors: Mutex::default(),
            collector_failed: Notify::new(),
            engine,
        });
        setup.serve(Arc::new(Handler(active.clone())));
        receiver.fill_terminal(Handler(active.clone()), setup);
        Ok(active)
    }

    /// Runs the collectors for `server`, until a different server or version responds.
    async fn work(&self, server: Option<Server>, leadership: &mut Leadership) -> Server {
        let mut collectors = Vec::new();
        if let Some(server) = &server {
            for schedule in self.engine.schedules() {
                collectors.push(self.run_collector(schedule, server));
            }
        }
        let background = async {
            tokio::join!(self.follow_leadership(leadership), join_all(collectors));
            pending::<Server>().await
        };
        tokio::select! {
            found = self.check_connection(server.as_ref()) => found,
            found = background => found,
        }
    }

    async fn follow_leadership(&self, leadership: &mut Leadership) {
        // A local address is a different server on each node.
        let is_local = is_local(self.engine.host());
        loop {
            self.is_leader.store(is_local || leadership.is_leader(), Ordering::Relaxed);
            // A lease can expire without an event.
            let _ = timeout(LEADERSHIP_POLL_INTERVAL, leadership.changed()).await;
        }
    }

    async fn check_connection(&self, known: Option<&Server>) -> Server {
        let mut failures = 0_u32;
        loop {
            if failures > 0 {
                sleep(RECONNECT_DELAY).await;
            } else if known.is_some() {
                let _ = timeout(CONNECTION_CHECK_INTERVAL, self.collector_failed.notified()).await;
            }
            let result = timeout(COLLECT_TIMEOUT, self.engine.identify()).await;
            match result.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out"))) {
                Ok(server) => {
                    failures = 0;
                    *self.version.lock() = Some(server.version.clone());
                    self.report(CONNECTION, None);
                    if known != Some(&server) {
                        return server;
                    }
                }
                Err(error) => {
                    failures = failures.saturating_add(1);
                    if failures >= MAX_FAILED_CHECKS {
                        *self.version.lock() = None;
                    }
                    let remedy = "check data_source_name and that the server is running";
                    self.report(
                        CONNECTION,
                        Some(error.kind.error(format!("{}: {error}; {remedy}", self.instance))),
                    );
                }
            }
        }
    }

    async fn run_collector(&self, schedule: Schedule, server: &Server) {
        let mut state = E::State::default();
        let labels = [("instance", self.instance.as_str()), ("job", JOB), ("server_id", server.id.as_str())];
        loop {
            if !schedule.is_per_node && !self.is_leader.load(Ordering::Relaxed) {
                // The leader continues the work, so this node must not resume from an old position.
                state = E::State::default();
                self.report(schedule.name, None);
                sleep(LEADERSHIP_POLL_INTERVAL).await;
                continue;
            }
            let start = Instant::now();
            let mut out = Output::new();
            let run = self.engine.collect(schedule.name, server, &mut state, &mut out);
            let result = timeout(COLLECT_TIMEOUT, run).await;
            let error = result
                .unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out")))
                .err()
                .or(out.error.take().map(Into::into));
            // A collector with a long interval must not keep a transient error for that long.
            let interval = if error.is_some() {
                schedule.interval.min(CONNECTION_CHECK_INTERVAL)
            } else {
                schedule.interval
            };
            self.report(schedule.name, error);
            out.forward(&labels, &self.fanout).await;
            sleep(interval.saturating_sub(start.elapsed())).await;
        }
    }

    /// Records or clears the error of a collector, and updates the health.
    fn report(&self, source: &'static str, error: Option<ClassifiedError>) {
        let mut guard = self.errors.lock();
        let (errors, log) = &mut *guard;
        if error.is_some() && source != CONNECTION && !errors.contains_key(source) {
            self.collector_failed.notify_one();
        }
        match error {
            Some(error) => errors.insert(source, error),
            None => errors.remove(source),
        };
        let summary = summarize(errors);
        log.update(&self.id, &summary.message);
        if errors.contains_key(CONNECTION) {
            self.health.unhealthy(summary);
        } else if errors.is_empty() {
            self.health.healthy("all collectors are healthy");
        } else {
            let message = format!("{summary}; check the user's privileges, or disable the collector");
            self.health.degraded(summary.kind.error(message));
        }
    }

    fn targets(&self, server: &Server) -> Vec<Target> {
        let mut targets = Vec::new();
        let configured = &self.engine.common().targets;
        for (index, target) in std::iter::once(&self.base_target).chain(configured).enumerate() {
            let mut labels: BTreeMap<&str, &str> = target.0.iter().collect();
            if index == 0 {
                labels.retain(|name, _| !name.starts_with("__meta_"));
                labels.insert("job", JOB);
            }
            labels.insert("server_id", &server.id);
            if let Some(provider) = &self.provider {
                labels.insert("provider_name", provider.name);
                labels.insert("provider_region", &provider.region);
                labels.insert("provider_account", &provider.account);
            }
            targets.push(Target(labels.into_iter().filter(|(_, value)| !value.is_empty()).collect()));
        }
        targets
    }

    async fn metrics(&self, scrape: Scrape) -> String {
        let mut out = Families::default();
        if self.engine.common().targets.is_empty() {
            let result = self.engine.exporter().collect(&scrape, &mut out).await;
            let error = result.err().or(out.take_errors().into_iter().next());
            self.report("prometheus_exporter", error);
            out.0.retain(|family| !family.name.ends_with("_exporter_build_info"));
        }
        let version = self.version.lock().clone();
        if let Some(version) = version {
            let provider = self.provider.clone().unwrap_or_else(Provider::unknown);
            let labels = [
                ("db_instance_identifier", provider.identifier.as_str()),
                ("engine", E::ENGINE),
                ("engine_version", version.as_str()),
                ("provider_account", provider.account.as_str()),
                ("provider_name", provider.name),
                ("provider_region", provider.region.as_str()),
            ];
            out.gauge("database_observability_connection_info", "Information about the connection")
                .add(&labels, 1.0);
        }
        self.engine.add_metrics(&mut out);
        out.into_text()
    }
}

/// Joins the errors. A connection failure is reported alone, because it causes the other errors.
fn summarize(errors: &BTreeMap<&'static str, ClassifiedError>) -> ClassifiedError {
    if let Some(error) = errors.get(CONNECTION) {
        return error.clone().context(CONNECTION);
    }

    let errors: Vec<_> = errors.iter().map(|(name, error)| error.clone().context(name)).collect();
    ClassifiedError::join(&errors)
}

fn is_local(host: &str) -> bool {
    host.starts_with('/')
        || host.eq_ignore_ascii_case("localhost")
        || host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Serves scrapes and receives the server's log.
struct Handler<E>(Arc<Active<E>>);

impl<E: Engine> ComponentHttp for Handler<E> {
    fn call(&self, request: HttpRequest) -> BoxFuture<'static, HttpReply> {
        let active = self.0.clone();
        let account = active.account;
        Box::pin(account.attach(async move {
            if request.uri().path() != "/metrics" {
                return exporter::not_found();
            }
            let scrape = Scrape::from_request(&request);
            let text = active.metrics(scrape).await;
            exporter::reply(StatusCode::OK, exporter::TEXT, text.into())
        }))
    }
}

impl<E: Engine> Consume<Logs> for Handler<E> {
    fn consume(&self, lines: Lines<'_>) {
        for entry in lines.entries {
            self.0.engine.receive(entry.line);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.0.fanout.walk((), visitor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_failure_hides_the_errors_of_collectors() {
        let mut errors = BTreeMap::from([("locks", "denied".into())]);
        assert_eq!(summarize(&errors).message, "locks: denied");
        errors.insert(CONNECTION, "timed out".into());
        assert_eq!(summarize(&errors).message, "connection: timed out");
    }

    #[test]
    fn localhost_is_case_insensitive() {
        assert!(is_local("LocalHost") && !is_local("db"));
    }
}
