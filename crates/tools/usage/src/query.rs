//! A query, and the circumstances that affect what it needs.

use std::sync::Arc;
use std::time::Duration;

use crate::variables::Variables;

/// A query as its source has it.
#[derive(Clone, Default)]
pub(crate) struct Query {
    pub(crate) text: String,
    /// The source, followed by the dashboard and the panel, or by the group and the rule.
    pub(crate) origin: String,
    pub(crate) consumer: Consumer,
    /// The variables of its dashboard. Elsewhere, a dollar sign is text.
    pub(crate) variables: Option<Arc<Variables>>,
    /// Whether it comes from a log, so that other label values may be queried at other times.
    pub(crate) is_logged: bool,
}

/// What uses the result of a query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Consumer {
    /// A panel or a script.
    #[default]
    Viewer,
    /// A panel with exemplars or ad hoc filters, which can depend on any label.
    Explorer,
    /// An alerting or recording rule, which is evaluated this long in the past.
    Rule { offset: Duration },
}
