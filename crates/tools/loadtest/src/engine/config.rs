//! The configuration of the nodes: a generated pipeline, or the user's after a [`Sandbox`] has rewritten it.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use super::EngineError;
use crate::alloy::Pipeline;
use crate::receiver::Receiver;
use crate::scenario::{Action, ConfigChange, Scenario};
use crate::targets::Targets;
use crate::verifier;

/// The `batch_send_deadline` of a generated configuration.
pub(super) const BATCH_DEADLINE: Duration = Duration::from_secs(1);
/// The minimum discovery refresh interval of a generated configuration. A longer scrape interval overrides
/// it.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Rewrites a user's configuration so that it contacts only the load test. The program provides it, because
/// that takes the list of components.
pub trait Sandbox: std::fmt::Debug + Send + Sync {
    /// Rewrites the scenario's `config` and the changes of its steps. May block the thread.
    ///
    /// # Errors
    /// Fails if a file or a module cannot be read or parsed.
    fn isolate(&self, scenario: &Scenario, endpoints: &Endpoints<'_>) -> Result<Isolated, EngineError>;
}

/// What replaces the systems that a configuration names.
#[derive(Clone, Debug)]
pub struct Endpoints<'a> {
    /// The URL of the HTTP service discovery.
    pub sd_url: String,
    /// How often the nodes poll it.
    pub refresh: Duration,
    /// The address that serves all targets.
    pub targets: SocketAddr,
    /// The URL of the verifying receiver.
    pub write_url: String,
    /// The address that accepts and discards OTLP.
    pub discard: SocketAddr,
    /// A directory that exists during the run.
    pub scratch: &'a Path,
}

/// The configurations of a scenario, safe to run.
#[derive(Clone, Debug, Default)]
pub struct Isolated {
    /// The initial configuration, unless it is generated.
    pub config: Option<String>,
    /// The configuration or the appended blocks of each step. Empty for other actions.
    pub changes: Vec<String>,
    /// The number of jobs that share the targets.
    pub jobs: usize,
    /// What the verifier needs to know.
    pub pipeline: verifier::Pipeline,
    /// What was replaced or left out.
    pub notes: Vec<String>,
    /// The files that placeholders replace, each with the component that reads it.
    pub absent_files: Vec<String>,
}

/// The discovery refresh interval.
pub(super) fn refresh(scenario: &Scenario) -> Duration {
    MIN_REFRESH_INTERVAL.max(scenario.interval())
}

/// Generates the configuration for a scenario.
pub(super) fn generate(
    targets: &Targets,
    receiver: &Receiver,
    scenario: &Scenario,
    extra_receivers: &[&'static str],
) -> String {
    let interval = scenario.interval();
    Pipeline {
        refresh: refresh(scenario),
        extra_receivers: extra_receivers.to_vec(),
        batch_deadline: Some(BATCH_DEADLINE.min(interval)),
        ..Pipeline::new(targets.sd_url(), receiver.url(), interval)
    }
    .to_string()
}

/// Returns the configurations of a scenario. Without a sandbox, the calling test may only append blocks.
pub(super) fn isolate(
    sandbox: Option<&dyn Sandbox>,
    scenario: &Scenario,
    endpoints: &Endpoints<'_>,
) -> Result<Isolated, EngineError> {
    if let Some(sandbox) = sandbox {
        return sandbox.isolate(scenario, endpoints);
    }

    let rejected = |file: &Path| EngineError::Template {
        file: file.to_owned(),
        reason: "a configuration file needs a sandbox".to_owned(),
    };
    if let Some(file) = &scenario.cluster.config {
        return Err(rejected(file));
    }

    let changes = scenario.steps.iter().map(|step| match &step.action {
        Action::Configure(ConfigChange::Template(file), _) => Err(rejected(file)),
        Action::Configure(ConfigChange::Append(blocks), _) => Ok(blocks.clone()),
        _ => Ok(String::new()),
    });
    Ok(Isolated { changes: changes.collect::<Result<_, _>>()?, ..Isolated::default() })
}
