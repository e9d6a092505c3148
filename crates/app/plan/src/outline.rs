//! Describes the components of a configuration without their secrets. A node and the command build the
//! description in the same way, so equal configurations have equal outlines.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher as _;

use component::{Receiver, RelabelRules, RuleBlock, Targets};
use model::LabelsList;
use model::flow::Samples;
use model::logs::Logs;
use model::profiles::Profiles;
use model::relabel::Config;
use otlp::Otlp;
use prometheus_components::{limit, operator, relabel, remote_write, scrape as scrape_component};
use runtime::{Controller, EvaluatedBlock};
use serde::{Deserialize, Serialize};
use syntax::{FromValue as _, Statement, Value};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use crate::report::{Cause, Destination, JobKind, Tenant};
use crate::values::{self, MASK};

/// The names of the arguments that hold the targets of a component.
pub(super) const TARGET_ARGUMENTS: [&str; 2] = ["targets", "path_targets"];
const TENANT_HEADER: &str = "x-scope-orgid";

/// A component or a configuration block.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Component {
    pub id: String,
    pub name: String,
    pub location: String,
    /// A hash of [`EvaluatedBlock::source`].
    pub source: u64,
    pub variables: BTreeSet<String>,
    pub inputs: BTreeSet<String>,
    /// The components that it sends data to.
    pub receivers: BTreeSet<String>,
    /// A hash of each argument apart from the targets, by name. `None` if the block is not evaluated.
    pub settings: Option<BTreeMap<String, u64>>,
    /// Set if the component works on a list of targets.
    pub job: Option<JobKind>,
    pub role: Role,
    /// One for each endpoint of a writer.
    pub destinations: Vec<Destination>,
}

/// What a component does with targets or series, as far as that can be replayed.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) enum Role {
    TargetRules(Vec<Rule>),
    Scrape(ScrapeJob),
    /// A `prometheus.operator.*` component.
    Monitors,
    SeriesRules(Vec<Rule>),
    Limit,
    Writer {
        external_labels: BTreeMap<String, String>,
        endpoints: Vec<Endpoint>,
    },
    Other,
}

/// The settings of a `prometheus.scrape` that determine the series of a response.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct ScrapeJob {
    pub job_name: String,
    pub honors_labels: bool,
    pub rules: Vec<Rule>,
    pub sample_limit: u64,
    pub is_replicated: bool,
}

/// An endpoint of a `prometheus.remote_write`.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Endpoint {
    pub rules: Vec<Rule>,
    pub routing: Option<TenantRouting>,
}

/// The `tenant` block of an endpoint.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct TenantRouting {
    pub label: String,
    pub default: String,
    pub drops_label: bool,
}

/// A relabeling rule. Rules are equal regardless of their location.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Rule {
    source_labels: Vec<String>,
    separator: String,
    regex: String,
    modulus: u64,
    target_label: String,
    replacement: String,
    action: String,
    location: String,
}

impl PartialEq for Rule {
    fn eq(&self, other: &Self) -> bool {
        self.config() == other.config()
    }
}

impl Rule {
    fn new(block: &RuleBlock, location: String) -> Self {
        let RuleBlock { source_labels, separator, regex, modulus, target_label, replacement, action } =
            block.clone();
        let mask = |text: String, is_secret: bool| match is_secret || syntax::is_known_secret(&text) {
            true => MASK.to_owned(),
            false => values::mask(&text),
        };

        let reads_secret = source_labels.iter().any(|name| scrape::redact_label(name, "value") != "value");
        let is_secret_regex = reads_secret && regex != model::relabel::DEFAULT_REGEX;
        let is_secret_replacement = syntax::is_secret_replacement(&target_label, &replacement);
        Self {
            regex: mask(regex, is_secret_regex),
            replacement: mask(replacement, is_secret_replacement),
            source_labels,
            separator,
            modulus,
            target_label,
            action,
            location,
        }
    }

    pub fn config(&self) -> Config {
        let Self { source_labels, separator, regex, modulus, target_label, replacement, action, .. } =
            self.clone();
        Config {
            source_labels,
            separator,
            regex,
            modulus,
            target_label,
            replacement,
            action: action.parse().unwrap_or_default(),
        }
    }

    pub fn cause(&self) -> Cause {
        Cause { location: self.location.clone(), text: drop_report::describe_rule(&self.config()) }
    }
}

impl Component {
    pub(super) fn new(block: &EvaluatedBlock, controller: &Controller) -> Self {
        let role = role(block, controller).unwrap_or(Role::Other);
        let job = match role {
            Role::Scrape(_) | Role::Monitors => Some(JobKind::Metrics),
            Role::Other if targets_argument(block).is_some() => {
                let reads_logs = block.name.starts_with("loki.source.") || block.name == "local.file_match";
                let is_enrichment = block.name.ends_with(".enrich");
                (!is_enrichment).then_some(if reads_logs { JobKind::Logs } else { JobKind::Other })
            }
            _ => None,
        };

        Self {
            id: block.id.clone(),
            name: block.name.clone(),
            location: block.location.clone(),
            source: xxh3_64(block.source.as_bytes()),
            variables: block.variables.clone(),
            inputs: block.inputs.clone(),
            receivers: receivers(block),
            settings: block.arguments.as_ref().map(|_| settings(block)),
            job,
            role,
            destinations: destinations(block),
        }
    }

    /// Returns its lists of rules.
    pub(super) fn rule_lists(&self) -> Vec<&[Rule]> {
        match &self.role {
            Role::TargetRules(rules) | Role::SeriesRules(rules) | Role::Scrape(ScrapeJob { rules, .. }) => {
                vec![rules]
            }
            Role::Writer { endpoints, .. } => endpoints.iter().map(|endpoint| &endpoint.rules[..]).collect(),
            Role::Monitors | Role::Limit | Role::Other => Vec::new(),
        }
    }

    /// Whether a rule cannot be replayed, because its expression has a secret.
    pub(super) fn has_secret_rule(&self) -> bool {
        self.rule_lists().into_iter().flatten().any(|rule| rule.regex.contains(MASK))
    }

    /// Returns the names of the arguments that differ.
    pub(super) fn changed_settings<'a>(&'a self, other: &'a Self) -> BTreeSet<&'a str> {
        let value = |component: &Self, name: &str| component.settings.as_ref()?.get(name).copied();
        let names = self.settings.iter().chain(&other.settings).flat_map(BTreeMap::keys);
        // The hash lacks the receiver of a component that could not be evaluated.
        let is_same = |name: &str| {
            value(self, name) == value(other, name)
                || name == "forward_to" && self.receivers == other.receivers
        };
        names.map(String::as_str).filter(|name| !is_same(name)).collect()
    }
}

pub(super) fn typed_arguments<T: 'static>(block: &EvaluatedBlock) -> Option<&T> {
    block.arguments.as_ref()?.as_any_ref().downcast_ref()
}

/// Returns the targets among the arguments.
pub(super) fn targets_argument(block: &EvaluatedBlock) -> Option<LabelsList> {
    let body = block.arguments.as_ref()?.to_body();
    let value = TARGET_ARGUMENTS.iter().find_map(|name| attribute(&body, name))?;
    Targets::from_value(value).ok().map(|targets| targets.0)
}

fn attribute<'a>(body: &'a [Statement], wanted: &str) -> Option<&'a Value> {
    body.iter().find_map(|statement| match statement {
        Statement::Attribute { name, value } if name == wanted => Some(value),
        _ => None,
    })
}

fn role(block: &EvaluatedBlock, controller: &Controller) -> Option<Role> {
    let rules = |blocks: &[RuleBlock], parent: &[(&str, usize)], name: &str| -> Vec<Rule> {
        let rule = |(index, rule)| {
            let location = controller.block_location(&block.id, &[parent, &[(name, index)]].concat());
            Rule::new(rule, syntax::redact_urls(&location.unwrap_or_default()).into_owned())
        };
        blocks.iter().enumerate().map(rule).collect()
    };

    if let Some(arguments) = typed_arguments::<discovery_components::relabel::Arguments>(block) {
        Some(Role::TargetRules(rules(&arguments.rule, &[], "rule")))
    } else if let Some(arguments) = typed_arguments::<relabel::Arguments>(block) {
        Some(Role::SeriesRules(rules(&arguments.rule, &[], "rule")))
    } else if let Some(arguments) = typed_arguments::<scrape_component::Arguments>(block) {
        let config = arguments.target_config(&block.id).ok()?;
        Some(Role::Scrape(ScrapeJob {
            job_name: scrape::redact_value(&config.job_name).into_owned(),
            honors_labels: arguments.honor_labels,
            rules: rules(&arguments.metric_relabel_config, &[], "metric_relabel_config"),
            sample_limit: arguments.sample_limit,
            is_replicated: config.replica.is_some(),
        }))
    } else if let Some(arguments) = typed_arguments::<remote_write::Arguments>(block) {
        let endpoint = |(index, endpoint): (usize, &remote_write::Endpoint)| Endpoint {
            rules: rules(&endpoint.write_relabel_config, &[("endpoint", index)], "write_relabel_config"),
            routing: endpoint.tenant.as_ref().map(|tenant| TenantRouting {
                label: tenant.label.clone(),
                default: masked_text("default", &tenant.default),
                drops_label: tenant.drop_label,
            }),
        };
        let labels =
            arguments.external_labels.iter().map(|(name, value)| (name.clone(), masked_text(name, value)));
        Some(Role::Writer {
            external_labels: labels.collect(),
            endpoints: arguments.endpoint.iter().enumerate().map(endpoint).collect(),
        })
    } else if typed_arguments::<operator::Arguments>(block).is_some() {
        Some(Role::Monitors)
    } else {
        typed_arguments::<limit::Arguments>(block).map(|_| Role::Limit)
    }
}

fn masked_text(name: &str, text: &str) -> String {
    let is_secret = syntax::is_secret_name(name) || syntax::is_known_secret(text);
    if is_secret { MASK.to_owned() } else { values::mask(text) }
}

fn settings(block: &EvaluatedBlock) -> BTreeMap<String, u64> {
    let has_targets = targets_argument(block).is_some();
    let mut hashers: BTreeMap<String, Xxh3Default> = BTreeMap::new();

    for statement in &block.redacted_arguments {
        if !(has_targets && TARGET_ARGUMENTS.contains(&statement.name())) {
            hash_statement(statement, hashers.entry(statement.name().to_owned()).or_default());
        }
    }
    hashers.into_iter().map(|(name, hasher)| (name, hasher.finish())).collect()
}

fn hash_statement(statement: &Statement, hasher: &mut Xxh3Default) {
    match statement {
        Statement::Attribute { name, value } => {
            hasher.update(values::with_equal_masks(&format!("{name} = {value}\n")).as_bytes());
            // The text of a capsule is only its type.
            hasher.update(receiver_owners(value).join(",").as_bytes());
            for config in value.downcast::<RelabelRules>().iter().flat_map(|rules| rules.0.configs()) {
                let is_secret = syntax::is_secret_replacement(&config.target_label, &config.replacement);
                let replacement =
                    if is_secret { MASK.to_owned() } else { masked_text("", &config.replacement) };
                let config = Config { regex: masked_text("", &config.regex), replacement, ..config.clone() };
                hasher.update(format!("{config:?}").as_bytes());
            }
        }
        Statement::Block { name, label, body } => {
            hasher.update(format!("{name} {label:?} {{").as_bytes());
            body.iter().for_each(|nested| hash_statement(nested, hasher));
            hasher.update(b"}");
        }
    }
}

fn receivers(block: &EvaluatedBlock) -> BTreeSet<String> {
    let owners = values::attributes(&block.redacted_arguments).into_iter().flat_map(receiver_owners);
    let owners: BTreeSet<String> = owners.collect();

    // A component that is not evaluated exports a receiver without an owner.
    if block.arguments.is_none() || owners.contains("") {
        block.receivers.iter().cloned().collect()
    } else {
        owners
    }
}

fn receiver_owners(value: &Value) -> Vec<String> {
    fn owner<S: model::flow::Signal>(value: &Value) -> Option<String> {
        Some(value.downcast::<Receiver<S>>()?.owner().to_owned())
    }

    match value {
        Value::Array(items) if items.stream(0).next().is_some_and(|first| first.is_sink()) => {
            items.stream(0).flat_map(|item| receiver_owners(&item)).collect()
        }
        _ => {
            let owners = [owner::<Samples>, owner::<Logs>, owner::<Otlp>, owner::<Profiles>];
            Vec::from_iter(owners.iter().find_map(|owner| owner(value)))
        }
    }
}

/// Returns the destinations of a writer or an exporter.
fn destinations(block: &EvaluatedBlock) -> Vec<Destination> {
    let is_writer = block.name.ends_with("write") || block.name.starts_with("otelcol.exporter.");
    let Some(arguments) = block.arguments.as_ref().filter(|_| is_writer) else { return Vec::new() };

    let endpoints = |body: Vec<Statement>| {
        body.into_iter().filter_map(|statement| match statement {
            Statement::Block { name, body, .. } if name == "endpoint" || name == "client" => Some(body),
            _ => None,
        })
    };
    let destination = |(body, redacted): (Vec<Statement>, Vec<Statement>)| {
        let address = attribute(&redacted, "url").or_else(|| attribute(&redacted, "endpoint"));
        let address = values::with_equal_masks(address.and_then(Value::as_str).unwrap_or(MASK));
        // An OTLP exporter has its `tenant` block beside the client.
        Destination { address, tenant: tenant(&block.redacted_arguments).or_else(|| tenant(&body)) }
    };
    endpoints(arguments.to_body()).zip(endpoints(block.redacted_arguments.clone())).map(destination).collect()
}

fn tenant(endpoint: &[Statement]) -> Option<Tenant> {
    let text = |body, name| Some(masked_text(name, attribute(body, name)?.as_str()?));
    let label = endpoint.iter().find_map(|statement| match statement {
        Statement::Block { name, body, .. } if name == "tenant" => text(body, "label"),
        _ => None,
    });
    let header = || {
        let headers = attribute(endpoint, "headers")?.to_object()?;
        let (_, value) = headers.iter().find(|(name, _)| name.eq_ignore_ascii_case(TENANT_HEADER))?;
        Some(header_tenant(syntax::Secret::from_value(value).ok()?.expose()))
    };

    label.map(Tenant::Label).or_else(|| text(endpoint, "tenant_id").map(Tenant::Name)).or_else(header)
}

pub(super) fn header_tenant(value: &str) -> Tenant {
    let value = if value.contains(MASK) { MASK } else { value };
    Tenant::Header(xxh3_64(value.as_bytes()) as u16)
}
