//! Reads the accounts of this node's components into steps and losses.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use component::{EndpointReport, HealthState};
use parking_lot::Mutex;
use runtime::Controller;
use self_metrics::{AccountEntry, Fate, LossCause};
use serde::{Deserialize, Serialize};

use super::losses::{LossKey, LossRecord, Losses};
use super::pipeline::Pipeline;
use super::{Flow, ITEM_KINDS, MAX_STEPS, STEP_SECONDS, Steps, last_visible_step, merge};
use crate::numbers::unix_millis;

/// A disk queue is reported if it will be full within this many seconds: one week.
const FULL_WARNING_SECONDS: u64 = 7 * 24 * 3600;
/// The number of steps used to estimate disk growth.
const TREND_STEPS: usize = 10;
/// A loss may still be going on for this long. It covers a long scrape interval, and the time to send.
const ONGOING_LOSS: Duration = Duration::from_secs(150);

/// A cloneable handle to the flow history.
#[derive(Clone, Default)]
pub struct Flows {
    node: Arc<str>,
    history: Arc<Mutex<FlowHistory>>,
}

/// The steps and the losses, which a departing node leaves to another one.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct FlowRecords {
    steps: Steps,
    losses: Losses,
}

#[derive(Default)]
struct FlowHistory {
    records: FlowRecords,
    /// The increments of the accounts in the current step.
    increments: BTreeMap<(Arc<str>, AccountEntry), u64>,
    pipeline: Pipeline,
    /// Bytes on disk by component and endpoint at the end of each of the last steps, the newest last.
    disk_usage: VecDeque<HashMap<(String, String), u64>>,
}

fn now_ms() -> u64 {
    unix_millis(SystemTime::now()).unwrap_or_default()
}

impl Flows {
    /// Creates the empty history of the node with this name.
    #[must_use]
    pub fn new(node: Arc<str>) -> Self {
        Self { node, history: Arc::default() }
    }

    /// Records a step periodically until the controller stops.
    pub async fn run(self, controller: Controller) {
        loop {
            let now = Duration::from_millis(now_ms());
            let step_number = now.as_secs() / STEP_SECONDS + 1;
            let until_next_step = Duration::from_secs(step_number * STEP_SECONDS).saturating_sub(now);
            tokio::select! {
                () = tokio::time::sleep(until_next_step) => {}
                () = controller.stopped() => return,
            }

            let (flows, controller) = (self.clone(), controller.clone());
            // Reading the connections of many components may take some milliseconds.
            let _ = tokio::task::spawn_blocking(move || flows.end_step(step_number, &controller)).await;
        }
    }

    /// Ends the current step early. A node calls it before its components stop, while it knows their roles.
    pub fn end_step_now(&self, controller: &Controller) {
        self.end_step(now_ms() / 1000 / STEP_SECONDS + 1, controller);
    }

    fn end_step(&self, step_number: u64, controller: &Controller) {
        let mut history = self.read(controller);
        let endpoints = controller.endpoints();
        let previous = history.pipeline.follow(controller);
        history.end_step(step_number, previous, &endpoints);
    }

    /// Takes what the accounts have added, and returns the history.
    fn read(&self, controller: &Controller) -> parking_lot::MutexGuard<'_, FlowHistory> {
        let mut history = self.history.lock();
        for (component, entry, count) in controller.ledger().take_increments() {
            if let Fate::Lost(cause) = entry.fate {
                let key = LossKey {
                    node: self.node.to_string(),
                    component: component.to_string(),
                    destination: entry.destination.clone(),
                    items: entry.items.to_owned(),
                    cause,
                };
                let error = current_error(controller, &key).unwrap_or_default();
                history.records.losses.add(key, count, &error, now_ms());
            }
            *history.increments.entry((component, entry)).or_default() += count;
        }
        history
    }

    /// Returns the steps. The last visible one has the present backlog, and the losses up to now.
    pub(super) fn steps(&self, controller: &Controller) -> Steps {
        let history = self.read(controller);
        let mut steps = history.records.steps.clone();
        let last = last_visible_step();
        for flows in steps.values_mut() {
            let hidden = flows.split_off(&(last + 1)).into_values();
            let losses =
                hidden.map(|flow| Flow { lost: flow.lost, unconfirmed: flow.unconfirmed, ..Flow::default() });
            let flow = flows.entry(last).or_default();
            (flow.waiting, flow.dead_letters, flow.age_seconds) = (0, 0, 0);
            losses.for_each(|losses| flow.add(losses));
        }

        let mut present = backlogs(&controller.endpoints());
        for ((_, entry), count) in
            history.increments.iter().filter(|((_, entry), _)| entry.fate != Fate::Delivered)
        {
            present.add_entry(entry, *count);
        }
        // Before the first step has ended, a kind is listed only if it has a loss or dead letters.
        for (kind, flow) in present.0 {
            if steps.contains_key(kind) || flow.lost + flow.dead_letters > 0 {
                steps.entry(kind.to_owned()).or_default().entry(last).or_default().add(flow);
            }
        }
        steps
    }

    /// Returns the losses of the last half hour.
    pub fn losses(&self, controller: &Controller) -> Vec<(LossKey, LossRecord)> {
        self.read(controller).records.losses.clone().into()
    }

    /// Returns the losses of this node that may still be going on.
    pub fn ongoing_losses(&self, controller: &Controller) -> Vec<LossKey> {
        let since = now_ms().saturating_sub(ONGOING_LOSS.as_millis() as u64);
        let losses = self.losses(controller).into_iter();
        losses
            .filter(|(key, record)| *key.node == *self.node && record.last_ms >= since)
            .map(|(key, _)| key)
            .collect()
    }

    /// Removes and returns all records, including what the components have counted while they stopped.
    pub fn take_records(&self, controller: &Controller) -> FlowRecords {
        let mut history = self.read(controller);
        history.end_step(now_ms() / 1000 / STEP_SECONDS + 1, None, &[]);
        std::mem::take(&mut history.records)
    }

    /// Adds the records of a node that has left, or of this node before its restart.
    pub fn adopt(&self, FlowRecords { steps, losses }: FlowRecords) {
        let records = &mut self.history.lock().records;
        merge(&mut records.steps, steps);
        records.losses.merge(losses);
        records.expire(last_visible_step());
    }

    /// Estimates the seconds until an endpoint's disk queue is full at its current growth rate.
    pub fn seconds_until_full(&self, component: &str, endpoint: &str, max_bytes: u64) -> Option<u64> {
        let history = self.history.lock();
        let key = (component.to_owned(), endpoint.to_owned());
        let mut usage = history
            .disk_usage
            .iter()
            .enumerate()
            .filter_map(|(index, usage)| Some((index, *usage.get(&key)?)));

        let (first_step, first) = usage.next()?;
        let (last_step, last) = usage.next_back()?;
        let growth = last.checked_sub(first).filter(|growth| *growth > 0)?;
        let elapsed_seconds = (last_step - first_step) as u64 * STEP_SECONDS;
        let free_bytes = max_bytes.checked_sub(last)?;
        let estimate = (free_bytes as f64 / growth as f64 * elapsed_seconds as f64) as u64;
        (estimate < FULL_WARNING_SECONDS).then_some(estimate)
    }
}

/// Returns what a component reports that may explain a loss.
fn current_error(controller: &Controller, key: &LossKey) -> Option<String> {
    if key.destination.is_empty() {
        let health = controller.health(&key.component)?;
        return (health.is_degraded || health.state > HealthState::Unknown).then_some(health.message);
    }

    let is_its =
        |(id, report): &(String, EndpointReport)| *id == key.component && report.url == key.destination;
    let (_, report) = controller.endpoints().into_iter().find(is_its)?;
    let is_rejection = matches!(
        key.cause,
        LossCause::Rejected | LossCause::OutOfOrder | LossCause::Unconfirmed | LossCause::RetryLimit
    );
    let error = if is_rejection { report.last_rejection?.1 } else { report.failure?.1 };
    Some(error.message)
}

/// The flows of one step, by the kind of item.
#[derive(Default)]
struct StepFlows(HashMap<&'static str, Flow>);

impl StepFlows {
    /// Adds what a backend has accepted, or what is lost. Other entries need the pipeline.
    fn add_entry(&mut self, entry: &AccountEntry, count: u64) {
        let added = match entry.fate {
            Fate::Delivered => Flow { sent: count, ..Flow::default() },
            Fate::Lost(cause) => Flow {
                lost: count,
                unconfirmed: if cause.is_uncertain() { count } else { 0 },
                ..Flow::default()
            },
            Fate::Forwarded | Fate::Filtered => return,
        };
        if ITEM_KINDS.contains(&entry.items) {
            self.0.entry(entry.items).or_default().add(added);
        }
    }
}

fn backlogs(endpoints: &[(String, EndpointReport)]) -> StepFlows {
    let mut flows = StepFlows::default();
    for (_, report) in endpoints {
        let age_seconds = Some(report.lag.as_secs()).filter(|age| *age >= STEP_SECONDS && report.pending > 0);
        flows.0.entry(report.items).or_default().add(Flow {
            waiting: report.pending,
            dead_letters: report.dead_letters,
            age_seconds: age_seconds.unwrap_or_default(),
            ..Flow::default()
        });
    }
    flows
}

impl FlowHistory {
    /// `previous` is the pipeline that a reload has replaced during the step.
    fn end_step(
        &mut self,
        step_number: u64,
        mut previous: Option<Pipeline>,
        endpoints: &[(String, EndpointReport)],
    ) {
        let mut flows = backlogs(endpoints);
        for ((component, entry), count) in std::mem::take(&mut self.increments) {
            flows.add_entry(&entry, count);
            let removed = previous.as_mut().filter(|_| !self.pipeline.contains(&component));
            removed.unwrap_or(&mut self.pipeline).add(&component, &entry, count);
        }

        // The input of a removed source counts, but it is unknown what the rules have done with it.
        let of_removed =
            previous.iter_mut().flat_map(Pipeline::take_changes).map(|(kind, totals)| (kind, totals.entered));
        for (kind, entered) in of_removed {
            flows.0.entry(kind).or_default().came += entered;
        }
        for (kind, totals) in self.pipeline.take_changes() {
            let sent = totals.converted.max(0) as u64;
            let flow = Flow { came: totals.entered, sent, left_out: totals.removed, ..Flow::default() };
            flows.0.entry(kind).or_default().add(flow);
        }

        // A kind that has stopped flowing gets zeros.
        let steps = &mut self.records.steps;
        steps.values_mut().for_each(|flows| _ = flows.entry(step_number).or_default());
        for (kind, flow) in flows.0 {
            let step = steps.entry(kind.to_owned()).or_default().entry(step_number).or_default();
            (step.waiting, step.dead_letters, step.age_seconds) = (0, 0, 0);
            step.add(flow);
        }
        self.records.expire(step_number);

        let usage =
            endpoints.iter().map(|(id, report)| ((id.clone(), report.name.clone()), report.disk_bytes));
        self.disk_usage.push_back(usage.collect());
        self.disk_usage.drain(..self.disk_usage.len().saturating_sub(TREND_STEPS));
    }
}

impl FlowRecords {
    /// Forgets the items that stay on this node's disk, for a node that reads the records from that disk.
    pub fn forget_left_behind(&mut self, node: &str) {
        self.losses.0.retain(|key, record| {
            let is_kept = key.cause == LossCause::LeftBehind && key.node == node;
            let last = self.steps.get_mut(&key.items).and_then(|steps| steps.values_mut().next_back());
            if let Some(flow) = last.filter(|_| is_kept) {
                flow.lost = flow.lost.saturating_sub(record.count());
                flow.unconfirmed = flow.unconfirmed.saturating_sub(record.count());
            }
            !is_kept
        });
    }

    fn expire(&mut self, last_step: u64) {
        self.losses.expire(last_step);
        self.steps.retain(|_, steps| {
            *steps = steps.split_off(&(last_step + 1).saturating_sub(MAX_STEPS));
            steps.values().any(|flow| *flow != Flow::default())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_of_a_disk_queue_gives_the_time_until_it_is_full() {
        let flows = Flows::default();
        for (step, disk_bytes) in [(1, 100), (2, 200), (3, 300)] {
            let report = EndpointReport {
                name: "e".to_owned(),
                items: "samples",
                disk_bytes,
                ..EndpointReport::default()
            };
            flows.history.lock().end_step(step, None, &[("w".to_owned(), report)]);
        }

        assert_eq!(flows.seconds_until_full("w", "e", 1_000), Some(7 * STEP_SECONDS));
        assert_eq!(flows.seconds_until_full("w", "other", 1_000), None);
    }
}
