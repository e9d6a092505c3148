//! `loki.source.windowsevent`: a no-op, as in Alloy on Linux, so that one configuration works for both
//! Windows and Linux hosts.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{Unsupported, UnsupportedReason};
use syntax::Block;

use crate::LogsReceiver;

const ALTERNATIVE: &str = "the collector does not read the Windows event log; run Alloy or Fluent Bit on \
                           Windows hosts and push to loki.source.api";

/// Not implemented. In Alloy, reads the Windows event log. This component does nothing, even on Windows.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Required, but has no effect.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Has no effect.
    pub locale: i64,
    /// Has no effect.
    pub eventlog_name: String,
    /// Has no effect.
    #[syntax(default = "*")]
    pub xpath_query: String,
    /// Has no effect.
    pub bookmark_path: String,
    /// Has no effect.
    pub legacy_bookmark_path: String,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(3))]
    pub poll_interval: Duration,
    /// Has no effect.
    pub exclude_event_data: bool,
    /// Has no effect.
    pub exclude_user_data: bool,
    /// Has no effect.
    pub exclude_event_message: bool,
    /// Has no effect.
    pub use_incoming_timestamp: bool,
    /// Has no effect.
    pub labels: BTreeMap<String, String>,
}

/// The component's state.
pub struct WindowsEvent;

impl Unsupported for WindowsEvent {
    const NAME: &'static str = "loki.source.windowsevent";
    // On Windows, events go uncollected, so the component is unhealthy there.
    const REASON: UnsupportedReason = if cfg!(windows) {
        UnsupportedReason::NotImplemented(ALTERNATIVE)
    } else {
        UnsupportedReason::OtherPlatform(ALTERNATIVE)
    };
    type Arguments = Arguments;
}
