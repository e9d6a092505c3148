//! Describes why a starting node waits, for its log and `/-/ready`.

use cluster::{IncompleteCause, IncompleteDiscovery, Obstacle};
use component::HealthState;
use runtime::MissingBlock;

/// The number of components that `/-/ready` names.
const MAX_REASONS: usize = 3;

/// Why a starting node leaves the work to its peers.
pub(crate) struct Delay {
    /// The ID of the component.
    pub(crate) component: String,
    /// The component's error, or its progress.
    pub(crate) cause: String,
    /// Whether an attempt has failed, as opposed to being slow.
    pub(crate) is_failure: bool,
    /// The text for `/-/ready`.
    pub(crate) reason: String,
    pub(crate) log_message: &'static str,
}

impl Delay {
    fn for_configuration(component: &str, cause: &str, is_failure: bool) -> Self {
        Self {
            component: component.to_owned(),
            cause: cause.to_owned(),
            is_failure,
            reason: configuration_reason(component, cause),
            log_message: "node is not ready and accepts no targets until its configuration is complete",
        }
    }

    /// Describes a block that lacks its remote content.
    pub(crate) fn for_block(block: &MissingBlock) -> Self {
        // A healthy block has a cause too: the server of `remotecfg` may have returned nothing.
        let cause = match block.health.state {
            HealthState::Unknown => IncompleteCause::Pending.as_str(),
            _ => &block.health.message,
        };
        Self::for_configuration(&block.id, cause, block.health.state == HealthState::Unhealthy)
    }

    /// Describes the first failed discovery, or else the first pending one. `blocker` is the ID of the import
    /// or secret among them.
    pub(crate) fn for_discoveries(incomplete: &[IncompleteDiscovery], blocker: Option<&str>) -> Option<Self> {
        let failed = incomplete.iter().find(|discovery| discovery.cause.is_failure());
        let IncompleteDiscovery { component, cause, obstacle, .. } = failed.or(incomplete.first())?;

        let mut delay = Self::for_configuration(component, cause.as_str(), failed.is_some());
        delay.reason = waiting_reasons(incomplete, blocker);
        if blocker != Some(component.as_str()) {
            delay.log_message = match obstacle {
                Obstacle::Discovery => "node is not ready and accepts no targets until discovery is complete",
                Obstacle::Delivery => "node is not ready and accepts no targets until it can deliver",
            };
        }
        Some(delay)
    }
}

/// Returns the reasons that `/-/ready` reports: one for each failed component, or else the first pending one.
fn waiting_reasons(incomplete: &[IncompleteDiscovery], blocker: Option<&str>) -> String {
    let mut reported: Vec<_> = incomplete.iter().filter(|discovery| discovery.cause.is_failure()).collect();
    reported.dedup_by_key(|discovery| &discovery.component);
    reported.truncate(MAX_REASONS);
    if reported.is_empty() {
        reported.extend(incomplete.first());
    }

    let reasons = reported.iter().map(|IncompleteDiscovery { component, cause, obstacle, .. }| {
        if blocker == Some(component.as_str()) {
            configuration_reason(component, cause.as_str())
        } else {
            waiting_reason(*obstacle, component, cause)
        }
    });
    reasons.collect::<Vec<_>>().join("; ")
}

fn configuration_reason(component: &str, cause: &str) -> String {
    format!(
        "this node waits for its configuration, because {component} is not running yet ({cause}); the other \
         nodes keep collecting"
    )
}

fn waiting_reason(obstacle: Obstacle, component: &str, cause: &IncompleteCause) -> String {
    let text = cause.as_str();

    match obstacle {
        Obstacle::Discovery => format!(
            "{component} has not discovered its targets ({text}); the other nodes keep collecting them, and \
             this node takes none until its discovery succeeds"
        ),
        Obstacle::Delivery if *cause == IncompleteCause::Pending => {
            format!("{component} is testing whether it reaches its backend")
        }
        Obstacle::Delivery => format!(
            "{component} cannot deliver ({text}), but the other nodes can; check this node's URL, credentials \
             and network"
        ),
    }
}
