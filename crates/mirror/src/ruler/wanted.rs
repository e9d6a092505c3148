//! The groups that a ruler should have, by its namespaces.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::labels::Pairs;
use serde::Deserialize as _;
use serde_json::Value;

use super::group::{Group, PrometheusRule};
use super::matchers::{Matcher, with_matchers};
use super::{Groups, Ruler, Settings};
use crate::Failure;

/// Tenants whose series a group may see, as Alloy names it.
const SOURCE_TENANTS: &str = "monitoring.grafana.com/source_tenants";

/// What the ruler should have, and what of it can't be read.
#[derive(Default)]
pub(super) struct Wanted {
    pub groups: Groups,
    pub failures: Vec<Failure>,
}

impl Wanted {
    pub fn of<R: Ruler>(settings: &Settings<'_>, rules: &[Arc<PrometheusRule>]) -> Self {
        let mut wanted = Self::default();
        rules.iter().for_each(|rule| wanted.add::<R>(settings, rule));
        wanted
    }

    fn add<R: Ruler>(&mut self, settings: &Settings<'_>, rule: &Arc<PrometheusRule>) {
        let meta = &rule.metadata;
        let mut groups = Vec::new();
        for (at, group) in rule.spec.groups.iter().enumerate() {
            match read::<R>(settings, group, rule) {
                Ok(group) => groups.push(group),
                Err(error) => {
                    let name = group["name"].as_str().map_or_else(|| at.to_string(), str::to_owned);
                    let place = format!("PrometheusRule {}, group {name}", meta.key());
                    self.failures.push(Failure::lasting(error).of(&place));
                }
            }
        }
        let parts = [settings.prefix, &meta.namespace, &meta.name, &meta.uid];
        self.groups.insert(parts.join(settings.separator), groups);
    }
}

fn read<R: Ruler>(settings: &Settings<'_>, group: &Value, rule: &PrometheusRule) -> Result<Group, String> {
    let mut group = Group::deserialize(group).map_err(|error| error.to_string())?;
    let common = settings.common;
    let tenants = rule.metadata.annotations.get(SOURCE_TENANTS).unwrap_or_default();
    group.source_tenants =
        tenants.split(',').map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect();
    let matchers = matchers(settings, &rule.metadata.labels)?;
    let of_group = std::mem::take(&mut group.labels);
    for rule in &mut group.rules {
        // Rulers show a query that begins with white space wrongly indented (`marshalAndSend` in Mimir's
        // `pkg/ruler/api.go`), so that it would never equal what was sent.
        rule.expr = with_matchers(rule.expr.trim_start(), &matchers, R::LANGUAGE);
        let own = std::mem::replace(&mut rule.labels, of_group.clone());
        rule.labels.extend(own);
        rule.labels.extend(common.external_labels.clone());
    }
    Ok(group)
}

fn matchers(settings: &Settings<'_>, labels: &Pairs) -> Result<Vec<Matcher>, String> {
    let matcher = |matcher: &super::Matcher| {
        let value = match &*matcher.value_from_label {
            "" => matcher.value.clone(),
            // A rule without it would see what it must not.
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

/// Whether a namespace of the ruler is this component's: it begins with the prefix and ends with the UID of
/// an object. After the prefix comes a separator, or `alloy` would take what `alloy-b` has; also the usual
/// one, or what was there before the separator was changed would stay.
pub(super) fn is_own(settings: &Settings<'_>, namespace: &str) -> bool {
    let Some(rest) = namespace.strip_prefix(settings.prefix) else { return false };
    let uid = rest.get(rest.len().saturating_sub(UID.len())..).unwrap_or_default();
    let has_uid = uid.len() == UID.len()
        && uid.chars().zip(UID.chars()).all(|(found, wanted)| match wanted {
            '-' => found == '-',
            _ => found.is_ascii_hexdigit(),
        });
    has_uid && [settings.separator, settings.default_separator].iter().any(|sign| rest.starts_with(sign))
}

/// The form of an object's UID.
const UID: &str = "00000000-0000-0000-0000-000000000000";

/// A difference between two states.
#[derive(Debug, PartialEq)]
pub(super) enum Change<'a> {
    /// A group is new or another one.
    Set(&'a str, &'a Group),
    /// A group is not wanted any more.
    Delete(&'a str, &'a str),
}

/// What turns `present` into `wanted`. New groups come first: an object that was made anew has a namespace of
/// its own in the ruler, and its alerts should not pause.
pub(super) fn changes<'a>(wanted: &'a Groups, present: &'a Groups) -> Vec<Change<'a>> {
    let by_name = |groups: &'a Groups, namespace: &str| -> BTreeMap<&'a str, &'a Group> {
        groups.get(namespace).into_iter().flatten().map(|group| (&*group.name, group)).collect()
    };
    let mut changes = Vec::new();
    for (namespace, groups) in wanted {
        let present = by_name(present, namespace);
        let others = groups.iter().filter(|group| present.get(&*group.name) != Some(group));
        changes.extend(others.map(|group| Change::Set(namespace, group)));
    }
    for (namespace, groups) in present {
        let wanted = by_name(wanted, namespace);
        let gone = groups.iter().filter(|group| !wanted.contains_key(&*group.name));
        changes.extend(gone.map(|group| Change::Delete(namespace, &group.name)));
    }
    changes
}
