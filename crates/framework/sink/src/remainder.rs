//! Reports what a node that leaves its cluster has neither sent nor transferred.

use std::path::PathBuf;
use std::sync::Arc;

use delivery::DeadLetters;
use delivery::DrainResult;
use self_metrics::LossCause;

use crate::account::EndpointAccount;

const CONSEQUENCE: &str = "what is on disk is lost unless the node starts again with the same storage path";

/// What is known about the remaining rows.
#[derive(Clone, Copy)]
pub(crate) enum Amount {
    /// The endpoint is still stopping. It had this many rows at first.
    AtMost(u64),
    Final(DrainResult),
}

/// Logs the remainder of an endpoint when it is dropped, which also happens if the deadline aborts its task.
pub(crate) struct Remainder {
    pub name: String,
    pub url: String,
    pub dir: PathBuf,
    pub unit: &'static str,
    pub amount: Amount,
    pub dead_letters: Arc<DeadLetters>,
    pub account: EndpointAccount,
}

impl Remainder {
    /// Records that the endpoint has stopped.
    pub fn complete(&mut self, result: DrainResult) {
        self.amount = Amount::Final(result);
    }
}

impl Drop for Remainder {
    fn drop(&mut self) {
        let unit = self.unit;

        let dead_letters = self.dead_letters.items();
        let (lost, on_disk) = match self.amount {
            Amount::AtMost(rows) => (0, rows),
            Amount::Final(DrainResult { lost, on_disk }) => (lost, on_disk),
        };
        self.account.lose(LossCause::Stopped, lost);
        self.account.lose(LossCause::LeftBehind, on_disk + dead_letters);
        if dead_letters > 0 {
            tracing::error!(
                remote_name = self.name,
                url = %self.url,
                dead_letters,
                unit,
                dir = %self.dir.display(),
                "stopped before all dead letters were transferred to other nodes; {CONSEQUENCE}"
            );
        }

        match self.amount {
            Amount::AtMost(0) | Amount::Final(DrainResult { lost: 0, on_disk: 0 }) => {}
            Amount::AtMost(rows) => tracing::error!(
                remote_name = self.name,
                url = %self.url,
                remaining_at_most = rows,
                dir = %self.dir.display(),
                "aborted before all {unit} were sent or transferred to other nodes; {CONSEQUENCE}"
            ),
            Amount::Final(DrainResult { lost, on_disk }) => tracing::error!(
                remote_name = self.name,
                url = %self.url,
                lost,
                on_disk,
                dir = %self.dir.display(),
                "stopped before all {unit} were sent or transferred to other nodes; {CONSEQUENCE}"
            ),
        }
    }
}
