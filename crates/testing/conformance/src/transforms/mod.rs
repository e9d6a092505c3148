//! The properties of every component that accepts and forwards data: transforms, bridges and connectors.

mod account;
mod batching;
mod cases;
mod items;
mod receipts;
mod recorder;

use std::sync::Arc;

use component::Registration;
use model::Receipt;
use model::flow::Capacity;
use parking_lot::Mutex;

use crate::Suite;
use crate::harness::{Harness, poll_until};
use crate::sink::receiver_capacity;
use cases::{CASES, Case};
use items::{Item, SignalType};
pub(crate) use recorder::Recorder;
use recorder::Recording;

/// Most of a run is spent waiting for the components to stop.
const THREADS: usize = 8;

impl Suite {
    /// Returns the components that accept and forward data, but have no case.
    #[must_use]
    pub fn missing_transform_cases(&self) -> Vec<&'static str> {
        let has_case = |name: &str| CASES.iter().any(|case| case.component == name);

        let registrations = self.families.iter().flat_map(|family| family.iter());
        let names = registrations.filter(|registration| forwards_input(registration));
        names.map(|registration| registration.name).filter(|name| !has_case(name)).collect()
    }
}

/// Returns whether a component has both an input and outputs.
fn forwards_input(registration: &Registration) -> bool {
    let exports = &(registration.exports)().fields;
    let arguments = &(registration.arguments)().fields;

    exports.iter().any(|field| matches!(field.name.as_str(), "receiver" | "input"))
        && arguments.iter().any(|field| matches!(field.name.as_str(), "forward_to" | "output"))
}

/// Checks a property for all cases, and returns the violations.
fn check_cases(check: &(dyn Fn(&Case) -> Result<(), String> + Sync)) -> Vec<String> {
    let remaining = Mutex::new(CASES.iter());
    let failures = Mutex::new(Vec::new());
    let next_case = || remaining.lock().next();

    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some(case) = next_case() {
                    if let Err(error) = check(case) {
                        failures.lock().push(format!("{case}: {error}"));
                    }
                }
            });
        }
    });
    failures.into_inner()
}

/// A running instance of a case's component.
struct Subject {
    harness: Harness,
    exports: syntax::Value,
    input: SignalType,
}

impl Subject {
    /// Starts the component with its output in `recording`, and waits until it accepts input.
    fn start(suite: &Suite, case: &Case, recording: &Recording) -> Result<Self, String> {
        let storage = tempfile::tempdir().map_err(|error| error.to_string())?;
        let harness =
            Harness::start_with(suite, Arc::new(storage), (suite.services)().with(recording.clone()));
        harness.load(&case.configuration())?;

        let exports = harness.exports(&case.id()).ok_or("the component has no exports")?;
        let is_ready = || receiver_capacity(case.component, &exports) == Some(Capacity::Available);
        poll_until(suite.timeout, || is_ready().then_some(())).ok_or("the component accepts no input")?;
        Ok(Self { harness, exports, input: case.input })
    }

    /// Sends one batch, and returns the number of items that an account counts for it.
    fn send(&self, batch: &[Item], receipt: &Receipt) -> Result<usize, String> {
        let _runtime = self.harness.handle().enter();
        items::send(batch, self.input, receipt, &self.exports)
    }

    /// Stops the component, which forwards what it has buffered.
    fn stop(self) -> Result<(), String> {
        drop(self.exports);
        self.harness.shut_down().map_or(Ok(()), Err)
    }
}
