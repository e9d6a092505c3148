//! The exports of a library panel, and the dashboards that use it.

use serde_json::Value;

use super::context::Context;

/// The fields of a model that vary between exports and affect no query.
const METADATA_FIELDS: [&str; 3] = ["id", "gridPos", "pluginVersion"];
/// The same for the model's `libraryPanel` field, in which it refers to itself.
const REFERENCE_METADATA_FIELDS: [&str; 2] = ["version", "meta"];

/// A panel that dashboards refer to by its UID.
#[derive(Default)]
pub(super) struct LibraryPanel {
    /// The source, followed by the name of the panel.
    pub(super) origin: String,
    /// The distinct models in the exports of the panel, without their metadata.
    pub(super) models: Vec<Value>,
    /// The users for which the queries of all models have been added.
    pub(super) users: Vec<Context>,
}

impl LibraryPanel {
    /// Records the model of an export, and returns it unless an earlier export has an equivalent one.
    pub(super) fn add_model(&mut self, exported: &Value) -> Option<Value> {
        let mut model = exported.clone();
        remove_fields(&mut model, &METADATA_FIELDS);
        if let Some(reference) = model.get_mut("libraryPanel") {
            remove_fields(reference, &REFERENCE_METADATA_FIELDS);
        }

        if self.models.contains(&model) {
            return None;
        }

        self.models.push(model.clone());
        Some(model)
    }
}

fn remove_fields(object: &mut Value, keys: &[&str]) {
    if let Value::Object(fields) = object {
        fields.retain(|key, _| !keys.contains(&key.as_str()));
    }
}
