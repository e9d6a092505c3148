//! Finds dead ends: components that receive data and forward none of it, while that data reaches no
//! destination on any other branch (`docs/development/design/diagnostics.md#dead-ends`).

mod graph;
mod opt_in;
mod reading;
mod senders;
mod silence;
mod source_rules;
mod streams;
mod targets;
#[cfg(test)]
mod tests;
mod writers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use runtime::Controller;
use scrape::TargetRegistry;

use reading::Reading;
use source_rules::SourceRuleMonitor;
use streams::StreamMonitor;
use targets::TargetMonitor;

pub(crate) use reading::ALLOW_NO_OUTPUT;

/// The interval between two readings of the components' counters.
const READING_INTERVAL: Duration = Duration::from_secs(5);
/// How long a filter may forward nothing before it is reported, unless its input needs more time. It spans
/// several readings, so that startup and reloads raise no alarm.
const MIN_SILENCE: Duration = Duration::from_secs(20);

/// The description of each dead end, by component ID.
type Reasons = BTreeMap<String, String>;

/// The length beyond which a description gets no further reasons. A filter can have thousands of senders.
const MAX_DESCRIPTION_BYTES: usize = 1000;
/// Replaces the reasons that do not fit.
const OMITTED_REASONS: &str = "; and more";

/// Adds a reason to the description of a dead end.
fn add_reason(reasons: &mut Reasons, id: &str, reason: &str) {
    let description = reasons.entry(id.to_owned()).or_default();

    if description.is_empty() {
        description.push_str(reason);
    } else if description.len() < MAX_DESCRIPTION_BYTES {
        description.extend(["; ", reason]);
    } else if !description.ends_with(OMITTED_REASONS) {
        description.push_str(OMITTED_REASONS);
    }
}

/// A cloneable handle to the current dead ends.
#[derive(Clone, Default)]
pub struct DeadEnds(Arc<Mutex<Reasons>>);

/// The observations from which dead ends are derived.
#[derive(Default)]
struct Monitors {
    streams: StreamMonitor,
    source_rules: SourceRuleMonitor,
    targets: TargetMonitor,
}

impl DeadEnds {
    /// Keeps the dead ends and the health of their components current, until the controller stops.
    pub async fn run(self, controller: Controller, targets: TargetRegistry) {
        let mut monitors = Monitors::default();
        let mut loads = controller.loads();

        loop {
            tokio::select! {
                () = tokio::time::sleep(READING_INTERVAL) => {}
                // The user who has just fixed a rule expects the problem to disappear.
                Ok(()) = loads.changed() => {}
                () = controller.stopped() => return,
            }

            let dead_ends = self.clone();
            let controller = controller.clone();
            let targets = targets.clone();
            let reading = tokio::task::spawn_blocking(move || {
                dead_ends.update(&mut monitors, &controller, &targets, Instant::now());
                monitors
            });
            monitors = reading.await.unwrap_or_default();
        }
    }

    /// Whether the data of a pipeline ends at this component.
    pub(crate) fn contains(&self, id: &str) -> bool {
        self.0.lock().contains_key(id)
    }

    /// Takes a reading, and publishes its result.
    fn update(
        &self,
        monitors: &mut Monitors,
        controller: &Controller,
        targets: &TargetRegistry,
        now: Instant,
    ) {
        let components = controller.components();
        let reading = Reading::new(controller, &components, targets, now);

        let mut current = monitors.streams.observe(&reading);
        monitors.source_rules.observe(&reading, &mut current);
        current.extend(monitors.targets.observe(controller, &components, now));
        current.retain(|id, _| !reading.allows_no_output(id));

        let previous = std::mem::replace(&mut *self.0.lock(), current.clone());

        for id in previous.keys().filter(|id| !current.contains_key(*id)) {
            controller.set_dead_end(id, None);
            tracing::info!(component_id = id, "pipeline no longer ends at this component");
        }

        for component in &components {
            let Some(reason) = current.get(&component.id) else { continue };
            controller.set_dead_end(&component.id, Some(reason));

            if !previous.contains_key(&component.id) {
                let detail = format!("{}; {reason}", component.health.message);
                tracing::warn!(component_id = component.id, detail, "pipeline sends nothing");
            }
        }
    }
}
