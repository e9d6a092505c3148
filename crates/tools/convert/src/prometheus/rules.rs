//! Adapts a job's relabeling rules. Prometheus sets `job` and the other defaults of a target before its
//! rules, whereas `prometheus.scrape` sets them after `discovery.relabel`.

use model::Labels;
use model::relabel::{Action, Config, NameScheme, Rule};

use crate::Report;
use crate::block::normalize_rule;
use crate::expression::literal_replacement;
use crate::yaml::{Node, Section, Value};

const JOB: &str = "job";
const METRICS_PATH: &str = "__metrics_path__";
const SCHEME: &str = "__scheme__";
const INTERVAL: &str = "__scrape_interval__";
const TIMEOUT: &str = "__scrape_timeout__";
/// The labels that Prometheus gives a target before its rules, the job's key for each, and its default:
/// `PopulateDiscoveredLabels` in <https://github.com/prometheus/prometheus/blob/main/scrape/target.go>.
const PRESET_LABELS: [(&str, &str, &str); 8] = [
    (JOB, "job_name", ""),
    (SCHEME, "scheme", "http"),
    (METRICS_PATH, "metrics_path", "/metrics"),
    (INTERVAL, "scrape_interval", "1m"),
    (TIMEOUT, "scrape_timeout", "10s"),
    ("__scrape_native_histograms__", "scrape_native_histograms", "false"),
    ("__always_scrape_classic_histograms__", "always_scrape_classic_histograms", "false"),
    ("__convert_classic_histograms_to_nhcb__", "convert_classic_histograms_to_nhcb", "false"),
];

/// Removes `relabel_configs` from a job that has inherited the `global` settings. Returns them with the
/// additional rules that make them see and leave the same labels as in Prometheus.
pub(super) fn take_target_rules(job: &mut Section) -> Vec<Node> {
    let rules = compile(job, "relabel_configs");
    let mut removable = vec![JOB, SCHEME, METRICS_PATH, INTERVAL, TIMEOUT];
    removable.retain(|label| rules.iter().any(|(_, rule)| may_remove(rule, label)));

    let mut result = Vec::new();
    for (label, value) in presets(job) {
        if removable.contains(&label.as_str()) || rules.iter().any(|(_, rule)| reads(rule, &label)) {
            result.push(set_if_missing(&label, &value));
        }
    }
    result.extend(job.take_list("relabel_configs"));

    // `prometheus.scrape` must not restore what a rule has removed.
    for label in removable {
        match label {
            JOB => job.put("add_job_label", Value::plain("false")),
            // An empty path requests `/`.
            METRICS_PATH => result.push(set_if_missing(label, &Value::text("/").node())),
            // Prometheus keeps a target without a scheme, and fails its scrapes.
            SCHEME => result.push(set_if_missing(label, &Value::text("none").node())),
            // Prometheus rejects a target without an interval or a timeout.
            _ => result.push(drop_if_missing(label)),
        }
    }
    result
}

/// Returns a rule that drops the targets without a label.
fn drop_if_missing(label: &str) -> Node {
    let rule = [
        ("source_labels", Value::List(vec![Value::text(label).node()])),
        ("regex", Value::text("")),
        ("action", Value::text("drop")),
    ];

    Value::map(rule).node()
}

/// Returns the labels that Prometheus sets on the job's targets, with their values.
fn presets(job: &Section) -> Vec<(String, Node)> {
    let mut presets = Vec::new();
    for (label, key, default) in PRESET_LABELS {
        let value = job.get(key).cloned().unwrap_or(Value::text(default).node());
        presets.push((label.to_owned(), value));
    }

    let params = job.get("params").cloned().map_or_else(Section::default, Node::section);
    for (name, values) in params.0 {
        let first = values.items().into_iter().next();
        presets.extend(first.map(|value| (format!("__param_{name}"), value)));
    }
    presets
}

/// Returns a rule that sets a label unless discovery has set it.
fn set_if_missing(label: &str, value: &Node) -> Node {
    let rule = [
        ("source_labels", Value::List(vec![Value::text(label).node()])),
        ("regex", Value::text("")),
        ("target_label", Value::text(label)),
        ("replacement", literal_replacement(value, "")),
    ];

    Value::map(rule).node()
}

fn reads(rule: &Rule, label: &str) -> bool {
    let config = rule.config();
    let is_source = config.source_labels.iter().any(|source| source == label);

    match config.action {
        Action::LabelMap => changes_lone_label(rule, label),
        Action::KeepEqual | Action::DropEqual => is_source || config.target_label == label,
        _ => is_source,
    }
}

/// Whether a rule can remove a label, which includes setting it to an empty value.
fn may_remove(rule: &Rule, label: &str) -> bool {
    let config = rule.config();
    let is_target = match config.target_label.split_once('$') {
        Some((literal_prefix, _)) => label.starts_with(literal_prefix),
        None => config.target_label == label,
    };

    match config.action {
        Action::LabelDrop | Action::LabelKeep => changes_lone_label(rule, label),
        Action::Lowercase | Action::Uppercase => is_target,
        Action::Replace => {
            let copies_nonempty_input =
                ["$1", "${1}"].contains(&&*config.replacement) && is_nonempty_group(&config.regex);
            let may_be_empty = config.replacement.is_empty() || config.replacement.starts_with('$');

            is_target && may_be_empty && !copies_nonempty_input
        }
        _ => false,
    }
}

/// Whether a regular expression is one group that cannot match an empty string, such as `(https?)`.
fn is_nonempty_group(regex: &str) -> bool {
    let content = regex.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    if content.is_none_or(|content| content.starts_with('?') || content.contains(['(', ')'])) {
        return false;
    }

    // Without source labels, the input of the rule is empty.
    let probe = Config { regex: regex.to_owned(), action: Action::Drop, ..Config::default() };
    Rule::new(probe, NameScheme::Utf8).is_ok_and(|probe| !changes_lone_label(&probe, JOB))
}

/// Whether a rule changes a label set that has only this label.
fn changes_lone_label(rule: &Rule, label: &str) -> bool {
    let labels = Labels::from_iter([(label, "x")]);
    let mut edited = labels.to_builder();

    !rule.apply(&mut edited) || edited.build() != labels
}

/// Warns about metric rules that match `le` or `quantile` as an integer, which only Prometheus 2 leaves
/// unnormalized: <https://prometheus.io/docs/prometheus/latest/migration/>
pub(super) fn warn_about_integer_bounds(job: &Section, report: &mut Report) {
    for (line, rule) in compile(job, "metric_relabel_configs") {
        let Config { source_labels, regex, .. } = rule.config();
        let label = source_labels.iter().find(|label| *label == "le" || *label == "quantile");
        let number = regex.split(['|', '(', ')', ';']).find(|word| word.parse::<u64>().is_ok());

        if let (Some(label), Some(number), false) = (label, number, regex.contains(".0")) {
            let message = format!(
                "{label} {number} is {number}.0 here, as in Prometheus 3: update the regex if the file is from \
                 Prometheus 2"
            );
            report.warn_data_change(line, &message);
        }
    }
}

/// Returns the valid rules under a key, with their lines. Conversion reports the invalid ones.
fn compile(job: &Section, key: &str) -> Vec<(usize, Rule)> {
    job.items(key).into_iter().filter_map(|node| Some((node.line, compile_rule(node.section())?))).collect()
}

fn compile_rule(rule: Section) -> Option<Rule> {
    let rule = normalize_rule(rule);
    let default = Config::default();
    let config = Config {
        source_labels: rule.items("source_labels").into_iter().filter_map(Node::text).collect(),
        separator: rule.text("separator").map_or(default.separator, str::to_owned),
        regex: rule.text("regex").map_or(default.regex, str::to_owned),
        // The modulus may be a substitution, and does not determine which labels a rule reads.
        modulus: u64::from(rule.has("modulus")),
        target_label: rule.text("target_label").unwrap_or("").to_owned(),
        replacement: rule.text("replacement").map_or(default.replacement, str::to_owned),
        action: rule.text("action").map_or(Ok(default.action), str::parse).ok()?,
    };

    Rule::new(config, NameScheme::Utf8).ok()
}
