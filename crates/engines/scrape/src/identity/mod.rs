//! What identifies a target: its URL, its key in the cluster and its ID within a job.

mod address;
mod key;
pub(crate) mod label_names;
mod scope;
mod target_id;

pub use address::{redact_label, redact_labels, redact_value, redacted_url, url};
pub(crate) use key::KeyParts;
pub use key::{KeyAlias, KeyHint, KeyLabels};
pub use scope::{KeyScope, KeyScopes, TargetLocation};
pub(crate) use target_id::TargetId;
