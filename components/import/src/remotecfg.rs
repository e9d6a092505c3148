//! `remotecfg`: fetches a configuration from a server and runs it next to the local one.
//!
//! The runtime turns the text into a module (`crates/framework/runtime/src/plan/expand.rs`).

mod identity;
mod server;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{Attended, BuildError, Component, Context, NoExports, Offered, RunError, Setup, Verdict};
use net::HttpClientConfig;
use proto::collector::{GetConfigResponse, RemoteConfigStatus, RemoteConfigStatuses as Status};
use sha2::{Digest as _, Sha256};
use syntax::Block;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::Exports;
use server::{Metrics, Server};

/// The jitter of the poll interval, which spreads out collectors that started together, as in Alloy.
const JITTER: Duration = Duration::from_millis(100);
/// The timeout for unregistering from the server, as in Alloy.
const FAREWELL: Duration = Duration::from_secs(1);
/// The prefix of the attributes that users cannot set.
const RESERVED: &str = "collector.";

/// Polls a configuration server and runs the configuration that it returns, in addition to the local one.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// URL of the configuration server. If unset, the block does nothing.
    pub url: net::OptionalUrl,
    /// ID that identifies this collector to the server. Defaults to a random ID that is persisted in the
    /// storage directory.
    pub id: String,
    /// Human-readable name of this collector.
    pub name: String,
    /// Attributes that the server uses to select a configuration. Names that start with `collector.` are
    /// reserved.
    pub attributes: BTreeMap<String, String>,
    /// Interval between polls. Must be at least `10s`.
    #[syntax(default = Duration::from_secs(60))]
    pub poll_frequency: Duration,
    /// HTTP client settings for the server.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.poll_frequency < Duration::from_secs(10) {
            return Err(format!("poll_frequency must be at least \"10s\", got {:?}", self.poll_frequency));
        }
        match self.attributes.keys().find(|name| name.starts_with(RESERVED)) {
            Some(name) => Err(format!("attribute {name:?}: names that begin with {RESERVED:?} are reserved")),
            None => Ok(()),
        }
    }
}

/// The `remotecfg` component.
pub struct RemoteConfig {
    server: Option<Server>,
    every: Duration,
    metrics: Metrics,
    is_registered: bool,
    /// The server's hash of the configuration that it sent last.
    hash: String,
    /// The last received configuration, and a channel for the runtime's result of loading it.
    offered: Option<(Arc<Offered>, watch::Receiver<Verdict>)>,
    status: RemoteConfigStatus,
    /// The remote configuration that is currently running.
    effective: Option<String>,
    /// The error of the last request, kept so that it is logged once.
    failure: Option<String>,
}

impl Component for RemoteConfig {
    const NAME: &'static str = "remotecfg";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        setup.exports_follow();
        let every = arguments.poll_frequency;
        let remote = Self {
            server: Server::new(arguments, setup).map_err(BuildError::new)?,
            every,
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            is_registered: false,
            hash: String::new(),
            offered: None,
            status: RemoteConfigStatus::default(),
            effective: None,
            failure: None,
        };
        Ok((remote, Exports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            let asked_at = Instant::now();
            match context.attend(&NoExports {}, self.ask()).await {
                Attended::Done(answer) => self.take(answer, &mut context),
                Attended::Update(arguments) => {
                    self.update(arguments, &mut context);
                    continue;
                }
                Attended::Stop => break,
            }
            let jitter = rand::random_range(Duration::ZERO..2 * JITTER);
            let next = asked_at + self.every + jitter - JITTER;
            match context.attend(&NoExports {}, self.until(next)).await {
                Attended::Done(()) => {}
                Attended::Update(arguments) => self.update(arguments, &mut context),
                Attended::Stop => break,
            }
        }
        self.leave().await;
        Ok(())
    }
}

impl RemoteConfig {
    fn update(&mut self, arguments: Arguments, context: &mut Context<Self>) {
        let every = arguments.poll_frequency;
        match Server::new(arguments, context.setup()) {
            Ok(server) => {
                (self.server, self.every) = (server, every);
                // The server or the identity may have changed, so register again and request everything.
                (self.is_registered, self.hash) = (false, String::new());
                if self.server.is_none() && self.offered.take().is_some() {
                    context.export(Exports::of(vec![], String::new()));
                }
            }
            Err(error) => context.health().refused(error),
        }
    }

    /// Registers if necessary, and requests the configuration. Returns `None` if it is unchanged.
    async fn ask(&mut self) -> Result<Option<GetConfigResponse>, String> {
        let Some(server) = &self.server else { return Ok(None) };
        if !self.is_registered {
            server.register().await?;
            self.is_registered = true;
        }
        let answer =
            server.config(&self.hash, &self.status, self.effective.as_deref(), &self.metrics).await?;
        Ok(Some(answer).filter(|answer| !answer.not_modified))
    }

    fn take(&mut self, answer: Result<Option<GetConfigResponse>, String>, context: &mut Context<Self>) {
        self.metrics.attempts.inc();
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => return self.tell(error, context),
        };
        if self.failure.take().is_some() {
            tracing::info!(
                component_id = context.setup().id(),
                "the configuration server is reachable again"
            );
        }
        self.metrics.not_modified.set(i64::from(answer.is_none()));
        if let Some(GetConfigResponse { content, hash, .. }) = answer {
            self.hash = hash;
            self.offer(content, context);
        }
        match (&self.server, &*self.status.error_message) {
            (None, _) => context.health().healthy("no url is set; polling is disabled"),
            (_, "") => context.health().healthy("fetched the configuration"),
            (_, error) => context.health().unhealthy(error),
        }
    }

    fn tell(&mut self, error: String, context: &Context<Self>) {
        if self.failure.as_ref() != Some(&error) {
            tracing::error!(
                component_id = context.setup().id(),
                error,
                "failed to fetch the remote configuration; keeping the current one"
            );
        }
        context.health().unhealthy(format!("keeping the current configuration: {error}"));
        self.metrics.failures.inc();
        self.failure = Some(error);
    }

    /// Passes a new configuration to the runtime.
    fn offer(&mut self, content: String, context: &mut Context<Self>) {
        if content.trim().is_empty() {
            // As with a local file, empty content is not a valid configuration.
            tracing::warn!(
                component_id = context.setup().id(),
                "the server returned an empty configuration; keeping the current one"
            );
            return;
        }
        let exports = Exports::of(vec![("remotecfg".to_owned(), content)], String::new());
        let offered = exports.definitions.0.clone();
        if self.offered.as_ref().is_some_and(|(last, _)| **last == *offered) {
            return;
        }
        self.metrics.received(&hash(&offered));
        self.offered = Some((offered.clone(), offered.verdict.subscribe()));
        self.set(Status::Applying, String::new());
        context.export(exports);
    }

    /// Waits until the next poll is due or there is a new status to report.
    async fn until(&mut self, next: Instant) {
        let Some((offered, verdict)) = &mut self.offered else { return sleep_until(next).await };
        let offered = offered.clone();
        tokio::select! {
            () = sleep_until(next) => return,
            Ok(()) = verdict.changed() => {}
        }
        let verdict = verdict.borrow_and_update().clone();
        match verdict {
            Verdict::Pending => {}
            Verdict::Adopted => {
                self.metrics.loaded(&hash(&offered));
                self.effective = offered.files.first().map(|(_, text)| text.clone());
                self.set(Status::Applied, String::new());
            }
            Verdict::Refused(reason) => {
                self.metrics.successful.set(0);
                self.metrics.failures.inc();
                self.set(Status::Failed, reason);
            }
        }
    }

    fn set(&mut self, status: Status, error_message: String) {
        self.status = RemoteConfigStatus { status: status.into(), error_message };
    }

    /// Unregisters from the server.
    async fn leave(self) {
        if let Some(server) = self.server.filter(|_| self.is_registered) {
            // A failure is ignored because the component is stopping.
            let _ = timeout(FAREWELL, server.unregister()).await;
        }
    }
}

fn hash(offered: &Offered) -> String {
    let text = offered.files.first().map_or("", |(_, text)| text);
    Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}
