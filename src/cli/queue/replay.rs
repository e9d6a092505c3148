//! `collector queue replay`: has running collectors send their dead letters again, and reports the result.
//!
//! The collectors send with their own configuration and credentials. They continue if this command ends.

use std::time::Duration;

use admin::DeadLetterStatus;
use anyhow::{Context as _, Result};
use clap::Args;
use delivery::ReplayReport;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::Output;
use super::dead_letters::{group_table, print_warnings};
use super::discover::Filter;
use super::server::{Listing, Server};
use crate::cli::cluster::table::printable;
use crate::cli::print_stderr;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Args)]
pub struct Replay {
    #[command(flatten)]
    server: Server,
    #[command(flatten)]
    filter: Filter,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
}

impl Replay {
    /// Returns whether every node has replayed all its items without a rejection.
    pub fn execute(self) -> Result<bool> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listing = runtime.block_on(self.run())?;

        print_warnings(&listing);
        match self.output {
            Output::Json => println!("{:#}", json!(listing)),
            Output::Text => print_result(&listing),
        }

        let is_complete = |report: &ReplayReport| report.error.is_none() && report.rejected.items() == 0;
        Ok(listing.warnings.is_empty() && reports(&listing).all(is_complete))
    }

    /// Starts the replays, and returns the queues once all have ended.
    async fn run(&self) -> Result<Listing> {
        let mut listing = self.server.start_replay(&self.filter).await?;
        let mut printed_at = Instant::now();

        while listing.queues.iter().any(is_running) {
            if printed_at.elapsed() >= PROGRESS_INTERVAL {
                printed_at = Instant::now();
                let delivered = total(&listing, |report| report.delivered);
                let rejected = total(&listing, |report| report.rejected.items());
                print_stderr(format_args!("Replaying: {delivered} delivered, {rejected} rejected again"));
            }

            sleep(POLL_INTERVAL).await;
            let current = self.server.list(&self.filter).await;
            update(&mut listing, current.context("cannot follow the replay; run the command again")?);
        }
        Ok(listing)
    }
}

fn is_running(queue: &DeadLetterStatus) -> bool {
    queue.replay.as_ref().is_some_and(|report| report.running)
}

fn reports(listing: &Listing) -> impl Iterator<Item = &ReplayReport> {
    listing.queues.iter().filter_map(|queue| queue.replay.as_ref())
}

fn total(listing: &Listing, items: fn(&ReplayReport) -> u64) -> u64 {
    reports(listing).map(items).sum()
}

/// Applies the `current` state to the running replays.
fn update(listing: &mut Listing, mut current: Listing) {
    for queue in listing.queues.iter_mut().filter(|queue| is_running(queue)) {
        let latest = current.queues.iter_mut().find(|other| other.node == queue.node && other.id == queue.id);

        if let Some(latest) = latest.filter(|latest| latest.replay.is_some()) {
            *queue = std::mem::take(latest);
        } else if let Some(report) = &mut queue.replay {
            report.running = false;
            report.error = Some("the endpoint has restarted, or its node does not respond".to_owned());
        }
    }
}

fn print_result(listing: &Listing) {
    let filtered = total(listing, |report| report.filtered);
    let rejected = total(listing, |report| report.rejected.items());
    let remaining: u64 = listing.queues.iter().map(|queue| queue.items).sum();

    println!("Delivered:      {}", total(listing, |report| report.delivered));
    if filtered > 0 {
        println!("Filtered:       {filtered} (by the endpoint's relabeling or age limit)");
    }
    println!("Rejected again: {rejected}\nRemaining:      {remaining}");

    if rejected > 0 {
        let table = group_table(listing, |queue| {
            queue.replay.as_ref().map(|report| report.rejected.groups()).unwrap_or_default()
        });
        print!("\nThese items were rejected again, and stay in the dead-letter queue:\n{table}");
        println!(
            "If they are out of order or too old, raise the backend's limit, such as out_of_order_time_window."
        );
    }

    for DeadLetterStatus { node, id, replay, .. } in &listing.queues {
        if let Some(error) = replay.as_ref().and_then(|report| report.error.as_ref()) {
            let cause = printable(&format!("{}, endpoint {} on {node}: {error}", id.component, id.endpoint));
            println!("\nStopped early: {cause}\nRun the command again to continue.");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_of_a_restarted_or_missing_node_ends_with_an_error() {
        let queue = |node: &str, running: Option<bool>| DeadLetterStatus {
            node: node.to_owned(),
            replay: running.map(|running| ReplayReport { running, ..ReplayReport::default() }),
            ..DeadLetterStatus::default()
        };
        let queues = ["done", "restarted", "missing"].map(|node| queue(node, Some(true))).into();
        let mut listing = Listing { queues, warnings: Vec::new() };

        let queues = vec![queue("done", Some(false)), queue("restarted", None)];
        update(&mut listing, Listing { queues, warnings: Vec::new() });

        assert!(!listing.queues.iter().any(is_running));
        assert_eq!(
            Vec::from_iter(reports(&listing).map(|report| report.error.is_some())),
            [false, true, true]
        );
    }
}
