//! `collector tap COMPONENT`: prints a sample of the items that pass through a component of one node.

mod event;
mod suggestions;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use clap::{Args, ValueEnum};
use net::{BodyError, Client, ClientOptions, HttpClientConfig, ResponseBody, stream_body};
use serde_json::Value;
use url::form_urlencoded::byte_serialize;

use super::client::{ClientArgs, NotFound, Output, decode, escape_json};
use super::table::printable;
use crate::cli::flags::go_duration;
use crate::cli::print_stderr;
use event::Event;

/// The size limit of one event, which is far above that of a log line or a span.
const MAX_EVENT_BYTES: usize = 64 << 20;
/// The minimum time between two notes about skipped items, so that they do not bury the items.
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

/// Print a live sample of the items that a component passes, changes or drops
#[derive(Args)]
#[command(after_help = "Only the items of the node at --server are shown. Notes go to standard error.")]
pub struct Tap {
    /// The component's ID, such as loki.process.default
    component: String,
    /// Show only items that contain this text in their line or labels
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Show only items with this outcome
    #[arg(long, value_enum, default_value_t = Outcome::All)]
    show: Outcome,
    /// Exit after this number of items
    #[arg(long, short = 'n', value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Exit after this time
    #[arg(long, value_name = "DURATION", value_parser = go_duration)]
    duration: Option<Duration>,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Outcome {
    /// All items
    All,
    /// Items that the component changes
    Changed,
    /// Items that the component drops
    Dropped,
}

impl Outcome {
    const fn as_str(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Changed => "changed",
            Self::Dropped => "dropped",
        }
    }
}

impl Tap {
    pub fn execute(self) -> Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(self.run())?;
        Ok(ExitCode::SUCCESS)
    }

    async fn run(&self) -> Result<()> {
        let connection = Client::new(&HttpClientConfig::default(), ClientOptions::default())?;
        let response = match self.client.open(&connection, &self.path()).await {
            Err(error) if error.is::<NotFound>() => {
                suggestions::ensure_component(&self.client, &self.component).await?;
                return Err(error);
            }
            result => result?,
        };
        print_stderr(format_args!(
            "Showing a sample of the items of {}. Press Ctrl-C to stop.",
            printable(&self.component)
        ));

        let mut printer = Printer::new(self);
        let printing = printer.print_all(response);
        let result = match self.duration {
            Some(duration) => tokio::time::timeout(duration, printing).await.unwrap_or(Ok(())),
            None => printing.await,
        };

        printer.note_skipped();
        if result.is_ok() && printer.printed == 0 {
            print_stderr("No item was seen. Wait for a whole scrape interval, or try another filter.");
        }
        result
    }

    fn path(&self) -> String {
        let filter: String = byte_serialize(self.filter.as_deref().unwrap_or_default().as_bytes()).collect();
        format!(
            "/api/v1/debug/{}?q={filter}&show={}&warnings=true",
            encode_id(&self.component),
            self.show.as_str()
        )
    }
}

/// Encodes the ID of a component or module as a part of a path.
fn encode_id(id: &str) -> String {
    byte_serialize(id.as_bytes()).collect::<String>().replace('+', "%20").replace("%2F", "/")
}

/// Prints the events of a stream, and notes about the items that it skips.
struct Printer<'a> {
    tap: &'a Tap,
    /// The start of an event whose end has not arrived.
    partial_line: Vec<u8>,
    printed: u64,
    /// The node's total. It arrives only with an item.
    skipped: u64,
    noted_skipped: u64,
    last_note: Option<Instant>,
}

impl<'a> Printer<'a> {
    const fn new(tap: &'a Tap) -> Self {
        Self { tap, partial_line: Vec::new(), printed: 0, skipped: 0, noted_skipped: 0, last_note: None }
    }

    fn has_reached_limit(&self) -> bool {
        self.tap.limit.is_some_and(|limit| self.printed >= limit)
    }

    /// Prints events up to the limit. Fails if the stream ends earlier.
    async fn print_all(&mut self, response: http::Response<ResponseBody>) -> Result<()> {
        let result = stream_body(response, usize::MAX, |data| {
            // If standard output blocks, the node skips items. If it is closed, the process exits silently.
            let pushed = self.push(data, |line| println!("{line}"));
            pushed.map_err(|error| BodyError::Rejected(format!("{error:#}")))?;

            // Only an error ends the reading.
            if self.has_reached_limit() { Err(BodyError::Rejected(String::new())) } else { Ok(()) }
        })
        .await;
        if self.has_reached_limit() {
            return Ok(());
        }

        result.context(
            "the stream broke off, because the node is unreachable or its credentials have changed",
        )?;
        bail!("the stream ended because the component or the node stopped, or live debugging was disabled")
    }

    /// Adds input, and passes each event that it completes to `print`.
    fn push(&mut self, data: &[u8], mut print: impl FnMut(String)) -> Result<()> {
        for part in data.split_inclusive(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(part);
            if self.partial_line.len() > MAX_EVENT_BYTES {
                bail!("an item is larger than {MAX_EVENT_BYTES} bytes");
            }
            if !part.ends_with(b"\n") || self.has_reached_limit() {
                continue;
            }

            let json: Value = serde_json::from_slice(&std::mem::take(&mut self.partial_line))
                .context("--server sent an unexpected response")?;
            if let Some(warning) = json["warning"].as_str() {
                print_stderr(format_args!("Warning: {}", printable(warning)));
                continue;
            }

            let event: Event = decode(&json)?;

            self.skipped = event.skipped;
            if self.last_note.is_none_or(|time| time.elapsed() >= NOTE_INTERVAL) {
                self.note_skipped();
            }

            self.printed += 1;
            print(match self.tap.client.output {
                Output::Table => event.line(),
                Output::Json => escape_json(json.to_string()),
            });
        }
        Ok(())
    }

    /// Reports the number of skipped items, if it has grown since the last note.
    fn note_skipped(&mut self) {
        if self.skipped <= self.noted_skipped {
            return;
        }

        // The node does not count the items that the filter excludes separately.
        let has_filter = self.tap.filter.is_some() || self.tap.show != Outcome::All;
        let cause = if has_filter { "the filter, the rate limit" } else { "the rate limit" };
        print_stderr(format_args!("Skipped so far because of {cause} or slow output: {}", self.skipped));

        self.noted_skipped = self.skipped;
        self.last_note = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        tap: Tap,
    }

    #[test]
    fn id_and_filter_are_encoded() {
        let tap = TestCli::parse_from(["tap", "a.b/c d?", "--filter=x&y", "--show=dropped"]).tap;

        assert_eq!(tap.path(), "/api/v1/debug/a.b/c%20d%3F?q=x%26y&show=dropped&warnings=true");
    }

    #[test]
    fn events_up_to_the_limit_are_printed_regardless_of_the_chunks() {
        let tap = TestCli::parse_from(["tap", "a", "--limit=2"]).tap;
        let event = |text: &str| format!("{{\"what\":\"sent\",\"sent\":[{{\"text\":\"{text}\"}}]}}\n");
        let stream = ["é", "b", "c"].map(event).concat();

        for size in 1..=stream.len() {
            let mut printer = Printer::new(&tap);
            let mut lines = Vec::new();
            for chunk in stream.as_bytes().chunks(size) {
                printer.push(chunk, |line| lines.push(line)).unwrap();
            }

            assert_eq!(lines, ["sent {} é", "sent {} b"], "{size}");
        }
    }

    #[test]
    fn notes_about_skipped_items_are_limited() {
        let tap = TestCli::parse_from(["tap", "a"]).tap;
        let mut printer = Printer::new(&tap);

        printer.push(b"{\"skipped\":0}\n{\"skipped\":5}\n{\"skipped\":9}\n", drop).unwrap();

        assert_eq!((printer.noted_skipped, printer.skipped), (5, 9));
    }
}
