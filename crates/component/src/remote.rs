//! The shape of a value that is kept elsewhere: arguments plus one `read`. This file does the rest: when to
//! read, that the last value stays when it fails, health, new arguments.

use std::future::{Future, pending};
use std::time::Duration;

use syntax::{Block, Stability};
use tokio::time::{Instant, sleep_until};

use crate::component::{BuildError, Component, NoExports, RunError};
use crate::context::{Attended, Context, Setup};
use crate::permission::Permission;

/// How often it is tried to get the first value, for which others wait.
const IMPATIENCE: Duration = Duration::from_secs(5);

/// Something that is kept elsewhere and read again and again.
pub trait Remote: Sized + Send + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// What it reads, for messages: `secret`.
    const WHAT: &'static str;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// What others see of it.
    type Exports: Block + Clone + Default + PartialEq + Send + Sync + 'static;

    /// As [`Component::permissions`].
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Prepares for `read`; asks nobody yet.
    ///
    /// # Errors
    /// The arguments can't work; the message names the argument.
    fn new(arguments: Self::Arguments, setup: &Setup) -> Result<Self, String>;

    /// How much time lies between two readings; none if one is enough.
    fn interval(&self) -> Option<Duration>;

    /// Reads it; `None` if it is as before. Dropped in the middle if new arguments come or the component is
    /// stopped.
    ///
    /// # Errors
    /// Names what could not be read, and why.
    fn read(&mut self) -> impl Future<Output = Result<Option<Self::Exports>, String>> + Send;
}

/// A remote value as a component.
pub struct Reader<R: Remote> {
    remote: R,
    has_value: bool,
    /// Why the last reading failed, so that it is logged once.
    failure: Option<String>,
    /// Why the newest arguments can't be used.
    unusable: Option<String>,
}

impl<R: Remote> Component for Reader<R> {
    const NAME: &'static str = R::NAME;
    const STABILITY: Stability = R::STABILITY;
    type Arguments = R::Arguments;
    type Exports = R::Exports;

    fn permissions(arguments: Option<&R::Arguments>) -> Vec<Permission> {
        R::permissions(arguments)
    }

    fn build(arguments: R::Arguments, setup: &Setup) -> Result<(Self, R::Exports), BuildError> {
        setup.exports_follow();
        let remote = R::new(arguments, setup).map_err(BuildError::new)?;
        Ok((Self { remote, has_value: false, failure: None, unusable: None }, R::Exports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            let read_at = Instant::now();
            match context.attend(&NoExports {}, self.remote.read()).await {
                Attended::Done(read) => self.take(read, &mut context),
                Attended::Update(arguments) => {
                    self.update(arguments, &context);
                    continue;
                }
                Attended::Stop => return Ok(()),
            }
            match context.attend(&NoExports {}, self.due(read_at)).await {
                Attended::Done(()) => {}
                Attended::Update(arguments) => self.update(arguments, &context),
                Attended::Stop => return Ok(()),
            }
        }
    }
}

impl<R: Remote> Reader<R> {
    /// Waits until the next reading.
    fn due(&self, read_at: Instant) -> impl Future<Output = ()> + Send + use<R> {
        let every = match (self.remote.interval(), self.has_value && self.failure.is_none()) {
            (every, true) => every,
            // What others wait for is tried again soon; what they have already, when it is due.
            (every, false) if !self.has_value => Some(every.unwrap_or(IMPATIENCE).min(IMPATIENCE)),
            (every, false) => Some(every.unwrap_or(IMPATIENCE)),
        };
        async move {
            match every {
                Some(every) => sleep_until(read_at + every).await,
                None => pending().await,
            }
        }
    }

    fn update(&mut self, arguments: R::Arguments, context: &Context<Self>) {
        match R::new(arguments, context.setup()) {
            Ok(remote) => (self.remote, self.unusable) = (remote, None),
            Err(error) => {
                let id = context.setup().id();
                tracing::error!(
                    component_id = id,
                    error,
                    "the new arguments can't be used, the last good ones stay"
                );
                context.health().update_failed(format!("the last good arguments stay: {error}"));
                self.unusable = Some(error);
            }
        }
    }

    fn take(&mut self, read: Result<Option<R::Exports>, String>, context: &mut Context<Self>) {
        match read {
            Ok(exports) => {
                if let Some(exports) = exports {
                    context.export(exports);
                }
                match &self.unusable {
                    None => context.health().healthy(format!("got {}", R::WHAT)),
                    Some(error) => {
                        context.health().unhealthy(format!("the last good arguments stay: {error}"))
                    }
                }
                if self.failure.take().is_some() {
                    tracing::info!(component_id = context.setup().id(), "got the {}", R::WHAT);
                }
                self.has_value = true;
            }
            Err(error) => {
                if self.failure.as_ref() != Some(&error) {
                    let stays = if self.has_value {
                        "the values of before stay"
                    } else {
                        "blocks that refer to it wait"
                    };
                    tracing::error!(component_id = context.setup().id(), error, "{stays}");
                }
                context.health().unhealthy(format!("polling failed: {error}"));
                self.failure = Some(error);
            }
        }
    }
}

/// Refuses intervals at which nothing would ever rest.
///
/// # Errors
/// One of them is such; the message names it.
pub fn check_intervals(intervals: &[(&str, Duration)]) -> Result<(), String> {
    match intervals.iter().find(|(_, interval)| interval.is_zero()) {
        Some((name, _)) => Err(format!("{name} must be greater than 0")),
        None => Ok(()),
    }
}
