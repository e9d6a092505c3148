//! The `mimir.*` components. Each has its own module and one entry in [`COMPONENTS`].

pub mod alerts_kubernetes;
pub mod rules_kubernetes;

use component::Registration;
use kubernetes_sync::Mirroring;
use kubernetes_sync::ruler::Rules;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Mirroring<alerts_kubernetes::Alerts>>(),
    Registration::of::<Mirroring<Rules<rules_kubernetes::Mimir>>>(),
];
