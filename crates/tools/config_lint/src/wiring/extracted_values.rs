//! Warns about a stage of `loki.process` that reads a value which nothing provides at that point.
//!
//! The extracted values of a line start as a copy of its labels, so the sources matter too.

use std::collections::HashSet;

use syntax::ast::Block;
use syntax::{Diagnostic, closest};

use super::Module;
use super::log_labels::LogPipelines;
use crate::stages::{self, Input};

/// The number of stages of a component, and of values of a stage, that are checked. It bounds the work of
/// comparing them with each other.
const MAX_CHECKED: usize = 256;

/// The stages after which `stage.labels` can restore a label from its initial copy.
const LABEL_EDITORS: [&str; 5] =
    ["stage.label_drop", "stage.label_keep", "stage.pack", "stage.structured_metadata", "stage.truncate"];

/// A stage and the names that it uses.
struct Stage<'a> {
    block: &'a Block,
    name: String,
    inputs: Vec<Input>,
    /// `None` if the stage can extract any name.
    extracted: Option<Vec<String>>,
}

impl<'a> Stage<'a> {
    fn new(block: &'a Block) -> Self {
        let mut inputs = stages::inputs(block);
        inputs.truncate(MAX_CHECKED);

        Self { block, name: block.full_name(), inputs, extracted: stages::extracted_names(block) }
    }

    fn extracts(&self, name: &str) -> bool {
        self.extracted.iter().flatten().any(|extracted| extracted == name)
    }

    fn reads(&self, name: &str) -> bool {
        self.inputs.iter().any(|input| input.name == name)
    }
}

pub(super) fn lint(module: &Module<'_>, warnings: &mut Vec<Diagnostic>) {
    let pipelines = LogPipelines::new(module);

    for component in module.components.iter().filter(|component| component.name == "loki.process") {
        let blocks = stages::flattened(component.body());
        let pipeline: Vec<_> = blocks.into_iter().take(MAX_CHECKED).map(Stage::new).collect();

        lint_pipeline(&pipeline, pipelines.incoming_labels(component), warnings);
    }
}

/// `labels` is `None` if the lines can have any label.
fn lint_pipeline(pipeline: &[Stage<'_>], labels: Option<HashSet<String>>, warnings: &mut Vec<Diagnostic>) {
    let knows_labels = labels.is_some();
    let mut available = labels.unwrap_or_default();

    for (index, stage) in pipeline.iter().enumerate() {
        let (earlier, later) = (&pipeline[..index], &pipeline[index + 1..]);
        let is_missing = |input: &&Input| !available.contains(&input.name) && !input.name.starts_with("__");

        for input in stage.inputs.iter().filter(is_missing) {
            match later.iter().find(|other| other.extracts(&input.name)) {
                Some(parser) if knows_labels || expects_parsed_value(stage, input, earlier, later) => {
                    warnings.push(extracted_later(stage, input, parser));
                }
                None if knows_labels => warnings.push(never_extracted(stage, input, earlier)),
                _ => {}
            }
        }

        // A label that a stage sets counts too, because `stage.match` copies the labels again.
        let (Some(extracted), Some(labels)) = (&stage.extracted, stages::label_names(stage.block)) else {
            return;
        };
        available.extend(extracted.iter().cloned().chain(labels));
    }
}

/// Whether an incoming label cannot be what the stage is meant to read.
fn expects_parsed_value(
    stage: &Stage<'_>,
    input: &Input,
    earlier: &[Stage<'_>],
    later: &[Stage<'_>],
) -> bool {
    // The first of two such stages can be a fallback for lines that the parser does not match.
    if later.iter().any(|other| other.name == stage.name && other.reads(&input.name)) {
        return false;
    }

    match stage.name.as_str() {
        "stage.output" | "stage.timestamp" => true,
        // Setting a label to its own value has no effect.
        "stage.labels" => {
            input.keeps_name && !earlier.iter().any(|other| LABEL_EDITORS.contains(&other.name.as_str()))
        }
        _ => false,
    }
}

fn extracted_later(stage: &Stage<'_>, input: &Input, parser: &Stage<'_>) -> Diagnostic {
    let message = format!("{} reads {:?} before {} extracts it", stage.name, input.name, parser.name);
    let line = parser.block.header_span().start.line;
    let help = format!("stages run in order; move this one after the {} in line {line}", parser.name);

    Diagnostic::warning(stage.block.file(), input.span, message).with_help(Some(help))
}

fn never_extracted(stage: &Stage<'_>, input: &Input, earlier: &[Stage<'_>]) -> Diagnostic {
    let message = format!(
        "{} reads {:?}, but no earlier stage extracts it and the lines have no such label",
        stage.name, input.name
    );

    let extracted = earlier.iter().flat_map(|other| other.extracted.iter().flatten());
    let help = match closest(&input.name, extracted.map(String::as_str)) {
        Some(name) => format!("did you mean {name:?}?"),
        None => "extract it in an earlier stage of this component, such as `stage.json`".to_owned(),
    };

    Diagnostic::warning(stage.block.file(), input.span, message).with_help(Some(help))
}
