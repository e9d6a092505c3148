//! Lints for relabeling rules.

use model::labels::METRIC_NAME;
use model::relabel::DEFAULT_REGEX;
use syntax::ast::{Block, Body, Expr, ExprKind};
use syntax::{Diagnostic, Fix, interpolated, quoted};

use crate::{string_attribute, warning};

/// The components whose rules see samples, which have a metric name but no labels from discovery.
const SAMPLE_COMPONENTS: [&str; 3] = ["prometheus.relabel", "prometheus.remote_write", "prometheus.scrape"];

/// The prefix of the labels that discovery adds, and that a scrape removes.
const DISCOVERY_PREFIX: &str = "__meta_";

/// Other labels that a scrape removes.
const TARGET_ONLY_LABELS: [&str; 4] = ["__address__", "__metrics_path__", "__param_target", "__scheme__"];

/// The labels whose values are names, which contain no comma.
const NAME_LABELS: [&str; 7] = [
    METRIC_NAME,
    "__meta_kubernetes_namespace",
    "__meta_kubernetes_node_name",
    "__meta_kubernetes_pod_container_name",
    "__meta_kubernetes_pod_container_port_name",
    "__meta_kubernetes_pod_name",
    "__meta_kubernetes_service_name",
];

/// Lints a relabeling rule of a component.
pub(crate) fn lint(component: &str, rule: &Block, warnings: &mut Vec<Diagnostic>) {
    // Other components, such as `prometheus.aggregate`, have `rule` blocks of another kind.
    let sees_samples = SAMPLE_COMPONENTS.contains(&component);
    if !sees_samples && !component.ends_with(".relabel") && !component.starts_with("prometheus.operator.") {
        return;
    }

    let body = &rule.body;
    warnings.extend(filter_without_input(rule, sees_samples));
    warnings.extend(comma_list(body).or_else(|| glob_pattern(body)).or_else(|| spaced_alternatives(body)));
    warnings.extend(backslash_reference(body));
    warnings.extend(["replacement", "target_label"].into_iter().filter_map(|name| unknown_group(body, name)));

    if let Some(ExprKind::Array(labels)) = body.attribute("source_labels").map(|labels| &labels.value.kind) {
        warnings.extend(labels.iter().filter_map(|label| impossible_source_label(label, sees_samples)));
    }
}

/// Lints what depends on the other rules in `body`, which may write the label in question.
pub(crate) fn lint_sequence(component: &str, body: &Body, warnings: &mut Vec<Diagnostic>) {
    if !SAMPLE_COMPONENTS.contains(&component) {
        return;
    }

    let rules: Vec<&Body> = body.blocks().map(|rule| &rule.body).collect();
    let writes = |rules: &[&Body], label: &str| {
        rules.iter().any(|rule| string_attribute(rule, "target_label").is_some_and(|(_, name)| name == label))
    };

    for (index, rule) in rules.iter().enumerate() {
        warnings.extend(mapped_discovery_labels(rule));
        warnings.extend(removed_metric_name(rule).filter(|_| !writes(&rules[index..], METRIC_NAME)));

        for (expr, name) in source_labels(rule) {
            if TARGET_ONLY_LABELS.contains(&name.as_str()) && !writes(&rules[..index], &name) {
                let finding =
                    warning(expr, "this label of the target is removed before samples are relabeled");
                warnings.push(finding.with_help(Some(
                    "use `instance`, or move this rule to a `discovery.relabel` in front of the scrape",
                )));
            }
        }
    }
}

/// Returns the literal source labels of a rule.
pub(crate) fn source_labels(rule: &Body) -> Vec<(&Expr, String)> {
    let Some(ExprKind::Array(labels)) = rule.attribute("source_labels").map(|labels| &labels.value.kind)
    else {
        return Vec::new();
    };
    labels.iter().filter_map(|expr| Some((expr, expr.string_literal()?))).collect()
}

/// Returns the action of a rule in lower case, if it is a literal.
pub(crate) fn action(rule: &Body) -> Option<String> {
    string_attribute(rule, "action").map(|(_, action)| action.to_lowercase())
}

/// Warns about a `labelmap` of discovered labels in a rule for samples.
fn mapped_discovery_labels(rule: &Body) -> Option<Diagnostic> {
    let (expr, regex) = string_attribute(rule, "regex")?;
    let reads_discovery = regex.split('|').all(|alternative| alternative.starts_with(DISCOVERY_PREFIX));

    (action(rule)? == "labelmap" && reads_discovery).then(|| discovery_label_in_samples(expr))
}

fn discovery_label_in_samples(expr: &Expr) -> Diagnostic {
    warning(expr, "the labels from discovery are removed before samples are relabeled")
        .with_help(Some("move this rule to a `discovery.relabel` in front of the scrape"))
}

fn removed_metric_name(rule: &Body) -> Option<Diagnostic> {
    removed_label(rule, METRIC_NAME, "backends reject series without a name")
}

/// Warns about a `labelkeep` or `labeldrop` that removes a required label.
pub(crate) fn removed_label(rule: &Body, label: &str, consequence: &str) -> Option<Diagnostic> {
    let (keeps_matches, help) = match action(rule)?.as_str() {
        "labelkeep" => (true, format!("add `{label}|` to the expression")),
        "labeldrop" => (false, format!("narrow the expression, so that it does not match `{label}`")),
        _ => return None,
    };

    // A list with commas has a warning of its own.
    let (expr, regex) = string_attribute(rule, "regex").filter(|_| comma_list(rule).is_none())?;
    let is_match = model::re2::translate_anchored(&regex).ok()?.compile().ok()?.is_match(label);
    (is_match != keeps_matches).then(|| {
        warning(expr, format!("this rule removes `{label}`, and {consequence}")).with_help(Some(help))
    })
}

/// Warns about `a,b` on names, where the comma must match too.
fn comma_list(body: &Body) -> Option<Diagnostic> {
    let (expr, regex) = string_attribute(body, "regex")?;
    let reads_name = matches!(&source_labels(body)[..], [(_, name)] if NAME_LABELS.contains(&name.as_str()));
    let reads_label_names = matches!(action(body).as_deref(), Some("labeldrop" | "labelkeep"));
    let matches_names = reads_label_names || reads_name && body.attribute("separator").is_none();
    if !matches_names {
        return None;
    }

    // A comma has other meanings in a character class or a repetition, and can be optional.
    let names: Vec<&str> = regex.split(',').map(str::trim).collect();
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "_-:.*+|()".contains(character);
    let is_name = |name: &&str| {
        name.starts_with(|first: char| first.is_ascii_alphanumeric() || "_.(".contains(first))
            && name.chars().all(is_plain)
    };
    let has_optional_group = regex.contains(")*");
    if names.len() < 2 || !names.iter().all(is_name) || has_optional_group {
        return None;
    }

    let message = "a comma does not separate alternatives in a regular expression, and names contain none";
    Some(warning(expr, message).with_replacement(expr.span, Some(&quoted(&names.join("|")))))
}

/// Warns about `a | b` on metric names, where the spaces are part of the alternatives.
fn spaced_alternatives(body: &Body) -> Option<Diagnostic> {
    let (expr, regex) = string_attribute(body, "regex")?;
    let reads_name = matches!(&source_labels(body)[..], [(_, name)] if name == METRIC_NAME);
    let corrected = regex.split('|').map(str::trim).collect::<Vec<_>>().join("|");

    let message = "white space in a regular expression must match too, and metric names have none";
    (reads_name && corrected != regex)
        .then(|| warning(expr, message).with_replacement(expr.span, Some(&quoted(&corrected))))
}

/// Warns about `keep` and `drop` without `source_labels`, which treat everything alike.
fn filter_without_input(rule: &Block, sees_samples: bool) -> Option<Diagnostic> {
    let (expr, action) = string_attribute(&rule.body, "action")?;
    let has_regex = rule.body.attribute("regex").is_some();

    // A `drop` without further arguments is the usual way to drop everything.
    let is_filter = action.eq_ignore_ascii_case("keep") || action.eq_ignore_ascii_case("drop") && has_regex;
    let has_input = rule.body.attributes().any(|attribute| attribute.name.name.starts_with("source"));
    if !is_filter || has_input {
        return None;
    }

    let message =
        format!("this `{action}` rule has no `source_labels`, so it matches against an empty string");
    let finding = warning(expr, message);
    if !sees_samples {
        return Some(finding.with_help(Some("add the labels to match, as in `source_labels = [\"job\"]`")));
    }

    let by_name = "source_labels = [\"__name__\"]";
    Some(
        finding
            .with_help(Some(format!("to match the metric name, add `{by_name}`")))
            .with_fix(rule.prepend(by_name)),
    )
}

/// Warns about `node_*`, which repeats the underscore instead of matching any suffix.
fn glob_pattern(body: &Body) -> Option<Diagnostic> {
    let (expr, regex) = string_attribute(body, "regex")?;
    let is_glob = |alternative: &str| {
        let prefix = alternative.strip_suffix('*').filter(|prefix| prefix.ends_with(['_', '-']));
        prefix.is_some_and(|prefix| {
            prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
        })
    };
    if !regex.split('|').any(is_glob) {
        return None;
    }

    let correct = |alternative: &str| match is_glob(alternative) {
        true => alternative.replace('*', ".*"),
        false => alternative.to_owned(),
    };
    let corrected: Vec<String> = regex.split('|').map(correct).collect();

    let message = "in a regular expression, `*` repeats the previous character instead of matching any text";
    Some(warning(expr, message).with_replacement(expr.span, Some(&quoted(&corrected.join("|")))))
}

/// Warns about `\1`, which refers to a group in sed and Python, but is plain text in a rule.
fn backslash_reference(body: &Body) -> Option<Diagnostic> {
    let (expr, template) = string_attribute(body, "replacement")?;

    let mut corrected = template.clone();
    for group in 1..=9 {
        corrected = corrected.replace(&format!("\\{group}"), &format!("${{{group}}}"));
    }
    if corrected == template {
        return None;
    }

    let message = "a backslash does not refer to a group of `regex`, so this text is used as it is";
    Some(warning(expr, message).with_replacement(expr.span, Some(&quoted(&corrected))))
}

/// Warns about a reference to a group that `regex` does not have, which expands to an empty string.
fn unknown_group(body: &Body, attribute: &str) -> Option<Diagnostic> {
    let (expr, template) = string_attribute(body, attribute)?;
    // The default always works in practice, and variables have a lint of their own.
    if !template.contains('$') || interpolated(&template).is_some() {
        return None;
    }

    let regex = match body.attribute("regex") {
        Some(regex) => regex.value.string_literal()?,
        None => DEFAULT_REGEX.to_owned(),
    };
    let groups = model::re2::translate_anchored(&regex).ok()?.group_names;
    let exists = |name: &str| match name.parse::<usize>() {
        Ok(number) => number < groups.len(),
        Err(_) => groups.iter().any(|group| group.as_deref() == Some(name)),
    };

    let references = group_references(&template);
    let name = references.iter().find(|name| !exists(name))?;
    let finding =
        warning(expr, format!("`regex` has no group {name:?}, so the reference to it is always empty"));

    // `$1_total` refers to the group `1_total`.
    let mut corrected = template.clone();
    for name in references.iter().filter(|name| !exists(name)) {
        let (number, suffix) = name.split_at(name.bytes().take_while(u8::is_ascii_digit).count());
        if exists(number) {
            corrected = corrected.replace(&format!("${name}"), &format!("${{{number}}}{suffix}"));
        }
    }

    Some(if corrected != template {
        finding.with_replacement(expr.span, Some(&quoted(&corrected)))
    } else if name.parse::<usize>().is_ok() {
        finding.with_help(Some("put the part of `regex` that it stands for in parentheses"))
    } else {
        finding.with_help(Some("to use the value of a label, list it in `source_labels` and write `${1}`"))
    })
}

/// Returns the names in `$name` and `${name}`.
fn group_references(template: &str) -> Vec<&str> {
    let mut names = Vec::new();
    // `$$` is a literal dollar sign.
    for after_dollar in template.split("$$").flat_map(|part| part.split('$').skip(1)) {
        let inner = after_dollar.strip_prefix('{').unwrap_or(after_dollar);
        let after_name = inner.trim_start_matches(|next: char| next == '_' || next.is_alphanumeric());
        let name = &inner[..inner.len() - after_name.len()];

        let is_closed = !after_dollar.starts_with('{') || after_name.starts_with('}');
        if is_closed && !name.is_empty() {
            names.push(name);
        }
    }
    names
}

/// Warns about a source label that no input can have.
fn impossible_source_label(expr: &Expr, sees_samples: bool) -> Option<Diagnostic> {
    let name = expr.string_literal()?;

    if name.contains(',') {
        let labels: Vec<String> = name.split(',').map(|label| quoted(label.trim())).collect();
        let finding = warning(expr, "this is read as the name of a single label");
        return Some(finding.with_replacement(expr.span, Some(&labels.join(", "))));
    }

    if sees_samples && name.starts_with(DISCOVERY_PREFIX) {
        return Some(discovery_label_in_samples(expr));
    }

    let is_replaced = |character: char| character != '_' && !character.is_ascii_alphanumeric();
    if name.starts_with("__meta_kubernetes_") && name.contains(is_replaced) {
        let sanitized = quoted(&name.replace(is_replaced, "_"));
        let finding = warning(expr, "discovery replaces `.`, `/` and `-` in the names of labels with `_`");
        return Some(
            finding
                .with_help(Some(format!("write `{sanitized}`")))
                .with_fix(Fix::replace(expr.span, sanitized)),
        );
    }
    None
}
