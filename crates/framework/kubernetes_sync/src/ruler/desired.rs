//! Computes the desired groups of a ruler, by ruler namespace.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::labels::Pairs;
use serde::Deserialize as _;
use serde_json::Value;

use super::group::{Group, PrometheusRule};
use super::matchers::{Matcher, with_matchers};
use super::{Groups, Ruler, Settings};
use crate::Failure;

/// The annotation that lists the tenants whose series a group may query, as in Alloy.
const SOURCE_TENANTS: &str = "monitoring.grafana.com/source_tenants";

/// The desired groups, and the failures of those that are invalid.
#[derive(Default)]
pub(super) struct DesiredGroups {
    pub groups: Groups,
    pub failures: Vec<Failure>,
}

impl DesiredGroups {
    pub fn from_rules<R: Ruler>(settings: &Settings<'_>, rules: &[Arc<PrometheusRule>]) -> Self {
        let mut desired = Self::default();
        rules.iter().for_each(|rule| desired.add::<R>(settings, rule));
        desired
    }

    fn add<R: Ruler>(&mut self, settings: &Settings<'_>, rule: &Arc<PrometheusRule>) {
        let meta = &rule.metadata;
        let mut groups = Vec::new();
        for (index, group) in rule.spec.groups.iter().enumerate() {
            match parse_group::<R>(settings, group, rule) {
                Ok(group) => groups.push(group),
                Err(error) => {
                    let name = group["name"].as_str().map_or_else(|| index.to_string(), str::to_owned);
                    let location = format!("PrometheusRule {}, group {name}", meta.key());
                    self.failures.push(Failure::permanent(error).context(&location));
                }
            }
        }
        let parts = [settings.prefix, meta.namespace(), meta.name(), meta.uid()];
        self.groups.insert(parts.join(settings.separator), groups);
    }
}

fn parse_group<R: Ruler>(
    settings: &Settings<'_>,
    group: &Value,
    rule: &PrometheusRule,
) -> Result<Group, String> {
    let mut group = Group::deserialize(group).map_err(|error| error.to_string())?;
    let common = settings.common;
    let tenants = rule.metadata.annotations.get(SOURCE_TENANTS).unwrap_or_default();
    group.source_tenants =
        tenants.split(',').map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect();
    let matchers = matchers(settings, &rule.metadata.labels)?;
    let group_labels = std::mem::take(&mut group.labels);
    for rule in &mut group.rules {
        // Rulers return a query with leading white space incorrectly indented (`marshalAndSend` in Mimir's
        // `pkg/ruler/api.go`), so it would never equal the one that was sent.
        rule.expr = with_matchers(rule.expr.trim_start(), &matchers, R::LANGUAGE);
        let rule_labels = std::mem::replace(&mut rule.labels, group_labels.clone());
        rule.labels.extend(rule_labels);
        rule.labels.extend(common.external_labels.clone());
    }
    Ok(group)
}

fn matchers(settings: &Settings<'_>, labels: &Pairs) -> Result<Vec<Matcher>, String> {
    let matcher = |matcher: &super::Matcher| {
        let value = match &*matcher.value_from_label {
            "" => matcher.value.clone(),
            // Without this matcher, the rule could query data that it must not see.
            label => labels
                .get(label)
                .filter(|value| !value.is_empty())
                .ok_or_else(|| format!("value_from_label: the PrometheusRule has no label {label}"))?
                .to_owned(),
        };
        Ok(Matcher { name: matcher.name.clone(), operator: matcher.match_type.clone(), value })
    };
    settings.common.extra_query_matchers.matcher.iter().map(matcher).collect()
}

/// Returns whether this component manages a ruler namespace, which starts with the prefix and ends with an
/// object UID. A separator must follow the prefix, so that `alloy` does not claim the namespaces of
/// `alloy-b`. The default separator also matches, so that old namespaces are deleted after the separator
/// changes.
pub(super) fn is_managed(settings: &Settings<'_>, namespace: &str) -> bool {
    let Some(rest) = namespace.strip_prefix(settings.prefix) else { return false };
    let uid = rest.get(rest.len().saturating_sub(UID_PATTERN.len())..).unwrap_or_default();
    let has_uid = uid.len() == UID_PATTERN.len()
        && uid.chars().zip(UID_PATTERN.chars()).all(|(character, pattern)| match pattern {
            '-' => character == '-',
            _ => character.is_ascii_hexdigit(),
        });
    has_uid
        && [settings.separator, settings.default_separator]
            .iter()
            .any(|separator| rest.starts_with(separator))
}

/// The form of an object's UID.
const UID_PATTERN: &str = "00000000-0000-0000-0000-000000000000";

/// A difference between two states.
#[derive(Debug, PartialEq)]
pub(super) enum Change<'a> {
    /// A group is new or has changed.
    Set(&'a str, &'a Group),
    /// A group must be deleted.
    Delete(&'a str, &'a str),
}

/// Returns the changes that turn `current` into `desired`. Additions come first, because a recreated object
/// gets a new ruler namespace and its alerts should not be interrupted.
pub(super) fn changes<'a>(desired: &'a Groups, current: &'a Groups) -> Vec<Change<'a>> {
    let by_name = |groups: &'a Groups, namespace: &str| -> BTreeMap<&'a str, &'a Group> {
        groups.get(namespace).into_iter().flatten().map(|group| (&*group.name, group)).collect()
    };
    let mut changes = Vec::new();
    for (namespace, groups) in desired {
        let current = by_name(current, namespace);
        let changed = groups.iter().filter(|group| current.get(&*group.name) != Some(group));
        changes.extend(changed.map(|group| Change::Set(namespace, group)));
    }
    for (namespace, groups) in current {
        let desired = by_name(desired, namespace);
        let removed = groups.iter().filter(|group| !desired.contains_key(&*group.name));
        changes.extend(removed.map(|group| Change::Delete(namespace, &group.name)));
    }
    changes
}
