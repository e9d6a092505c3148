//! Recognizes a dashboard, a rule file or an autoscaler in a text that does not parse.
//!
//! The mistake can be anywhere, including in the indentation, so only the keys count.

use std::sync::LazyLock;

use regex::Regex;

use super::file_detection::{FileName, field};
use crate::variables::pattern;

/// The starts of lines that have no data: comments, and the actions of Go and Jinja templates.
const IGNORED_LINE_STARTS: [&str; 4] = ["#", "{{", "{%", "{#"];

/// A text whose first word is a key, unlike that of a script or a sentence.
static YAML_START: LazyLock<Regex> = LazyLock::new(|| pattern(r#"^[\s{\[-]*["']?[\w./-]+["']?:[\s"'{\[]"#));
/// The start of a code block in Markdown or HTML.
static CODE_BLOCK: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?m)^(?:```|~~~|<pre|<code)"));

/// The combinations of fields that identify a source. Most fields also occur alone in other configurations.
static SIGNATURES: LazyLock<Vec<Signature>> = LazyLock::new(|| {
    let first_key = |keys: &str| format!(r#"[\s{{\\"']*{}"#, field(keys, ""));
    let variables = field(r#"(?m:^)[\s{"'-]*templating"#, &first_key("list"));
    let panels = field(r"\bpanels", r"(?:-|\[\s*\{)");
    let targets = field(r"\btargets", &format!(r"[-\[]{}", first_key("expr|refId|datasource")));

    vec![
        Signature::new(&[variables]),
        Signature::new(&[field("templating", ""), field(r"\btype", r"query\b")]),
        Signature::new(&[
            field(r"\btype", r"query\b"),
            field(r"\bquery", r"(?:label_values|query_result)\("),
        ]),
        Signature::new(&[field(r"\bannotations", &first_key("list"))]),
        Signature::new(&[panels, field("targets|datasource|gridPos|fieldConfig|schemaVersion", "")]),
        Signature::new(&[targets, field("expr", "")]),
        Signature::new(&[field(r"\blibraryPanel", "")]),
        // Schema version 2.
        Signature::new(&[field(r"\bkind", r"(?:QueryVariable|PanelQuery|AnnotationQuery)\b")]),
        // Library panels, and the alert rules of Grafana.
        Signature::new(&[field(r"\bmodel", ""), field("refId", ""), field("expr", "")]),
        Signature::new(&[field(r"\brules", ""), field(r"\b(?:alert|record)", ""), field("expr", "")]),
        Signature::new(&[field(r"\bkind", r"Scaled(?:Object|Job)\b"), field(r"\btype", r"prometheus\b")]),
    ]
});

/// Patterns that must all match, in any order.
struct Signature(Vec<Regex>);

impl Signature {
    fn new(patterns: &[String]) -> Self {
        Self(patterns.iter().map(|text| pattern(text)).collect())
    }

    fn matches(&self, text: &str) -> bool {
        self.0.iter().all(|regex| regex.is_match(text))
    }
}

/// Whether a malformed text is meant to be a source of queries.
pub(super) fn is_source(name: FileName<'_>, text: &str) -> bool {
    let data = without_ignored_lines(text);

    // Scripts and prose can quote a whole dashboard.
    let is_yaml = name.is_manifest() || YAML_START.is_match(&data) && !CODE_BLOCK.is_match(&data);

    is_yaml && SIGNATURES.iter().any(|signature| signature.matches(&data))
}

fn without_ignored_lines(text: &str) -> String {
    text.split_inclusive('\n')
        .filter(|line| !IGNORED_LINE_STARTS.iter().any(|start| line.trim_start().starts_with(start)))
        .collect()
}
