//! `remote.kubernetes.teams`: exports the team of each namespace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, Component, Context, FailureLog, NoExports, Permission, PermissionScope, RunError, Setup,
    Target, WorkOutcome,
};
use kubernetes::object::{Namespace, Object as _};
use kubernetes::{AnyView as _, ClientArguments, Query, View, Watches};
use prometheus::GaugeVec;
use syntax::Block;
use tokio::time::{Instant, timeout};

/// How long a deleted namespace keeps its team. That covers staleness markers and the rest of its logs.
const RETENTION: Duration = Duration::from_secs(600);
/// How often the watch's health and the retention are checked without a change.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of namespaces in the health message.
const MAX_LISTED: usize = 50;

/// Watches the namespaces of a Kubernetes cluster, and exports the team that a label of each one names. Alloy
/// does not have this component.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Label of namespaces whose value is the team. Kubernetes sets the default one to the namespace's name.
    #[syntax(default = "kubernetes.io/metadata.name".to_owned())]
    pub label: String,
    /// Connection settings for the API server.
    #[syntax(block)]
    pub client: ClientArguments,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.label.is_empty() { Err("label must not be empty".to_owned()) } else { Ok(()) }
    }

    fn view(&self) -> View<Namespace> {
        Watches::shared().view(&self.client.access(), Query::default())
    }
}

/// The teams of the namespaces.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// One target for each namespace that has a team, with the labels `namespace` and `__tenant_id__`.
    #[syntax(attr, required)]
    pub targets: Vec<Target>,
}

struct Membership {
    /// Empty if the namespace lacks the label.
    team: String,
    deleted_at: Option<Instant>,
}

/// The team of each namespace, by name.
#[derive(Default)]
struct Memberships(BTreeMap<String, Membership>);

impl Memberships {
    /// Takes the names and teams of all existing namespaces.
    fn update(&mut self, existing: impl Iterator<Item = (String, String)>, now: Instant) {
        let existing = existing.map(|(name, team)| (name, Membership { team, deleted_at: None }));

        for (name, mut previous) in std::mem::replace(&mut self.0, existing.collect()) {
            if !self.0.contains_key(&name) && now - *previous.deleted_at.get_or_insert(now) < RETENTION {
                self.0.insert(name, previous);
            }
        }
    }

    fn targets(&self) -> Vec<Target> {
        let members = self.0.iter().filter(|(_, membership)| !membership.team.is_empty());
        let target = |(name, membership): (&String, &Membership)| {
            Target([("namespace", name.as_str()), ("__tenant_id__", &membership.team)].into_iter().collect())
        };
        members.map(target).collect()
    }

    fn existing(&self) -> impl Iterator<Item = (&str, &str)> {
        let existing = self.0.iter().filter(|(_, membership)| membership.deleted_at.is_none());
        existing.map(|(name, membership)| (name.as_str(), membership.team.as_str()))
    }
}

/// The `remote.kubernetes.teams` component.
pub struct Teams {
    arguments: Arguments,
    memberships: Memberships,
    exported: Option<Exports>,
    info: GaugeVec,
    /// The labels of the series of `info`.
    published: Vec<[String; 2]>,
    failure_log: FailureLog,
}

impl Component for Teams {
    const NAME: &'static str = "remote.kubernetes.teams";
    type Arguments = Arguments;
    type Exports = Exports;

    fn permissions(_: Option<&Arguments>) -> Vec<Permission> {
        vec![Permission::watch("", Namespace::RESOURCE.plural, PermissionScope::Cluster)]
    }

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        // Without the teams, dependent components would send all data to their default tenant.
        setup.defer_exports();

        let help = "1 for each namespace, with its team or an empty one.";
        let info = setup.metrics().gauges("collector_team_namespace_info", help, &["team_namespace", "team"]);
        let info = info.map_err(BuildError::new)?;
        info.reset();

        let teams = Self {
            arguments,
            memberships: Memberships::default(),
            exported: None,
            info,
            published: Vec::new(),
            failure_log: FailureLog::default(),
        };
        Ok((teams, Exports::default()))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut view = self.arguments.view();
        loop {
            self.refresh(&mut view, &mut context);
            match context.run_until_event(&NoExports {}, timeout(CHECK_INTERVAL, view.changed())).await {
                WorkOutcome::Done(_) => {}
                WorkOutcome::Update(arguments) => (view, self.arguments) = (arguments.view(), arguments),
                WorkOutcome::Stop => return Ok(()),
            }
        }
    }
}

impl Teams {
    fn refresh(&mut self, view: &mut View<Namespace>, context: &mut Context<Self>) {
        let status = view.take_status();
        if status.is_complete {
            let membership = |namespace: Arc<Namespace>| {
                let meta = namespace.meta();
                (
                    meta.name().to_owned(),
                    meta.labels.get(&self.arguments.label).unwrap_or_default().to_owned(),
                )
            };
            self.memberships.update(view.objects().values().map(membership), Instant::now());
            self.publish(context);
        }

        let failure = status.failure();
        self.failure_log.update(context.setup().id(), failure.as_ref().map_or("", |error| &error.message));
        match failure {
            Some(error) => context.health().broken(error),
            None if status.is_complete => context.health().healthy(self.summary()),
            None => {}
        }
    }

    /// Updates the exports and the metric.
    fn publish(&mut self, context: &mut Context<Self>) {
        let exports = Exports { targets: self.memberships.targets() };
        if self.exported.as_ref() != Some(&exports) {
            context.export(self.exported.insert(exports).clone());
        }

        let current =
            Vec::from_iter(self.memberships.existing().map(|(name, team)| [name, team].map(str::to_owned)));
        for ended in self.published.iter().filter(|labels| current.binary_search(labels).is_err()) {
            // Removing fails only if the series does not exist.
            let _ = self.info.remove_label_values(ended);
        }
        current.iter().for_each(|labels| self.info.with_label_values(labels).set(1.0));
        self.published = current;
    }

    fn summary(&self) -> String {
        let (without, with): (Vec<_>, Vec<_>) =
            self.memberships.existing().partition(|(_, team)| team.is_empty());
        let summary = format!("{} namespaces have a team", with.len());
        if without.is_empty() {
            return summary;
        }

        let names = Vec::from_iter(without.iter().take(MAX_LISTED).map(|(name, _)| *name));
        let more = if without.len() > MAX_LISTED { ", …" } else { "" };
        format!(
            "{summary}, and {} lack the label {}: {}{more}",
            without.len(),
            self.arguments.label,
            names.join(", ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_namespace_keeps_its_team_for_a_while_and_a_removed_label_ends_it_at_once() {
        let (mut memberships, start) = (Memberships::default(), Instant::now());
        let mut teams_after = |elapsed: Duration, existing: &[(&str, &str)]| {
            memberships
                .update(existing.iter().map(|&(name, team)| (name.into(), team.into())), start + elapsed);
            Vec::from_iter(
                memberships.targets().iter().map(|target| target.0.get("__tenant_id__").unwrap().to_owned()),
            )
        };

        assert_eq!(teams_after(Duration::ZERO, &[("a", "ads"), ("b", "shop"), ("c", "")]), ["ads", "shop"]);
        assert_eq!(teams_after(RETENTION, &[("b", "")]), ["ads"]);
        assert_eq!(teams_after(RETENTION * 2, &[("b", "shop")]), ["shop"]);
    }
}
