//! The interface through which a caller adds its own pipelines and guarantees to a scenario.

use std::fmt::{Debug, Display};
use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde::Serialize;

use crate::local_cluster::Node;
use crate::receiver::Receiver;
use crate::report::Report;

/// An additional guarantee of a run, with the components that it needs. A value serves one run.
pub trait Check: Debug + Send + Sync {
    /// Returns the field of the JSON report that holds the result.
    fn name(&self) -> &'static str;

    /// Returns the blocks to append to the configuration of every node.
    fn configuration(&self) -> String {
        String::new()
    }

    /// Returns the receivers in those blocks to which the generated scrape component must also forward.
    fn scrape_receivers(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns a receiver that gets the scenario's receiver faults.
    fn receiver(&self) -> Option<&Receiver> {
        None
    }

    /// Called with the initial nodes when the scenario's clock starts.
    fn begin(&self, _nodes: &[Arc<Node>]) {}

    /// Called just before a node is killed.
    fn before_kill(&self) {}

    /// Waits for the data of the run's period, in Unix milliseconds. The nodes are still running.
    fn drain(&self, _period: Range<i64>) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns the result, after the nodes have stopped.
    fn result(&self, report: &Report) -> CheckResult;
}

/// The result of a [`Check`]. It serializes as the details from which it was created.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct CheckResult {
    #[serde(skip)]
    pub(crate) passed: bool,
    #[serde(skip)]
    pub(crate) text: String,
    json: serde_json::Value,
}

impl CheckResult {
    /// Creates a result whose details appear in both formats of the report.
    pub fn new(passed: bool, details: &(impl Display + Serialize)) -> Self {
        Self { passed, text: details.to_string(), json: serde_json::to_value(details).unwrap_or_default() }
    }
}
