//! The `mimir.*` components. Each has its own module and one entry in [`COMPONENTS`].

pub mod alerts_kubernetes;
pub mod rules_kubernetes;

use component::Registration;
use kubernetes_sync::MirrorComponent;
use kubernetes_sync::ruler::Rules;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<MirrorComponent<alerts_kubernetes::Alerts>>(),
    Registration::of::<MirrorComponent<Rules<rules_kubernetes::Mimir>>>(),
];
