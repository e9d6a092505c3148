//! Waits until the components have applied the arguments of a reload, so that the reload reports their
//! errors.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{ClassifiedError, SourceStatus};
use syntax::{Diagnostic, Diagnostics};
use tokio::time::{Instant, timeout_at};

use super::{Engine, imports};

/// How long a reload waits for components to apply their arguments.
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
/// How many references a change is followed through. Exports that change constantly must not delay a reload
/// until the timeout.
const MAX_DEPTH: usize = 8;

impl Engine {
    /// Returns the errors of the components that did not apply their newest arguments by `deadline`.
    ///
    /// An update can change exports, and with them the arguments of other components, such as the certificate
    /// that a `local.file` provides. Errors of those components count as well.
    pub(super) async fn confirm(&mut self, deadline: Instant) -> Diagnostics {
        let mut evaluations = BTreeMap::new();
        let mut rejections = self.rejections(deadline).await;
        for _ in 0..MAX_DEPTH {
            self.take_changes();
            if self.propagation.is_idle() || Instant::now() >= deadline {
                break;
            }
            self.dispatch();
            while let Ok(Some(evaluation)) = timeout_at(deadline, self.propagation.next()).await {
                evaluations.extend(self.finish(evaluation));
                self.dispatch();
            }
            rejections = self.rejections(deadline).await;
        }
        let mut errors = Diagnostics::new();
        for (index, reason) in rejections {
            let node = &self.graph.nodes()[index];
            let cause = reason.context(format_args!("Failed to update component {}", node.id));
            if let Some(import) = node.module.origin.as_ref().and_then(|origin| self.graph.get(origin)) {
                imports::report_status(import, SourceStatus::Rejected(cause.message.clone()));
            }
            errors.push(Diagnostic::caused_by(node.block.file(), node.block.header_span(), cause));
        }
        for findings in evaluations.into_values() {
            let (evaluation_errors, _warnings) = Diagnostics::split(findings);
            errors.extend(evaluation_errors);
        }
        errors
    }

    /// Waits for all pending updates. Returns the position of each node whose update failed, and the reason.
    async fn rejections(&self, deadline: Instant) -> Vec<(usize, ClassifiedError)> {
        let mut rejections = Vec::new();
        for (index, node) in self.graph.nodes().iter().enumerate() {
            let Some(control) = node.live.control() else { continue };
            let applied = timeout_at(deadline, control.applied()).await.unwrap_or_else(|_| {
                Err(format!(
                    "the component is busy and has not applied its arguments within {CONFIRM_TIMEOUT:?}; \
                     reload again to check the result"
                )
                .into())
            });
            if let Err(reason) = applied {
                rejections.push((index, reason));
            }
        }
        rejections
    }
}
