//! `collector queue list`: the unsent data of each queue, by tenant.

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};

use super::Output;
use super::discover::{DiskQueue, Selection};
use super::tenants::Backlog;
use crate::cli::cluster::table::{printable, table};
use crate::cli::print_stderr;

#[derive(Args)]
pub struct List {
    #[command(flatten)]
    selection: Selection,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
}

/// The data of one tenant in one queue.
struct Row<'a> {
    queue: &'a DiskQueue,
    tenant: Option<String>,
    backlog: Backlog,
    in_use: bool,
}

impl List {
    /// Returns false if a file could not be read, because the counts are incomplete in that case.
    pub fn execute(self) -> Result<bool> {
        let queues = self.selection.queues()?;
        let (mut rows, mut complete) = (Vec::new(), true);
        for queue in &queues {
            let (inspection, mut tenants) = queue.inspect_by_tenant()?;
            complete &= !inspection.problems.iter().any(delivery::Problem::is_io_error);
            if !inspection.problems.is_empty() {
                print_stderr(format_args!(
                    "Warning: {} has corrupt or unreadable files; run `collector queue verify` for details",
                    printable(&queue.path.to_string_lossy())
                ));
            }
            print_dead_letter_note(queue);
            if tenants.is_empty() {
                tenants.insert(None, Backlog::default());
            }
            let in_use = inspection.in_use;
            let row = |(tenant, backlog)| Row { queue, tenant, backlog, in_use };
            rows.extend(tenants.into_iter().map(row));
        }
        match self.output {
            Output::Json => println!("{:#}", rows.iter().map(Row::to_json).collect::<Value>()),
            Output::Text if rows.is_empty() => println!("No queues found."),
            Output::Text => {
                let headings =
                    ["COMPONENT", "ENDPOINT", "SIGNAL", "TENANT", "ITEMS", "BYTES", "OLDEST", "IN USE"];
                print!("{}", table(headings, rows.iter().map(Row::cells).collect()));
            }
        }
        Ok(complete)
    }
}

/// Formats milliseconds since the epoch in RFC 3339 format, with whole seconds.
pub fn format_time(millis: i64) -> Option<String> {
    jiff::Timestamp::from_second(millis.div_euclid(1000)).ok().map(|timestamp| timestamp.to_string())
}

/// Mentions the dead letters of a queue, because the table has only the data that will be sent.
fn print_dead_letter_note(queue: &DiskQueue) {
    let items = delivery::read_dead_letters(&queue.path).map_or(0, |(summary, _)| summary.items());
    if items > 0 {
        let path = printable(&queue.path.to_string_lossy());
        print_stderr(format_args!(
            "Note: {path} also has rejected items ({items}); run `collector queue dead-letters` for details"
        ));
    }
}

impl Row<'_> {
    /// The timestamp of the oldest item in RFC 3339 format.
    fn oldest(&self) -> Option<String> {
        format_time(self.backlog.oldest?)
    }

    fn to_json(&self) -> Value {
        self.queue.to_json(json!({
            "tenant": self.tenant,
            "items": self.backlog.items,
            "bytes": self.backlog.bytes,
            "oldest": self.oldest(),
            "inUse": self.in_use,
        }))
    }

    fn cells(&self) -> [String; 8] {
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        [
            self.queue.component.clone(),
            self.queue.endpoint.clone(),
            self.queue.signal.to_owned(),
            or_dash(self.tenant.clone()),
            self.backlog.items.to_string(),
            self.backlog.bytes.to_string(),
            or_dash(self.oldest()),
            if self.in_use { "yes" } else { "no" }.to_owned(),
        ]
    }
}
