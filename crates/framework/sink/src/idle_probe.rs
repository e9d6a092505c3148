//! Detects an unreachable receiver while an endpoint has no requests whose failure would show it.
//!
//! The probe is only a connection attempt. A request without data, as the nodes of a cluster send to compare
//! their routes, is an error for some receivers and is billed by others.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use delivery::{ClassifiedError, ErrorKind, Outcome, Response, Status};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// The delay of the first probe. It lets a receiver start together with the collector.
const START_DELAY: Duration = Duration::from_secs(5);
/// How long a receiver has had no request or probe when the next probe starts.
const INTERVAL: Duration = Duration::from_secs(60);
/// The delay after the first failure. Later delays equal the age of the outage, up to [`INTERVAL`].
const MIN_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Allows for a DNS query and a connection attempt that both lose a few packets.
const TIMEOUT: Duration = Duration::from_secs(15);

/// When an endpoint starts to probe its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeStart {
    /// When the endpoint starts.
    WithEndpoint,
    /// Once the endpoint has delivered data. Until then, its URL may be a placeholder that is never used.
    AfterDelivery,
}

/// Connects to the receiver of an endpoint without sending data.
pub struct ConnectionCheck {
    connect: Box<dyn Fn() -> BoxFuture<'static, Response> + Send + Sync>,
    start: ProbeStart,
}

impl ConnectionCheck {
    /// Wraps a function whose outcome is [`Outcome::Accepted`] if the receiver is reachable.
    #[must_use]
    pub fn new<F>(check: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Response> + Send + 'static,
    {
        Self { connect: Box::new(move || check().boxed()), start: ProbeStart::WithEndpoint }
    }

    /// Sets when the probes start. The default is [`ProbeStart::WithEndpoint`].
    #[must_use]
    pub fn with_start(self, start: ProbeStart) -> Self {
        Self { start, ..self }
    }
}

/// What is known about a receiver. Its endpoints share it, so that an unused signal causes no probes while
/// another signal has requests.
struct ReceiverState {
    next_probe_at: Instant,
    outage: Option<Outage>,
}

/// Consecutive failed probes.
struct Outage {
    since: Instant,
    /// The cause of the latest failure.
    cause: ClassifiedError,
}

impl ReceiverState {
    /// Forgets the outage, because a probe has succeeded or because requests report the state themselves.
    fn reset(&mut self) {
        self.next_probe_at = Instant::now() + INTERVAL;
        self.outage = None;
    }

    fn record_failure(&mut self, cause: ClassifiedError) {
        let now = Instant::now();
        let since = self.outage.as_ref().map_or(now, |outage| outage.since);

        self.next_probe_at = now + (now - since).clamp(MIN_RETRY_DELAY, INTERVAL);
        self.outage = Some(Outage { since, cause });
    }
}

/// The probes of one endpoint. Dropping it cancels a running probe.
pub(crate) struct IdleProbe {
    check: ConnectionCheck,
    receiver: Arc<Mutex<ReceiverState>>,
    /// [`Status::delivered_at`] at the previous tick.
    delivered_at: Option<SystemTime>,
    /// Holds at most one probe.
    running: JoinSet<Response>,
}

impl IdleProbe {
    /// `sibling` belongs to an endpoint that connects to the same receiver with the same settings.
    pub fn new(check: ConnectionCheck, sibling: Option<&Self>) -> Self {
        let receiver = match sibling {
            Some(sibling) => sibling.receiver.clone(),
            None => {
                let next_probe_at = Instant::now() + START_DELAY;
                Arc::new(Mutex::new(ReceiverState { next_probe_at, outage: None }))
            }
        };

        Self { check, receiver, delivered_at: None, running: JoinSet::new() }
    }

    /// Applies the result of a finished probe, and starts the next one if it is due.
    pub fn tick(&mut self, name: &str, status: &Status) {
        let mut receiver = self.receiver.lock();

        let has_requests = status.retrying.is_some() || status.delivered_at != self.delivered_at;
        self.delivered_at = status.delivered_at;
        if has_requests {
            // The result of a running probe would be older than that of the requests.
            self.running = JoinSet::new();
            receiver.reset();
            return;
        }

        match self.running.try_join_next() {
            Some(Ok(response)) if response.outcome == Outcome::Accepted => receiver.reset(),
            Some(Ok(Response { message: error, error_kind, .. })) => {
                if receiver.outage.is_none() {
                    tracing::warn!(remote_name = name, %error, "an idle endpoint cannot connect");
                }
                receiver.record_failure(error_kind.error(error));
            }
            // A panic has already been logged at its source.
            Some(Err(_)) | None => {}
        }

        let has_started = self.check.start == ProbeStart::WithEndpoint || self.delivered_at.is_some();
        if has_started && Instant::now() >= receiver.next_probe_at && self.running.is_empty() {
            receiver.next_probe_at = Instant::now() + INTERVAL;
            self.running.spawn(attribution::inherit(with_timeout((self.check.connect)())));
        }
    }

    /// Returns the health message if the latest probe has failed.
    pub fn failure(&self) -> Option<ClassifiedError> {
        let receiver = self.receiver.lock();
        receiver.outage.as_ref().map(|outage| outage.cause.clone().context("idle, and cannot connect"))
    }
}

async fn with_timeout(check: BoxFuture<'static, Response>) -> Response {
    timeout(TIMEOUT, check).await.unwrap_or_else(|_| {
        let message = format!("no connection within {} s", TIMEOUT.as_secs());
        Response::transport_error(ErrorKind::Timeout.error(message))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

    use super::*;

    #[derive(Default)]
    struct MockReceiver {
        is_down: AtomicBool,
        connections: AtomicUsize,
    }

    impl MockReceiver {
        fn check(self: &Arc<Self>) -> ConnectionCheck {
            let receiver = self.clone();
            ConnectionCheck::new(move || std::future::ready(receiver.connect()))
        }

        fn connect(&self) -> Response {
            self.connections.fetch_add(1, Ordering::Relaxed);

            if self.is_down.load(Ordering::Relaxed) {
                return Response::transport_error("refused".to_owned());
            }
            Response::new(Outcome::Accepted, 200, String::new())
        }
    }

    /// Ticks once per second, without requests.
    async fn idle(probe: &mut IdleProbe, seconds: u64) {
        for _ in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            probe.tick("test", &Status { delivered_at: probe.delivered_at, ..Status::default() });
        }
    }

    fn delivered(second: u64) -> Status {
        let delivered_at = Some(SystemTime::UNIX_EPOCH + Duration::from_secs(second));
        Status { delivered_at, ..Status::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn outage_after_the_last_request_is_reported_until_it_ends() {
        let receiver = Arc::new(MockReceiver::default());
        let mut probe = IdleProbe::new(receiver.check(), None);
        probe.tick("test", &delivered(1));

        receiver.is_down.store(true, Ordering::Relaxed);
        idle(&mut probe, 62).await;
        assert_eq!(probe.failure().unwrap().message, "idle, and cannot connect: refused");

        receiver.is_down.store(false, Ordering::Relaxed);
        idle(&mut probe, 5).await;
        assert_eq!(probe.failure(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn receiver_gets_about_one_probe_per_minute() {
        for is_down in [false, true] {
            let receiver = Arc::new(MockReceiver { is_down: is_down.into(), ..MockReceiver::default() });
            idle(&mut IdleProbe::new(receiver.check(), None), 3600).await;

            let connections = receiver.connections.load(Ordering::Relaxed);
            assert!((55..=66).contains(&connections), "{connections}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_of_a_sibling_replace_the_probes() {
        let receiver = Arc::new(MockReceiver { is_down: true.into(), ..MockReceiver::default() });
        let mut unused = IdleProbe::new(receiver.check(), None);
        let mut busy = IdleProbe::new(receiver.check(), Some(&unused));

        idle(&mut unused, 6).await;
        assert!(unused.failure().is_some() && busy.failure().is_some());

        for round in 0..10 {
            busy.tick("test", &delivered(round));
            idle(&mut unused, 30).await;
        }
        assert_eq!(unused.failure(), None);
        assert_eq!(receiver.connections.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn possible_placeholder_is_probed_only_after_a_delivery() {
        let receiver = Arc::new(MockReceiver { is_down: true.into(), ..MockReceiver::default() });
        let mut probe = IdleProbe::new(receiver.check().with_start(ProbeStart::AfterDelivery), None);

        idle(&mut probe, 120).await;
        assert_eq!(receiver.connections.load(Ordering::Relaxed), 0);

        probe.tick("test", &delivered(1));
        idle(&mut probe, 62).await;
        assert!(probe.failure().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn silent_receiver_is_reported() {
        let mut probe = IdleProbe::new(ConnectionCheck::new(std::future::pending::<Response>), None);

        idle(&mut probe, 22).await;
        assert_eq!(probe.failure().unwrap().message, "idle, and cannot connect: no connection within 15 s");
    }
}
