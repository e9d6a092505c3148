//! The component schemas as JSON, from which the differential suite generates cases.

use serde_json::{Map, Value, json};
use syntax::{FieldKind, Schema};

/// Blocks such as `stage.match` contain themselves.
const MAX_DEPTH: usize = 4;

/// Returns the arguments of every component, by component name.
pub fn to_json() -> Value {
    super::all().iter().map(|component| (component.name, fields((component.arguments)(), 0))).collect()
}

fn fields(schema: &Schema, depth: usize) -> Value {
    let named = schema.fields.iter().filter(|field| field.kind != FieldKind::Label && depth <= MAX_DEPTH);
    let described = named.map(|field| {
        let choices = field.type_info.iter().flat_map(|info| (info.choices)()).map(|choice| choice.name);
        let description = json!({
            "type": field.type_name,
            "required": field.required,
            "default": field.default,
            "choices": choices.collect::<Vec<_>>(),
            "fields": field.nested.map(|nested| fields(nested(), depth + 1)),
        });
        (field.name.clone(), description)
    });
    Value::Object(described.collect::<Map<_, _>>())
}
