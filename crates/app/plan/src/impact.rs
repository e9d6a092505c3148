//! Determines which components a new configuration affects, and which of their values cannot be known.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use runtime::{Controller, EvaluatedBlock};

use crate::outline::{Component, Role, header_tenant};
use crate::report::{Action, ComponentChange, Destination, JobKind, Plan, Tenant};
use crate::state::RunningState;
use crate::values::MASK;

/// The components of one configuration, by ID.
pub(crate) type Components = BTreeMap<String, Component>;

/// Both configurations.
pub(super) struct Impact<'a> {
    pub running: &'a RunningState,
    pub old: Components,
    pub new: Components,
    /// The values of the new components.
    pub blocks: HashMap<String, EvaluatedBlock>,
    /// The new components whose text, variables or inputs differ. All others keep their arguments, even if
    /// the command cannot evaluate them.
    affected: BTreeSet<String>,
    /// Why the arguments that the command has computed for a component can be wrong.
    doubtful_arguments: HashMap<String, String>,
    /// The same for its exports.
    doubtful_exports: HashMap<String, String>,
}

impl<'a> Impact<'a> {
    pub fn new(running: &'a RunningState, preview: &Controller, overridden: &BTreeSet<String>) -> Self {
        let mut impact = Self {
            running,
            old: running.components.iter().map(|old| (old.id.clone(), old.clone())).collect(),
            new: Components::new(),
            blocks: HashMap::new(),
            affected: BTreeSet::new(),
            doubtful_arguments: HashMap::new(),
            doubtful_exports: HashMap::new(),
        };

        let blocks = preview.evaluated_blocks();
        let ids: Vec<String> = blocks.iter().map(|block| block.id.clone()).collect();
        let mut unknown_loops = HashSet::new();

        for block in blocks {
            let id = block.id.clone();
            if parents(&id).any(|parent| unknown_loops.contains(parent)) && !impact.old.contains_key(&id) {
                continue;
            }

            let component = Component::new(&block, preview);
            let has_unknown_items = impact.has_unknown_items(&component, &ids);
            impact.blocks.insert(id.clone(), block);
            impact.add(component, overridden);

            if has_unknown_items {
                impact
                    .doubtful_arguments
                    .entry(id.clone())
                    .or_insert(format!("an item of {id} has a secret"));
                impact.affected.insert(id.clone());
                unknown_loops.insert(id);
            }
        }
        impact
    }

    /// Whether `new` is a `foreach` whose items differ only because the command has a masked collection.
    fn has_unknown_items(&self, new: &Component, ids: &[String]) -> bool {
        let Some(old) = self.old.get(&new.id).filter(|_| new.name == "foreach") else { return false };
        (new.settings.is_none() || new.settings == old.settings)
            && items(&new.id, ids) != items(&new.id, self.old.keys())
    }

    /// Adds a new component after its inputs.
    fn add(&mut self, mut new: Component, overridden: &BTreeSet<String>) {
        let id = new.id.clone();
        let old = self.old.get(&id);
        let mut doubt = self.doubt_about_arguments(&new, overridden);
        let is_affected = old.is_none_or(|old| old.source != new.source || old.inputs != new.inputs)
            || !new.variables.is_disjoint(overridden)
            || new.inputs.iter().any(|input| self.changes_exports(input));

        if !keep_secret_destinations(&mut new, old) && is_affected {
            doubt.get_or_insert_with(|| format!("the backend or tenant of {id} depends on a secret"));
        }
        if let Some(old) = old.filter(|_| !is_affected) {
            // The text has no secrets, so a tenant in a header can still differ.
            let is_evaluated = doubt.is_none();
            new = Component {
                location: new.location,
                destinations: if is_evaluated {
                    with_tenants_of(old, &new.destinations)
                } else {
                    old.destinations.clone()
                },
                role: if is_evaluated && new.role == old.role { new.role } else { old.role.clone() },
                ..old.clone()
            };
        }

        let exports = match new.role {
            Role::TargetRules(_) if new.has_secret_rule() => {
                Some(format!("a rule of {id} compares with a secret"))
            }
            Role::TargetRules(_) => doubt.clone(),
            _ if !is_affected => None,
            _ => doubt.clone().or_else(|| self.doubt_about_mock(&new)),
        };
        self.doubtful_exports.extend(exports.map(|doubt| (id.clone(), doubt)));
        self.doubtful_arguments.extend(doubt.map(|doubt| (id.clone(), doubt)));
        self.affected.extend(is_affected.then(|| id.clone()));
        self.new.insert(id, new);
    }

    fn changes_exports(&self, id: &str) -> bool {
        let is_same_source =
            |new: &Component| self.running.equal_discovery(new).is_some_and(|old| old.id == id);
        self.affected.contains(id)
            && (self.doubtful_exports.contains_key(id) || !self.new.get(id).is_some_and(is_same_source))
    }

    fn doubt_about_arguments(&self, new: &Component, overridden: &BTreeSet<String>) -> Option<String> {
        let known = &self.running.environment.variables;
        let id = &new.id;

        if let Some(name) =
            new.variables.iter().find(|name| !known.contains_key(*name) && !overridden.contains(*name))
        {
            return Some(format!(
                "{id} reads the variable {name}, whose value is unknown; pass it with --env"
            ));
        }
        let of_input = new.inputs.iter().find_map(|input| self.doubtful_exports.get(input)).cloned();
        of_input.or_else(|| {
            new.settings
                .is_none()
                .then(|| format!("{id} cannot be evaluated with the values that the node reveals"))
        })
    }

    /// A mock has the exports of a running component, which are right only for the same arguments.
    fn doubt_about_mock(&self, new: &Component) -> Option<String> {
        if self.running.equal_discovery(new).is_some() || new.name == "loki.relabel" {
            return None;
        }

        let id = &new.id;
        let Some(old) = self.old.get(id) else { return Some(format!("{id} is new")) };
        (old.settings != new.settings || new.job.is_some() && self.changes_targets(id))
            .then(|| format!("{id} changes"))
    }

    fn changes_targets(&self, id: &str) -> bool {
        let before: HashSet<_> = self.running.targets.get(id).into_iter().flatten().cloned().collect();
        before != self.blocks.get(id).into_iter().flat_map(super::targets::of_job).collect()
    }

    pub fn is_affected(&self, id: &str) -> bool {
        self.affected.contains(id)
    }

    /// Returns why the arguments of a new component are unknown, if they are.
    pub fn doubt(&self, id: &str) -> Option<&str> {
        self.doubtful_arguments.get(id).filter(|_| self.is_affected(id)).map(String::as_str)
    }

    /// Whether a running component is absent from the new configuration. That is unknown in a `foreach`
    /// whose collection is unknown.
    pub fn is_removed(&self, id: &str) -> bool {
        !self.new.contains_key(id) && parents(id).all(|parent| self.doubt(parent).is_none())
    }

    /// Lists the components that differ, and those among them whose effect is unknown.
    pub fn list_components(&self, plan: &mut Plan) {
        let change = |component: &Component, action, arguments| ComponentChange {
            id: component.id.clone(),
            action,
            location: component.location.clone(),
            arguments,
        };

        for new in self.new.values().filter(|new| self.is_affected(&new.id)) {
            let old = self.old.get(&new.id);
            let doubt = self.doubt(&new.id);
            let arguments =
                old.filter(|_| doubt.is_none()).map(|old| new.changed_settings(old)).unwrap_or_default();
            let is_changed =
                old.is_none_or(|old| !arguments.is_empty() || doubt.is_some() && old.source != new.source);

            if let Some(doubt) = doubt.filter(|_| new.job.is_some() || is_changed || new.name == "foreach") {
                let subject = if new.job.is_some() { "targets" } else { "arguments" };
                plan.add_unknown(&new.id, format!("its {subject} are unknown, because {doubt}"));
            } else if is_changed && let Some(reason) = self.unknown_effect(new, old, &arguments) {
                plan.add_unknown(&new.id, reason);
            }

            if is_changed && new.name != "foreach" {
                let action = if old.is_some() { Action::Change } else { Action::Add };
                plan.components.push(change(new, action, arguments.into_iter().map(str::to_owned).collect()));
            }
        }

        let removed = self.old.values().filter(|old| self.is_removed(&old.id) && old.name != "foreach");
        plan.components.extend(removed.map(|old| change(old, Action::Remove, Vec::new())));
    }

    /// Describes the effect of a changed component that no replay covers.
    fn unknown_effect(
        &self,
        new: &Component,
        old: Option<&Component>,
        arguments: &BTreeSet<&str>,
    ) -> Option<&'static str> {
        let is_rewired =
            old.is_some() && arguments.iter().all(|name| ["forward_to", "output"].contains(name));
        let is_setting = !new.name.contains('.') || new.name.starts_with("import.");

        match new.role {
            _ if is_rewired || is_setting => None,
            Role::Monitors => Some("its targets and series are unknown, because monitors are not replayed"),
            Role::Limit => Some("the series that its budgets admit are unknown"),
            Role::Other if self.running.equal_discovery(new).is_some() || !new.destinations.is_empty() => {
                None
            }
            Role::Other if new.name.starts_with("discovery.") => {
                Some("the targets that it will discover are unknown")
            }
            Role::Other if new.job == Some(JobKind::Logs) && old.is_none() => None,
            Role::Other => Some("its effect on the data is unknown, because it is not replayed"),
            _ => None,
        }
    }
}

/// Returns the IDs of the modules and loops that contain a component.
fn parents(id: &str) -> impl Iterator<Item = &str> {
    id.match_indices('/').map(|(end, _)| &id[..end])
}

/// Returns the names of the items of a `foreach` that the components `ids` are in.
fn items<'a>(foreach: &str, ids: impl IntoIterator<Item = &'a String>) -> BTreeSet<&'a str> {
    let item = |id: &'a String| id.strip_prefix(foreach)?.strip_prefix('/')?.split('/').next();
    ids.into_iter().filter_map(item).collect()
}

/// Replaces the masked parts of the destinations with the running ones, if they come from the same variables
/// and files. Returns `false` if a destination remains unknown.
fn keep_secret_destinations(new: &mut Component, old: Option<&Component>) -> bool {
    let masked = [header_tenant(MASK), Tenant::Name(MASK.to_owned())];
    let same_origin = old.filter(|old| old.variables == new.variables && old.inputs == new.inputs);
    let has_masked_address =
        |component: &Component| component.destinations.iter().any(|to| to.address.contains(MASK));

    // A secret that moves into or out of the file can be the same.
    if let Some(old) = old.filter(|_| same_origin.is_none())
        && has_masked_address(old) != has_masked_address(new)
        && old.destinations.len() == new.destinations.len()
    {
        return false;
    }

    for (index, destination) in new.destinations.iter_mut().enumerate() {
        if destination.tenant.as_ref().is_some_and(|tenant| masked.contains(tenant)) {
            let running = same_origin.map_or(&[][..], |old| &old.destinations);
            let same_address = running.iter().find(|running| running.address == destination.address);
            let Some(running) = same_address.or(running.get(index)) else { return false };
            destination.tenant.clone_from(&running.tenant);
        }
    }
    true
}

fn with_tenants_of(old: &Component, new: &[Destination]) -> Vec<Destination> {
    let mut destinations = old.destinations.clone();
    for (destination, new) in
        destinations.iter_mut().zip(new).filter(|(_, new)| matches!(new.tenant, Some(Tenant::Header(_))))
    {
        destination.tenant.clone_from(&new.tenant);
    }
    destinations
}

/// Returns a component and those that `edges` lead to from it, nearest first.
pub(super) fn reachable<'a>(
    components: &'a Components,
    id: &str,
    edges: fn(&Component) -> &BTreeSet<String>,
) -> Vec<&'a Component> {
    let mut found = Vec::from_iter(components.get(id));
    let mut visited = BTreeSet::from([id]);

    let mut next = 0;
    while let Some(component) = found.get(next) {
        let unvisited = edges(component).iter().filter(|id| visited.insert(id));
        found.extend(unvisited.filter_map(|id| components.get(id)).collect::<Vec<_>>());
        next += 1;
    }
    found
}

/// Returns a component and those that its data can reach.
pub(super) fn downstream<'a>(components: &'a Components, id: &str) -> Vec<&'a Component> {
    reachable(components, id, |component| &component.receivers)
}
