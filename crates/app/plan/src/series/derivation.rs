//! Derives the series that a changed job gets from a response, given those that the running job has kept.

use model::labels::METRIC_NAME;
use model::relabel::{self, Action, NameScheme};
use model::{Labels, LabelsBuilder};

use crate::causes::compile;
use crate::outline::{Component, Role, Rule, ScrapeJob};
use crate::pages::TargetSeries;
use crate::report::Cause;

/// Why the series of a target are not fully known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Gap {
    Rewritten,
    Filtered,
    Partial,
    HonoredLabels,
    Unlisted,
    Unreported,
}

impl Gap {
    /// Completes the sentence "for 3 targets, …".
    pub fn description(self) -> &'static str {
        match self {
            Self::Rewritten => {
                "the series are unknown, because nodes know them only after metric_relabel_config"
            }
            Self::Filtered => {
                "the series that metric_relabel_config drops now are unknown, and some may begin"
            }
            Self::Partial => "the last scrape has failed or dropped samples, so more series may begin",
            Self::HonoredLabels => {
                "honor_labels is set, so a series that exposes a changed label itself does not change"
            }
            Self::Unlisted => {
                "the series are unknown, because the node at --server has not discovered the target"
            }
            Self::Unreported => "the series are unknown, because no node has reported a scrape",
        }
    }
}

/// A series, or the rule that drops it.
pub(super) type Derived<'a> = Result<LabelsBuilder, &'a Cause>;

/// Converts the series of one running job to those of one new job.
pub(super) struct Derivation {
    /// `None` for monitors, whose settings are unchanged.
    jobs: Option<(ScrapeJob, ScrapeJob)>,
    rules: Vec<(relabel::Rule, Cause)>,
    /// Whether the new rules start with the running ones.
    extends_rules: bool,
    /// Whether the running rules change no label.
    only_filters: bool,
    /// The labels that the running rules read.
    filtered_labels: Vec<String>,
    limit_cause: Cause,
}

impl Derivation {
    pub fn new(old: &Component, new: &Component) -> Self {
        let jobs = match (&old.role, &new.role) {
            (Role::Scrape(old), Role::Scrape(new)) => Some((old.clone(), new.clone())),
            _ => None,
        };
        let (old_rules, new_rules) =
            jobs.as_ref().map_or((&[][..], &[][..]), |(old, new)| (&old.rules, &new.rules));
        let is_filter = |rule: &Rule| matches!(rule.config().action, Action::Keep | Action::Drop);

        Self {
            rules: compile(new_rules, NameScheme::Legacy)
                .into_iter()
                .zip(new_rules.iter().map(Rule::cause))
                .collect(),
            extends_rules: new_rules.starts_with(old_rules),
            only_filters: old_rules.iter().all(is_filter),
            filtered_labels: old_rules.iter().flat_map(|rule| rule.config().source_labels).collect(),
            limit_cause: Cause {
                location: new.location.clone(),
                text: format!("the scrape exceeds sample_limit of {}", new.id),
            },
            jobs,
        }
    }

    /// Returns one result for each of `series`, and what they may lack. `labels` are those of the running and
    /// of the new target.
    pub fn apply(
        &self,
        scraped: &TargetSeries,
        series: &[LabelsBuilder],
        [before, after]: [&Labels; 2],
    ) -> Result<(Vec<Derived<'_>>, Option<Gap>), Gap> {
        let Some((old, new)) = &self.jobs else {
            return Ok((series.iter().cloned().map(Ok).collect(), None));
        };
        let is_relabeled = before != after || old.honors_labels != new.honors_labels;
        let continues_rules = self.extends_rules && !is_relabeled;
        if !continues_rules && !self.only_filters {
            return Err(Gap::Rewritten);
        }

        let rules = &self.rules[if continues_rules { old.rules.len() } else { 0 }..];
        let (exposed, generated) = series.split_at(scraped.exposed.min(series.len()));
        let derive = |series: &LabelsBuilder| {
            let mut labels = match is_relabeled {
                true => scrape::series::with_target_labels(
                    &exposed_labels(series, before, old.honors_labels),
                    after,
                    new.honors_labels,
                ),
                false => series.clone(),
            };
            let dropping = rules.iter().find(|(rule, _)| !rule.apply(&mut labels)).map(|(_, cause)| cause);
            let nameless =
                || rules.last().filter(|_| labels.get(METRIC_NAME).is_none()).map(|(_, cause)| cause);
            dropping.or_else(nameless).map_or(Ok(labels), Err)
        };

        let mut derived: Vec<Derived<'_>> = exposed.iter().map(derive).collect();
        if new.sample_limit > 0 && derived.iter().flatten().count() as u64 > new.sample_limit {
            derived.fill(Err(&self.limit_cause));
        }
        derived.extend(generated.iter().map(|series| {
            Ok(scrape::series::with_target_labels(&exposed_labels(series, before, false), after, false))
        }));

        let reads_changed_label = self.filtered_labels.iter().any(|name| {
            let name = name.trim_start_matches("exported_");
            before.get(name) != after.get(name)
                || old.honors_labels != new.honors_labels && before.get(name).is_some()
        });
        let gap = if scraped.is_filtered && (!self.extends_rules || reads_changed_label) {
            Some(Gap::Filtered)
        } else if scraped.is_partial && (old.rules != new.rules || old.sample_limit != new.sample_limit) {
            Some(Gap::Partial)
        } else {
            let changes_label =
                !new.honors_labels || before.iter().any(|(name, value)| after.get(name) != Some(value));
            (old.honors_labels && changes_label).then_some(Gap::HonoredLabels)
        };
        Ok((derived, gap))
    }
}

/// Removes the labels of the target from a series, and restores the exposed labels that they have displaced.
fn exposed_labels(series: &LabelsBuilder, target: &Labels, honors_labels: bool) -> LabelsBuilder {
    let mut exposed = series.clone();

    for (name, _) in target.iter().filter(|(name, value)| series.get(name) == Some(value)) {
        let exported = format!("exported_{name}");
        match series.get(&exported).filter(|_| !honors_labels && target.get(&exported).is_none()) {
            Some(displaced) => exposed.set(name, displaced).remove(&exported),
            None => exposed.remove(name),
        };
    }
    exposed
}
