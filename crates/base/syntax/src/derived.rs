//! Support functions for the code that the derives generate. Not for direct use.

use std::sync::Arc;

use crate::block::{Block, BlockEnum, Statement};
use crate::convert::ValueError;
use crate::value::{Object, Value};

/// Adds an attribute unless it equals its default.
pub fn push_attribute(body: &mut Vec<Statement>, name: &str, value: Value, default: &Value) {
    if value != *default {
        body.push(Statement::attribute(name, value));
    }
}

/// Adds a block unless it equals its default.
pub fn push_block<T: Block>(body: &mut Vec<Statement>, name: &str, block: &T, default: Option<T>) {
    let default_body = default.map(|default| default.to_body());
    push_body(body, name, block.label_text(), block.to_body(), default_body);
}

/// The part of [`push_block`] that is compiled only once.
fn push_body(
    body: &mut Vec<Statement>,
    name: &str,
    label: Option<String>,
    nested: Vec<Statement>,
    default: Option<Vec<Statement>>,
) {
    if default.is_none_or(|default| default != nested) {
        body.push(Statement::block(name, label, nested));
    }
}

/// Converts each block to an object with one field, named after the block.
pub fn enum_blocks_value<T: BlockEnum>(blocks: &[T]) -> Value {
    let items = blocks.iter().map(|block| Value::object(Object::from_iter([block.to_named_value()])));
    Value::array(items.collect())
}

/// Converts a value to an object that has only the given fields. Null is an empty object.
///
/// # Errors
/// Returns an error if the value is not an object or has another field.
pub fn object_of(value: &Value, names: &[&str]) -> Result<Arc<Object>, ValueError> {
    if value.is_null() {
        return Ok(Arc::default());
    }
    let object = value.to_object().ok_or_else(|| ValueError::mismatch("object", value))?;
    let unknown = object.names().find(|name| !names.contains(name)).map(ValueError::missing_field);
    unknown.map_or(Ok(object), Err)
}
