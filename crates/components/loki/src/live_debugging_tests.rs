//! Tests that live debugging shows the outcome of each line without affecting the pipeline.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use component::{Component as _, OutcomeFilter, Services, Setup, TapEvent, TapFilter, TransformComponent};
use model::flow::Consume as _;
use model::logs::{Entry, Lines};
use model::{Labels, Receipt};
use syntax::{Scope, ToValue as _};
use testkit::{CollectedLines, MockQueue};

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
fn run_with_tap(lines: &[&str], filter: TapFilter) -> (Vec<String>, Vec<TapEvent>, bool) {
    let receiver = LogsReceiver::new("to");
    let collected = CollectedLines::with(MockQueue::default());
    receiver.fill(collected.clone());
    let scope = Scope::new().with("to", receiver.to_value());
    let arguments = syntax::decode_str(STAGES, &scope).unwrap();
    let setup = Setup::detached("loki.process.x", Path::new("/nowhere"), Services::default());
    let (_component, exports) = TransformComponent::<stages::Process>::build(arguments, &setup).unwrap();
    let mut subscription = setup.tap().subscribe(filter);
    let is_acknowledged = Arc::new(AtomicBool::new(false));
    let acknowledged = is_acknowledged.clone();
    let receipt = Receipt::new(move |is_acked| acknowledged.store(is_acked, Ordering::Relaxed));
    let entries: Vec<Entry<'_>> =
        lines.iter().zip(1..).map(|(line, time)| Entry { time, line, stream: 0, metadata: 0 }).collect();
    let streams = [[("app", "a")].into_iter().collect::<Labels>()];
    let lines = Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &receipt };
    exports.receiver.consume(lines);
    receipt.acknowledge();
    let events = std::iter::from_fn(|| subscription.try_recv().ok()).collect();
    (
        collected.take().into_iter().map(|line| line.text).collect(),
        events,
        is_acknowledged.load(Ordering::Relaxed),
    )
}

#[test]
fn live_debugging_shows_the_outcome_of_each_line() {
    let lines = ["level=info a", "level=debug b", "c"];
    let (out, events, is_acknowledged) = run_with_tap(&lines, TapFilter::default());
    assert_eq!((out, is_acknowledged), (vec!["level=info a".to_owned(), "c".to_owned()], true));
    let outcomes: Vec<_> = events.iter().map(|events| (events.is_changed(), events.is_dropped())).collect();
    assert_eq!(outcomes, [(true, false), (false, true), (false, false)]);
    assert_eq!(events[1].dropped_by.as_deref(), Some("stage 1 (stage.drop)"));
    let output = &events[0].output.as_ref().unwrap()[0];
    assert_eq!(output.labels.get("level"), Some("info"));
}

#[test]
fn unwatched_lines_keep_their_order() {
    let lines: Vec<String> = (0..100).map(|number| format!("line {number}")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let (out, events, _) =
        run_with_tap(&lines, TapFilter { text: "7".to_owned(), outcome: OutcomeFilter::All });
    assert_eq!(out, lines);
    assert_eq!(events.len(), 19, "7, 17, …, 97, and 70 to 79");
}

#[test]
fn relabel_names_the_rule_that_drops_a_line() {
    let config = "forward_to = [to]\nrule {\nsource_labels = [\"app\"]\nregex = \"b\"\naction = \"drop\"\n}";
    let receiver = LogsReceiver::new("to");
    receiver.fill(CollectedLines::with(MockQueue::default()));
    let arguments = syntax::decode_str(config, &Scope::new().with("to", receiver.to_value())).unwrap();
    let setup = Setup::detached("loki.relabel.x", Path::new("/nowhere"), Services::default());
    let (_component, exports) =
        TransformComponent::<crate::relabel::Relabel>::build(arguments, &setup).unwrap();
    let mut events = setup.tap().subscribe(TapFilter::default());

    let streams = ["a", "b"].map(|app| [("app", app)].into_iter().collect::<Labels>());
    let entries = [0, 1].map(|stream| Entry { time: 1, line: "text", stream, metadata: 0 });
    let receipt = Receipt::default();
    exports.receiver.consume(Lines {
        entries: &entries,
        streams: &streams,
        metadata: &[],
        receipt: &receipt,
    });

    assert_eq!(events.try_recv().unwrap().dropped_by, None);
    assert_eq!(events.try_recv().unwrap().dropped_by.unwrap(), "rule 1 (drop where app matches \"b\")");
}
