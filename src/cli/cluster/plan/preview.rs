//! Evaluates the new configuration on the exports of a running node, with the mocks of `collector test`.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use component::{HealthState, Registration, Services};
use plan::RunningState;
use runtime::{Controller, Findings, LoadError, Options, Preview, Source};
use syntax::{Stability, Value};
use tempfile::TempDir;

use crate::cli::test::mock::{self, MockReceivers};

/// Convergence has no change notification.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// No data flows, so only the components that compute exports from their arguments need to run.
static FAMILIES: LazyLock<Vec<&[Registration]>> = LazyLock::new(|| {
    mock::families_with_mocks(|name| {
        name.starts_with("import.") || ["discovery.relabel", "loki.relabel"].contains(&name)
    })
});

/// The errors of a configuration that appear only with the node's variables.
#[derive(Debug)]
pub(super) struct Invalid(String);

impl std::fmt::Display for Invalid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the configuration is invalid with the node's variables:\n{}", self.0.trim_end())
    }
}

impl std::error::Error for Invalid {}

/// The evaluated configuration.
pub(super) struct LoadedPreview {
    pub controller: Controller,
    /// The variables whose values differ from those of the node.
    pub overridden: BTreeSet<String>,
    /// Holds the checkouts of modules.
    _storage: TempDir,
}

pub(super) async fn load(
    source: &Source,
    stability: Stability,
    running: &RunningState,
    variables: &[(String, String)],
) -> Result<LoadedPreview> {
    let mut environment = running.environment.clone();
    let mut overridden = BTreeSet::new();
    for (name, value) in variables {
        if environment.variables.insert(name.clone(), value.clone()).as_ref() != Some(value) {
            overridden.insert(name.clone());
        }
    }

    let storage = tempfile::tempdir()?;
    let evaluate = |exports| evaluate(source, stability, environment.clone(), exports, &storage);
    let mut controller = evaluate(running.exports.clone()).await?;

    // Which running discovery equals a new one is known only after its arguments have been evaluated.
    let renamed = running.exports_of_renamed(&controller);
    if !renamed.is_empty() {
        controller.shutdown(Duration::ZERO).await;
        controller = evaluate(running.exports.clone().into_iter().chain(renamed).collect()).await?;
    }
    Ok(LoadedPreview { controller, overridden, _storage: storage })
}

async fn evaluate(
    source: &Source,
    stability: Stability,
    environment: Preview,
    exports: HashMap<String, Value>,
    storage: &TempDir,
) -> Result<Controller> {
    let controller = Controller::start(Options {
        families: FAMILIES.as_slice(),
        stability,
        version: crate::release::VERSION.to_owned(),
        storage: storage.path().to_owned(),
        services: Services::default().with(MockReceivers::default().mock_exports(exports)).with(environment),
        data: tokio::runtime::Handle::current(),
        cluster_name: String::new(),
        removal_deadline: Duration::ZERO,
        on_logging: Arc::new(|_| {}),
    })?;

    if let Err(error) = controller.load(source.clone()).await {
        let errors = error.render_plain();
        // A value that is masked or unknown causes only warnings, unless this process has that variable too.
        let has_own_variable = |findings: &Findings| {
            let names = Vec::from_iter(std::env::vars_os().map(|(name, _)| format!("{name:?}")));
            findings.sources.iter().any(|(_, text)| names.iter().any(|name| text.contains(name)))
        };
        return Err(match error {
            LoadError::Rejected(findings) if !has_own_variable(&findings) => Invalid(errors).into(),
            _ => anyhow!("the configuration cannot be evaluated with the node's variables:\n{errors}"),
        });
    }

    // The components of a module that is still missing would seem to be removed.
    loop {
        match controller.readiness_blocker() {
            Some((id, health)) if health.state == HealthState::Unhealthy => bail!("{id}: {}", health.message),
            None if controller.is_converged().await => return Ok(controller),
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}
