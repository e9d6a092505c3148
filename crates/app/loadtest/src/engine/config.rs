//! The configuration of the nodes: either a generated pipeline or the user's template with its placeholders
//! filled in.

use std::path::Path;
use std::time::Duration;

use super::{EngineError, writers};
use crate::alloy::Pipeline;
use crate::receiver::Receiver;
use crate::scenario::{Action, ConfigChange, Scenario, read_text};
use crate::targets::Targets;

/// The `batch_send_deadline` of a generated configuration.
pub(super) const BATCH_DEADLINE: Duration = Duration::from_secs(1);
/// The minimum discovery refresh interval of a generated configuration. A longer scrape interval overrides
/// it.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The HTTP service discovery URL.
const SD_URL: &str = "{{SD_URL}}";
/// The remote write URL.
pub(super) const WRITE_URL: &str = "{{WRITE_URL}}";
/// The scrape interval, such as `2000ms`.
const INTERVAL: &str = "{{INTERVAL}}";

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

/// Reads a template, which may write samples only to the load test.
pub(super) fn template(file: &Path) -> Result<String, EngineError> {
    let template_error = |reason| EngineError::Template { file: file.to_owned(), reason };
    let text = read_text(file).map_err(template_error)?;
    match [SD_URL, WRITE_URL].into_iter().find(|placeholder| !text.contains(placeholder)) {
        None => writers::check(&text).map(|()| text).map_err(template_error),
        Some(missing) => Err(template_error(format!(
            "missing {missing}: a template uses {SD_URL} for the URL of discovery.http, {WRITE_URL} for \
             the URL of prometheus.remote_write and {INTERVAL} for the scrape interval"
        ))),
    }
}

/// Reads the templates of all steps that have one. Called before anything starts.
pub(super) fn templates(scenario: &Scenario) -> Result<Vec<Option<String>>, EngineError> {
    let read_step_template = |action: &Action| match action {
        Action::Configure(ConfigChange::Template(file), _) => template(file).map(Some),
        Action::Configure(ConfigChange::Append(blocks), _) => {
            writers::check_appended(blocks).map(|()| None).map_err(|reason| EngineError::Template {
                file: scenario.name.clone().into(),
                reason: format!("append: {reason}"),
            })
        }
        _ => Ok(None),
    };
    scenario.steps.iter().map(|step| read_step_template(&step.action)).collect()
}

/// Replaces the placeholders of a template.
pub(super) fn fill(template: &str, targets: &Targets, receiver: &Receiver, scenario: &Scenario) -> String {
    let interval = format!("{}ms", scenario.interval().as_millis());
    template
        .replace(SD_URL, &targets.sd_url())
        .replace(WRITE_URL, &receiver.url())
        .replace(INTERVAL, &interval)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::receiver::Sink;
    use crate::targets::TargetOptions;

    #[tokio::test]
    async fn template_placeholders_are_required_and_filled() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("my.alloy");
        std::fs::write(&file, "url = \"{{SD_URL}}\"\nevery = \"{{INTERVAL}}\"\nto = \"{{WRITE_URL}}\"")
            .unwrap();
        let targets = Targets::start(TargetOptions::default()).await.unwrap();
        let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
        let filled = fill(&template(&file).unwrap(), &targets, &receiver, &Scenario::default());
        assert_eq!(
            filled,
            format!("url = \"{}\"\nevery = \"2000ms\"\nto = \"{}\"", targets.sd_url(), receiver.url())
        );

        std::fs::write(&file, "// {{SD_URL}} {{WRITE_URL}}\nremotecfg {}").unwrap();
        assert!(template(&file).unwrap_err().to_string().contains("my.alloy: line 2: remotecfg: "));

        std::fs::write(&file, "url = \"{{SD_URL}}\"").unwrap();
        let error = template(&file).unwrap_err();
        assert!(
            error.is_usage() && error.to_string().contains("my.alloy: missing {{WRITE_URL}}: "),
            "{error}"
        );
        assert!(
            template(&dir.path().join("none")).unwrap_err().to_string().contains("failed to read the file")
        );
    }
}
