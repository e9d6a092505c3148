//! Tests of stages that buffer lines or have limits, in virtual time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{
    Admission as _, Buffering as _, Component as _, Fanout, Flush, Receiver, Setup, Transform as _,
    TransformComponent,
};
use model::flow::Capacity;
use model::logs::{Entry, Lines, Logs};
use model::{Labels, Receipt, Throttle};
use parking_lot::Mutex;
use syntax::Scope;
use testkit::CollectedLines;

use crate::Process;
use crate::testing::{process, run, setup};

const CRI: &str = "stage.cri {}";
const MULTILINE: &str = "stage.multiline { firstline = \"START\" }";
const PARTIAL: &str = "2026-01-02T03:04:05Z stdout P last words";
const TICK: Duration = Duration::from_millis(250);

fn limit(rate: f64, burst: u32) -> String {
    format!("stage.limit {{\nrate = {rate}\nburst = {burst}\n}}\n")
}

/// A mock file source. Its lines have the label `file`, and it records the outcome of its last receipt.
struct Source {
    labels: Labels,
    throttle: Throttle,
    outcome: Arc<Mutex<Option<bool>>>,
}

impl Source {
    fn new(name: &str) -> Self {
        let labels = [("file", name)].into_iter().collect();
        Self { labels, throttle: Throttle::default(), outcome: Arc::default() }
    }

    fn receipt(&self) -> Receipt {
        let outcome = self.outcome.clone();
        Receipt::replayable(move |is_acked| *outcome.lock() = Some(is_acked)).throttled_by(&self.throttle)
    }

    fn outcome(&self) -> Option<bool> {
        *self.outcome.lock()
    }
}

/// A `loki.process` whose timer the test drives.
struct Fixture {
    process: Process,
    next: Fanout<Logs>,
    sink: CollectedLines,
    setup: Setup,
    now: Instant,
}

impl Fixture {
    fn new(stages: &str) -> Self {
        let (setup, sink, receiver) = (setup(), CollectedLines::default(), Receiver::new("sink"));
        receiver.fill(sink.clone());
        let next = Fanout::new(vec![receiver], &setup).unwrap();
        Self { process: process(stages, &setup), next, sink, setup, now: Instant::now() }
    }

    /// Sends the lines of several sources as one batch.
    fn send(&self, parts: &[(&Source, &[&str])]) {
        let streams: Vec<Labels> = parts.iter().map(|(source, _)| source.labels.clone()).collect();
        let mut entries = Vec::new();
        for ((_, lines), stream) in parts.iter().zip(0..) {
            entries.extend(lines.iter().map(|line| Entry { time: 1, line, stream, metadata: 0 }));
        }
        let receipt = Receipt::by_stream(parts.iter().map(|(source, _)| source.receipt()).collect());
        let lines = Lines { entries: &entries, streams: &streams, metadata: &[], receipt: &receipt };
        self.process.apply(lines, &self.next);
        receipt.acknowledge();
    }

    fn advance(&mut self, seconds: u32) {
        self.now = self.now.max(Instant::now());
        for _ in 0..seconds * 4 {
            self.now += TICK;
            self.process.release_due(self.now, &self.next);
        }
    }

    fn take(&self) -> Vec<String> {
        self.sink.take().into_iter().map(|line| line.text).collect()
    }

    #[track_caller]
    fn assert_limit_reached(&self, limit: &str, count: u64) {
        assert_metric(&self.setup.metrics().text(), &limit_metric_line(limit, count));
    }
}

fn limit_metric_line(limit: &str, count: u64) -> String {
    format!("collector_process_limit_reached_total{{limit=\"{limit}\"}} {count}")
}

#[track_caller]
fn assert_metric(metrics: &str, expected: &str) {
    let builtin: Vec<&str> = metrics.lines().filter(|line| !line.contains("_custom_")).collect();
    assert!(builtin.contains(&expected), "{expected} in {builtin:#?}");
}

#[test]
fn a_trailing_partial_cri_line_is_released_after_a_timeout() {
    let (mut fixture, job) = (Fixture::new(CRI), Source::new("job"));
    assert!(fixture.process.tick().is_some());
    fixture.send(&[(&job, &[PARTIAL])]);
    fixture.advance(1);
    assert_eq!((fixture.sink.len(), job.outcome()), (0, None));
    fixture.advance(10);
    assert_eq!((fixture.take(), job.outcome()), (vec!["last words".to_owned()], Some(true)));
    fixture.assert_limit_reached("cri_wait_time", 1);
}

#[test]
fn buffered_line_does_not_delay_acks_of_other_files() {
    let limited = format!("stage.match {{\nselector = `{{file=\"job\"}}`\n{}}}", limit(0.001, 1));
    for (stages, line) in [(CRI, PARTIAL), (MULTILINE, "START"), (&limited, "x")] {
        let (fixture, job, web) = (Fixture::new(stages), Source::new("job"), Source::new("web"));
        fixture.send(&[(&job, &[line, line]), (&web, &["a whole line"])]);
        assert_eq!((job.outcome(), web.outcome()), (None, Some(true)), "{stages}");
        fixture.process.release(Flush::All, &fixture.next);
        assert_eq!(job.outcome(), Some(true), "{stages}");
    }
}

#[test]
fn files_stay_independent_in_a_second_component() {
    let mut fixture = Fixture::new("stage.drop { expression = \"debug\" }");
    let arguments =
        syntax::decode_str(&format!("forward_to = []\n{}", limit(0.001, 1)), &Scope::new()).unwrap();
    let (_second, exports) = TransformComponent::<Process>::build(arguments, &setup()).unwrap();
    fixture.next = Fanout::new(vec![exports.receiver], &fixture.setup).unwrap();
    // The first stream disappears, so the others are renumbered.
    let [noise, web, job] = ["noise", "web", "job"].map(Source::new);
    fixture.send(&[(&noise, &["debug"]), (&web, &["a"]), (&job, &["b", "c"])]);
    assert_eq!([&noise, &web, &job].map(Source::outcome), [Some(true), Some(true), None]);
    assert_eq!([&web, &job].map(|source| source.throttle.is_paused()), [false, true]);
}

#[test]
fn lines_that_a_closed_receiver_loses_are_not_acknowledged() {
    let (mut fixture, job) = (Fixture::new(CRI), Source::new("job"));
    let closed = Receiver::new("closed");
    fixture.next = Fanout::new(vec![closed], &fixture.setup).unwrap();
    fixture.send(&[(&job, &["a whole line"])]);
    assert_eq!(job.outcome(), Some(false));
}

#[test]
fn buffered_lines_are_not_acknowledged_after_an_unclean_stop() {
    for (stages, line) in [(CRI, PARTIAL), (MULTILINE, "START"), (&limit(0.001, 1), "x")] {
        let (fixture, job) = (Fixture::new(stages), Source::new("job"));
        fixture.send(&[(&job, &[line, line])]);
        drop(fixture);
        assert_eq!(job.outcome(), Some(false), "{stages}");
    }
}

#[test]
fn backpressure_does_not_split_records() {
    let rest = "2026-01-02T03:04:05Z stdout F !";
    for (stages, first, second, expected) in
        [(CRI, PARTIAL, rest, "last words!"), (MULTILINE, "START", "more", "START\nmore")]
    {
        let (mut fixture, job) = (Fixture::new(stages), Source::new("job"));
        fixture.send(&[(&job, &[first])]);
        fixture.sink.queue().set_capacity(Capacity::Full);
        fixture.advance(60);
        fixture.sink.queue().set_capacity(Capacity::Available);
        let pauses: Vec<_> = Receipt::new(drop).throttled_by(&job.throttle).pause_sources().collect();
        fixture.advance(60);
        drop(pauses);
        fixture.advance(1);
        fixture.send(&[(&job, &[second])]);
        fixture.process.release(Flush::All, &fixture.next);
        assert_eq!(fixture.take(), [expected]);
    }
}

#[test]
fn a_backlog_passes_in_order_at_the_configured_rate() {
    let (mut fixture, job) = (Fixture::new(&limit(10.0, 10)), Source::new("job"));
    let backlog: Vec<String> = (0..100).map(|number| number.to_string()).collect();
    let start = Instant::now();
    fixture.send(&[(&job, &backlog.iter().map(String::as_str).collect::<Vec<_>>())]);
    fixture.advance(4);
    let allowed = 10 + ((fixture.now - start).as_secs_f64() * 10.0) as usize;
    assert!((49..=allowed).contains(&fixture.sink.len()), "{} of {allowed}", fixture.sink.len());
    fixture.advance(6);
    assert_eq!((fixture.take(), job.outcome()), (backlog, Some(true)));
}

#[test]
fn a_small_burst_does_not_lower_the_rate() {
    let (mut fixture, job) = (Fixture::new(&limit(100.0, 1)), Source::new("job"));
    fixture.send(&[(&job, &["x"; 400])]);
    fixture.advance(5);
    assert_eq!(fixture.sink.len(), 400);
}

#[test]
fn a_limit_pauses_only_the_source_of_the_delayed_lines() {
    let stages = format!("stage.match {{\nselector = `{{file=\"job\"}}`\n{}}}", limit(0.1, 1));
    let (mut fixture, job, web) = (Fixture::new(&stages), Source::new("job"), Source::new("web"));
    fixture.send(&[(&job, &["x"; 10]), (&web, &["y"; 10])]);
    assert_eq!((job.throttle.is_paused(), web.throttle.is_paused()), (true, false));
    assert_eq!((fixture.sink.len(), fixture.process.capacity()), (11, Capacity::Available));
    // The source resumes before the buffer is empty, so the rate has no gap.
    while job.throttle.is_paused() {
        assert!(fixture.process.has_buffered_data());
        fixture.advance(1);
    }
    assert_eq!(fixture.sink.len(), 19);
}

#[test]
fn delayed_lines_wait_for_capacity_downstream() {
    let (mut fixture, job) = (Fixture::new(&limit(1.0, 1)), Source::new("job"));
    fixture.send(&[(&job, &["x"; 20])]);
    fixture.sink.queue().set_capacity(Capacity::Full);
    fixture.advance(60);
    fixture.sink.queue().set_capacity(Capacity::Available);
    fixture.advance(1);
    assert!(fixture.sink.len() < 20, "the outage does not add to the burst");
    fixture.advance(20);
    assert_eq!(fixture.sink.len(), 20);
}

#[test]
fn a_full_limit_buffer_blocks_sources_and_drops_nothing() {
    let (mut fixture, job) = (Fixture::new(&limit(0.1, 1)), Source::new("job"));
    let line = "x".repeat(8 << 20);
    fixture.send(&[(&job, &[line.as_str(); 9])]);
    assert_eq!(fixture.process.capacity(), Capacity::Blocked);
    fixture.assert_limit_reached("limit_buffer_size", 1);
    fixture.advance(90);
    assert_eq!((fixture.sink.len(), fixture.process.capacity()), (9, Capacity::Available));
}

/// Runs `count` lines through `stages`, each with another value of the label `n`, and returns the metrics.
fn with_distinct_labels(stages: &str, count: usize) -> String {
    let lines: Vec<String> = (0..count).map(|number| format!("n={number}")).collect();
    let label = "stage.logfmt { mapping = {n = \"\"} }\nstage.labels { values = {n = \"\"} }";
    let out = run(&format!("{label}\n{stages}"), &lines.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(out.lines().len(), count);
    out.metrics()
}

#[test]
fn series_above_the_limit_of_a_metric_are_counted() {
    let stage = "stage.metrics {\nmetric.counter {\nname = \"x\"\naction = \"inc\"\nmatch_all = true\n}\n}";
    assert_metric(&with_distinct_labels(stage, 50_007), &limit_metric_line("metrics_series", 7));
}

#[test]
fn per_label_limits_are_bounded() {
    let stage = "stage.limit {\nrate = 0.0001\nburst = 1\ndrop = true\nby_label_name = \"n\"\n}";
    assert_metric(&with_distinct_labels(stage, 10_007), &limit_metric_line("limit_distinct_labels", 1));
}

#[test]
fn size_limits_and_drops_are_counted() {
    let long = "x".repeat(1 << 20);
    let long_part = format!("{PARTIAL}{long}");
    let array = format!(r#"{{"m":"{long}","a":[{}1]}}"#, "1,".repeat(100));
    let dropped = |reason| format!("loki_process_dropped_lines_total{{reason=\"{reason}\"}} 1");
    let failed = |stage| format!("collector_process_template_errors_total{{stage=\"{stage}\"}} 1");
    let split = "stage.json { expressions = {m = \"\", a = \"\"} }\n\
                 stage.structured_metadata { values = {m = \"\"} }\nstage.split_json { source = \"a\" }";
    let cases: [(&str, &[&str], usize, String); 8] = [
        (CRI, &[&long_part], 1, limit_metric_line("cri_line_size", 1)),
        (MULTILINE, &["START", &long], 1, limit_metric_line("multiline_size", 1)),
        (
            "stage.multiline {\nfirstline = \"START\"\nmax_lines = 2\n}",
            &["START", "a", "b"],
            2,
            limit_metric_line("multiline_lines", 1),
        ),
        (split, &[&array], 1, limit_metric_line("split_json_size", 1)),
        ("stage.split_json {}", &["[]"], 0, dropped("empty_json_array")),
        (
            "stage.json {\nexpressions = {a = \"\"}\ndrop_malformed = true\n}",
            &["{"],
            0,
            dropped("malformed_json"),
        ),
        ("stage.template {\nsource = \"a\"\ntemplate = \"{{ len 1 }}\"\n}", &["x"], 1, failed("template")),
        ("stage.replace {\nexpression = \"(x)\"\nreplace = \"{{ len 1 }}\"\n}", &["x"], 1, failed("replace")),
    ];
    for (stages, lines, forwarded, metric) in cases {
        let out = run(stages, lines);
        assert_eq!(out.lines().len(), forwarded, "{stages}");
        assert_metric(&out.metrics(), &metric);
    }
}

#[test]
fn lines_of_one_batch_get_the_results_of_separate_batches() {
    let stages = r#"
        stage.logfmt { mapping = {level = "", id = "", skip = ""} }
        stage.labels { values = {level = ""} }
        stage.structured_metadata { values = {id = ""} }
        stage.match {
            selector = `{level="l1"}`
            stage.label_keep { values = ["level"] }
        }
        stage.drop {
            source = "skip"
            value = "yes"
        }"#;
    let line = |number: usize| {
        let fields = [(2_usize, format!("level=l{}", number % 23)), (3, format!("id={number}"))];
        let fields =
            fields.into_iter().filter(|(period, _)| !number.is_multiple_of(*period)).map(|(_, field)| field);
        let last = if number.is_multiple_of(7) { "skip=yes" } else { "end=1" };
        fields.chain([last.to_owned()]).collect::<Vec<_>>().join(" ")
    };
    let results = |lines: &[&str]| {
        let out = run(stages, lines);
        let describe =
            |(row, line): (usize, String)| format!("{line} {} {:?}", out.labels(row), out.metadata(row));
        out.lines().into_iter().enumerate().map(describe).collect::<Vec<String>>()
    };

    let lines: Vec<String> = (0..70).map(line).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let separate: Vec<String> = lines.chunks(1).flat_map(results).collect();
    assert_eq!(separate.len(), 60);
    assert_eq!(results(&lines), separate);
}
