//! The capacity of a queue, and how the capacities of parallel queues combine.

/// The capacity state of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Capacity {
    /// The queue accepts more data.
    #[error("capacity is available")]
    Available,
    /// The queue would drop and count further data. This does not block other queues.
    #[error("a downstream queue is full")]
    Full,
    /// The queue blocks all sources.
    #[error("a downstream queue is closed or is applying backpressure")]
    Blocked,
    /// The component that would queue the data has failed or was never started. Like [`Capacity::Full`], this
    /// does not block other queues.
    #[error("a downstream component is not running; its health message has the cause")]
    NotRunning,
}

impl Capacity {
    /// Combines the states of parallel queues: blocked if any is blocked, and else available if any is.
    pub fn combine_all(capacities: impl IntoIterator<Item = Self>) -> Self {
        capacities.into_iter().reduce(Self::combine).unwrap_or(Self::Available)
    }

    pub(super) fn combine(self, other: Self) -> Self {
        match (self, other) {
            (Self::Blocked, _) | (_, Self::Blocked) => Self::Blocked,
            (Self::Available, _) | (_, Self::Available) => Self::Available,
            (Self::Full, Self::Full) => Self::Full,
            (Self::NotRunning, _) | (_, Self::NotRunning) => Self::NotRunning,
        }
    }
}
