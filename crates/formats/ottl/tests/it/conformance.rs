//! Compares results with recorded output of the reference implementation (`pkg/ottl` 0.158).
//!
//! For each statement or condition, the recording has the result per item (`t`rue, `f`alse or `e`rror) or a
//! `p`arse failure, and the changes to the record.

use std::collections::BTreeMap;

use otlp::{Kind, Telemetry};
use ottl::{Condition, Context, Scratch, Statement};
use serde_json::Value;

const RECORDS: &str = include_str!("reference/records.json");
const REFERENCE_RESULTS: &str = include_str!("reference/results.jsonl");
/// Intentional deviations: statement prefixes and their reasons.
const DEVIATIONS: &str = include_str!("reference/deviations.txt");

/// The values of a record, by path.
type Leaves = BTreeMap<String, Value>;

/// An input, converted once for all statements.
struct Record {
    kind: Kind,
    bytes: Vec<u8>,
    leaves: Leaves,
}

impl Record {
    fn new(json: &Value) -> Self {
        let kind = match json {
            json if json.get("resourceSpans").is_some() => Kind::Traces,
            json if json.get("resourceLogs").is_some() => Kind::Logs,
            _ => Kind::Metrics,
        };
        let bytes = otlp::from_json(kind, json.to_string().as_bytes()).unwrap();

        Self { kind, leaves: leaves(&otlp::to_json(kind, &bytes)), bytes }
    }
}

#[test]
fn results_match_reference_implementation() {
    let records: BTreeMap<String, Value> = serde_json::from_str(RECORDS).unwrap();
    let records: BTreeMap<_, _> =
        records.into_iter().map(|(name, json)| (name, Record::new(&json))).collect();
    let deviations: Vec<&str> =
        DEVIATIONS.lines().filter_map(|line| line.strip_prefix("- ")).map(|line| line.trim()).collect();
    let (mut mismatches, mut seen) = (Vec::new(), std::collections::HashSet::new());
    for line in REFERENCE_RESULTS.lines() {
        let recorded: Vec<Value> = serde_json::from_str(line).unwrap();
        let text = |at: usize| recorded[at].as_str().unwrap();
        let (outcome, leaves, message) = evaluate(text(0), &records[text(1)], text(2) == "c", text(3));
        let expected: Leaves = recorded.get(5).map_or_else(Leaves::new, |changes| {
            changes.as_object().unwrap().iter().map(|(key, value)| (key.clone(), normalize(value))).collect()
        });
        let is_same = outcome == text(4) && leaves == expected;
        let deviation = deviations.iter().find(|prefix| text(3).starts_with(**prefix));
        match deviation {
            Some(deviation) if !is_same => drop(seen.insert(*deviation)),
            _ if !is_same => mismatches.push(format!(
                "{line}\n  actual: {outcome} {message}\n  {}",
                serde_json::to_string(&leaves).unwrap()
            )),
            _ => {}
        }
    }
    let unused: Vec<_> = deviations.iter().filter(|deviation| !seen.contains(**deviation)).collect();
    assert!(mismatches.is_empty(), "{} differ:\n{}", mismatches.len(), mismatches.join("\n"));
    assert!(unused.is_empty(), "listed deviations no longer occur: {unused:#?}");
}

/// Runs a statement or condition. Returns the result, the changes and the last error message.
fn evaluate(context: &str, record: &Record, is_condition: bool, text: &str) -> (String, Leaves, String) {
    let kind = record.kind;
    let telemetry = Telemetry::validate(kind, record.bytes.clone().into()).unwrap();
    let context = Context::from_name(context).unwrap();
    let (statement, condition) = match is_condition {
        true => (None, Some(Condition::parse(text, context))),
        false => (Some(Statement::parse(text, context)), None),
    };
    if let Some(Err(error)) = &statement {
        return ("p".to_owned(), Leaves::new(), error.to_string());
    }
    if let Some(Err(error)) = &condition {
        return ("p".to_owned(), Leaves::new(), error.to_string());
    }
    let (mut outcome, mut message, mut scratch) = (String::new(), String::new(), Scratch::default());
    let mut run = |entry: &mut otlp::Entry<'_>, scratch: &mut Scratch| {
        let result = match (&statement, &condition) {
            (Some(Ok(statement)), _) => statement.run(entry, scratch),
            (_, Some(Ok(condition))) => condition.evaluate(entry, scratch),
            _ => unreachable!(),
        };
        outcome.push(match result {
            Ok(true) => 't',
            Ok(false) => 'f',
            Err(error) => {
                message = error.to_string();
                'e'
            }
        });
    };
    let mut telemetry = telemetry.rewrite(context.level(), &mut |entry| {
        if context == Context::SpanEvent {
            entry.retain_events(|entry, number| {
                scratch.next_event(number);
                run(entry, &mut scratch);
                true
            });
        } else {
            scratch.next();
            run(entry, &mut scratch);
        }
        true
    });
    if let Some(added) = scratch.take_added() {
        telemetry.append(Telemetry::validate(kind, added.parts()[0].bytes.clone()).unwrap());
    }
    let bytes: Vec<u8> = telemetry.parts().iter().flat_map(|part| part.bytes.to_vec()).collect();
    Telemetry::validate(kind, bytes.clone().into()).unwrap();
    let after = leaves(&otlp::to_json(kind, &bytes));
    (outcome, changes(&record.leaves, &after), message)
}

fn changes(before: &Leaves, after: &Leaves) -> Leaves {
    let new = after.iter().filter(|(path, value)| before.get(*path) != Some(value));
    let removed = before.keys().filter(|path| !after.contains_key(*path));
    new.map(|(path, value)| (path.clone(), value.clone()))
        .chain(removed.map(|path| (path.clone(), Value::Null)))
        .collect()
}

fn leaves(json: &str) -> Leaves {
    let mut leaves = Leaves::new();
    flatten("", "", &serde_json::from_str(json).unwrap(), &mut leaves);
    leaves
}

/// Flattens JSON into paths. Attributes are identified by key and metrics by name; resources and scopes have
/// no index.
fn flatten(path: &str, name: &str, value: &Value, leaves: &mut Leaves) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (key, field) in fields.iter().filter(|(key, _)| *key != "key") {
                flatten(&format!("{path}.{key}"), key, field, leaves);
            }
        }
        Value::Array(values) if !values.is_empty() => {
            for (index, value) in values.iter().enumerate() {
                let segment = match (value.get("key").and_then(Value::as_str), name) {
                    (Some(key), _) => format!("{{{key}}}"),
                    (_, "metrics") => {
                        format!("{{{}}}", value.get("name").and_then(Value::as_str).unwrap_or("<nil>"))
                    }
                    _ if name.starts_with("resource") || name.starts_with("scope") => String::new(),
                    _ => format!("[{index}]"),
                };
                flatten(&format!("{path}{segment}"), name, value, leaves);
            }
        }
        _ => drop(leaves.insert(path.to_owned(), normalize(value))),
    }
}

/// Normalizes a value so that `1.0` equals `1`, the last digits of a float are ignored, and an empty list
/// equals an empty map.
fn normalize(value: &Value) -> Value {
    match value {
        Value::Number(number) => format!("{:.12e}", number.as_f64().unwrap()).parse::<f64>().unwrap().into(),
        Value::Array(_) => Value::Object(serde_json::Map::new()),
        other => other.clone(),
    }
}
