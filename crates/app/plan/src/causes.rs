//! Finds the line that is responsible for a changed target or series.

use std::collections::{HashMap, HashSet};

use model::relabel::{self, NameScheme};
use model::{Labels, LabelsBuilder};

use crate::impact::{Impact, downstream, reachable};
use crate::outline::{Component, Role, Rule, targets_argument};
use crate::report::Cause;
use crate::targets::{self, JobTargets};

/// A rule that only one configuration has, or that replaces another.
struct RuleEdit {
    /// The indexes in the running and in the new list.
    old: Option<usize>,
    new: Option<usize>,
    cause: Cause,
}

/// Returns the edits that turn the `old` rules into the `new` rules of `component`.
fn rule_edits(old: &[Rule], new: &[Rule], component: &Component) -> Vec<RuleEdit> {
    let (mut edits, mut old_index, mut new_index) = (Vec::new(), 0, 0);

    while old_index < old.len() || new_index < new.len() {
        let (old_rest, new_rest) = (&old[old_index..], &new[new_index..]);
        if old_rest.first() == new_rest.first() {
            (old_index, new_index) = (old_index + 1, new_index + 1);
            continue;
        }

        let is_removed = old_rest.first().is_some_and(|rule| !new_rest.contains(rule));
        let is_added = new_rest.first().is_some_and(|rule| !is_removed || !old_rest.contains(rule));
        let cause = if is_added {
            new_rest[0].cause()
        } else {
            let text = format!("{} no longer has the rule: {}", component.id, old_rest[0].cause().text);
            Cause { location: component.location.clone(), text }
        };
        edits.push(RuleEdit {
            old: is_removed.then_some(old_index),
            new: is_added.then_some(new_index),
            cause,
        });
        (old_index, new_index) = (old_index + usize::from(is_removed), new_index + usize::from(is_added));
    }
    edits
}

/// Describes how a component has changed in the arguments for which `is_relevant` holds.
fn component_cause(impact: &Impact<'_>, new: &Component, is_relevant: fn(&str) -> bool) -> Option<Cause> {
    let cause = |text| Some(Cause { location: new.location.clone(), text });
    let Some(old) = impact.old.get(&new.id) else { return cause(format!("{} is new", new.id)) };

    let names: Vec<&str> = new.changed_settings(old).into_iter().filter(|name| is_relevant(name)).collect();
    if names.is_empty() {
        return None;
    }
    cause(format!("{} changes {}", new.id, names.join(", ")))
}

/// Returns the first change between a job and its destinations.
pub(super) fn of_path(impact: &Impact<'_>, job: &Component) -> Option<Cause> {
    let path = downstream(&impact.new, &job.id);
    let edited_rule = |new: &&Component| {
        let lists = impact.old.get(&new.id)?.rule_lists().into_iter().zip(new.rule_lists());
        lists.flat_map(|(old, rules)| rule_edits(old, rules, new)).next().map(|edit| edit.cause)
    };
    let changed_tenant = |new: &&Component| {
        let is_changed = impact.old.get(&new.id)?.destinations != new.destinations;
        is_changed.then(|| Cause {
            location: new.location.clone(),
            text: format!("{} changes its backend or tenant", new.id),
        })
    };

    path.iter().find_map(|new| {
        let is_relevant = |name: &str| !super::series::HARMLESS_ARGUMENTS.contains(&name);
        edited_rule(new).or_else(|| changed_tenant(new)).or_else(|| component_cause(impact, new, is_relevant))
    })
}

/// The causes of the changed targets of one job.
pub(super) struct TargetCauses {
    /// By the address or the name of the target.
    by_target: HashMap<String, Cause>,
    fallback: Option<Cause>,
}

impl TargetCauses {
    /// Prepares the causes of `targets`. If there are several edits, it replays the rules to choose among them.
    pub fn find<'a>(
        impact: &Impact<'_>,
        job: &JobTargets<'_>,
        targets: impl Iterator<Item = &'a Labels>,
    ) -> Self {
        let Some(new) = job.new else {
            let removed = job
                .old
                .map(|old| Cause { location: old.location.clone(), text: format!("{} is removed", old.id) });
            return Self { by_target: HashMap::new(), fallback: removed };
        };

        let shapes_target = |name: &str| super::series::TARGET_ARGUMENTS.contains(&name);
        let of_job = component_cause(impact, new, shapes_target);
        let upstream = reachable(&impact.new, &new.id, |component| &component.inputs);
        let edited: Vec<EditedRules<'_>> =
            upstream.iter().rev().filter_map(|new| EditedRules::new(impact, new)).collect();

        let mut by_target = HashMap::new();
        let edits =
            edited.iter().map(|rules| rules.edits.len()).sum::<usize>() + usize::from(of_job.is_some());
        if edits > 1 && job.old.is_some() {
            let mut wanted: HashSet<String> =
                targets.map(|target| key(targets::name(target)).to_owned()).collect();
            edited.iter().for_each(|rules| rules.explain(impact, &mut wanted, &mut by_target));
        }

        let of_list = || {
            let edited = upstream
                .iter()
                .find(|new| impact.old.get(&new.id).is_none_or(|old| old.source != new.source));
            let edited = edited.unwrap_or(&new);
            Cause { location: edited.location.clone(), text: format!("{} changes its targets", edited.id) }
        };
        let of_rule = || Some(edited.first()?.edits.first()?.cause.clone());
        Self { by_target, fallback: Some(of_job.or_else(of_rule).unwrap_or_else(of_list)) }
    }

    pub fn of(&self, target: &Labels) -> Option<Cause> {
        self.by_target.get(key(targets::name(target))).or(self.fallback.as_ref()).cloned()
    }
}

/// Returns the address of a URL, or any other name as a whole.
fn key(name: &str) -> &str {
    name.split_once("://").map_or(name, |(_, rest)| rest.split(['/', '?']).next().unwrap_or(rest))
}

/// A `discovery.relabel` whose rules change.
struct EditedRules<'a> {
    id: &'a str,
    old: &'a [Rule],
    new: &'a [Rule],
    edits: Vec<RuleEdit>,
}

impl<'a> EditedRules<'a> {
    fn new(impact: &'a Impact<'_>, component: &'a Component) -> Option<Self> {
        let Role::TargetRules(new) = &component.role else { return None };
        let old = impact.old.get(&component.id).and_then(|old| old.rule_lists().pop()).unwrap_or_default();

        let edits = rule_edits(old, new, component);
        (!edits.is_empty()).then_some(Self { id: &component.id, old, new, edits })
    }

    /// Replays both lists on the input until it has found the `wanted` targets.
    fn explain(
        &self,
        impact: &Impact<'_>,
        wanted: &mut HashSet<String>,
        causes: &mut HashMap<String, Cause>,
    ) {
        let Some(input) = impact.blocks.get(self.id).and_then(targets_argument) else { return };
        let [old_rules, new_rules] = [self.old, self.new].map(|rules| compile(rules, NameScheme::Utf8));

        for labels in input.iter() {
            if wanted.is_empty() {
                return;
            }

            let [old, new] = [&old_rules, &new_rules].map(|rules| Replay::new(rules, &labels));
            let outputs = old.output.iter().chain(&new.output).filter(|_| old.output != new.output);
            let keys = outputs.flat_map(|output| {
                [output.get("__address__").unwrap_or_default().to_owned(), targets::name_of(output)]
            });
            for key in keys.filter(|key| wanted.remove(key)) {
                causes.extend(self.responsible(&old, &new).map(|edit| (key, edit.cause.clone())));
            }
        }
    }

    /// Prefers the edit of the rule that drops the target, and else takes the first with another effect.
    fn responsible(&self, old: &Replay, new: &Replay) -> Option<&RuleEdit> {
        let drops = |replay: &Replay, index: Option<usize>| {
            replay.output.is_none() && index == Some(replay.effects.len())
        };
        let effect = |replay: &Replay, index: Option<usize>| replay.effects.get(index?).copied().flatten();

        let dropping = self.edits.iter().find(|edit| drops(new, edit.new) || drops(old, edit.old));
        dropping.or_else(|| self.edits.iter().find(|edit| effect(old, edit.old) != effect(new, edit.new)))
    }
}

pub(super) fn compile(rules: &[Rule], names: NameScheme) -> Vec<relabel::Rule> {
    rules.iter().filter_map(|rule| relabel::Rule::new(rule.config(), names).ok()).collect()
}

/// What rules do with one label set.
struct Replay {
    /// For each rule that the set has passed, a hash of the result if the rule changed it.
    effects: Vec<Option<u64>>,
    output: Option<LabelsBuilder>,
}

impl Replay {
    fn new(rules: &[relabel::Rule], input: &Labels) -> Self {
        let (mut labels, mut effects) = (input.to_builder(), Vec::new());

        for rule in rules {
            let before = labels.clone();
            if !rule.apply(&mut labels) {
                return Self { effects, output: None };
            }
            effects.push((labels != before).then(|| model::labels::hash_pairs(labels.iter())));
        }
        Self { effects, output: Some(labels) }
    }
}
