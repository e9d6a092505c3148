//! `collector cluster`: inspects a cluster through any of its nodes.

mod array_reader;
mod cardinality;
pub(super) mod client;
mod delivery;
mod diagnosis;
mod explain;
mod explanation;
mod history;
mod nodes;
mod plan;
mod printout;
mod reason;
mod rotation;
mod simulate;
mod status;
pub(super) mod table;
mod tap;
mod target_list;
mod target_table;
mod targets;
mod watch;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Subcommand};

pub use cardinality::Cardinality;
pub use diagnosis::Explain;
pub use plan::Plan;
pub use status::Status;
pub use tap::Tap;

/// Inspect the nodes and targets of a cluster
#[derive(Args)]
pub struct Cluster {
    #[command(subcommand)]
    question: ClusterCommand,
}

#[derive(Subcommand)]
enum ClusterCommand {
    /// List the nodes and how many targets each scrapes
    Nodes(nodes::Nodes),
    /// List the targets and which node scrapes each
    Targets(targets::Targets),
    /// Show a target's health, origin and owner, why it was assigned there, and the next candidates
    Explain(explain::Explain),
    /// Show each node's unsent data and delivery errors
    Delivery(delivery::Delivery),
    /// List the problems, reloads and membership changes of the last day
    History(history::History),
    /// Show how targets would move if nodes were added or removed
    Simulate(simulate::Simulate),
}

impl Cluster {
    pub fn execute(self) -> Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        print!("{}", runtime.block_on(self.question.run())?);
        Ok(ExitCode::SUCCESS)
    }
}

impl ClusterCommand {
    async fn run(self) -> Result<String> {
        match self {
            Self::Nodes(nodes) => nodes.run().await,
            Self::Targets(targets) => targets.run().await,
            Self::Explain(explain) => explain.run().await,
            Self::Delivery(delivery) => delivery.run().await,
            Self::History(history) => history.run().await,
            Self::Simulate(simulate) => simulate.run().await,
        }
    }
}
