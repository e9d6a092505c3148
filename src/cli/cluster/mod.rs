//! `collector cluster`: what a cluster looks like, asked of any of its nodes.

mod ask;
mod delivery;
mod explain;
mod nodes;
mod reason;
mod simulate;
pub(super) mod table;
mod targets;
mod watch;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Subcommand};

/// Ask a cluster who is in it and who scrapes what
#[derive(Args)]
pub struct Cluster {
    #[command(subcommand)]
    question: Question,
}

#[derive(Subcommand)]
enum Question {
    /// The nodes, and how many targets each scrapes
    Nodes(nodes::Nodes),
    /// The targets, and which node scrapes each
    Targets(targets::Targets),
    /// Everything about a target: how it does, where it comes from, who scrapes it, why, and who would be
    /// next
    Explain(explain::Explain),
    /// What each node still has to send, and why it does not get on
    Delivery(delivery::Delivery),
    /// Where targets would go if nodes came or went
    Simulate(simulate::Simulate),
}

impl Cluster {
    pub fn execute(self) -> Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        print!("{}", runtime.block_on(self.question.answer())?);
        Ok(ExitCode::SUCCESS)
    }
}

impl Question {
    async fn answer(self) -> Result<String> {
        match self {
            Self::Nodes(nodes) => nodes.answer().await,
            Self::Targets(targets) => targets.answer().await,
            Self::Explain(explain) => explain.answer().await,
            Self::Delivery(delivery) => delivery.answer().await,
            Self::Simulate(simulate) => simulate.answer().await,
        }
    }
}
