//! Runs a test: loads the configuration, sends the data, shuts down to flush all buffers, and compares.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use component::{Receiver, Services};
use model::flow::{Consume as _, Samples};
use model::logs::{Entry, Lines, Logs};
use model::{Batch, LabelsBuilder, LayoutBuilder, Receipt};
use otlp::{Otlp, Telemetry};
use runtime::{Controller, Options, Source};
use syntax::ast::{Expr, ExprKind};
use syntax::{Scope, Stability, Value, eval, quoted};

use super::case::{ExpectKind, Expectation, SendStep, TestCase, stdlib_scope};
use super::line::Line;
use super::mock::{self, MockReceivers};
use crate::cli::diff::unified;

/// A generous timeout for values to propagate and for components to stop.
const TIMEOUT: Duration = Duration::from_secs(5);

/// An expectation that was not met.
pub struct Mismatch {
    pub difference: String,
    pub edit: Edit,
}

/// What `--update` writes.
pub struct Edit {
    pub range: Range<usize>,
    pub text: String,
}

/// Runs a test, and returns the unmet expectations.
///
/// # Errors
/// The configuration is invalid, or the test refers to something that does not exist.
pub fn run(config: &Path, stability: Stability, case: &TestCase) -> Result<Vec<Mismatch>, String> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let dir = std::env::temp_dir().join(format!("collector-test-{}", std::process::id()));
    let records = MockReceivers::default();
    let options = Options {
        families: mock::families(),
        stability,
        version: crate::release::VERSION.to_owned(),
        storage: dir.clone(),
        services: Services::default().with(records.mock_exports(case.mocks.clone())),
        data: runtime.handle().clone(),
        cluster_name: String::new(),
        removal_deadline: TIMEOUT,
        on_logging: Arc::new(|_| {}),
    };
    let result = runtime.block_on(async {
        let controller = Controller::start(options).map_err(|error| error.to_string())?;
        let result = run_case(&controller, config, case, &records).await;
        controller.shutdown(TIMEOUT).await;
        result
    });
    let _ = std::fs::remove_dir_all(dir); // usually does not exist
    result
}

async fn run_case(
    controller: &Controller,
    config: &Path,
    case: &TestCase,
    records: &MockReceivers,
) -> Result<Vec<Mismatch>, String> {
    let source = Source::read(config).map_err(|error| error.to_string())?;
    controller.load(source).await.map_err(|error| error.render_plain())?;
    if let Some(id) = case.mocks.keys().find(|id| controller.exports(id).is_none()) {
        return Err(format!("`given` sets exports of {id}, which is not in the configuration"));
    }
    let name = |id: &str| id.rsplit_once('.').map_or(id.to_owned(), |(name, _)| name.to_owned());
    if let Some(id) = case.mocks.keys().find(|id| mock::is_real(&name(id))) {
        return Err(format!(
            "`given` sets exports of {id}, which is not mocked: set the exports of the components that it \
             references"
        ));
    }
    let mut mismatches = Vec::new();
    for expect in &case.expects {
        if let ExpectKind::Equal { value, expected } = &expect.kind {
            mismatches.extend(check_value(controller, expect, value, expected).await?);
        }
    }
    let scope = scope(controller);
    for send in &case.sends {
        send_data(send, &scope)?;
    }
    let receivers: Result<Vec<_>, String> =
        case.expects.iter().filter_map(|expect| resolve_line_expectation(expect, &scope)).collect();
    let receivers = receivers?;
    // Components flush their buffers when they stop.
    controller.shutdown(TIMEOUT).await;
    for (expect, receiver, data, lines, partial) in receivers {
        let actual = records.recorded(&receiver, data).ok_or_else(|| {
            format!(
                "{}: that component is not mocked; set `at` to the receiver of a component that sends \
                 data to an external system",
                expect.location
            )
        })?;
        mismatches.extend(check_lines(expect, &actual, lines, partial)?);
    }
    Ok(mismatches)
}

/// Returns a scope with the standard library and the components' exports.
fn scope(controller: &Controller) -> Scope {
    let mut scope = stdlib_scope().child();
    for component in controller.components().iter().filter(|component| component.module_id.is_empty()) {
        if let Some(exports) = controller.exports(&component.id) {
            scope.insert_path(&component.id.split('.').collect::<Vec<_>>(), exports);
        }
    }
    scope
}

/// Converts targets to plain objects, as tests write them.
fn to_plain_value(value: &Value) -> Value {
    match value {
        Value::Array(items) => Value::array(items.iter().map(to_plain_value).collect()),
        value => match value.to_object() {
            Some(object) => Value::object(
                object.iter().map(|(name, value)| (name.to_string(), to_plain_value(value))).collect(),
            ),
            None => value.clone(),
        },
    }
}

async fn check_value(
    controller: &Controller,
    expect: &Expectation,
    value: &Expr,
    expected: &Value,
) -> Result<Option<Mismatch>, String> {
    let (start, expected) = (Instant::now(), to_plain_value(expected));
    loop {
        let actual = to_plain_value(&eval(value, &scope(controller)).map_err(|error| error.to_string())?);
        if actual == expected {
            return Ok(None);
        }
        if start.elapsed() > TIMEOUT {
            let [old, new] = [&expected, &actual].map(|value| value.to_string() + "\n");
            let edit = Edit { range: expect.value_range.clone(), text: actual.to_string() };
            return Ok(Some(Mismatch { difference: difference(&expect.location, &old, &new), edit }));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

type LineExpectation<'a> = (&'a Expectation, Value, &'static str, &'a str, bool);

fn resolve_line_expectation<'a>(
    expect: &'a Expectation,
    scope: &Scope,
) -> Option<Result<LineExpectation<'a>, String>> {
    let ExpectKind::Lines { at, data, lines, partial } = &expect.kind else { return None };
    let receiver = eval(at, scope).map_err(|error| error.to_string());
    Some(receiver.map(|receiver| (expect, receiver, *data, &**lines, *partial)))
}

fn check_lines(
    expect: &Expectation,
    actual: &[Line],
    lines: &str,
    partial: bool,
) -> Result<Option<Mismatch>, String> {
    let mut actual: Vec<String> = actual.iter().map(Line::to_string).collect();
    let mut expected_lines =
        normalize_lines(lines).map_err(|error| format!("{}: {error}", expect.location))?;
    expected_lines.sort();
    actual.sort();
    if partial {
        actual.retain(|line| expected_lines.contains(line));
    }
    if actual == expected_lines {
        return Ok(None);
    }
    let [old, new] = [&expected_lines, &actual]
        .map(|lines| lines.iter().map(|line| format!("{line}\n")).collect::<String>());
    let text = if new.contains('`') { quoted(&new) } else { format!("`{}`", new.trim_end()) };
    let edit = Edit { range: expect.value_range.clone(), text };
    Ok(Some(Mismatch { difference: difference(&expect.location, &old, &new), edit }))
}

/// Iterates over non-empty lines, skipping the comments of copied metrics pages.
fn data_lines(text: &str) -> impl Iterator<Item = &str> {
    let is_comment = |line: &str| {
        line.trim_end() == "# EOF"
            || ["# HELP ", "# TYPE ", "# UNIT "].into_iter().any(|prefix| line.starts_with(prefix))
    };
    text.lines().filter(move |line| !line.trim().is_empty() && !is_comment(line.trim_start()))
}

fn normalize_lines(lines: &str) -> Result<Vec<String>, String> {
    data_lines(lines).map(|line| Ok(Line::parse(line)?.to_string())).collect()
}

fn difference(location: &str, expected: &str, actual: &str) -> String {
    unified([&format!("expected at {location}"), "actual"], expected, actual)
}

fn send_data(send: &SendStep, scope: &Scope) -> Result<(), String> {
    let destination = eval(&send.at, scope).map_err(|error| error.to_string())?;
    for (kind, text) in &send.data {
        if let Some(receiver) = destination.downcast::<Receiver<Otlp>>() {
            let kind = match &**kind {
                "metrics" => otlp::Kind::Metrics,
                "logs" => otlp::Kind::Logs,
                _ => otlp::Kind::Traces,
            };
            let bytes = otlp::from_json(kind, text.as_bytes())
                .map_err(|error| format!("invalid OTLP JSON: {error}"))?;
            receiver.consume(Telemetry::validate(kind, bytes.into()).map_err(|error| error.to_string())?);
        } else if let Some(receiver) =
            destination.downcast::<Receiver<Samples>>().filter(|_| kind == "metrics")
        {
            receiver.consume(parse_batch(text)?);
        } else if let Some(receiver) = destination.downcast::<Receiver<Logs>>().filter(|_| kind == "logs") {
            send_log_lines(&receiver, text)?;
        } else {
            let name = reference_name(&send.at).unwrap_or_else(|| destination.to_string());
            return Err(format!(
                "{name} does not accept {kind}; set `at` to the `receiver` or `input` export of a component \
                 that does"
            ));
        }
    }
    Ok(())
}

/// Returns the dotted name of a reference, or `None` for other expressions.
fn reference_name(expression: &Expr) -> Option<String> {
    match &expression.kind {
        ExprKind::Identifier(name) => Some(name.to_string()),
        ExprKind::Access(parent, field) => Some(format!("{}.{}", reference_name(parent)?, field.name)),
        _ => None,
    }
}

fn lines(text: &str) -> Result<Vec<Line>, String> {
    data_lines(text).map(Line::parse).collect()
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn parse_batch(text: &str) -> Result<Batch, String> {
    let (mut layout, mut values) = (LayoutBuilder::default(), Vec::new());
    for line in lines(text)? {
        let labels = line.labels.iter().map(|(name, value)| (&**name, &**value));
        layout
            .push(labels.filter(|(_, value)| !value.is_empty()))
            .map_err(|_| format!("{line} has too many labels"))?;
        values.push(
            line.content.parse::<f64>().map_err(|_| format!("{line}: {:?} is not a number", line.content))?,
        );
    }
    Ok(Batch::new(1, Arc::new(layout.finish()), now().as_millis() as i64, values))
}

fn send_log_lines(receiver: &Receiver<Logs>, text: &str) -> Result<(), String> {
    let lines = lines(text)?;
    let labels = |line: &Line| {
        line.labels.iter().map(|(name, value)| (&**name, &**value)).collect::<LabelsBuilder>().build()
    };
    let streams: Vec<_> = lines.iter().map(labels).collect();
    let time = now().as_nanos() as i64;
    let entries = lines.iter().enumerate().map(|(index, line)| Entry {
        time: time + index as i64,
        line: &line.content,
        stream: index as u32,
        metadata: 0,
    });
    let entries: Vec<_> = entries.collect();
    receiver.consume(Lines {
        entries: &entries,
        streams: &streams,
        metadata: &[],
        receipt: &Receipt::default(),
    });
    Ok(())
}
