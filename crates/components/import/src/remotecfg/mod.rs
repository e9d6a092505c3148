//! `remotecfg`: fetches a configuration from a server and runs it next to the local one.
//!
//! The runtime turns the text into a module (`crates/framework/runtime/src/plan/expand/mod.rs`).

mod identity;
mod server;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, ClassifiedError, Component, Context, ModuleSourceData, NoExports, RunError, Setup,
    SourceStatus, WorkOutcome,
};
use data_encoding::HEXLOWER;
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
/// The retry interval until the server has responded once, because a joining node may be waiting.
const INITIAL_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for unregistering from the server, as in Alloy.
const UNREGISTER_TIMEOUT: Duration = Duration::from_secs(1);
/// The prefix of the attributes that users cannot set.
const RESERVED_PREFIX: &str = "collector.";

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
    /// Interval between polls. Must be at least `10s`. Until the first poll succeeds, the interval is `5s`.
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
        match self.attributes.keys().find(|name| name.starts_with(RESERVED_PREFIX)) {
            Some(name) => {
                Err(format!("attribute {name:?}: names that begin with {RESERVED_PREFIX:?} are reserved"))
            }
            None => Ok(()),
        }
    }
}

/// The `remotecfg` component.
pub struct RemoteConfig {
    server: Option<Server>,
    poll_interval: Duration,
    metrics: Metrics,
    is_registered: bool,
    /// The server's hash of the configuration that it sent last.
    hash: String,
    /// What the server sent last.
    last_response: LastResponse,
    /// The last received configuration, and a channel for the runtime's result of loading it.
    last_received: Option<(Arc<ModuleSourceData>, watch::Receiver<SourceStatus>)>,
    status: RemoteConfigStatus,
    /// The remote configuration that is currently running.
    effective: Option<String>,
    /// The error of the last request, kept so that it is logged once.
    failure: Option<ClassifiedError>,
}

/// The content of the last response, ignoring those that report no change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LastResponse {
    /// No poll has succeeded yet.
    None,
    Empty,
    Configuration,
}

impl Component for RemoteConfig {
    const NAME: &'static str = "remotecfg";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        setup.defer_exports();
        let poll_interval = arguments.poll_frequency;
        let remote = Self {
            server: Server::new(arguments, setup).map_err(BuildError::new)?,
            poll_interval,
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
            is_registered: false,
            hash: String::new(),
            last_response: LastResponse::None,
            last_received: None,
            status: RemoteConfigStatus::default(),
            effective: None,
            failure: None,
        };
        Ok((remote, Exports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            let polled_at = Instant::now();
            match context.run_until_event(&NoExports {}, self.poll()).await {
                WorkOutcome::Done(response) => self.handle_response(response, &mut context),
                WorkOutcome::Update(arguments) => {
                    self.update(arguments, &mut context);
                    continue;
                }
                WorkOutcome::Stop => break,
            }
            let jitter = rand::random_range(Duration::ZERO..2 * JITTER);
            let is_retry = self.failure.is_some() && self.last_response == LastResponse::None;
            let interval = if is_retry { INITIAL_RETRY_INTERVAL } else { self.poll_interval };
            let next = polled_at + interval + jitter - JITTER;
            match context.run_until_event(&NoExports {}, self.wait_until(next)).await {
                WorkOutcome::Done(()) => {}
                WorkOutcome::Update(arguments) => self.update(arguments, &mut context),
                WorkOutcome::Stop => break,
            }
        }
        self.unregister().await;
        Ok(())
    }
}

impl RemoteConfig {
    fn update(&mut self, arguments: Arguments, context: &mut Context<Self>) {
        let poll_interval = arguments.poll_frequency;
        match Server::new(arguments, context.setup()) {
            Ok(server) => {
                (self.server, self.poll_interval) = (server, poll_interval);
                // The server or the identity may have changed, so register again and request everything.
                (self.is_registered, self.hash) = (false, String::new());
                if self.server.is_none() && self.last_received.take().is_some() {
                    context.export(Exports::from_files(vec![], String::new()));
                }
            }
            Err(error) => context.health().reject_update(error),
        }
    }

    /// Registers if necessary, and requests the configuration. Returns `None` if it is unchanged.
    async fn poll(&mut self) -> Result<Option<GetConfigResponse>, ClassifiedError> {
        let Some(server) = &self.server else { return Ok(None) };
        if !self.is_registered {
            server.register().await?;
            self.is_registered = true;
        }
        let response =
            server.config(&self.hash, &self.status, self.effective.as_deref(), &self.metrics).await?;
        Ok(Some(response).filter(|response| !response.not_modified))
    }

    fn handle_response(
        &mut self,
        response: Result<Option<GetConfigResponse>, ClassifiedError>,
        context: &mut Context<Self>,
    ) {
        self.metrics.attempts.inc();
        let response = match response {
            Ok(response) => response,
            Err(error) => return self.report_failure(error, context),
        };
        if self.failure.take().is_some() {
            tracing::info!(
                component_id = context.setup().id(),
                "the configuration server is reachable again"
            );
        }
        self.metrics.not_modified.set(i64::from(response.is_none()));
        if let Some(GetConfigResponse { content, hash, .. }) = response {
            self.hash = hash;
            self.export_config(content, context);
        }
        match (&self.server, &*self.status.error_message) {
            (None, _) => context.health().healthy("no url is set; polling is disabled"),
            (_, "") if self.last_response == LastResponse::Empty => {
                context.health().healthy("the server returned an empty configuration");
            }
            (_, "") => context.health().healthy("fetched the configuration"),
            (_, error) => context.health().broken(error),
        }
    }

    fn report_failure(&mut self, error: ClassifiedError, context: &Context<Self>) {
        if self.failure.as_ref() != Some(&error) {
            tracing::error!(
                component_id = context.setup().id(),
                error = error.message,
                "failed to fetch the remote configuration"
            );
        }

        // Before the first configuration, only the runtime knows whether a cached one is running.
        let effect = match self.last_received {
            Some(_) => "keeping the current configuration",
            None => "failed to fetch the configuration",
        };
        context.health().unhealthy(error.clone().context(effect));
        self.metrics.failures.inc();
        self.failure = Some(error);
    }

    /// Passes a new configuration to the runtime.
    fn export_config(&mut self, content: String, context: &mut Context<Self>) {
        if content.trim().is_empty() {
            // As with a local file, empty content is not a valid configuration.
            if self.last_response != LastResponse::Empty {
                tracing::warn!(
                    component_id = context.setup().id(),
                    "the server returned an empty configuration; ignoring it"
                );
            }
            self.last_response = LastResponse::Empty;
            return;
        }

        self.last_response = LastResponse::Configuration;
        let exports = Exports::from_files(vec![("remotecfg".to_owned(), content)], String::new());
        let last_received = exports.definitions.0.clone();
        if self.last_received.as_ref().is_some_and(|(last, _)| **last == *last_received) {
            return;
        }
        self.metrics.received(&hash(&last_received));
        self.last_received = Some((last_received.clone(), last_received.status.subscribe()));
        self.set_status(Status::Applying, String::new());
        context.export(exports);
    }

    /// Waits until the next poll is due or there is a new status to report.
    async fn wait_until(&mut self, next: Instant) {
        let Some((last_received, load_result)) = &mut self.last_received else {
            return sleep_until(next).await;
        };
        let last_received = last_received.clone();
        tokio::select! {
            () = sleep_until(next) => return,
            Ok(()) = load_result.changed() => {}
        }
        let load_result = load_result.borrow_and_update().clone();
        match load_result {
            SourceStatus::Pending => {}
            SourceStatus::Accepted => {
                self.metrics.loaded(&hash(&last_received));
                self.effective = last_received.files.first().map(|(_, text)| text.clone());
                self.set_status(Status::Applied, String::new());
            }
            SourceStatus::Rejected(reason) => {
                self.metrics.successful.set(0);
                self.metrics.failures.inc();
                self.set_status(Status::Failed, reason);
            }
        }
    }

    fn set_status(&mut self, status: Status, error_message: String) {
        self.status = RemoteConfigStatus { status: status.into(), error_message };
    }

    /// Unregisters from the server.
    async fn unregister(self) {
        if let Some(server) = self.server.filter(|_| self.is_registered) {
            // A failure is ignored because the component is stopping.
            let _ = timeout(UNREGISTER_TIMEOUT, server.unregister()).await;
        }
    }
}

fn hash(source: &ModuleSourceData) -> String {
    let text = source.files.first().map_or("", |(_, text)| text);
    HEXLOWER.encode(&Sha256::digest(text))
}
