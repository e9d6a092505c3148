//! The `mimir.*` components. Each has its own module and one entry in [`COMPONENTS`].

pub mod alerts_kubernetes;
pub mod rules_kubernetes;

use component::{Registration, Replicas};
use kubernetes_sync::MirrorComponent;
use kubernetes_sync::ruler::Rules;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<MirrorComponent<alerts_kubernetes::Alerts>>(Replicas::Leader),
    Registration::of::<MirrorComponent<Rules<rules_kubernetes::Mimir>>>(Replicas::Leader),
];
