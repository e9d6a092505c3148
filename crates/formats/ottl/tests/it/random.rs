//! Property tests: arbitrary input must not make the parser or a statement panic.

use std::collections::BTreeMap;

use otlp::{Kind, Telemetry, from_json};
use ottl::{Condition, Context, Scratch, Statement};
use proptest::prelude::*;

const REFERENCE_RESULTS: &str = include_str!("reference/results.jsonl");

/// Generates statements from the recorded reference cases.
fn texts() -> impl Strategy<Value = String> {
    let text =
        |line| serde_json::from_str::<Vec<serde_json::Value>>(line).unwrap()[3].as_str().unwrap().to_owned();
    prop::sample::select(
        REFERENCE_RESULTS.lines().filter(|line| line.len() < 300).map(text).collect::<Vec<_>>(),
    )
}

/// Generates random concatenations of fragments of those statements.
fn fragments() -> impl Strategy<Value = String> {
    let piece = (texts(), any::<prop::sample::Index>(), any::<prop::sample::Index>());
    let fragment = piece.prop_map(|(text, from, to)| {
        let characters: Vec<char> = text.chars().collect();
        let (from, to) = (from.index(characters.len() + 1), to.index(characters.len() + 1));
        characters[from.min(to)..from.max(to)].iter().collect::<String>()
    });
    let symbol = prop::sample::select(vec![
        "(", ")", "[", "]", "{", "\"", ",", " where ", " and ", "-", "0x", ".", "$",
    ]);
    prop::collection::vec(prop_oneof![fragment, symbol.prop_map(str::to_owned)], 1..5)
        .prop_map(|parts| parts.concat())
}

proptest! {
    #[test]
    fn parser_never_panics(text in prop_oneof![fragments(), any::<String>()]) {
        for context in Context::ALL {
            let statement = Statement::parse(&text, context);
            let condition = Condition::parse(&text, context);
            for error in [statement.err(), condition.err()].into_iter().flatten() {
                prop_assert!((1..=text.chars().count() + 1).contains(&error.column));
                prop_assert!(!error.to_string().contains('\n') || text.contains('\n'), "{error}");
            }
        }
    }

    #[test]
    fn valid_statements_keep_telemetry_valid(
        texts in prop::collection::vec(prop_oneof![3 => texts(), 1 => fragments()], 60),
        context in prop::sample::select(Context::ALL.to_vec()),
        record in any::<prop::sample::Index>(),
    ) {
        let kind = Kind::ALL.into_iter().find(|kind| context.applies_to(*kind)).unwrap();
        let records = records(kind);
        let bytes = from_json(kind, record.get(&records).as_bytes()).unwrap();
        let statements: Vec<Statement> =
            texts.iter().filter_map(|text| Statement::parse(text, context).ok()).collect();
        let telemetry = Telemetry::validate(kind, bytes.into()).unwrap();
        let mut scratch = Scratch::default();
        let telemetry = telemetry.rewrite(context.level(), &mut |entry| {
            for statement in &statements {
                let _may_fail = statement.run(entry, &mut scratch);
            }
            true
        });
        for part in telemetry.parts().iter().chain(scratch.take_added().iter().flat_map(Telemetry::parts)) {
            prop_assert!(Telemetry::validate(kind, part.bytes.clone()).is_ok());
        }
    }
}

/// Returns the input records of the reference cases.
fn records(kind: Kind) -> Vec<String> {
    let records: BTreeMap<String, serde_json::Value> =
        serde_json::from_str(include_str!("reference/records.json")).unwrap();
    let name = ["resourceSpans", "resourceMetrics", "resourceLogs"][kind as usize];
    records
        .into_values()
        .filter(|record| record.get(name).is_some())
        .map(|record| record.to_string())
        .collect()
}

#[test]
fn excessive_nesting_is_rejected() {
    for (open, close) in [("(", ")"), ("[", "]"), ("not (", ")"), ("Len(", ")"), ("attributes[", "]")] {
        let text = format!("{}1{} == 1", open.repeat(50_000), close.repeat(50_000));
        assert!(Condition::parse(&text, Context::Span).is_err(), "{open}");
    }
    assert!(Condition::parse(&"not ".repeat(50_000), Context::Span).is_err());
    assert!(Condition::parse(&format!("1 == {}1", "1 + ".repeat(50_000)), Context::Span).is_err());
    let long_sum = format!("int == {}1", "1 + ".repeat(250)).replace("int", "attributes[\"int\"]");
    assert!(Condition::parse(&long_sum, Context::Span).is_ok());
}
