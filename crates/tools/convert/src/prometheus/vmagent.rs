//! Translates vmagent's extensions of the Prometheus format, and warns about text that both programs accept
//! with different meanings: <https://docs.victoriametrics.com/victoriametrics/vmagent/>.

use crate::Report;
use crate::yaml::{Node, Section, Value};

/// The target labels with which vmagent overrides a setting.
const CONTROL_LABELS: [&str; 4] =
    ["__label_limit__", "__max_scrape_size__", "__sample_limit__", "__tenant_id__"];

/// The settings of a job that only vmagent has, and that do not stop a conversion.
const TUNING_KEYS: [&str; 2] = ["stream_parse", "disable_keepalive"];

const OTHER_DEFAULTS: &str = "this is vmagent's syntax, but the result has the defaults of Prometheus: it honors \
                              timestamps, adds no default port to `instance`, and writes le=\"1\" as le=\"1.0\"";

/// Rewrites a configuration in Prometheus' terms.
pub(super) fn translate(config: &mut Section, report: &mut Report) {
    let mut translator = Translator { report, first_extension: None };

    for (key, node) in &mut config.0 {
        if !matches!(key.as_str(), "global" | "scrape_configs" | "remote_write") {
            continue;
        }

        warn_about_ambiguous_text(key, node, translator.report);
        if let ("scrape_configs", Value::List(jobs)) = (key.as_str(), &mut node.value) {
            jobs.iter_mut().for_each(|job| job.edit(|job| translator.job(job)));
        }
    }

    if let Some(line) = translator.first_extension {
        report.warn_data_change(line, OTHER_DEFAULTS);
    }
}

struct Translator<'a> {
    report: &'a mut Report,
    /// The first line that Prometheus would reject.
    first_extension: Option<usize>,
}

impl Translator<'_> {
    fn record_extension(&mut self, line: usize) {
        self.first_extension.get_or_insert(line);
    }

    fn job(&mut self, job: &mut Section) {
        warn_about_urls_as_targets(job, self.report);

        for (key, node) in job.take_all(&TUNING_KEYS).0 {
            self.record_extension(node.line);
            self.report.warn_omitted(&format!("scrape_configs {key}"), node.line, "it only tunes vmagent");
        }

        for (key, node) in &mut job.0 {
            match (key.as_str(), &mut node.value) {
                ("kubernetes_sd_configs", Value::List(items)) => self.roles(items),
                ("relabel_configs" | "metric_relabel_configs", Value::List(rules)) => {
                    *rules = std::mem::take(rules).into_iter().flat_map(|rule| self.rule(rule)).collect();
                }
                _ => {}
            }
        }
    }

    /// Translates the roles of Kubernetes discoveries and of their selectors.
    fn roles(&mut self, items: &mut [Node]) {
        for item in items {
            let Value::Map(section) = &mut item.value else { continue };

            for (key, node) in &mut section.0 {
                match (key.as_str(), &mut node.value) {
                    ("role", Value::Scalar(role, _)) if role == "endpointslices" => {
                        "endpointslice".clone_into(role);
                        self.record_extension(node.line);
                    }
                    ("selectors", Value::List(selectors)) => self.roles(selectors),
                    _ => {}
                }
            }
        }
    }

    /// Returns the rules of Prometheus that are equivalent to a rule.
    fn rule(&mut self, node: Node) -> Vec<Node> {
        let line = node.line;
        let Value::Map(mut rule) = node.value else { return vec![node] };

        if matches!(rule.get("regex"), Some(Node { value: Value::List(_), .. })) {
            let alternatives: Vec<_> = rule.take_list("regex").into_iter().filter_map(Node::text).collect();
            rule.put("regex", Value::text(alternatives.join("|")));
            self.record_extension(line);
        }

        let action = rule.text("action").unwrap_or_default().to_ascii_lowercase();
        let labels = rule.items("source_labels");
        let metric_name = Value::text("__name__").node();
        let translated = match (action.as_str(), &labels[..]) {
            ("keep_if_equal", [first, others @ ..]) if !others.is_empty() => {
                Ok(others.iter().map(|other| comparison(&rule, "keepequal", first, other)).collect())
            }
            ("drop_if_equal", [first, other]) => Ok(vec![comparison(&rule, "dropequal", first, other)]),
            ("keep_metrics", []) => Ok(vec![with_action(&rule, "keep", &metric_name)]),
            ("drop_metrics", []) => Ok(vec![with_action(&rule, "drop", &metric_name)]),
            ("keep_if_equal" | "drop_if_equal", _) => Err("compare exactly two source_labels"),
            ("keep_metrics" | "drop_metrics", _) => Err("remove source_labels"),
            ("keep_if_contains" | "drop_if_contains", _) => Err("use keep or drop with a regex"),
            ("replace_all" | "labelmap_all", _) => {
                Err("use one replace or labelmap rule for each occurrence")
            }
            ("graphite", _) => Err("use one replace rule on __name__ for each label"),
            _ => return vec![Node { line, value: Value::Map(rule) }],
        };

        self.record_extension(line);
        let rules: Vec<Section> = translated.unwrap_or_else(|advice| {
            self.report.reject(&format!("vmagent's action {action}"), line, advice);
            Vec::new()
        });
        rules.into_iter().map(|rule| Node { line, value: Value::Map(rule) }).collect()
    }
}

/// Returns a rule with another action and source. The other keys remain, so that they are validated.
fn with_action(rule: &Section, action: &str, source: &Node) -> Section {
    let mut changed = Section::from_pairs([
        ("action", Value::text(action)),
        ("source_labels", Value::List(vec![source.clone()])),
    ]);

    changed.inherit(rule.clone());
    changed
}

fn comparison(rule: &Section, action: &str, left: &Node, right: &Node) -> Section {
    let mut changed = Section::from_pairs([("target_label", right.value.clone())]);

    changed.inherit(with_action(rule, action, left));
    changed
}

/// The messages do not quote the text, which may be a secret.
fn warn_about_ambiguous_text(key: &str, node: &Node, report: &mut Report) {
    if has_placeholder(key, "%{")
        || matches!(&node.value, Value::Scalar(text, _) if has_placeholder(text, "%{"))
    {
        let message = "%{…} stays text, whereas vmagent substitutes an environment variable: write the value, \
                       or use sys.env in the converted file";
        report.warn_data_change(node.line, message);
    }

    match &node.value {
        Value::List(items) => items.iter().for_each(|item| warn_about_ambiguous_text(key, item, report)),
        Value::Map(section) => {
            section.0.iter().for_each(|(key, node)| warn_about_ambiguous_text(key, node, report))
        }
        Value::Scalar(text, _) if key == "replacement" && has_placeholder(text, "{{") => {
            let message = "{{…}} stays text, whereas vmagent substitutes a label: use source_labels and $1";
            report.warn_data_change(node.line, message);
        }
        Value::Scalar(path, _) if (key == "files" || key.ends_with("_file")) && path.contains("://") => {
            let message = "this URL is read as a path, whereas vmagent downloads it: use a local file or http_sd_configs";
            report.warn_data_change(node.line, message);
        }
        Value::Scalar(text, _) => {
            let label = if key == "target_label" { text.as_str() } else { key };
            if CONTROL_LABELS.contains(&label) {
                let message = format!(
                    "vmagent's label {label} has no effect: use the settings of the job or the endpoint"
                );
                report.warn_data_change(node.line, &message);
            }
        }
        Value::Expression(_) | Value::Substitution(_) => {}
    }
}

fn has_placeholder(text: &str, opening: &str) -> bool {
    text.split_once(opening).is_some_and(|(_, rest)| rest.contains('}'))
}

fn warn_about_urls_as_targets(job: &Section, report: &mut Report) {
    let rules = job.items("relabel_configs").into_iter().map(Node::section);
    let rewrites: Vec<_> = rules.filter(|rule| rule.text("target_label") == Some("__address__")).collect();

    // The job of a prober has URLs as its targets, and replaces their address.
    let addresses: Vec<Node> = if rewrites.is_empty() {
        job.items("static_configs").into_iter().flat_map(|group| group.section().items("targets")).collect()
    } else {
        rewrites.last().into_iter().flat_map(|rule| rule.items("replacement")).collect()
    };

    for address in addresses {
        if matches!(&address.value, Value::Scalar(text, _) if text.contains('/')) {
            let message = "only vmagent scrapes an address that is a URL: write host:port, and set scheme and metrics_path";
            report.warn_data_change(address.line, message);
        }
    }
}
