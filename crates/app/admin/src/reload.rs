//! Reloads the configuration on request, and logs the trigger and the outcome.

use std::sync::Arc;

use runtime::{Controller, LoadError, LoadReport};

/// A cloneable handle for triggering reloads.
#[derive(Clone)]
pub struct Reloads {
    controller: Controller,
    /// The configuration path, as it was given.
    config: Arc<str>,
}

impl Reloads {
    /// Creates a handle for a controller that was loaded from `config`.
    pub fn new(controller: Controller, config: &std::path::Path) -> Self {
        Self { controller, config: config.display().to_string().into() }
    }

    /// Reloads the configuration. `asked_by` is the signal or HTTP path that triggered it.
    ///
    /// # Errors
    /// See [`Controller::reload`].
    pub async fn reload(&self, asked_by: &str) -> Result<LoadReport, LoadError> {
        let outcome = self.controller.reload().await;
        let config = &*self.config;
        match &outcome {
            Ok(report) => {
                tracing::info!(asked_by, config, components = report.components, "configuration reloaded");
                for warning in &report.warnings.diagnostics {
                    tracing::warn!(asked_by, config, warning = warning.to_string(), "configuration");
                }
            }
            // The process is shutting down.
            Err(LoadError::Stopped) => {}
            Err(error) if error.is_adopted() => {
                tracing::error!(
                    asked_by,
                    config,
                    error = error.to_string(),
                    "configuration reloaded with errors"
                );
            }
            Err(error) => {
                tracing::error!(
                    asked_by,
                    config,
                    error = error.to_string(),
                    "failed to load the configuration; keeping the previous one"
                );
            }
        }
        outcome
    }
}
