//! The labels that identify a target, and the masking of those that contain secrets.

use model::{Labels, LabelsBuilder};

/// The labels for the namespace. Each list has the discovered label before the usual target label.
pub const NAMESPACE: [&str; 2] = ["__meta_kubernetes_namespace", "namespace"];
/// The labels for the pod.
pub const POD: [&str; 2] = ["__meta_kubernetes_pod_name", "pod"];
/// Replaces the value of a target label whose name indicates a secret.
pub const HIDDEN: &str = "xxxxx";

/// Returns the value of the first of these labels that is present.
pub fn first_of<'a>(labels: &'a LabelsBuilder, names: &[&str]) -> Option<&'a str> {
    names.iter().find_map(|name| labels.get(name))
}

/// Masks everything that the target pages or the component's page mask.
pub fn mask_target(target: &Labels) -> Labels {
    let target = scrape::redact_labels(target);
    if !target.iter().any(|(name, _)| is_secret_label(name)) {
        return target;
    }

    target.iter().map(|(name, value)| (name, if is_secret_label(name) { HIDDEN } else { value })).collect()
}

/// Discovery labels have arbitrary names, which do not indicate secrets.
pub fn is_secret_label(name: &str) -> bool {
    !name.starts_with("__meta_") && syntax::is_secret_name(name)
}

/// Identifies an input in links. It is derived from the masked labels, so that it reveals no secret.
pub fn example_id(labels: &Labels) -> String {
    format!("{:016x}", mask_target(labels).stable_hash())
}
