//! `array.*`

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use super::arguments::bad_argument;
use super::{Arguments, object_from};
use crate::convert::ValueError;
use crate::value::{Array, CallError, Number, Object, Value};

/// The maximum number of items in a result. Combining two lists multiplies their sizes.
const MAX_ITEMS: usize = 4_000_000;

/// `concat(arrays…)`
pub(super) fn concat(arguments: Arguments<'_>) -> Result<Value, CallError> {
    if let [Value::Array(_)] = arguments.0 {
        return Ok(arguments.0[0].clone());
    }
    let arrays = (0..arguments.0.len()).map(|index| arguments.array(index)).collect::<Result<Vec<_>, _>>()?;
    Ok(Value::Array(Arc::new(Array::concat(&arrays))))
}

/// Converts the items of an argument to objects. Targets can be read as objects.
fn objects(arguments: Arguments<'_>, index: usize) -> Result<Vec<Arc<Object>>, CallError> {
    let object = |(item_index, item): (usize, &Value)| {
        item.to_object().ok_or_else(|| {
            let error = ValueError::mismatch("object", item).at_index(item_index);
            CallError::Argument { index, error }
        })
    };

    let items = arguments.array(index)?;
    items.admit_objects().map_err(|reason| bad_argument(index, reason))?;
    items.iter().enumerate().map(object).collect()
}

/// `combine_maps(left, right, keys, [passthrough])`: merges every pair of objects whose values are equal for
/// all `keys`, with the right object taking precedence. With `passthrough`, every other pair yields the left
/// object.
pub(super) fn combine_maps(arguments: Arguments<'_>) -> Result<Value, CallError> {
    if !(3..=4).contains(&arguments.0.len()) {
        return Err(CallError::Other(format!("expected 3 or 4 args, got {}", arguments.0.len())));
    }
    let (left, right) = (objects(arguments, 0)?, objects(arguments, 1)?);
    arguments.array(2)?;
    let keys: Vec<String> = arguments.get(2)?;
    if keys.is_empty() {
        return Err(bad_argument(2, "must list at least one key to compare"));
    }
    let passthrough = if arguments.0.len() == 4 { arguments.flag(3)? } else { false };

    // With `passthrough`, every pair yields an item, so all objects are candidates.
    let bucket = |object: &Object| if passthrough { 0 } else { hash_of_keys(object, &keys) };
    let mut candidates: HashMap<u64, Vec<&Arc<Object>>> = HashMap::new();
    for object in
        right.iter().filter(|object| passthrough || keys.iter().all(|key| object.get(key).is_some()))
    {
        candidates.entry(bucket(object)).or_default().push(object);
    }

    let mut combined = Vec::new();
    for (index, left_object) in left.iter().enumerate() {
        for right_object in candidates.get(&bucket(left_object)).into_iter().flatten() {
            let keys_match = keys.iter().all(|key| match (left_object.get(key), right_object.get(key)) {
                (Some(left_value), Some(right_value)) => strictly_equal(left_value, right_value),
                _ => false,
            });
            if keys_match {
                combined.push(merge(left_object, right_object));
            } else if passthrough {
                combined.extend(arguments.array(0)?.get(index).cloned());
            }
            if combined.len() > MAX_ITEMS {
                return Err(CallError::Other(format!("result exceeds {MAX_ITEMS} items")));
            }
        }
    }
    Ok(Value::array(combined))
}

/// Returns a hash that is equal for objects whose values for `keys` are [`strictly_equal`].
fn hash_of_keys(object: &Object, keys: &[String]) -> u64 {
    let mut hasher = DefaultHasher::new();
    for key in keys {
        match object.get(key) {
            Some(Value::String(text)) => text.as_bytes().hash(&mut hasher),
            Some(Value::Bytes(bytes)) => bytes[..].hash(&mut hasher),
            Some(Value::Number(Number::Int(number))) => number.hash(&mut hasher),
            Some(Value::Number(Number::Uint(number))) => number.hash(&mut hasher),
            // The addition turns -0 into 0.
            Some(Value::Number(Number::Float(number))) => (number + 0.0).to_bits().hash(&mut hasher),
            Some(Value::Bool(flag)) => flag.hash(&mut hasher),
            _ => {}
        }
    }
    hasher.finish()
}

/// Compares like `==`, except that numbers of different kinds are unequal.
fn strictly_equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(Number::Int(left)), Value::Number(Number::Int(right))) => left == right,
        (Value::Number(Number::Uint(left)), Value::Number(Number::Uint(right))) => left == right,
        (Value::Number(Number::Float(left)), Value::Number(Number::Float(right))) => left == right,
        (Value::Number(_), Value::Number(_)) => false,
        _ => left == right,
    }
}

fn merge(left: &Object, right: &Object) -> Value {
    let fields = left.iter().chain(right.iter());
    object_from(fields.map(|(name, value)| (name.to_string(), value.clone())))
}

/// `group_by(objects, key, drop_missing)`: objects `{key = …, "items" = […]}` in order of first appearance.
pub(super) fn group_by(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [_, key, _] = arguments.values()?;
    let objects = objects(arguments, 0)?;
    let Some(key) = key.as_str() else {
        return Err(CallError::Argument { index: 1, error: ValueError::mismatch("string", key) });
    };
    let drop_missing = arguments.flag(2)?;

    let mut groups: Vec<(Arc<str>, Vec<Value>)> = Vec::new();
    let mut group_indices: HashMap<Arc<str>, usize> = HashMap::new();
    for (index, object) in objects.into_iter().enumerate() {
        let name = match object.get(key) {
            Some(Value::String(name)) => name.clone(),
            Some(other_value) => {
                let error = ValueError::mismatch("string", other_value).in_field(key).at_index(index);
                return Err(CallError::Argument { index: 0, error });
            }
            None if drop_missing => continue,
            None => "".into(),
        };
        let group_index = *group_indices.entry(name.clone()).or_insert_with(|| {
            groups.push((name, Vec::new()));
            groups.len() - 1
        });
        groups[group_index].1.push(Value::Object(object));
    }
    let group = |(name, items)| {
        object_from([(key.to_owned(), Value::String(name)), ("items".to_owned(), Value::array(items))])
    };
    Ok(Value::array(groups.into_iter().map(group).collect()))
}
