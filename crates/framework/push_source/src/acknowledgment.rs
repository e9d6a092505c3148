//! Lets a source delay its response until the data of a request is on disk or delivered
//! (docs/development/design/delivery.md).

use std::time::Duration;

use model::Receipt;
use tokio::sync::watch;

/// How long a request without a timeout of its own waits. SDKs time out after 10 seconds.
pub const ACK_TIMEOUT: Duration = Duration::from_secs(4);

/// Why a request is not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unstored {
    /// The data is still in memory.
    #[error("timed out waiting for the data to be stored or delivered; retry the request")]
    TimedOut,
    /// A queue was full, or a component has stopped.
    #[error("the data could not be stored; retry the request")]
    Lost,
    /// A processor or a receiver has rejected the data.
    #[error("export failed: {}", .0.message)]
    Rejected(model::DropCause),
}

/// Which failures reach a sender.
#[derive(Clone, Copy, Debug)]
pub struct AckPolicy {
    /// Whether some queue had no capacity when the request was admitted for another. Its loss then fails no
    /// request, because one failing endpoint would stop the working ones.
    pub has_full_queue: bool,
    /// Whether the protocol can express the rejection of a processor or a receiver.
    pub reports_rejections: bool,
}

/// The result of a request whose data has been forwarded.
#[derive(Clone)]
pub struct Acknowledgment(watch::Receiver<Option<Result<(), Unstored>>>);

impl Acknowledgment {
    /// Returns the receipt for the data of a request, and its result.
    #[must_use]
    pub fn new(policy: AckPolicy) -> (Receipt, Self) {
        let (sender, result) = watch::channel(None);
        let receipt = Receipt::awaited(move |is_acknowledged, rejection| {
            let is_lost =
                !is_acknowledged || rejection.as_ref().is_some_and(|rejection| rejection.is_overflow);
            let rejection = rejection.filter(|rejection| policy.reports_rejections && !rejection.is_overflow);

            sender.send_replace(Some(match rejection {
                Some(rejection) => Err(Unstored::Rejected(rejection)),
                None if is_lost && !policy.has_full_queue => Err(Unstored::Lost),
                None => Ok(()),
            }));
        });

        (if policy.reports_rejections { receipt.reporting_rejections() } else { receipt }, Self(result))
    }

    /// Waits until the data is safe.
    ///
    /// # Errors
    /// Fails if it is lost or rejected, or after the `timeout`.
    pub async fn wait(&mut self, timeout: Duration) -> Result<(), Unstored> {
        match tokio::time::timeout(timeout, self.0.wait_for(Option::is_some)).await {
            Ok(result) => result.ok().and_then(|result| result.clone()).unwrap_or(Err(Unstored::Lost)),
            Err(_) => Err(Unstored::TimedOut),
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(*self.0.borrow(), Some(Err(_)))
    }
}

#[cfg(test)]
mod tests {
    use model::DropCause;

    use super::*;

    async fn result(policy: AckPolicy, rejection: Option<DropCause>, is_safe: bool) -> Result<(), Unstored> {
        let (receipt, mut acknowledgment) = Acknowledgment::new(policy);
        rejection.inspect(|rejection| receipt.reject(rejection));
        if is_safe {
            receipt.acknowledge()
        } else {
            drop(receipt)
        }
        acknowledgment.wait(ACK_TIMEOUT).await
    }

    #[tokio::test]
    async fn loss_fails_a_request_unless_it_was_admitted_despite_a_full_queue() {
        for has_full_queue in [false, true] {
            let policy = AckPolicy { has_full_queue, reports_rejections: true };
            let expected = if has_full_queue { Ok(()) } else { Err(Unstored::Lost) };

            assert_eq!(result(policy, None, true).await, Ok(()));
            assert_eq!(result(policy, None, false).await, expected);
            assert_eq!(result(policy, Some(DropCause::overflow("full")), true).await, expected);
        }
    }

    #[tokio::test]
    async fn rejection_reaches_only_a_protocol_that_reports_it() {
        let rejection = DropCause::new(400, "invalid");
        for (reports_rejections, expected) in
            [(true, Err(Unstored::Rejected(rejection.clone()))), (false, Ok(()))]
        {
            let policy = AckPolicy { has_full_queue: true, reports_rejections };
            assert_eq!(result(policy, Some(rejection.clone()), true).await, expected);
        }
    }
}
