//! `--watch`: repeats a query and redraws the terminal.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;

use crate::cli::flags::go_duration;

const MIN_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Args, Default)]
pub(super) struct Watch {
    /// Refresh the output every 2s, or at the given interval, until Ctrl-C
    #[arg(long, value_name = "DURATION", value_parser = go_duration, num_args = 0..=1, default_missing_value = "2s", require_equals = true)]
    watch: Option<Duration>,
    #[arg(skip)]
    is_redraw_due: AtomicBool,
}

impl Watch {
    /// Returns what must precede the next output.
    pub(super) fn take_prefix(&self) -> &'static str {
        // Clears the terminal, as watch(1) does.
        if self.is_redraw_due.swap(false, Relaxed) { "\x1b[H\x1b[2J" } else { "" }
    }

    /// Returns the output of one query. With `--watch`, prints it repeatedly and does not return.
    pub(super) async fn run(&self, query: impl AsyncFn() -> Result<String>) -> Result<String> {
        let Some(interval) = self.watch else { return query().await };
        if interval < MIN_INTERVAL {
            bail!("--watch={interval:?} is too short; the interval must be at least {MIN_INTERVAL:?}");
        }
        loop {
            self.is_redraw_due.store(true, Relaxed);
            let text = query().await.unwrap_or_else(|error| format!("Error: {error:#}\n"));
            print!("{}{text}", self.take_prefix());
            tokio::time::sleep(interval).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        watch: Watch,
        word: Option<String>,
    }

    #[tokio::test]
    async fn interval_is_optional_and_has_a_minimum() {
        let interval = |flag: &str| TestCli::parse_from(["x", flag, "word"]).watch;
        assert_eq!(
            interval("--watch").watch,
            Some(Duration::from_secs(2)),
            "--watch must not consume the positional argument"
        );
        assert_eq!(interval("--watch=5s").watch, Some(Duration::from_secs(5)));
        let error = interval("--watch=1ms").run(async || Ok(String::new())).await.unwrap_err();
        assert!(error.to_string().contains("at least 100ms"), "{error}");
    }
}
