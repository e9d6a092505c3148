//! Merges records that differ only in an order that Alloy takes from a Go map, and that is therefore random:
//! the keys of JSON objects, and the names in the hint of `otelcol.receiver.loki`.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash as _, Hasher};

use serde_json::Value;

use crate::capture::Received;
use crate::coverage::{Coverage, Gap};
use crate::record::Record;

/// The field that lists label names, separated by commas.
const HINT_FIELD: &str = "attributes[loki.attribute.labels]";

/// Replaces the variants of a record with one of them, if the agents did not send each equally often.
pub fn merge_variants(received: &mut [Received; 2], coverage: &mut Coverage) {
    // Samples belong to one series and cannot be merged.
    let records =
        || received.iter().flat_map(|agent| &agent.records).filter(|(_, seen)| seen.history.is_empty());
    let records = || records().map(|(record, _)| record);
    let unmatched = records().filter(|record| received[0].count(record) != received[1].count(record));
    let signatures: HashSet<u64> = unmatched.map(signature).collect();
    if signatures.is_empty() {
        return;
    }

    let mut groups: HashMap<u64, BTreeSet<&Record>> = HashMap::new();
    for (signature, record) in records().map(|record| (signature(record), record)) {
        if signatures.contains(&signature) {
            groups.entry(signature).or_default().insert(record);
        }
    }
    let groups = groups.into_values().filter(|variants| variants.len() > 1);
    let groups: Vec<Vec<Record>> = groups.map(|variants| variants.into_iter().cloned().collect()).collect();

    for variants in groups {
        let Some((first, others)) = variants.split_first() else { continue };
        for agent in &mut *received {
            others.iter().for_each(|other| agent.merge(other, first));
        }
        coverage.add(
            Gap::RandomOrder,
            received[0].count(first).min(received[1].count(first)),
            Some(&first.name),
        );
    }
}

/// Returns a hash that is equal for the variants of a record.
fn signature(record: &Record) -> u64 {
    let mut hasher = DefaultHasher::new();
    record.kind.hash(&mut hasher);

    let fields = record.fields.iter().map(|(field, text)| (field.as_str(), text));
    for (field, text) in fields.chain([("", &record.name)]) {
        // Parsing hides the spacing, the escapes and the form of numbers, which must be equal too.
        let mut bytes = text.clone().into_bytes();
        bytes.sort_unstable();
        (field, bytes).hash(&mut hasher);

        if field == HINT_FIELD {
            BTreeSet::from_iter(text.split(',')).hash(&mut hasher);
        } else {
            hash_text(text, &mut hasher);
        }
    }
    hasher.finish()
}

/// Hashes a text, in which a template can have put JSON objects anywhere.
fn hash_text(mut text: &str, hasher: &mut impl Hasher) {
    while let Some(start) = text.find("{\"") {
        let mut values = serde_json::Deserializer::from_str(&text[start..]).into_iter::<Value>();
        let end = if let Some(Ok(object)) = values.next() {
            text[..start].hash(hasher);
            hash_json(&object, hasher);
            start + values.byte_offset()
        } else {
            text[..=start].hash(hasher);
            start + 1
        };
        text = &text[end..];
    }
    text.hash(hasher);
}

fn hash_json(value: &Value, hasher: &mut impl Hasher) {
    std::mem::discriminant(value).hash(hasher);
    match value {
        Value::Object(object) => {
            let mut members = Vec::from_iter(object);
            members.sort_unstable_by_key(|(key, _)| *key);
            members.len().hash(hasher);
            for (key, member) in members {
                key.hash(hasher);
                hash_json(member, hasher);
            }
        }
        Value::Array(items) => {
            items.len().hash(hasher);
            items.iter().for_each(|item| hash_json(item, hasher));
        }
        // `stage.pack` puts a line into a string.
        Value::String(text) => hash_text(text, hasher),
        other => other.to_string().hash(hasher),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_order_of_keys_and_hints_is_ignored() {
        let line = |text: &str| signature(&Record::new("log line", text));
        for (first, second, is_variant) in [
            (r#"x={"a":1,"b":{"c":2,"d":3}} {"é"#, r#"x={"b":{"d":3,"c":2},"a":1} {"é"#, true),
            (r#"{"e":"{\"a\":1,\"b\":2}"}"#, r#"{"e":"{\"b\":2,\"a\":1}"}"#, true),
            (r#"{"a":1,"b":2}"#, r#"{"a":2,"b":1}"#, false),
            (r#"{"a":[1,2]}"#, r#"{"a":[2,1]}"#, false),
            (r#"{"a":1,"b":2}"#, r#"{"b":2, "a":1}"#, false),
            (r#"{"a":"<"}"#, r#"{"a":"\u003c"}"#, false),
            ("a,b", "b,a", false),
        ] {
            assert_eq!(line(first) == line(second), is_variant, "{first} {second}");
        }

        let hint = |names: &str| signature(&Record::new("log record", "").with(HINT_FIELD, names));
        assert_eq!(hint("job,unit"), hint("unit,job"));
        assert_ne!(hint("job,unit"), hint("job"));
    }
}
