//! `collector compare`: reports how the telemetry of Alloy and the collector differs.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::{Args, ValueEnum};
use compare::{Ignore, Programs, Report, Session};
use syntax::go_duration;

use super::print_stderr;
use crate::shutdown::Signals;

const EXAMPLES: &str = "\
Examples:
  collector compare --alloy /usr/bin/alloy config.alloy   start both programs and compare their output
  collector compare --duration 10m --warm-up 1m           receive from two agents that you run

The exit code is 1 if the output differs. Ctrl-C skips to the next phase.";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Compare {
    /// Start this Alloy executable and the collector on the configuration, with their writers redirected
    #[arg(long, value_name = "PATH", requires = "config")]
    alloy: Option<PathBuf>,
    /// Configuration file, or directory of *.alloy files
    #[arg(value_name = "FILE|DIR", requires = "alloy")]
    config: Option<PathBuf>,
    /// Without --alloy: the address that receives from Alloy
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:12401", conflicts_with = "alloy")]
    listen_alloy: SocketAddr,
    /// Without --alloy: the address that receives from the collector
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:12402", conflicts_with = "alloy")]
    listen_collector: SocketAddr,
    /// Log lines and spans that arrive within this initial period need no counterpart
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = go_duration)]
    warm_up: Duration,
    /// How long to observe; it should exceed the longest scrape interval
    #[arg(long, value_name = "DURATION", default_value = "80s", value_parser = go_duration)]
    duration: Duration,
    /// How long to wait afterwards for the counterparts of the last data
    #[arg(long, value_name = "DURATION", default_value = "70s", value_parser = go_duration)]
    settle: Duration,
    /// Ignore metrics, spans and log lines whose whole name or text matches; can be repeated
    #[arg(long, value_name = "REGEX")]
    ignore: Vec<String>,
    /// Ignore a field as the report names it, such as `labels[instance]` or `help`; can be repeated
    #[arg(long, value_name = "FIELD")]
    ignore_field: Vec<String>,
    /// The number of examples for each difference
    #[arg(long, value_name = "N", default_value_t = 3)]
    examples: usize,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
}

#[derive(Clone, Copy, ValueEnum)]
enum Output {
    /// A table of totals, and examples of each difference
    Text,
    /// The same report as a JSON object
    Json,
}

impl Compare {
    pub fn execute(self) -> Result<ExitCode> {
        let report = tokio::runtime::Runtime::new()?.block_on(self.observe())?;
        match self.output {
            Output::Text => print!("{report}"),
            Output::Json => println!("{}", serde_json::to_string_pretty(&report)?),
        }
        Ok(if report.equal { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    async fn observe(&self) -> Result<Report> {
        // The agents have their own process groups, so this process must outlive a signal to stop them.
        let mut signals = Signals::listen()?;
        let session = tokio::select! {
            session = self.start() => session?,
            _ = signals.next() => bail!("interrupted before the agents were ready"),
        };
        session.notes.iter().for_each(print_stderr);
        let mut wait = async |activity: &str, duration: Duration| {
            print_stderr(format_args!("{activity} for {}", syntax::format_duration(duration)));
            tokio::select! {
                error = session.failure() => Err(error),
                () = tokio::time::sleep(duration) => Ok(()),
                _ = signals.next() => Ok(()),
            }
        };
        let start = if self.warm_up.is_zero() {
            Default::default()
        } else {
            wait("Warming up", self.warm_up).await?;
            session.snapshot()
        };
        wait("Observing", self.duration).await?;
        let end = session.snapshot();
        wait("Waiting for late data", self.settle).await?;
        session.finish(&start, end, self.examples).await
    }

    async fn start(&self) -> Result<Session> {
        let names = self.ignore.iter().map(|name| Ignore::new(None, Some(name), None));
        let fields = self.ignore_field.iter().map(|field| Ignore::field(field));
        let ignore: Vec<_> = names.chain(fields).collect::<Result<_, _>>().context("invalid --ignore")?;
        let (Some(alloy), Some(config)) = (self.alloy.clone(), self.config.clone()) else {
            return Session::listen([self.listen_alloy, self.listen_collector], &ignore).await;
        };
        // Only a valid configuration consists of known components, whose effects on other systems are known.
        let source = runtime::Source::read(&config)?;
        let stability = syntax::Stability::Experimental;
        let findings = runtime::validate(&source, crate::registry::families(), stability, super::VERSION);
        if !findings.diagnostics.is_empty() {
            print_stderr(findings.render(super::use_color()));
        }
        if findings.diagnostics.has_errors() {
            bail!("the collector cannot load {}", config.display());
        }
        Session::start(&Programs { alloy, collector: std::env::current_exe()?, config }, &ignore).await
    }
}
