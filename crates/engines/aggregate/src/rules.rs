//! The rules of an aggregator, and the series that they leave unchanged.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use model::transform::LayoutMapper;
use model::{Batch, LabelsBuilder, SeriesRef};

use crate::coverage::Coverage;
use crate::directory::{Directory, RuleId};
use crate::ending::Ending;
use crate::rule::{Kind, PeerRules, Rule, RuleConfig};
use crate::selector::Selector;
use crate::series_type::{BatchTypes, SeriesType};

/// The circumstances that determine which series the rules apply to.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) has_exclusive_pushes: bool,
    /// The rules of peers, as far as they differ.
    pub(crate) peers: BTreeSet<Directory>,
}

/// The validated rules of an aggregator.
pub struct Rules {
    pub(crate) rules: Vec<Arc<Rule>>,
    pub(crate) directory: Directory,
    pub(crate) scope: Scope,
    pub(crate) coverage: Arc<Coverage>,
    /// What the rules that these have recently replaced still drop.
    endings: Mutex<Vec<Arc<Ending>>>,
    configs: Vec<RuleConfig>,
    keep_input: bool,
    scraped: LayoutMapper,
    pushed: LayoutMapper,
}

impl Rules {
    /// Validates rules. With `keep_input`, matching series are forwarded in addition to the outputs.
    ///
    /// # Errors
    /// Returns a message that names the invalid rule and the remedy.
    pub fn new(configs: &[RuleConfig], keep_input: bool) -> Result<Self, String> {
        Self::build(configs, keep_input, Scope::default())
    }

    /// Returns no rules, as on a node that removes the component.
    pub(crate) fn none() -> Self {
        Self::from_parts(Vec::new(), Directory::default(), Scope::default(), Coverage::new(&[Vec::new()]))
    }

    /// Returns the same rules with another scope.
    pub(crate) fn in_scope(self: Arc<Self>, scope: Scope) -> Arc<Self> {
        if scope == self.scope {
            return self;
        }

        // The configurations were valid before.
        Self::build(&self.configs, self.keep_input, scope).map_or(self, Arc::new)
    }

    fn build(configs: &[RuleConfig], keep_input: bool, scope: Scope) -> Result<Self, String> {
        let mut rules: Vec<Rule> = Vec::new();
        let mut directory = Directory::default();
        let mut local_selectors = Vec::new();

        for (index, config) in configs.iter().enumerate() {
            let name = if config.name.is_empty() { (index + 1).to_string() } else { config.name.clone() };
            let parsed =
                parse(config, &name, &rules, keep_input).map_err(|error| format!("rule {name}: {error}"))?;

            for mut rule in parsed {
                if matches!(rule.kind, Kind::Window(_)) {
                    directory.ids.push(rule.id);
                    directory.selectors.push(config.selector.clone());
                } else {
                    local_selectors.push(config.selector.clone());
                }
                rule.has_exclusive_pushes = scope.has_exclusive_pushes;

                let siblings = rules.iter().filter(|earlier| earlier.shares_windows(&rule));
                rule.earlier_siblings = siblings.map(|earlier| earlier.selector.clone()).collect();
                rules.push(rule);
            }
        }

        for peer in &scope.peers {
            restrict_to_peer(&mut rules, peer);
        }

        let nodes = scope.peers.iter().chain([&directory]);
        let mut consumed: Vec<_> =
            nodes.map(|node| [&node.selectors[..], &local_selectors].concat()).collect();
        consumed.extend(keep_input.then(Vec::new));

        let built = Self::from_parts(rules, directory, scope, Coverage::new(&consumed));
        Ok(Self { configs: configs.to_vec(), keep_input, ..built })
    }

    fn from_parts(rules: Vec<Rule>, directory: Directory, scope: Scope, coverage: Coverage) -> Self {
        Self {
            rules: rules.into_iter().map(Arc::new).collect(),
            directory,
            scope,
            coverage: Arc::new(coverage),
            endings: Mutex::default(),
            configs: Vec::new(),
            keep_input: false,
            scraped: LayoutMapper::new(usize::MAX),
            pushed: LayoutMapper::new(usize::MAX),
        }
    }

    pub(crate) fn endings(&self) -> MutexGuard<'_, Vec<Arc<Ending>>> {
        self.endings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn ids(&self) -> Vec<RuleId> {
        self.rules.iter().map(|rule| rule.id).collect()
    }

    /// Whether both treat all series alike.
    pub(crate) fn has_effect_of(&self, other: &Self) -> bool {
        self.ids() == other.ids() && self.scope == other.scope && self.keep_input == other.keep_input
    }

    /// Returns the longest interval of the rules in milliseconds, or 0 if no rule has one.
    #[must_use]
    pub fn longest_interval(&self) -> i64 {
        let intervals = self.rules.iter().map(|rule| match rule.kind {
            Kind::Window(interval) | Kind::Downsample(interval) => interval,
            Kind::Scrape => 0,
        });
        intervals.max().unwrap_or(0)
    }

    /// Returns whether a rule without interval has a total.
    #[must_use]
    pub fn has_scrape_totals(&self) -> bool {
        self.rules.iter().any(|rule| rule.has_scrape_total())
    }

    /// Returns the name of a rule whose outputs do not identify their target.
    #[must_use]
    pub fn rule_across_targets(&self) -> Option<&str> {
        self.rules.iter().find(|rule| !rule.keeps_label("instance")).map(|rule| rule.name.as_str())
    }

    /// Returns the part of a batch that is forwarded unchanged, if any.
    #[must_use]
    pub fn remainder(&self, batch: Batch) -> Option<Batch> {
        let endings = self.endings().clone();
        let batch = endings.iter().try_fold(batch, |batch, ending| ending.remainder(batch))?;

        if self.keep_input {
            return Some(batch);
        }

        let types = BatchTypes::new(&batch);
        let is_scraped = batch.slot.is_some();
        let mapper = if is_scraped { &self.scraped } else { &self.pushed };

        mapper.map(batch.clone(), &mut |labels: &mut LabelsBuilder| {
            let mut applicable = self.rules.iter().filter(|rule| is_scraped || rule.accepts_pushed());
            !applicable.any(|rule| rule.consumes(|name| labels.get(name), &types))
        })
    }

    /// Returns the rules that replace a series with one that has other labels.
    pub(crate) fn replacing(
        &self,
        series: SeriesRef<'_>,
        types: &BatchTypes<'_>,
    ) -> impl Iterator<Item = &Rule> {
        self.rules.iter().map(Arc::as_ref).filter(move |rule| {
            // A total that loses no label gets a distinguishing one.
            let is_distinguished = rule.keeps_metric_names() && rule.has_total();

            !self.keep_input
                && rule.consumes(|name| series.get(name), types)
                && (is_distinguished || series.iter().any(|(name, _)| !rule.keeps_label(name)))
        })
    }
}

/// Validates a rule that follows the `earlier` ones. The output `auto` gives one rule for each type.
fn parse(config: &RuleConfig, name: &str, earlier: &[Rule], keep_input: bool) -> Result<Vec<Rule>, String> {
    let for_type = |input_type, output: &str| {
        Rule::new(
            &RuleConfig { outputs: vec![output.to_owned()], ..config.clone() },
            name.to_owned(),
            Some(input_type),
        )
    };
    let rules = if config.outputs == ["auto"] {
        vec![for_type(SeriesType::Counter, "total")?, for_type(SeriesType::Gauge, "sum")?]
    } else {
        vec![Rule::new(config, name.to_owned(), None)?]
    };

    if keep_input && config.keep_metric_names {
        return Err("keep_metric_names cannot be combined with keep_input, because input and output would \
                    have the same name; remove one of them"
            .to_owned());
    }
    if earlier.iter().any(|other| other.name == name) {
        return Err("another rule has this name; choose a unique name".to_owned());
    }

    let is_duplicate = |other: &&Rule| {
        rules.iter().any(|rule| {
            other.shares_output(rule) && other.selector.normalized() == rule.selector.normalized()
        })
    };
    match earlier.iter().find(is_duplicate) {
        None => Ok(rules),
        Some(Rule { name, .. }) => Err(format!(
            "rule {name} matches the same series and has the same output name; remove one of the rules or \
             change its outputs"
        )),
    }
}

/// Restricts the rules that a peer lacks to the series that it aggregates too.
fn restrict_to_peer(rules: &mut [Rule], peer: &Directory) {
    let selectors: Result<Arc<[Selector]>, _> =
        peer.selectors.iter().map(|text| Selector::parse(text)).collect();
    let selectors = selectors.unwrap_or_default();

    for rule in rules {
        if matches!(rule.kind, Kind::Window(_)) && !peer.ids.contains(&rule.id) {
            let siblings =
                (0..peer.ids.len()).filter(|position| peer.ids[*position].output == rule.id.output);
            rule.peers.push(PeerRules { selectors: selectors.clone(), siblings: siblings.collect() });
        }
    }
}
