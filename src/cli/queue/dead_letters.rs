//! `collector queue dead-letters`: the rejected data of each endpoint, by source and reason.

use std::path::PathBuf;

use admin::DeadLetterStatus;
use anyhow::{Context as _, Result};
use clap::Args;
use delivery::{DeadLetterGroup, EndpointId};
use serde_json::json;

use super::Output;
use super::discover::{Filter, Selection};
use super::list::format_time;
use super::server::{Listing, Server};
use crate::cli::cluster::table::{printable, table};
use crate::cli::print_stderr;

#[derive(Args)]
pub struct DeadLetters {
    #[command(flatten)]
    server: Server,
    /// Read this storage directory instead of querying a running collector; repeatable
    #[arg(long = "storage.path", value_name = "DIR")]
    storage_paths: Vec<PathBuf>,
    #[command(flatten)]
    filter: Filter,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
}

impl DeadLetters {
    /// Returns false if a node did not respond, because the counts are incomplete in that case.
    pub fn execute(self) -> Result<bool> {
        let listing = if self.storage_paths.is_empty() {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime
                .block_on(self.server.list(&self.filter))
                .context("cannot list the dead letters (for a stopped collector, use --storage.path)")?
        } else {
            read_storage(&Selection::in_directories(self.storage_paths, self.filter))?
        };
        print_warnings(&listing);

        let items: u64 = listing.queues.iter().map(|queue| queue.items).sum();
        let bytes: u64 = listing.queues.iter().map(|queue| queue.bytes).sum();
        match self.output {
            Output::Json => println!("{:#}", json!(listing)),
            Output::Text if items == 0 => println!("No dead letters."),
            Output::Text => {
                println!("{}", group_table(&listing, |queue| queue.groups.groups()));
                println!("Total: {items} ({bytes} bytes).{}", advice(&listing, items));
            }
        }
        Ok(listing.warnings.is_empty())
    }
}

fn advice(listing: &Listing, items: u64) -> String {
    let replay = " Correct the backend, then run `collector queue replay`.";
    let in_retry: u64 = listing.queues.iter().map(|queue| queue.groups.items_in_retry()).sum();
    if in_retry == 0 {
        return replay.to_owned();
    }

    let others = if in_retry < items { replay } else { "" };
    format!(" A running collector retries {in_retry} of them automatically for up to an hour.{others}")
}

fn read_storage(selection: &Selection) -> Result<Listing> {
    let mut listing = Listing::default();
    for queue in selection.queues()? {
        let (groups, bytes) = delivery::read_dead_letters(&queue.path)?;
        let id = EndpointId { component: queue.component, endpoint: queue.endpoint };

        let items = groups.items();
        listing.queues.push(DeadLetterStatus { id, items, bytes, groups, ..DeadLetterStatus::default() });
    }
    Ok(listing)
}

/// Names the nodes that are missing from a listing.
pub fn print_warnings(listing: &Listing) {
    for warning in &listing.warnings {
        print_stderr(format_args!("Warning: {}", printable(warning)));
    }
}

/// Formats the `groups` of each queue.
pub fn group_table(listing: &Listing, groups: fn(&DeadLetterStatus) -> &[DeadLetterGroup]) -> String {
    let headings = ["NODE", "COMPONENT", "ENDPOINT", "TENANT", "SOURCE", "ITEMS", "LAST REJECTED", "REASON"];
    let rows =
        listing.queues.iter().flat_map(|queue| groups(queue).iter().map(move |group| cells(queue, group)));

    table(headings, rows.collect())
}

fn cells(queue: &DeadLetterStatus, group: &DeadLetterGroup) -> [String; 8] {
    let cells = [
        queue.node.clone(),
        queue.id.component.clone(),
        queue.id.endpoint.clone(),
        group.tenant.clone().unwrap_or_default(),
        group.source.clone(),
        group.items.to_string(),
        format_time(group.last_rejected_ms).unwrap_or_default(),
        group.reason.clone(),
    ];
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell })
}
