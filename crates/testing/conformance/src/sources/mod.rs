//! The source matrix: every source against every rule, unless the table states why a rule cannot apply.

mod certificate;
mod driver;
mod items;
mod peers;
mod rules;
mod run;
mod table;

pub use certificate::with_mock_certificate;
use driver::Driver;
use parking_lot::Mutex;
use rules::{RULES, Rule, Unverified};
use run::Case;

use crate::Suite;

/// The number of cases that run at once. They mostly wait for the timers of their source.
const THREADS: usize = 24;

impl Suite {
    /// Checks the sources of the table, and returns the failures. A source that is not in the table is one.
    ///
    /// The caller must run in [`with_mock_certificate`].
    #[must_use]
    pub fn check_sources(&self) -> Vec<String> {
        let registrations = self.families.iter().flat_map(|family| family.iter());
        let sources: Vec<&str> =
            registrations.map(|registration| registration.name).filter(|name| is_source(name)).collect();

        let missing = sources.iter().filter(|name| !table::contains(name));
        let mut failures: Vec<String> = missing
            .map(|name| format!("{name} is missing from conformance/src/sources/table/mod.rs"))
            .collect();

        let drivers = table::drivers().filter(|driver| sources.contains(&driver.component));
        let cases = drivers.flat_map(|driver| RULES.iter().map(move |rule| (driver, rule)));
        failures.extend(self.check_cases(cases.collect()));
        failures
    }

    fn check_cases(&self, cases: Vec<(&Driver, &Rule)>) -> Vec<String> {
        // The peers have a runtime of their own, because they outlive the restarts of their source.
        let peers = match tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return vec![format!("failed to create the runtime of the peers: {error}")],
        };

        let remaining = Mutex::new(cases);
        let check_remaining = || -> Vec<String> {
            let cases = std::iter::from_fn(|| remaining.lock().pop());
            let failures = cases.filter_map(|(driver, rule)| {
                check(Case { suite: self, driver, peers: peers.handle() }, rule)
            });
            failures.collect()
        };

        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..THREADS).map(|_| scope.spawn(check_remaining)).collect();
            let results = threads.into_iter().map(|thread| thread.join());
            results
                .flat_map(|failures| failures.unwrap_or_else(|_| vec!["a check panicked".to_owned()]))
                .collect()
        })
    }
}

/// Returns the failure of a case, if there is one.
fn check(case: Case<'_>, rule: &Rule) -> Option<String> {
    let Driver { component, input, .. } = case.driver;

    match (rule.check)(case) {
        Ok(()) => None,
        Err(Unverified::Exempt(exemption)) => {
            tracing::debug!(component, rule = rule.name, reason = exemption.0, "the rule does not apply");
            None
        }
        Err(Unverified::Failed(failure)) => Some(format!("{component} ({input}), {}: {failure}", rule.name)),
    }
}

fn is_source(component: &str) -> bool {
    component.split('.').any(|part| matches!(part, "source" | "receiver" | "receive_http"))
}
