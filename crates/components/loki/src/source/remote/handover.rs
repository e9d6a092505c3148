//! Passes the position of a log to its next owner, which reads every line again that is not durable by then.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Handover, StartEvent};
use model::flow::Downstream as _;
use tail::Ledger;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::{Cursor, FollowerContext};

/// How long a log that is no longer discovered may read its last lines.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(1);
/// When stages that still hold lines are flushed. A flush also ends the incomplete records of other logs, so
/// the default `max_wait_time` of `stage.multiline` passes first.
const FLUSH_DELAY: Duration = Duration::from_millis(3500);
/// The longest wait for lines to become durable. A leaving node has a third of its grace period for all
/// handovers.
pub(super) const HANDOVER_ACK_TIMEOUT: Duration = Duration::from_secs(6);

/// Completes `handover` once the lines of the follower's `task` are durable.
pub(super) async fn hand_over(
    handover: Handover,
    task: Option<JoinHandle<()>>,
    ledger: Arc<Ledger<Cursor>>,
    shared: Arc<FollowerContext>,
) {
    let started = Instant::now();

    if let Some(mut task) = task
        && timeout(LAST_LINES_TIMEOUT, &mut task).await.is_err()
    {
        task.abort();
        let _ = task.await; // it was aborted
    }

    wait_for_acks(&ledger, started + FLUSH_DELAY).await;
    if !ledger.is_acknowledged() {
        shared.outputs().flush_all(());
        wait_for_acks(&ledger, started + HANDOVER_ACK_TIMEOUT).await;
    }

    handover.with_state(ledger.acknowledged().encode().into());
}

/// Returns the position that the previous owner has handed over. Without one, the stored position applies,
/// or the log is read from its start: how long a node has owned a log does not show how much it has read.
pub(super) fn received_cursor(start: &StartEvent) -> Option<Cursor> {
    Cursor::parse(std::str::from_utf8(start.state.as_ref()?).ok()?)
}

/// Waits until all forwarded lines are durable, or until the deadline.
pub(super) async fn wait_for_acks(ledger: &Ledger<Cursor>, deadline: Instant) {
    while !ledger.is_acknowledged() && Instant::now() < deadline {
        sleep(Duration::from_millis(10)).await;
    }
}
