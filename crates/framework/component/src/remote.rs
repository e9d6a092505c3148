//! The base for components that poll a remote value. An implementation provides arguments and a `read`
//! method.
//!
//! This module schedules reads, keeps the previous value after a failure, reports health and applies new
//! arguments.

use std::future::{Future, pending};
use std::time::Duration;

use error_kind::ClassifiedError;
use syntax::{Block, Stability};
use tokio::time::{Instant, sleep_until};

use crate::component::{BuildError, Component, NoExports, RunError};
use crate::context::{Context, Setup, WorkOutcome};
use crate::permission::Permission;

/// The retry interval until the first value has been read, because dependent blocks are waiting for it.
const INITIAL_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// A remote value that is read periodically.
pub trait Remote: Sized + Send + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// Describes the value in messages, such as `secret`.
    const VALUE_DESCRIPTION: &'static str;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// The component's exports.
    type Exports: Block + Clone + Default + PartialEq + Send + Sync + 'static;

    /// See [`Component::permissions`].
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Creates the reader without sending any requests.
    ///
    /// # Errors
    /// Fails if the arguments are unusable. The message names the argument.
    fn new(arguments: Self::Arguments, setup: &Setup) -> Result<Self, ClassifiedError>;

    /// Returns the polling interval, or `None` if the value is read only once.
    fn interval(&self) -> Option<Duration>;

    /// Reads the value, or returns `None` if it is unchanged. The future is dropped if new arguments arrive
    /// or the component stops.
    ///
    /// # Errors
    /// The message names what could not be read, and the cause.
    fn read(&mut self) -> impl Future<Output = Result<Option<Self::Exports>, ClassifiedError>> + Send;
}

/// Adapts a `Remote` to the `Component` trait.
pub struct RemoteComponent<R: Remote> {
    remote: R,
    has_value: bool,
    /// The error of the last read, kept so that it is logged only once.
    failure: Option<ClassifiedError>,
    /// The reason why the newest arguments were rejected.
    update_error: Option<ClassifiedError>,
}

impl<R: Remote> Component for RemoteComponent<R> {
    const NAME: &'static str = R::NAME;
    const STABILITY: Stability = R::STABILITY;
    type Arguments = R::Arguments;
    type Exports = R::Exports;

    fn permissions(arguments: Option<&R::Arguments>) -> Vec<Permission> {
        R::permissions(arguments)
    }

    fn build(arguments: R::Arguments, setup: &Setup) -> Result<(Self, R::Exports), BuildError> {
        setup.defer_exports();
        let remote = R::new(arguments, setup)?;
        Ok((Self { remote, has_value: false, failure: None, update_error: None }, R::Exports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            let read_at = Instant::now();
            match context.run_until_event(&NoExports {}, self.remote.read()).await {
                WorkOutcome::Done(read) => self.handle_read(read, &mut context),
                WorkOutcome::Update(arguments) => {
                    self.update(arguments, &context);
                    continue;
                }
                WorkOutcome::Stop => return Ok(()),
            }
            match context.run_until_event(&NoExports {}, self.wait_for_next_read(read_at)).await {
                WorkOutcome::Done(()) => {}
                WorkOutcome::Update(arguments) => self.update(arguments, &context),
                WorkOutcome::Stop => return Ok(()),
            }
        }
    }
}

impl<R: Remote> RemoteComponent<R> {
    /// Waits until the next read is due.
    fn wait_for_next_read(&self, read_at: Instant) -> impl Future<Output = ()> + Send + use<R> {
        let configured = self.remote.interval();
        let interval = if !self.has_value {
            // Retry quickly while dependents wait for the first value.
            Some(configured.unwrap_or(INITIAL_RETRY_INTERVAL).min(INITIAL_RETRY_INTERVAL))
        } else if self.failure.is_some() {
            Some(configured.unwrap_or(INITIAL_RETRY_INTERVAL))
        } else {
            configured
        };
        async move {
            match interval {
                Some(interval) => sleep_until(read_at + interval).await,
                None => pending().await,
            }
        }
    }

    fn update(&mut self, arguments: R::Arguments, context: &Context<Self>) {
        match R::new(arguments, context.setup()) {
            Ok(remote) => (self.remote, self.update_error) = (remote, None),
            Err(error) => {
                let id = context.setup().id();
                tracing::error!(
                    component_id = id,
                    error = error.message,
                    "invalid arguments; keeping the last valid ones"
                );
                context.health().update_failed(error.clone().context("keeping the last valid arguments"));
                self.update_error = Some(error);
            }
        }
    }

    fn handle_read(
        &mut self,
        read: Result<Option<R::Exports>, ClassifiedError>,
        context: &mut Context<Self>,
    ) {
        match read {
            Ok(exports) => {
                if let Some(exports) = exports {
                    context.export(exports);
                }
                match &self.update_error {
                    None => context.health().healthy(format!("retrieved {}", R::VALUE_DESCRIPTION)),
                    Some(error) => {
                        context.health().broken(error.clone().context("keeping the last valid arguments"))
                    }
                }
                if self.failure.take().is_some() {
                    tracing::info!(
                        component_id = context.setup().id(),
                        value = R::VALUE_DESCRIPTION,
                        "polling recovered"
                    );
                }
                self.has_value = true;
            }
            Err(error) => {
                if self.failure.as_ref() != Some(&error) {
                    let effect = if self.has_value {
                        "keeping the previous value"
                    } else {
                        "dependent blocks are waiting"
                    };
                    tracing::error!(
                        component_id = context.setup().id(),
                        error = error.message,
                        effect = effect,
                        "polling failed"
                    );
                }
                context.health().broken(error.clone().context("polling failed"));
                self.failure = Some(error);
            }
        }
    }
}

/// Validates named intervals.
///
/// # Errors
/// Fails if an interval is zero. The message names it.
pub fn check_intervals(intervals: &[(&str, Duration)]) -> Result<(), String> {
    match intervals.iter().find(|(_, interval)| interval.is_zero()) {
        Some((name, _)) => Err(format!("{name} must be greater than 0")),
        None => Ok(()),
    }
}
