//! Variants of an example in which one secret has a marker value.

use syntax::{Field, FieldKind, Schema};

use crate::SECRET_MARKER;
use crate::edit::Example;

/// Returns the path of every secret argument, with a configuration that sets it to the marker.
pub(crate) fn marked(schema: &'static Schema, example: &Example) -> Vec<(String, String)> {
    let mut found = Vec::new();
    walk(schema, &mut Vec::new(), &mut found);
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
    found.iter().map(variant).collect()
}

fn walk(
    schema: &'static Schema,
    path: &mut Vec<&'static Field>,
    found: &mut Vec<(Vec<&'static Field>, &'static Field)>,
) {
    for field in &schema.fields {
        if field.kind == FieldKind::Attribute && field.type_name.contains("secret") {
            found.push((path.clone(), field));
        }
        // Limit the depth, because blocks can be recursive.
        if let Some(nested) = field.nested
            && path.len() < 4
        {
            path.push(field);
            walk(nested(), path, found);
            path.pop();
        }
    }
}
