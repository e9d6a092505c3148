//! Converts between relabeling rules and the text that the user edits.

use std::time::Instant;

use component::RuleBlock;
use model::relabel::{Config, NameScheme, Rule};
use node_state::target_labels::HIDDEN;
use serde::Serialize;
use syntax::ast::{self, Stmt};
use syntax::{Block as _, Budget, Diagnostic, Scope, Severity, Span, Warnings, mask_passwords, quoted};

/// The limits of the text, several times the size of the longest rule sets in Kubernetes charts.
const MAX_TEXT_BYTES: usize = 64 << 10;
const MAX_RULES: usize = 128;
/// The size limit of a compiled regular expression. It fits an alternation of a thousand metric names.
const MAX_REGEX_BYTES: usize = 1 << 20;
/// The number of reported findings. Later ones are often consequences of the first.
const MAX_FINDINGS: usize = 5;

/// An error or a warning in the text.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    /// `error`, `warning` or `note`.
    pub severity: &'static str,
    pub line: u32,
    pub column: u32,
    pub message: String,
    pub help: Option<String>,
}

/// The usable part of a text.
pub(super) struct ParsedRules {
    /// The rules before the first error. Later rules depend on the invalid one, so they are left out.
    pub rules: Vec<Rule>,
    pub findings: Vec<Finding>,
    /// The text as `collector fmt` writes it, unless it has errors.
    pub formatted: Option<String>,
}

/// Parses and compiles `rule` blocks, which may be incomplete.
pub(super) fn parse(text: &str, names: NameScheme, deadline: Instant) -> ParsedRules {
    if text.len() > MAX_TEXT_BYTES {
        let message = format!("the playground accepts at most {} KiB of rules", MAX_TEXT_BYTES >> 10);
        let findings = vec![Finding::from(error(Span::default(), &message, "remove some rules"))];
        return ParsedRules { rules: Vec::new(), findings, formatted: None };
    }

    // Browsers send the lines of a text area with CRLF.
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let (file, syntax_diagnostics) = syntax::parse("rules", &text);
    let mut diagnostics: Vec<Diagnostic> = syntax_diagnostics.into_iter().collect();
    let first_error =
        diagnostics.iter().filter(|found| is_error(found)).map(|found| found.span.start.offset).min();

    let warnings = Warnings::new();
    let scope = Scope::new().with_warnings(&warnings).with_budget(&Budget::default());
    let mut rules = Vec::new();

    for statement in &file.body.statements {
        let span = statement.span();
        // An unclosed block ends where its error is.
        if first_error.is_some_and(|offset| span.end.offset >= offset) {
            break;
        }

        let compiled = if rules.len() == MAX_RULES {
            let message = format!("the playground accepts at most {MAX_RULES} rules");
            Err(vec![error(span, &message, "remove some rules")])
        } else if Instant::now() >= deadline {
            Err(vec![error(span, "compiling the rules takes too long", "simplify the regular expressions")])
        } else {
            compile(statement, &scope, names)
        };

        match compiled {
            Ok(rule) => rules.push(rule),
            Err(errors) => {
                diagnostics.extend(errors);
                break;
            }
        }
    }

    let has_errors = diagnostics.iter().any(is_error);
    diagnostics.extend(warnings.take());
    diagnostics.sort_by_key(|found| (!is_error(found), found.span.start.offset));

    ParsedRules {
        rules,
        findings: diagnostics.into_iter().take(MAX_FINDINGS).map(Finding::from).collect(),
        formatted: (!has_errors).then(|| syntax::format("rules", &text).unwrap_or(text)),
    }
}

fn compile(statement: &Stmt, scope: &Scope, names: NameScheme) -> Result<Rule, Vec<Diagnostic>> {
    let block = match statement {
        Stmt::Block(block) if block.full_name() == "rule" => block,
        other => {
            let help = "enter only the rules, each in the form rule { … }";
            return Err(vec![error(other.span(), "expected a rule block", help)]);
        }
    };

    // The scope is empty, so a reference could not be resolved anyway. This check gives the reason.
    if let Some(reference) = syntax::references_in_body(&block.body).first() {
        let message = format!("the playground does not evaluate {}", reference.dotted());
        return Err(vec![error(
            reference.span(),
            &message,
            "enter the value, and put text in double quotes",
        )]);
    }

    let decoded = RuleBlock::decode_block(block, scope).map_err(Vec::from_iter)?;
    let config = decoded.config().map_err(|message| invalid_rule(block, &message))?;

    if is_too_large(&config.regex) {
        return Err(invalid_rule(block, "the regular expression is too large for the playground"));
    }
    Rule::new(config, names).map_err(|cause| invalid_rule(block, &cause.to_string()))
}

/// Components allow 32 MiB for each expression, which is too much for text from any client.
fn is_too_large(regex: &str) -> bool {
    let Ok(translation) = model::re2::translate_anchored(regex) else { return false };
    regex::RegexBuilder::new(&translation.pattern).size_limit(MAX_REGEX_BYTES).build().is_err()
}

fn invalid_rule(block: &ast::Block, message: &str) -> Vec<Diagnostic> {
    vec![Diagnostic::error(block.file(), block.header_span(), message)]
}

fn error(span: Span, message: &str, help: &str) -> Diagnostic {
    Diagnostic::error(&"rules".into(), span, message).with_help(Some(help))
}

fn is_error(diagnostic: &Diagnostic) -> bool {
    diagnostic.severity == Severity::Error
}

impl From<Diagnostic> for Finding {
    fn from(diagnostic: Diagnostic) -> Self {
        let start = diagnostic.start();
        Self {
            severity: diagnostic.severity.as_str(),
            line: start.line.max(1),
            column: start.column.max(1),
            message: diagnostic.message,
            help: diagnostic.help,
        }
    }
}

/// Returns a running rule with its secrets masked, as on the component's page.
pub(super) fn masked(config: &Config) -> Config {
    let is_secret = syntax::is_secret_replacement(&config.target_label, &config.replacement)
        || syntax::is_known_secret(&config.replacement);
    let replacement = match is_secret {
        true => HIDDEN.to_owned(),
        false => mask_passwords(&config.replacement).into_owned(),
    };

    Config { regex: mask_passwords(&config.regex).into_owned(), replacement, ..config.clone() }
}

/// Writes rules as blocks, without the attributes that have their default value.
pub(super) fn format(configs: &[Config]) -> String {
    let defaults = attributes(&Config::default());
    let mut text = String::new();

    for config in configs {
        text += "rule {\n";
        for (name, value) in attributes(config).iter().filter(|attribute| !defaults.contains(attribute)) {
            text += &format!("{name} = {value}\n");
        }
        text += "}\n\n";
    }

    syntax::format("rules", &text).unwrap_or(text)
}

fn attributes(config: &Config) -> [(&'static str, String); 7] {
    let source_labels: Vec<String> = config.source_labels.iter().map(|name| quoted(name)).collect();
    [
        ("source_labels", format!("[{}]", source_labels.join(", "))),
        ("separator", quoted(&config.separator)),
        ("regex", quoted(&config.regex)),
        ("modulus", config.modulus.to_string()),
        ("target_label", quoted(&config.target_label)),
        ("replacement", quoted(&config.replacement)),
        ("action", quoted(config.action.as_str())),
    ]
}
