//! The small state machines that a queue consists of.

/// Whether the queue accepts payloads and starts requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Intake {
    Open,
    /// New payloads are rejected, and the rest is due.
    Closed,
    /// Like `Closed`, and the rest includes data that was held. Other nodes may still have older data.
    Overtaking,
    /// No further request starts either.
    Halted,
}

/// How a batch has reached the front.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// Directly from its source.
    Live,
    /// From the disk, the back or another node.
    Backlog,
}

/// The result of the latest request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReceiverState {
    Working,
    /// The response is overdue.
    Slow,
    Failing,
    /// Like `Failing`, and the front has no other data to compare the request with.
    FailingAlone,
}

/// Whether batches can leave memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disk {
    /// None is configured, or it has become unusable for good.
    Absent,
    Working,
    /// Its operations fail, and are retried.
    Failing,
}

/// The records on disk that are not in memory. A greater value implies that there may be more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DiskBacklog {
    Drained,
    /// There are such records. Under [`super::SendOrder::Strict`] they enter the front before any other
    /// batch.
    Unread,
    /// An earlier process may have left records of any source, and they are not in the index yet.
    Unindexed,
}

impl DiskBacklog {
    pub fn has_records(self) -> bool {
        self != Self::Drained
    }
}

/// What the spool task is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpoolState {
    /// It runs, or sleeps until the next write is due.
    Active,
    /// It sleeps without a write deadline, so a new batch must wake it.
    Sleeping,
    /// A write is in progress, during which batches must not leave the back.
    Writing,
}

/// The phase of the spool task.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Running,
    /// The queue has stopped. All data is due for writing, and nothing is read.
    Final,
}

/// The newest data of a held source that may be sent. A greater value allows more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// No data.
    Nothing,
    /// Data up to and including this time, in milliseconds since the epoch.
    UpTo(i64),
    /// All data.
    All,
}

impl Release {
    /// Returns whether data with this time may be sent.
    pub(super) fn allows(self, time: i64) -> bool {
        self >= Self::UpTo(time)
    }
}
