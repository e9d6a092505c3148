//! `collector usage`: derives rules from the queries that use the metrics, and checks them against those.

mod servers;
mod sources;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Error, Result, ensure};
use clap::{Args, Subcommand};
use serde_json::json;
use usage::{Inventory, Plan, Request, Savings};

use super::cluster::client::ClientArgs;
use sources::SourceArgs;

const DAY: Duration = Duration::from_secs(86_400);
/// A shorter log misses monthly reports.
const MIN_LOGGED_DAYS: u64 = 30;

/// Derive drop and aggregation rules from dashboards, rules and query logs
#[derive(Args)]
pub struct Usage {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the rules that keep the result of every query, with their savings
    Recommend(Recommend),
    /// Fail if a query needs something that the rules remove
    Check(Check),
}

#[derive(Args)]
struct Recommend {
    #[command(flatten)]
    sources: SourceArgs,
    /// The ID of the prometheus.remote_write whose series are reduced, if there are several
    #[arg(long, value_name = "ID")]
    component: Option<String>,
    /// The printed rules that are in effect; they are kept as far as the queries allow
    #[arg(long, value_name = "FILE")]
    previous: Option<PathBuf>,
    /// Also aggregate away the labels that no query needs
    #[arg(long)]
    aggregate: bool,
    /// How long to record pushed series, if there are any
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = clap::value_parser!(u64).range(..=300))]
    observe: u64,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Args)]
struct Check {
    /// The file that `collector usage recommend` has printed
    file: PathBuf,
    #[command(flatten)]
    sources: SourceArgs,
}

impl Usage {
    pub fn execute(self) -> Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;

        match self.command {
            Command::Recommend(recommend) => runtime.block_on(recommend.run()),
            Command::Check(check) => runtime.block_on(check.run()),
        }
    }
}

impl Recommend {
    async fn run(self) -> Result<ExitCode> {
        let sources = self.sources.read().await?;
        let logged_days = sources.logged_period().as_secs() / DAY.as_secs();
        let usage = self.sources.analyze(sources)?;

        let inventory = self
            .observe(&Plan::inventory_request(&usage, self.component.as_deref().unwrap_or_default()))
            .await?;
        ensure!(
            !inventory.metrics.is_empty(),
            "{} has received no series; retry after a scrape interval",
            inventory.component
        );

        let mut plan = Plan::new(&usage, &inventory);
        if self.aggregate {
            plan.aggregate(&usage, &inventory);
        }
        plan.measure(&self.inventory(&plan.measurement_request()).await?);

        if let Some(path) = &self.previous {
            plan.keep_previous(&usage, &path.to_string_lossy(), &sources::read_text(path)?)
                .map_err(Error::msg)?;
        } else if self
            .client
            .get::<serde_json::Value>("/api/v0/web/components/prometheus.relabel.usage")
            .await
            .is_ok()
        {
            eprintln!(
                "Warning: prometheus.relabel.usage is running, and the output lacks its rules; pass --previous."
            );
        }

        plan.choose_delay();
        let rules = plan.render();
        let report = json!({
            "queries": usage.queries, "loggedDays": logged_days, "unparsed": usage.unparsed, "broad": usage.broad,
            "plan": plan, "rules": rules,
        });
        print!("{}", self.client.format_output(&report, |_| rules)?);

        summarize(&plan, logged_days);
        for (name, reason) in &plan.delay_conflicts {
            eprintln!("Warning: {} is not aggregated: {reason}.", name.escape_debug());
        }
        if let Some(first) = plan.untyped_metrics.first() {
            eprintln!(
                "Warning: {} metrics, such as {}, are not aggregated because their types are unknown; set \
                 honor_metadata = true in prometheus.scrape to use their # TYPE lines.",
                plan.untyped_metrics.len(),
                first.escape_debug()
            );
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the inventory, once pushed series have been recorded for long enough.
    async fn observe(&self, request: &Request) -> Result<Inventory> {
        let inventory = self.inventory(request).await?;
        let remaining =
            inventory.pushes_observed_seconds.map_or(0, |observed| self.observe.saturating_sub(observed));
        if remaining == 0 {
            return Ok(inventory);
        }

        eprintln!("Recording pushed series for {remaining} s");
        tokio::time::sleep(Duration::from_secs(remaining)).await;
        self.inventory(request).await
    }

    async fn inventory(&self, request: &Request) -> Result<Inventory> {
        #[derive(serde::Deserialize)]
        struct Response {
            data: Inventory,
        }

        let body = serde_json::to_vec(request)?;
        let response: Response = self
            .client
            .send(http::Method::POST, "/api/v1/cluster/inventory", body.into(), servers::TIMEOUT)
            .await?;
        Ok(response.data)
    }
}

fn summarize(plan: &Plan, logged_days: u64) {
    let Savings { series, by_metric, by_value, by_aggregation } = plan.savings;
    let saved = by_metric + by_value + by_aggregation;
    eprintln!(
        "The rules save {saved} of {series} series ({}%): {by_metric} of unused metrics, {by_value} with unused \
         label values and {by_aggregation} by aggregation.",
        100 * saved / series.max(1)
    );

    if logged_days < MIN_LOGGED_DAYS {
        eprintln!(
            "Warning: query logs cover {logged_days} days. Queries that were not read are not protected, and \
             dropped data cannot be recovered; pass --query-log with at least {MIN_LOGGED_DAYS} days."
        );
    }
    if let Some(delay) = &plan.delay {
        eprintln!(
            "Warning: aggregates lag by up to {delay} plus a scrape interval. Separate collectors or clusters that \
             write them to one database need distinct external_labels."
        );
    }
}

impl Check {
    async fn run(self) -> Result<ExitCode> {
        let rules = sources::read_text(&self.file)?;
        let usage = self.sources.analyze(self.sources.read().await?)?;
        let file_name = self.file.to_string_lossy();
        let findings = usage::check(&usage, &file_name, &rules).map_err(Error::msg)?;

        if usage::may_lose_slow_scrapes(&file_name, &rules).map_err(Error::msg)? {
            eprintln!(
                "Warning: prometheus.aggregate in {file_name} has no delay, so it can lose scrapes that take \
                 more than 10s; set delay to the longest scrape_timeout plus 5s."
            );
        }

        findings.iter().for_each(|finding| println!("{finding}"));
        ensure!(findings.is_empty(), "the rules remove data that is in use; edit {}", self.file.display());

        println!("The rules keep the results of all {} distinct queries.", usage.queries);
        Ok(ExitCode::SUCCESS)
    }
}
