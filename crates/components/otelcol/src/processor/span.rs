//! `otelcol.processor.span`: renames spans, extracts attributes from span names, and sets the span status.

use std::fmt::Write as _;

use component::{BuildError, Fanout, Setup, Transform};
use model::flow::Consume as _;
use otlp::{Entry, Kind, Level, Otlp, StatusCode, Telemetry};
use syntax::Block;

use super::select::{ExtractPattern, Properties, Selector, scalar_text};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

/// Renames spans from their attributes, extracts attributes from span names, and sets the span status.
/// Metrics and logs pass through unchanged.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Modifies only matching spans. Without this block, all spans match. All configured properties must
    /// match; within a list, one match is enough.
    #[syntax(block)]
    pub include: Option<Properties>,
    /// Leaves matching spans unchanged, even if they match `include`.
    #[syntax(block)]
    pub exclude: Option<Properties>,
    /// Builds the span name from attributes, or extracts attributes from it.
    #[syntax(block)]
    pub name: Name,
    /// The status to set on the selected spans.
    #[syntax(block)]
    pub status: Option<Status>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Builds the span name from attributes, or extracts attributes from it.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Name {
    /// Attributes whose values are joined, in this order, to form the new name. A span that lacks any of them
    /// keeps its name.
    pub from_attributes: Vec<String>,
    /// Separator between the values of `from_attributes`.
    pub separator: String,
    /// Extracts attributes from the span name.
    #[syntax(block)]
    pub to_attributes: Option<ToAttributes>,
}

/// Extracts attributes from the span name.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ToAttributes {
    /// Regular expressions with named groups, applied in order. The text that a group matches becomes an
    /// attribute, and is replaced in the span name by the group's name in braces. A group without a name
    /// has the empty name; write `(?:...)` to group without extracting.
    #[syntax(required)]
    pub rules: Vec<String>,
    /// Stop after the first rule that matches.
    pub break_after_match: bool,
    /// Extract the attributes without changing the span name.
    pub keep_original_name: bool,
}

/// The status to set on the selected spans.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Status {
    /// Status code: `Ok`, `Error` or `Unset`.
    #[syntax(required)]
    pub code: String,
    /// Status message. Allowed only if `code` is `Error`.
    pub description: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        Selector::new(self.include.as_ref(), self.exclude.as_ref())?;
        rules(self.name.to_attributes.as_ref())?;
        self.status.as_ref().map_or(Ok(()), |status| status.parse_code().map(drop))
    }
}

impl Status {
    fn parse_code(&self) -> Result<StatusCode, String> {
        match &*self.code {
            "Error" => Ok(StatusCode::ERROR),
            "Ok" | "Unset" if !self.description.is_empty() => {
                Err("status description should be empty for non-error status codes".to_owned())
            }
            "Ok" => Ok(StatusCode::OK),
            "Unset" => Ok(StatusCode::UNSET),
            other => Err(format!("status code {other:?} must be \"Ok\", \"Error\" or \"Unset\"")),
        }
    }
}

fn rules(config: Option<&ToAttributes>) -> Result<Vec<ExtractPattern>, String> {
    let rule = |text: &String| ExtractPattern::with_any_groups(text).map_err(|error| format!("rule {error}"));
    config.map_or(&[][..], |config| &config.rules).iter().map(rule).collect()
}

/// The `otelcol.processor.span` component.
pub struct Span {
    selector: Selector,
    name: Name,
    rules: Vec<ExtractPattern>,
    status: Option<(StatusCode, String)>,
}

impl Span {
    fn edit(&self, span: &mut otlp::Span<'_>) {
        if let Some(name) = self.name_from_attributes(span) {
            span.set_name(name);
        }
        if let Some(settings) = &self.name.to_attributes
            && !span.name().is_empty()
        {
            for rule in &self.rules {
                let is_match = extract_attributes(span, rule, settings.keep_original_name);
                if is_match && settings.break_after_match {
                    break;
                }
            }
        }
        if let Some((code, description)) = &self.status {
            let mut status = otlp::Status::default();
            status.set_message(description);
            status.set_code(*code);
            span.set_status(status.encode().non_empty());
        }
    }

    /// Builds a name from `from_attributes`. Returns `None` if the list is empty or an attribute is missing.
    fn name_from_attributes(&self, span: &otlp::Span<'_>) -> Option<String> {
        let mut name = String::new();
        for (at, key) in self.name.from_attributes.iter().enumerate() {
            name.push_str(if at > 0 { &self.name.separator } else { "" });
            let value = span.attributes().get(key)?;
            name.push_str(scalar_text(&value).as_deref().unwrap_or("<unknown-attribute-type>"));
        }
        if self.name.from_attributes.is_empty() { None } else { Some(name) }
    }
}

/// Applies an extraction rule to the span name. Returns whether it matched.
fn extract_attributes(span: &mut otlp::Span<'_>, rule: &ExtractPattern, keeps_name: bool) -> bool {
    let name = span.name();
    let Some(captures) = rule.pattern.captures(&name) else { return false };
    let (mut new_name, mut copied_until) = (String::new(), 0);
    for (group, key) in rule.names.iter().enumerate() {
        let part = captures.get(group + 1);
        span.attributes_mut().set(key, &part.map_or("", |part| part.as_str()).into());
        // A nested group has already been replaced with its outer group.
        if let Some(part) = part.filter(|part| part.start() >= copied_until) {
            new_name.push_str(&name[copied_until..part.start()]);
            let _infallible = write!(new_name, "{{{key}}}");
            copied_until = part.end();
        }
    }
    if !keeps_name {
        new_name.push_str(&name[copied_until..]);
        span.set_name(new_name);
    }
    true
}

impl Transform for Span {
    const NAME: &'static str = "otelcol.processor.span";
    const ACTIVITY: &'static str = "editing spans";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let status = |status: &Status| Ok::<_, String>((status.parse_code()?, status.description.clone()));
        Ok(Self {
            selector: Selector::new(arguments.include.as_ref(), arguments.exclude.as_ref())
                .map_err(BuildError::new)?,
            name: arguments.name.clone(),
            rules: rules(arguments.name.to_attributes.as_ref()).map_err(BuildError::new)?,
            status: arguments.status.as_ref().map(status).transpose().map_err(BuildError::new)?,
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        if telemetry.kind() != Kind::Traces {
            return next.consume(telemetry);
        }
        next.consume(telemetry.rewrite(Level::Item, &mut |entry: &mut Entry<'_>| {
            if self.selector.selects(entry) {
                self.edit(&mut entry.span);
            }
            true
        }));
    }
}
