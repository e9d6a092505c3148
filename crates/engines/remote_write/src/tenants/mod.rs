//! Tenant routing: assigns each series to a tenant by the value of a label.
//!
//! A batch is split by tenant before it is queued, and each part keeps its tenant on disk. The tenant is the
//! queue's partition key, so a failing tenant gets its own backoff and its own share of the disk.

mod router;

use std::sync::Arc;

pub use delivery::{MAX_TENANT_BYTES, is_valid_tenant};
use http::HeaderName;
use model::LabelsBuilder;

pub(crate) use router::Router;

use crate::rules::Relabel;

/// The arguments of the block `tenant`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantConfig {
    /// The label whose value is the tenant. It is read after external labels and write relabeling.
    pub label: Box<str>,
    /// The tenant of series without a usable value. It must satisfy [`is_valid_tenant`].
    pub default: Arc<str>,
    /// The header that carries the tenant.
    pub header: HeaderName,
    /// Whether the label is removed from series that are sent to the tenant that it names.
    pub drop_label: bool,
    /// The maximum number of tenants, not counting the default.
    pub max_tenants: usize,
}

/// Which series lose the tenant label.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LabelRemoval {
    AnyValue,
    /// Series that fell back to the default tenant keep it, because they could otherwise become identical.
    OnlyDefaultValue,
}

impl TenantConfig {
    /// The default of [`TenantConfig::header`].
    pub const DEFAULT_HEADER: &'static str = "x-scope-orgid";

    /// Extends write relabeling with the removal of the label.
    pub(crate) fn with_label_removal(&self, relabel: Option<Relabel>, removal: LabelRemoval) -> Relabel {
        let label = self.label.clone();
        let default = self.default.clone();

        Arc::new(move |labels: &mut LabelsBuilder| {
            let is_kept = relabel.as_ref().is_none_or(|relabel| relabel(labels));
            if removal == LabelRemoval::AnyValue || labels.get(&label) == Some(&*default) {
                labels.remove(&label);
            }
            is_kept
        })
    }
}
