//! Tests that live debugging shows the outcome of each line without affecting the pipeline.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use component::{Component as _, Only, Passed, Services, Setup, Transformer, Wanted};
use model::flow::Consume as _;
use model::logs::{Entry, Lines};
use model::{Labels, Receipt};
use syntax::{Scope, ToValue as _};
use testkit::{Collected, CollectedLines};

use crate::LogsReceiver;

const STAGES: &str = r#"
forward_to = [to]
stage.drop {
	expression = "debug"
}
stage.regex {
	expression = "level=(?P<level>\\w+)"
}
stage.labels {
	values = { level = "" }
}
"#;

/// Runs lines through `loki.process`. Returns the output, the live debugging events, and whether the receipt
/// was acknowledged.
fn processed(lines: &[&str], wanted: Wanted) -> (Vec<String>, Vec<Passed>, bool) {
    let to = LogsReceiver::new("to");
    let collected = CollectedLines::with(Collected::default());
    to.fill(collected.clone());
    let scope = Scope::new().with("to", to.to_value());
    let arguments = syntax::decode_str(STAGES, &scope).unwrap();
    let setup = Setup::detached("loki.process.x", Path::new("/nowhere"), Services::default());
    let (_component, exports) = Transformer::<stages::Process>::build(arguments, &setup).unwrap();
    let mut passed = setup.tap().open(wanted);
    let is_settled = Arc::new(AtomicBool::new(false));
    let settled = is_settled.clone();
    let receipt = Receipt::new(move |is_safe| settled.store(is_safe, Ordering::Relaxed));
    let entries: Vec<Entry<'_>> =
        lines.iter().zip(1..).map(|(line, time)| Entry { time, line, stream: 0, metadata: 0 }).collect();
    let streams = [[("app", "a")].into_iter().collect::<Labels>()];
    let lines = Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &receipt };
    exports.receiver.consume(lines);
    receipt.settle();
    let seen = std::iter::from_fn(|| passed.try_recv().ok()).collect();
    (collected.take().into_iter().map(|line| line.text).collect(), seen, is_settled.load(Ordering::Relaxed))
}

#[test]
fn live_debugging_shows_the_outcome_of_each_line() {
    let lines = ["level=info a", "level=debug b", "c"];
    let (out, seen, is_settled) = processed(&lines, Wanted::default());
    assert_eq!((out, is_settled), (vec!["level=info a".to_owned(), "c".to_owned()], true));
    let told: Vec<_> = seen.iter().map(|seen| (seen.is_changed(), seen.is_dropped())).collect();
    assert_eq!(told, [(true, false), (false, true), (false, false)]);
    assert_eq!(seen[1].by.as_deref(), Some("stage 1 (stage.drop)"));
    let went = &seen[0].went.as_ref().unwrap()[0];
    assert_eq!(went.labels.get("level"), Some("info"));
}

#[test]
fn unwatched_lines_keep_their_order() {
    let lines: Vec<String> = (0..100).map(|number| format!("line {number}")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let (out, seen, _) = processed(&lines, Wanted { text: "7".to_owned(), only: Only::All });
    assert_eq!(out, lines);
    assert_eq!(seen.len(), 19, "7, 17, …, 97, and 70 to 79");
}
