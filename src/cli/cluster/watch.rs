//! `--watch`: repeats a query and redraws the terminal.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;

use crate::cli::flags::go_duration;

const SHORTEST: Duration = Duration::from_millis(100);

#[derive(Args)]
pub(super) struct Watch {
    /// Refresh the output every 2s, or at the given interval, until Ctrl-C
    #[arg(long, value_name = "DURATION", value_parser = go_duration, num_args = 0..=1, default_missing_value = "2s", require_equals = true)]
    watch: Option<Duration>,
}

impl Watch {
    /// Returns the output of one query. With `--watch`, prints it repeatedly and does not return.
    pub(super) async fn answers(&self, ask: impl AsyncFn() -> Result<String>) -> Result<String> {
        let Some(every) = self.watch else { return ask().await };
        if every < SHORTEST {
            bail!("--watch={every:?} is too short; the interval must be at least {SHORTEST:?}");
        }
        loop {
            let text = ask().await.unwrap_or_else(|error| format!("Error: {error:#}\n"));
            // Clears the terminal, as watch(1) does.
            print!("\x1b[H\x1b[2J{text}");
            tokio::time::sleep(every).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        watch: Watch,
        word: Option<String>,
    }

    #[tokio::test]
    async fn interval_is_optional_and_has_a_minimum() {
        let every = |flag: &str| Line::parse_from(["x", flag, "word"]).watch;
        assert_eq!(
            every("--watch").watch,
            Some(Duration::from_secs(2)),
            "--watch must not consume the positional argument"
        );
        assert_eq!(every("--watch=5s").watch, Some(Duration::from_secs(5)));
        let error = every("--watch=1ms").answers(async || Ok(String::new())).await.unwrap_err();
        assert!(error.to_string().contains("at least 100ms"), "{error}");
    }
}
