//! The causes for which items are lost, with their remedies.

use serde::{Deserialize, Serialize};

/// Why items were lost although no rule of the user removes them.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LossCause {
    /// The backend rejected them, and a replay would not help.
    Rejected,
    /// The backend rejected them as out of order, repeated or too old.
    OutOfOrder,
    /// They were in a request of which the backend stored an unknown part.
    Unconfirmed,
    /// The backend failed until the configured limit on retries.
    RetryLimit,
    /// A queue in memory had no capacity, and their source cannot wait.
    QueueFull,
    /// They were the oldest data in a full disk queue.
    DiskFull,
    /// They could not be read back from disk.
    Corrupt,
    /// They were dead letters that exceeded a limit of their queue.
    DeadLettersDeleted,
    /// Their component or endpoint was not running.
    Stopped,
    /// They stayed on the disk of a node that has left its cluster.
    LeftBehind,
    /// Their source deleted them before they were read.
    Unread,
    /// The memory limit left no capacity for them.
    Memory,
    /// They exceeded a limit on series, groups or rates.
    Limit,
    /// A sampler dropped their trace before `decision_wait` had passed.
    DecidedEarly,
    /// They are malformed or too large.
    Invalid,
    /// Their series has a sample with the same or a later time, or their time is implausible.
    Timestamp,
    /// The next component or the protocol cannot represent them.
    Unsupported,
    /// A statement failed for them, or their processing timed out.
    Processing,
    /// A cause that only a later version knows.
    #[serde(other)]
    Other,
}

impl LossCause {
    /// All causes that this version records.
    pub const ALL: [Self; 18] = [
        Self::Rejected,
        Self::OutOfOrder,
        Self::Unconfirmed,
        Self::RetryLimit,
        Self::QueueFull,
        Self::DiskFull,
        Self::Corrupt,
        Self::DeadLettersDeleted,
        Self::Stopped,
        Self::LeftBehind,
        Self::Unread,
        Self::Memory,
        Self::Limit,
        Self::DecidedEarly,
        Self::Invalid,
        Self::Timestamp,
        Self::Unsupported,
        Self::Processing,
    ];

    /// Whether the backend may have the items, or may still get them.
    #[must_use]
    pub const fn is_uncertain(self) -> bool {
        matches!(self, Self::Unconfirmed | Self::LeftBehind)
    }

    /// Returns the name in metrics and in the API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.texts()[0]
    }

    /// Returns the cause as a clause that can follow "because".
    #[must_use]
    pub const fn description(self) -> &'static str {
        self.texts()[1]
    }

    /// Returns what the user can do.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        self.texts()[2]
    }

    const fn texts(self) -> [&'static str; 3] {
        match self {
            Self::Rejected => {
                ["rejected", "the backend rejected them", "Fix the cause that the backend names."]
            }
            Self::OutOfOrder => [
                "out_of_order",
                "the backend rejected their timestamps",
                "A crash or an outage delays some data, so let the backend accept older data, as with \
                 out_of_order_time_window. If this continues, remove duplicate writers and check the clocks.",
            ],
            Self::Unconfirmed => [
                "unconfirmed",
                "the backend rejected an unknown part of their requests",
                "Fix the cause that the backend names. It has probably stored most of these items.",
            ],
            Self::RetryLimit => [
                "retry_limit",
                "the backend failed until the retry limit",
                "Repair the backend, and raise or remove the endpoint's limit on retries.",
            ],
            Self::QueueFull => [
                "queue_full",
                "a queue was full",
                "Restore delivery, and check that the storage path is writable and has free space.",
            ],
            Self::DiskFull => [
                "disk_full",
                "the disk queue was full",
                "Restore delivery. To outlast a longer outage, enlarge the volume or raise --storage.limit.",
            ],
            Self::Corrupt => [
                "corrupt",
                "the disk queue is damaged",
                "Check the disk, and that no other program changes the storage path.",
            ],
            Self::DeadLettersDeleted => [
                "dead_letters_deleted",
                "the dead-letter queue could not keep them",
                "Fix the cause of the rejections, and replay dead letters before they reach their limits.",
            ],
            Self::Stopped => [
                "stopped",
                "their next component or endpoint was not running",
                "Check the log for a component that failed or stopped, and that each writer has an endpoint.",
            ],
            Self::LeftBehind => [
                "left_behind",
                "a node left before it had sent or transferred them",
                "Start the node again with its storage, which sends them. Extend the grace period.",
            ],
            Self::Unread => [
                "unread",
                "their source deleted them before they were read",
                "Raise the retention of the source, or remove what delays the pipeline.",
            ],
            Self::Memory => [
                "memory",
                "there was not enough memory",
                "Raise the memory limit, add nodes to the cluster, or reduce the load.",
            ],
            Self::Limit => [
                "limit",
                "they exceeded a limit of the component",
                "Raise that limit, or reduce the series or the rate at their source.",
            ],
            Self::DecidedEarly => [
                "decided_early",
                "the sampler was full and decided their traces before decision_wait",
                "Raise num_traces and the memory limit, add nodes, or lower decision_wait.",
            ],
            Self::Invalid => [
                "invalid",
                "they are malformed or too large",
                "Correct the sender or the target. The component's log names an example.",
            ],
            Self::Timestamp => [
                "timestamp",
                "their timestamps are repeated, out of order or implausible",
                "Give each series one source and distinct labels, and check the clock of that source.",
            ],
            Self::Unsupported => [
                "unsupported",
                "the backend does not support their type",
                "Send them to another backend, or drop them with a rule.",
            ],
            Self::Processing => [
                "processing",
                "their processing failed or timed out",
                "Correct the statement or the setting that the component's log names.",
            ],
            Self::Other => ["other", "of an unknown cause", "Check the component's log."],
        }
    }
}
