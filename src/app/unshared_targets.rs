//! Warns about a cluster member whose configuration shares none of its targets.

use scrape::TargetRegistry;

/// Call this once discovery has had time to find the targets.
pub fn warn_if_nothing_is_shared(targets: &TargetRegistry) {
    let components = targets.local_targets();
    let shares_any = components.iter().any(|component| component.is_shared);
    // A single target is usually an exporter of the node itself.
    let has_several_targets = components.iter().any(|component| component.known > 1);

    if has_several_targets && !shares_any {
        tracing::warn!(
            "this node is in a cluster but shares no targets, so every node scrapes all that it discovers; \
             unless they are local to the node, enable the clustering block of each scrape"
        );
    }
}
