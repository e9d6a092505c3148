//! Variants of an example in which one secret has a marker value.

use syntax::{Field, FieldKind, Schema};

use crate::SECRET_MARKER;
use crate::edit::Example;

/// Returns the path of every secret argument, with a configuration that sets it to the marker.
pub(crate) fn marked_variants(schema: &'static Schema, example: &Example) -> Vec<(String, String)> {
    let mut secret_fields = Vec::new();
    collect_secret_fields(schema, &mut Vec::new(), &mut secret_fields);
    let variant = |(path, field): &(Vec<&'static Field>, &'static Field)| {
        let value = match field.type_name.as_str() {
            "map(secret)" => format!("{{ \"x\" = \"{SECRET_MARKER}\" }}"),
            "map(list(secret))" => format!("{{ \"x\" = [\"{SECRET_MARKER}\"] }}"),
            "list(secret)" => format!("[\"{SECRET_MARKER}\"]"),
            _ => format!("\"{SECRET_MARKER}\""),
        };
        let names: Vec<&str> = path.iter().chain([field]).map(|field| field.name.as_str()).collect();
        (names.join(" > "), example.with_statement(path, &format!("{} = {value}", field.name)))
    };
    secret_fields.iter().map(variant).collect()
}

fn collect_secret_fields(
    schema: &'static Schema,
    path: &mut Vec<&'static Field>,
    secret_fields: &mut Vec<(Vec<&'static Field>, &'static Field)>,
) {
    for field in &schema.fields {
        if field.kind == FieldKind::Attribute && field.type_name.contains("secret") {
            secret_fields.push((path.clone(), field));
        }
        // Limit the depth, because blocks can be recursive.
        if let Some(nested) = field.nested
            && path.len() < 4
        {
            path.push(field);
            collect_secret_fields(nested(), path, secret_fields);
            path.pop();
        }
    }
}
