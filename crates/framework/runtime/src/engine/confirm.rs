//! Waits until the components have applied the arguments of a reload, so that the reload reports their
//! errors.

use std::collections::BTreeMap;
use std::time::Duration;

use component::ClassifiedError;
use syntax::Diagnostic;
use tokio::time::{Instant, timeout_at};

use super::Engine;
use crate::failure::{FailedStep, Failure};

/// How long a reload waits for components to apply their arguments.
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
/// How many references a change is followed through. Exports that change constantly must not delay a reload
/// until the timeout.
const MAX_DEPTH: usize = 8;

impl Engine {
    /// Returns the failures of the components that did not apply their newest arguments by `deadline`.
    ///
    /// An update can change exports, and with them the arguments of other components, such as the certificate
    /// that a `local.file` provides. Errors of those components count as well.
    pub(super) async fn confirm(&mut self, deadline: Instant) -> Vec<Failure> {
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
        rejections.extend(evaluations.into_values().flatten());
        rejections
    }

    /// Waits for all pending updates. Returns those that have failed.
    async fn rejections(&self, deadline: Instant) -> Vec<Failure> {
        let mut rejections = Vec::new();
        for node in self.graph.nodes() {
            let Some(control) = node.live.control() else { continue };
            // A source that has yet to start has the arguments of its build, or gets newer ones when it starts.
            if node.live.task().is_none() {
                continue;
            }
            let (step, reason) = match timeout_at(deadline, control.applied()).await {
                Ok(Ok(())) => continue,
                Ok(Err(reason)) => (FailedStep::Update, reason),
                Err(_) => (
                    FailedStep::Confirmation,
                    ClassifiedError::from(format!(
                        "the component is busy and has not applied its arguments within {CONFIRM_TIMEOUT:?}; \
                     reload again to check the result"
                    )),
                ),
            };

            let cause = reason.context(format_args!("Failed to update component {}", node.id));
            let reason = cause.message.clone();
            let findings = Diagnostic::caused_by(node.block.file(), node.block.header_span(), cause).into();
            rejections.push(Failure { node: node.clone(), step, reason, findings });
        }
        rejections
    }
}
