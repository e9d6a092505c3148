//! `discovery.relabel`: rewrites or drops targets with relabeling rules, and exports the rules for reuse.

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{BuildError, Component, Context, Event, RelabelRules, RuleBlock, RunError, Setup, Targets};
use drop_report::RuleFinder;
use model::labels::MappedList;
use model::relabel::{NameScheme, Rules};
use model::{LabelsList, LazyLabels};
use syntax::Block;

/// The minimum time between two searches for the rule that drops all targets. A search has no cache, and a
/// large cluster's targets change every few seconds.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

/// Rewrites the label set of the input targets by applying relabeling rules.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Targets to relabel.
    #[syntax(required)]
    pub targets: Targets,
    /// Relabelling rules, applied to each target in order.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        RuleBlock::compile(&self.rule).map(drop)
    }
}

/// The relabelled targets and the rules.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// The set of targets after applying relabeling.
    #[syntax(required)]
    pub output: Targets,
    /// The currently configured relabeling rules.
    #[syntax(required)]
    pub rules: RelabelRules,
}

/// The `discovery.relabel` component.
pub struct Relabel {
    blocks: Vec<RuleBlock>,
    rules: Arc<Rules>,
    /// The results for the current targets. An update usually changes only a few targets out of thousands.
    output: MappedList,
    info: DebugInfo,
    finder: RuleFinder,
    /// Set while the rules drop every target.
    dropping_rule: Option<DroppingRule>,
}

/// The rule after which no target is left.
struct DroppingRule {
    description: String,
    found_at: Instant,
}

/// Statistics about the last relabeling pass.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// Number of input targets.
    targets: usize,
    /// Number of targets that the rules dropped.
    dropped: usize,
}

impl Component for Relabel {
    const NAME: &'static str = "discovery.relabel";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, _: &Setup) -> Result<(Self, Exports), BuildError> {
        let rules = Arc::new(RuleBlock::compile(&arguments.rule).map_err(BuildError::new)?);
        let mut this = Self {
            blocks: arguments.rule,
            finder: RuleFinder::new(rules.clone(), NameScheme::default()),
            output: MappedList::new(rules.clone()),
            rules,
            info: DebugInfo::default(),
            dropping_rule: None,
        };

        let exports = this.apply(&arguments.targets);
        Ok((this, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        self.report(&context);
        loop {
            match context.next().await {
                Event::Update(arguments) => match self.update(arguments) {
                    Ok(exports) => {
                        context.export(exports);
                        self.report(&context);
                    }
                    Err(error) => {
                        context.health().update_failed(format!("keeping the previous rules: {error}"));
                    }
                },
                Event::Debug(reply) => reply.send(&self.info),
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}

impl Relabel {
    fn update(&mut self, arguments: Arguments) -> Result<Exports, String> {
        // Targets change far more often than rules, and compiling a rule costs more than applying it to a
        // thousand targets.
        if arguments.rule != self.blocks {
            self.rules = Arc::new(RuleBlock::compile(&arguments.rule)?);
            self.blocks = arguments.rule;
            self.output = MappedList::new(self.rules.clone());
            self.finder = RuleFinder::new(self.rules.clone(), NameScheme::default());
            self.dropping_rule = None;
        }
        Ok(self.apply(&arguments.targets))
    }

    fn apply(&mut self, Targets(input): &Targets) -> Exports {
        let output = if self.rules.is_empty() { input.clone() } else { self.output.update(input) };
        self.info = DebugInfo { targets: input.len(), dropped: input.len() - output.len() };
        self.dropping_rule = if output.is_empty() { self.find_dropping_rule(input) } else { None };

        Exports { output: Targets(output), rules: RelabelRules::new(self.rules.clone()) }
    }

    fn find_dropping_rule(&mut self, input: &LabelsList) -> Option<DroppingRule> {
        if input.is_empty() {
            return None;
        }

        let recent = self.dropping_rule.take().filter(|rule| rule.found_at.elapsed() < SEARCH_INTERVAL);
        recent.or_else(|| {
            let description = self.finder.last_dropping_rule(input.members().map(LazyLabels::to_builder))?;
            Some(DroppingRule { description, found_at: Instant::now() })
        })
    }

    fn report(&self, context: &Context<Self>) {
        let DebugInfo { targets, dropped } = self.info;
        let kept = format!("{} of {targets} targets kept", targets - dropped);

        // This is not yet a fault: another component may keep the same targets.
        context.health().healthy(match &self.dropping_rule {
            Some(rule) => format!("{kept}; none is left after {}", rule.description),
            None => kept,
        });
    }
}
