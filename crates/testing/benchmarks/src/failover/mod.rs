//! Measures what changes and failures of a cluster cost: `cargo bench --bench failover`. Prints Markdown,
//! with progress on standard error.

mod events;
mod impact;
mod transfer;

use std::path::PathBuf;

use clap::{Args, ValueEnum as _};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, stream};

use crate::Error;
use events::Event;

/// Runs clusters through restarts, crashes and stalls, and reports the missing scrapes and the highest age of
/// a target's newest stored sample.
#[derive(Debug, Args)]
pub struct Options {
    /// The collector's binary.
    #[arg(long)]
    collector: PathBuf,
    /// Alloy's binary. Its cluster goes through each event at the same time.
    #[arg(long)]
    alloy: Option<PathBuf>,
    /// The events to measure [default: all].
    #[arg(long, value_delimiter = ',')]
    events: Vec<Event>,
    /// How many events are measured at a time.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// Measure instead how long a leaving node needs to transfer a backlog of this size.
    #[arg(long, value_name = "MB", conflicts_with_all = ["alloy", "events"])]
    transfer: Option<u32>,
}

/// Measures the selected events, or a transfer.
pub async fn run(options: &Options) -> Result<(), Error> {
    let mut binaries = Vec::new();
    for path in [&options.collector].into_iter().chain(&options.alloy) {
        binaries.push(path.canonicalize().map_err(|error| format!("{}: {error}", path.display()))?);
    }

    if let Some(megabytes) = options.transfer {
        return transfer::measure(&binaries[0], megabytes.into()).await;
    }

    println!("| Event | {} |", ["collector", "Alloy"][..binaries.len()].join(" | "));
    println!("|---|{}", "---|".repeat(binaries.len()));

    let events = if options.events.is_empty() { Event::value_variants() } else { &options.events };
    let mut rows = stream::iter(events).map(|event| row(*event, &binaries)).buffered(options.jobs.into());
    while let Some(row) = rows.next().await {
        println!("{}", row?);
    }
    Ok(())
}

async fn row(event: Event, binaries: &[PathBuf]) -> Result<String, Error> {
    let impacts = try_join_all(binaries.iter().map(|binary| event.measure(binary))).await;
    let impacts = impacts.map_err(|error| format!("{}: {error}", event.title()))?;

    let cells: Vec<String> = impacts.iter().map(ToString::to_string).collect();
    Ok(format!("| {} | {} |", event.title(), cells.join(" | ")))
}
