//! `collector cluster history`: the problems, reloads and membership changes of the last day.

use admin::timeline::{Event, Timeline};
use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::client::ClientArgs;
use super::table::table;

/// List the problems, reloads and membership changes of the last day
#[derive(Args)]
pub(super) struct History {
    #[command(flatten)]
    client: ClientArgs,
}

impl History {
    pub(super) async fn run(&self) -> Result<String> {
        let data: Value = self.client.get_data("/api/v1/cluster/history").await?;
        self.client.format_data(&data, render)
    }
}

fn render(timeline: &Timeline) -> String {
    let rows = timeline.events.iter().rev().map(row).collect();
    let events = table(["START", "END", "NODES", "EVENT"], rows);

    format!(
        "{events}\nComplete since {}. A node that crashes loses its events.\n",
        time(timeline.complete_since_ms)
    )
}

fn row(event: &Event) -> [String; 4] {
    let end = match event.end_ms {
        None => "ongoing".to_owned(),
        Some(end) if end == event.start_ms => "-".to_owned(),
        Some(end) => time(end),
    };

    let mut parts = vec![event.what.as_str(), &event.component, &event.detail];
    parts.retain(|part| !part.is_empty());
    [time(event.start_ms), end, event.affected_nodes(), parts.join(": ")]
}

fn time(ms: u64) -> String {
    jiff::Timestamp::from_second((ms / 1000) as i64).unwrap_or_default().to_string()
}
