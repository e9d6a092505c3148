//! The conformance suite that every component must pass on its example configuration.
//!
//! A component must run, apply new arguments, keep the last good ones after an error, stop without leaks,
//! never expose a secret, and report the queues downstream of it.
//!
//! The example for `family.name` is `examples/family.name.alloy`. It contains a short block, followed by a
//! fuller block of the same component that nothing references. For components that can reject arguments at
//! run time, `examples/family.name.broken` contains a body that is well-formed but unusable.

mod edit;
mod harness;
mod log;
mod matrix;
mod neighbor;
mod running;
mod secrets;
mod sink;
mod sources;
mod transforms;

use std::time::Duration;

use component::{Registration, Services};
use edit::Example;
use harness::Harness;
pub use matrix::{UnacknowledgedWriter, Writer};
use model::flow::Capacity;
pub use running::RunningComponent;
use runtime::Families;
pub use sources::with_mock_certificate;
use syntax::Value;

/// How long a component may take to stop. The application allows 25 s.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// The marker value of secrets, which must not appear in any output.
pub(crate) const SECRET_MARKER: &str = "marked-secret-5b1e";

/// The environment that the checks run in.
pub struct Suite {
    /// All components that examples may use.
    pub families: Families,
    /// Creates the shared services for components.
    pub services: fn() -> Services,
    /// The timeout for asynchronous effects.
    pub timeout: Duration,
}

impl Suite {
    /// Checks a component against its example and returns the violations.
    #[must_use]
    pub fn check(&self, component: &Registration, example: &str, broken: Option<&str>) -> Vec<String> {
        let example = match Example::read(component.name, example) {
            Ok(example) => example,
            Err(error) => return vec![error],
        };
        let mut findings = Vec::new();
        findings.extend(self.check_unknown_arguments(&example));
        findings.extend(self.check_update_and_removal(&example, broken));
        findings.extend(self.check_shutdown(&example));
        findings.extend(self.check_backpressure(component, &example));
        findings.extend(self.check_secrets(component, &example));
        findings
    }

    fn check_unknown_arguments(&self, example: &Example) -> Option<String> {
        let (text, line) = example.with_unknown_argument("no_such_argument");
        let diagnostics = harness::validate(self, &text);
        let location = format!(":{line}:");
        let is_reported = diagnostics
            .iter()
            .any(|message| message.contains(&location) && message.contains("no_such_argument"));
        (!is_reported).then(|| {
            format!("an unknown argument on line {line} is not reported at that line: {diagnostics:?}")
        })
    }

    /// Loads the short block, the fuller block and the broken body in turn, then removes the component.
    fn check_update_and_removal(&self, example: &Example, broken: Option<&str>) -> Vec<String> {
        let mut findings = Vec::new();
        let harness = Harness::start(self);
        findings.extend(harness.load(&example.short).err().map(|error| format!("the short block: {error}")));
        findings.extend(harness.load(&example.full).err().map(|error| format!("the full block: {error}")));
        findings.extend(
            harness.not_running_reason(&example.id).map(|health| format!("with the full block: {health}")),
        );
        if harness.lacks_live_debugging(&example.id) {
            findings.push("live debugging does not show the component's input".to_owned());
        }
        if let Some(broken) = broken {
            let restarts = || harness.metric(&example.id, "collector_component_restarts_total");
            let (before, restarts_before) = (harness.arguments(&example.id), restarts());
            // A file that is read per request may be missing without failing a start either.
            let fails_start = || Harness::start(self).load(&example.with_body(broken)).is_err();
            let is_rejected = harness.load(&example.with_body(broken)).is_err();
            if !is_rejected && fails_start() {
                findings.push("arguments that fail at startup do not fail the reload".to_owned());
            }
            if is_rejected && harness.arguments(&example.id) != before {
                findings.push("a rejected reload does not restore the previous arguments".to_owned());
            } else if !is_rejected && harness.wait_for_unhealthy(&example.id).is_none() {
                findings.push("unusable arguments are not reported in the health".to_owned());
            }
            let has_stopped = harness.arguments(&example.id) != before && harness.is_stopped(&example.id);
            if has_stopped || restarts() > restarts_before {
                findings.push("unusable arguments stop the component".to_owned());
            }
            findings.extend(harness.load(&example.full).err());
            findings.extend(
                harness
                    .not_running_reason(&example.id)
                    .map(|health| format!("after restoring valid arguments: {health}")),
            );
        }
        findings.extend(harness.load("").err());
        findings.extend(harness.leaked_metrics().map(|leftover| format!("after removal, {leftover}")));
        findings.extend(harness.shut_down());
        findings
    }

    fn check_shutdown(&self, example: &Example) -> Vec<String> {
        let harness = Harness::start(self);
        let loaded = harness.load(&example.full).err();
        loaded.into_iter().chain(harness.shut_down()).collect()
    }

    /// Checks that a component which forwards data reports the capacity of its downstream queues.
    fn check_backpressure(&self, component: &Registration, example: &Example) -> Option<String> {
        let text = example.with_destination((component.arguments)(), sink::receiver_of)?;
        let harness = Harness::start(self);
        if let Err(error) = harness.load(&(text + sink::BLOCK)) {
            return Some(format!("with another receiver: {error}"));
        }
        let exports = harness.exports(&example.id)?;
        // A component that is not ready may have no capacity itself, so only the absence of capacity is
        // tested.
        harness.collected.set_capacity(Capacity::Blocked);
        let reported = sink::receiver_capacity(component.name, &exports)?;
        if reported != Capacity::Blocked {
            return Some(format!(
                "downstream queues are blocked but the component reports {reported:?}: `walk` omits some"
            ));
        }
        harness.collected.set_capacity(Capacity::Full);
        (sink::receiver_capacity(component.name, &exports)? == Capacity::Available).then(|| {
            "downstream queues are full but the component reports available capacity: a buffer must not be visited as a queue"
                .to_owned()
        })
    }

    fn check_secrets(&self, component: &Registration, example: &Example) -> Vec<String> {
        let log = log::captured();
        let texts = secrets::marked_variants((component.arguments)(), example);
        let mut findings = Vec::new();
        for (argument, text) in texts {
            let harness = Harness::start(self);
            let error = harness.load(&text).err().unwrap_or_default();
            std::thread::sleep(Duration::from_millis(50)); // let the component start its work
            let outputs = [("an error", error), ("the API", harness.exposed_text()), ("the log", log.take())];
            let leak = outputs.iter().find(|(_, text)| text.contains(SECRET_MARKER));
            findings.extend(leak.map(|(output, text)| {
                let line = text.lines().find(|line| line.contains(SECRET_MARKER)).unwrap_or_default();
                format!("the secret {argument} is readable in {output}: {line:.300}")
            }));
            findings.extend(harness.shut_down());
        }
        findings
    }
}

/// Visits every value in an object, recursively.
pub(crate) fn for_each_value(value: &Value, visit: &mut dyn FnMut(&Value)) {
    visit(value);
    if let Some(object) = value.to_object() {
        object.iter().for_each(|(_, value)| for_each_value(value, visit));
    }
}
