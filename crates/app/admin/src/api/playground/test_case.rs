//! Writes an example as a case for `collector test`.
//!
//! A test can set only the exports of mocked components, and can observe only mocked receivers. If the
//! component is not directly connected to those, the case comes with a small configuration of its own.

use std::time::Instant;

use model::Labels;
use model::labels::METRIC_NAME;
use model::relabel::{NameScheme, Rule, is_valid_label_name};
use node_state::target_labels::mask_target;
use runtime::ComponentInfo;
use serde::Serialize;
use syntax::ast::Expr;
use syntax::{Value, quoted};

use super::evaluation::{Evaluator, Outcome, Trace};
use super::input::{InputKind, Inputs};
use super::label_text;
use crate::Api;

/// The size limit of a case. A longer one is of no use to a reader.
const MAX_CASE_BYTES: usize = 256 << 10;
/// The maximum length of a literal target list for which a case expects the whole output.
const MAX_LITERAL_TARGETS: usize = 20;
/// The writers that `collector test` replaces with recording receivers.
const MOCKED_WRITERS: [&str; 3] = ["prometheus.remote_write", "loki.write", "loki.echo"];

/// A test that passes with the edited rules.
#[derive(Debug, Serialize)]
pub(crate) struct TestCase {
    /// The content of the `.test` file.
    pub case: String,
    /// The configuration to test. `None` stands for the user's configuration with the edited rules.
    pub config: Option<String>,
}

/// The component that is tested.
pub(super) struct Subject<'a> {
    pub api: &'a Api,
    pub components: &'a [ComponentInfo],
    pub component: &'a ComponentInfo,
    pub kind: InputKind,
    /// When the experiment must end.
    pub deadline: Instant,
}

impl Subject<'_> {
    /// Returns a case for the example. `text` is the source of `rules`.
    pub async fn test_case(
        &self,
        text: &str,
        rules: &[Rule],
        example: &Trace,
        inputs: &Inputs,
    ) -> Option<TestCase> {
        let output = match &example.outcome {
            Outcome::Kept { labels } => Some(labels),
            Outcome::Dropped { .. } => None,
            Outcome::Skipped { .. } => return None,
        };

        let (body, config) = match inputs {
            Inputs::Targets(targets) => {
                let targets: Vec<Labels> = targets.iter().take(MAX_LITERAL_TARGETS + 1).collect();
                self.target_case(text, rules, &example.input, output, &targets).await
            }
            Inputs::Series(_) => self.line_case(text, &example.input, output),
        };

        let name = format!("{}_relabeling", self.component.label.as_deref()?);
        let case = format!("test {} {{\n{body}}}\n", quoted(&name));
        if case.len() > MAX_CASE_BYTES {
            return None;
        }

        // A label name that the language cannot express makes the text invalid.
        let config = config.map(|config| syntax::format("", &config)).transpose().ok()?;
        Some(TestCase { case: syntax::format("", &case).ok()?, config })
    }

    /// Returns the body of the test, and its own configuration if it needs one.
    async fn target_case(
        &self,
        text: &str,
        rules: &[Rule],
        input: &Labels,
        output: Option<&Labels>,
        targets: &[Labels],
    ) -> (String, Option<String>) {
        let argument = self.targets_argument().await;

        if let Some(discovery) = argument.as_ref().and_then(|argument| self.mocked_discovery(argument)) {
            let header =
                format!("{} {}", discovery.name, quoted(discovery.label.as_deref().unwrap_or_default()));
            let given = format!("given {{\n{header} {{\ntargets = {}\n}}\n}}\n\n", target_list([input]));
            return (given + &self.expect_targets(output), None);
        }

        if argument.is_some_and(|argument| syntax::references(&argument).is_empty())
            && targets.contains(input)
            && let Some(outputs) = self.literal_outputs(rules, targets)
        {
            return (self.expect_targets(&outputs), None);
        }

        let config = format!("{} {{\ntargets = {}\n\n{text}\n}}\n", self.header(), target_list([input]));
        (self.expect_targets(output), Some(config))
    }

    /// Returns the expression of the `targets` argument, unless a test cannot refer to the component.
    async fn targets_argument(&self) -> Option<Expr> {
        if !self.component.module_id.is_empty() {
            return None;
        }

        let source = self.api.controller.component(&self.component.id).await?.original;
        let (file, _) = syntax::parse("", &source);
        let block = file.body.blocks().next()?;
        let attribute = block.body.attributes().find(|attribute| &*attribute.name.name == "targets")?;
        Some(attribute.value.clone())
    }

    /// Returns the component whose `targets` export is the whole argument.
    fn mocked_discovery(&self, argument: &Expr) -> Option<&ComponentInfo> {
        let reference =
            syntax::references(argument).into_iter().find(|found| found.span() == argument.span)?;
        let path = reference.dotted();
        let id = path.strip_suffix(".targets")?;

        // Custom components are not mocked.
        self.components.iter().find(|info| info.id == id && info.modules.is_empty())
    }

    /// Returns the output for a literal list, unless the list is long or its output depends on a secret.
    fn literal_outputs(&self, rules: &[Rule], targets: &[Labels]) -> Option<Vec<Labels>> {
        if targets.len() > MAX_LITERAL_TARGETS || targets.iter().any(|target| mask_target(target) != *target)
        {
            return None;
        }

        let evaluator = Evaluator { kind: self.kind, deadline: self.deadline };
        let mut outputs = Vec::new();
        for target in targets {
            match evaluator.apply(rules, target) {
                Outcome::Kept { labels } => outputs.push(labels),
                Outcome::Dropped { .. } => {}
                Outcome::Skipped { .. } => return None,
            }
        }
        Some(outputs)
    }

    fn expect_targets<'a>(&self, targets: impl IntoIterator<Item = &'a Labels>) -> String {
        format!(
            "expect {{\nvalue = {}.output\nequals = {}\n}}\n",
            self.component.local_id,
            target_list(targets)
        )
    }

    /// Like [`Subject::target_case`], for a sample or a log line.
    fn line_case(&self, text: &str, input: &Labels, output: Option<&Labels>) -> (String, Option<String>) {
        let (signal, content, default_writer, default_block) = match self.kind {
            InputKind::Streams => ("logs", "a log line", "loki.echo.default", "loki.echo \"default\" { }"),
            InputKind::Series | InputKind::Targets => (
                "metrics",
                "1",
                "prometheus.remote_write.default",
                "prometheus.remote_write \"default\" {\nendpoint {\nurl = \"http://localhost:9090/api/v1/write\"\n}\n}",
            ),
        };

        let writer = self.mocked_writer();
        let config = writer.is_none().then(|| {
            let forward_to = format!("forward_to = [{default_writer}.receiver]");
            format!("{} {{\n{forward_to}\n\n{text}\n}}\n\n{default_block}\n", self.header())
        });

        let sent = string_literal(&line(input, content));
        let expected = string_literal(&output.map(|labels| line(labels, content)).unwrap_or_default());
        let body = format!(
            "send {{\nat = {}.receiver\n{signal} = {sent}\n}}\n\n\
             expect {{\nat = {}.receiver\n{signal} = {expected}\n}}\n",
            self.component.local_id,
            writer.unwrap_or(default_writer),
        );
        (body, config)
    }

    /// Returns a writer that receives exactly the component's output.
    fn mocked_writer(&self) -> Option<&str> {
        let receivers = &self.component.receivers;
        let mut infos = self.components.iter().filter(|info| receivers.contains(&info.id));

        // Any other receiver could forward a second copy to the writer.
        let are_writers =
            infos.all(|info| info.module_id.is_empty() && MOCKED_WRITERS.contains(&&*info.name));
        receivers.first().filter(|_| are_writers && self.component.module_id.is_empty()).map(String::as_str)
    }

    fn header(&self) -> String {
        format!("{} {}", self.component.name, quoted(self.component.label.as_deref().unwrap_or_default()))
    }
}

/// Formats targets as a list of objects, with one label per line.
fn target_list<'a>(targets: impl IntoIterator<Item = &'a Labels>) -> String {
    let objects: Vec<String> = targets
        .into_iter()
        .map(|target| format!("{{\n{}}}", target.iter().map(object_field).collect::<String>()))
        .collect();
    format!("[{}]", objects.join(", "))
}

fn object_field((name, value): (&str, &str)) -> String {
    // Keys have their own rules for quoting, which the display of an object implements.
    let object = Value::object([(name, Value::String(value.into()))].into_iter().collect()).to_string();
    format!("{},\n", &object[1..object.len() - 1])
}

/// Formats a sample or a log line, such as `up{job="a"} 1`.
fn line(labels: &Labels, content: &str) -> String {
    let metric = labels.get(METRIC_NAME).filter(|name| is_valid_label_name(name, NameScheme::Legacy));
    let others = labels.iter().filter(|(name, _)| metric.is_none() || *name != METRIC_NAME);
    let pairs: Vec<String> = others.map(|(name, value)| label_text::format_pair(name, value)).collect();

    format!("{}{{{}}} {content}", metric.unwrap_or_default(), pairs.join(", "))
}

/// Prefers a raw string, in which the quotes of label values need no escapes.
fn string_literal(text: &str) -> String {
    if text.contains('`') { quoted(text) } else { format!("`{text}`") }
}
