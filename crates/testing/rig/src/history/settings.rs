//! The settings of a run on which the allowed losses depend.

/// The size of a run and the timing of its nodes. The default has the collector's default timing.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The number of targets that discovery lists at any time.
    pub targets: usize,
    /// The series that all scrapes of a target have, including `up` and the other report series.
    pub samples_per_scrape: usize,
    /// Whether each scrape also has a sample of [`loadtest::targets::CHANGING_SEQ`].
    pub has_changing_series: bool,
    /// The longest time until a node applies a change of the targets.
    pub discovery_ms: i64,
    /// The writer's `batch_send_deadline`.
    pub batch_deadline_ms: i64,
    /// The writer's `max_backoff`.
    pub max_backoff_ms: i64,
    /// The nodes' `--cluster.backlog-wait`.
    pub backlog_wait_ms: i64,
    /// The nodes' `--cluster.forget-after`.
    pub forget_after_ms: i64,
    /// The additional time to detect a killed node whose address does not refuse connections.
    pub detection_ms: i64,
    /// The time that the nodes may need to deliver the backlog of an outage.
    pub replay_ms: i64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            targets: 1,
            samples_per_scrape: 1,
            has_changing_series: false,
            discovery_ms: 60_000,
            batch_deadline_ms: 5_000,
            max_backoff_ms: 5_000,
            backlog_wait_ms: 30_000,
            forget_after_ms: 3_600_000,
            detection_ms: 0,
            replay_ms: 0,
        }
    }
}
