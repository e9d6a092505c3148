//! Reports unintended effects of relabeling: series that collide, and invalid label names. Each is reported
//! once per set of rules, in the log and in the component's health.

use std::sync::atomic::{AtomicBool, Ordering};

use component::{HealthCell, Setup};
use model::relabel::Rules;
use model::transform::LayoutMapper;

/// Reports the problems of one set of rules.
pub(crate) struct Reporter {
    component_id: Box<str>,
    health: HealthCell,
    merged: AtomicBool,
    refused: AtomicBool,
}

impl Reporter {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            component_id: setup.id().into(),
            health: setup.health().clone(),
            merged: AtomicBool::default(),
            refused: AtomicBool::default(),
        }
    }

    /// Reports new problems. Call it after each batch.
    pub(crate) fn look(&self, cache: &LayoutMapper, rules: Option<&Rules>) {
        if let Some(labels) = cache.merged()
            && !self.merged.swap(true, Ordering::Relaxed)
        {
            self.tell(&format!(
                "multiple series are relabeled to {labels}, so only the first sample is kept; keep a \
                 label that distinguishes them"
            ));
        }
        if let Some((number, name)) = rules.and_then(Rules::refused_name)
            && !self.refused.swap(true, Ordering::Relaxed)
        {
            self.tell(&format!(
                "rule {number} is skipped for series where it would write the invalid label name {name:?}"
            ));
        }
    }

    fn tell(&self, what: &str) {
        tracing::warn!(component_id = &*self.component_id, detail = %what, "relabeling has unintended effects");
        self.health.healthy(format!("{}; {what}", self.health.get().message));
    }
}
