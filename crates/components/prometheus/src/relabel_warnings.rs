//! Reports unintended effects of relabeling: series that collide, and invalid label names. Each is reported
//! once per set of rules, in the log and in the component's health.

use std::sync::atomic::{AtomicBool, Ordering};

use component::{HealthCell, Setup};
use model::relabel::Rules;
use model::transform::LayoutMapper;

/// Reports the problems of one set of rules.
pub(crate) struct RelabelReporter {
    component_id: Box<str>,
    health: HealthCell,
    collision_reported: AtomicBool,
    invalid_name_reported: AtomicBool,
}

impl RelabelReporter {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            component_id: setup.id().into(),
            health: setup.health().clone(),
            collision_reported: AtomicBool::default(),
            invalid_name_reported: AtomicBool::default(),
        }
    }

    /// Reports new problems. Call it after each batch.
    pub(crate) fn check(&self, cache: &LayoutMapper, rules: Option<&Rules>) {
        if let Some(labels) = cache.merged()
            && !self.collision_reported.swap(true, Ordering::Relaxed)
        {
            self.report(&format!(
                "multiple series are relabeled to {labels}, so only the first sample is kept; keep a \
                 label that distinguishes them"
            ));
        }
        if let Some((rule_number, name)) = rules.and_then(Rules::rejected_name)
            && !self.invalid_name_reported.swap(true, Ordering::Relaxed)
        {
            self.report(&format!(
                "rule {rule_number} is skipped for series where it would write the invalid label name {name:?}"
            ));
        }
    }

    fn report(&self, warning: &str) {
        tracing::warn!(component_id = &*self.component_id, detail = %warning, "relabeling has unintended effects");
        self.health.healthy(format!("{}; {warning}", self.health.get().message));
    }
}
