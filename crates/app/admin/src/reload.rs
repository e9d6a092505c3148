//! Reloads the configuration on request, and logs the trigger and the outcome.

use std::sync::Arc;

use runtime::{Controller, LoadError, LoadReport};

/// A cloneable handle for triggering reloads.
#[derive(Clone)]
pub struct Reloader {
    controller: Controller,
    /// The configuration path, as it was given.
    config: Arc<str>,
}

impl Reloader {
    /// Creates a handle for a controller that was loaded from `config`.
    pub fn new(controller: Controller, config: &std::path::Path) -> Self {
        Self { controller, config: config.display().to_string().into() }
    }

    /// Reloads the configuration. `trigger` is the signal or HTTP path that triggered it.
    ///
    /// # Errors
    /// See [`Controller::reload`].
    pub async fn reload(&self, trigger: &str) -> Result<LoadReport, LoadError> {
        let outcome = self.controller.reload().await;
        let config = &*self.config;
        runtime::log_reload_warnings(&outcome, config, Some(trigger));

        match &outcome {
            Ok(report) => {
                tracing::info!(trigger, config, components = report.components, "configuration reloaded");
            }
            // The process is shutting down.
            Err(LoadError::Stopped) => {}
            Err(error) if error.is_applied() => {
                tracing::error!(
                    trigger,
                    config,
                    error = error.to_string(),
                    "configuration reloaded with errors"
                );
            }
            Err(error) => {
                tracing::error!(
                    trigger,
                    config,
                    error = error.to_string(),
                    "failed to load the configuration; keeping the previous one"
                );
            }
        }
        outcome
    }
}
