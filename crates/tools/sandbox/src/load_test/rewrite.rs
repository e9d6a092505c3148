//! The second pass: applies its [`Treatment`] to each block.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use anyhow::Result;
use loadtest::engine::{Endpoints, Isolated};
use loadtest::receiver::WRITER_QUERY;
use loadtest::targets::{JOB_LABEL, JOBS_QUERY, TARGET_LABEL};
use syntax::ast::{Block, Expr};
use syntax::{Reference, quoted};

use super::expressions::{Expressions, PLACEHOLDER_DOCUMENT, substitute_label};
use super::inventory::{Definition, Inventory};
use super::omissions::{ASSUMED_TARGETS, omission};
use super::policy::{TargetSource, Treatment, derived_label};
use crate::edit::{Edits, blocks};
use crate::is_connection_setting;
use crate::modules::{Location, Visitor};
use crate::selection::Selection;

/// The argument that gives a custom component the path of its instance.
const INSTANCE_ARGUMENT: &str = "loadtest_instance";
/// The actions that select targets by labels which the synthetic ones lack.
const FILTERS: [&str; 5] = ["drop", "dropequal", "keep", "keepequal", "labelkeep"];
/// Further arguments of a scrape that hold secrets, name files, or prevent a plain local request.
const SCRAPE_SETTINGS: [&str; 5] =
    ["http_header_files", "http_headers", "params", "scheme", "scrape_failure_log_file"];
/// The settings that an endpoint keeps. The others concern the connection or the protocol.
const ENDPOINT_SETTINGS: [&str; 12] = [
    "accepts_out_of_order",
    "compression",
    "disk_queue",
    "metadata_config",
    "name",
    "queue_config",
    "remote_timeout",
    "send_exemplars",
    "send_native_histograms",
    "tenant",
    "url",
    "write_relabel_config",
];
const DEFAULT_BATCH_DEADLINE: Duration = Duration::from_secs(5);
pub(super) const DEFAULT_SCRAPE_INTERVAL: Duration = Duration::from_secs(60);
const DEFAULT_SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);
/// The aggregation window that is assumed if it depends on a component.
const USUAL_WINDOW: Duration = Duration::from_secs(60);

/// What a sizing needs to know about the jobs.
#[derive(Default)]
pub(super) struct JobSummary {
    pub(super) intervals: Vec<Duration>,
    /// These four are as in [`loadtest::fleet::FleetConfig`].
    pub(super) warnings: BTreeSet<String>,
    pub(super) unclustered: BTreeSet<String>,
    pub(super) self_scrapes: Vec<String>,
    pub(super) age_limits: Vec<(String, Duration)>,
}

/// Rewrites one configuration whose imports are strings.
pub(super) struct Rewriter<'a> {
    pub(super) inventory: &'a Inventory<'a>,
    pub(super) instantiated: HashSet<Definition>,
    pub(super) endpoints: &'a Endpoints<'a>,
    pub(super) interval: Duration,
    /// The shares of the jobs that have not been visited yet.
    pub(super) shares: std::vec::IntoIter<Option<usize>>,
    pub(super) jobs: usize,
    /// Whether the configuration has placeholders, and was thus written for the test.
    pub(super) is_template: bool,
    /// Whether an endpoint already has the receiver's URL without a query.
    pub(super) has_unnamed_writer: bool,
    pub(super) result: &'a mut Isolated,
    pub(super) summary: &'a mut JobSummary,
}

impl Visitor for Rewriter<'_> {
    fn visit(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) -> Result<()> {
        let id = block.id();
        let inventory = self.inventory;
        let treatment =
            inventory.treatment(&id, location).unwrap_or_else(|| Treatment::of(&block.full_name(), None));
        let mut expressions =
            Expressions { inventory, location, discovery: derived_label(&id), needs_discovery: false };

        if let Some((name, _)) = treatment.substitute() {
            edits.replace(
                block.header_span().range(),
                format!("{name} {}", quoted(&substitute_label(name, &id))),
            );
        }
        self.apply(treatment, block, &mut expressions, edits)?;
        if self.runs(location) {
            self.summary.warnings.extend(omission(block, treatment, inventory.source));
        }

        // An earlier edit of the same attribute takes precedence.
        if !matches!(treatment, Treatment::LeaveOut | Treatment::Discovery) && block.full_name() != "argument"
        {
            rewrite_attributes(block, &mut expressions, edits);
        }
        if expressions.needs_discovery {
            if inventory.source == TargetSource::Kubernetes && self.runs(location) {
                self.summary.warnings.insert(format!("the targets of {id} {ASSUMED_TARGETS}"));
            }

            edits.insert_before(
                block,
                &format!(
                    "discovery.http {} {{\n{}\n}}",
                    quoted(&expressions.discovery),
                    self.discovery_arguments(block, location)
                ),
            );
        }
        Ok(())
    }
}

impl Rewriter<'_> {
    fn apply(
        &mut self,
        treatment: Treatment,
        block: &Block,
        expressions: &mut Expressions<'_>,
        edits: &mut Edits,
    ) -> Result<()> {
        let location = expressions.location;

        match treatment {
            Treatment::Keep => {}
            Treatment::Declare => edits.insert(block, &format!("argument \"{INSTANCE_ARGUMENT}\" {{}}")),
            Treatment::Instance => {
                edits.set(block, INSTANCE_ARGUMENT, &in_instance(location, &(block.id() + "/")))
            }
            Treatment::Foreach => edits.set(block, "enable_metrics", "true"),
            Treatment::Logging => edits.remove(block, |name| !["format", "level"].contains(&name)),
            Treatment::File => self.file(block, location, edits)?,
            Treatment::TargetRules => self.target_rules(block, expressions, edits),
            Treatment::Scrape => self.scrape(block, expressions, edits),
            Treatment::Monitors => {
                edits.remove(block, |name| !["clustering", "forward_to"].contains(&name));
                self.note(block, location, "replaced by one job, without the rules of the monitors");
                self.scrape(block, expressions, edits);
            }
            Treatment::KubernetesDiscovery => self.kubernetes_discovery(block, location, edits),
            Treatment::KubernetesMonitors => self.kubernetes_monitors(block, expressions, edits),
            Treatment::Aggregate => self.aggregate(block, location, edits),
            Treatment::Writer => self.writer(block, location, edits),
            Treatment::Discovery => {
                edits.replace_body(block, &self.discovery_arguments(block, location));
                let change = match self.inventory.source {
                    TargetSource::Synthetic => "replaced by the synthetic targets",
                    TargetSource::Recorded => "replaced by the recorded targets",
                    TargetSource::Kubernetes if block.full_name().starts_with("prometheus.exporter.") => {
                        "left out"
                    }
                    TargetSource::Kubernetes => "replaced by one node_exporter per node",
                };
                self.note(block, location, change);
            }
            Treatment::DiscardSamples => {
                edits.replace_body(block, "forward_to = []");
                self.note(block, location, "left out");
            }
            Treatment::DiscardOtlp => {
                edits.replace_body(
                    block,
                    &format!("client {{\nendpoint = \"http://{}\"\n}}", self.endpoints.discard),
                );
                self.note(block, location, "replaced by an OTLP exporter whose data is not verified");
            }
            Treatment::ForwardOtlp => {
                edits.remove(block, |name| name != "output");
                self.note(block, location, "left out; its input passes unchanged");
            }
            Treatment::LeaveOut => {
                edits.replace(block.span().range(), "");
                self.note(block, location, "left out");
            }
        }
        Ok(())
    }

    pub(super) fn note(&mut self, block: &Block, location: &Location<'_>, change: &str) {
        let parents: String =
            location.parents.iter().flat_map(|parent| [parent.label().unwrap_or_default(), "/"]).collect();
        let note = format!("{parents}{}: {change}", block.id());

        if self.runs(location) && !self.result.notes.contains(&note) {
            self.result.notes.push(note);
        }
    }

    pub(super) fn runs(&self, location: &Location<'_>) -> bool {
        self.instantiated.contains(&Definition::at(location))
    }

    fn discovery_arguments(&self, block: &Block, location: &Location<'_>) -> String {
        if self.inventory.source != TargetSource::Synthetic {
            return self.fleet_discovery_arguments(block, location);
        }

        let Endpoints { sd_url, refresh, .. } = self.endpoints;
        format!(
            "url = \"{sd_url}?{JOBS_QUERY}{}\"\nrefresh_interval = {}",
            self.jobs.max(1),
            literal(*refresh)
        )
    }

    fn file(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) -> Result<()> {
        let mut filename =
            Selection::of(block, "filename", location).unwrap_or(Selection::constant(String::new()));

        for name in &mut filename.values {
            let mut path = self.inventory.fetcher.locate(name);
            if !path.is_file() || std::fs::File::open(&path).is_err() {
                path = self.endpoints.scratch.join("placeholder");
                std::fs::write(&path, PLACEHOLDER_DOCUMENT)?;
                self.note(block, location, "reads a placeholder, because the file is not available");

                let file =
                    format!("{} ({})", if name.is_empty() { "a file" } else { name.as_str() }, block.id());
                if self.runs(location) && !self.result.absent_files.contains(&file) {
                    self.result.absent_files.push(file);
                }
            }
            *name = path.to_string_lossy().into_owned();
        }

        edits.set(block, "filename", &filename.render());
        Ok(())
    }

    fn target_rules(&mut self, block: &Block, expressions: &mut Expressions<'_>, edits: &mut Edits) {
        if let Some(targets) = block.body.attribute("targets") {
            edits.set(block, "targets", &expressions.targets(&targets.value));
        }

        let (skipped, change): (&[&str], _) = match self.inventory.source {
            TargetSource::Synthetic => (&FILTERS, "runs without the rules that keep or drop"),
            // Such a rule would remove the labels that identify a recorded target.
            TargetSource::Recorded => (&["labelkeep"], "runs without its labelkeep rules"),
            TargetSource::Kubernetes => return,
        };
        for rule in blocks(block, "rule") {
            let action: String = expressions.location.constant(rule, "action").unwrap_or_default();
            if skipped.contains(&action.to_lowercase().as_str()) {
                edits.replace(rule.span().range(), "");
                self.note(block, expressions.location, change);
            }
        }
    }

    fn scrape(&mut self, block: &Block, expressions: &mut Expressions<'_>, edits: &mut Edits) {
        let location = expressions.location;
        let label = derived_label(&block.id());
        edits.remove(block, |name| is_connection_setting(name) || SCRAPE_SETTINGS.contains(&name));

        if self.inventory.source != TargetSource::Synthetic {
            return self.fleet_scrape(block, expressions, edits);
        }

        let Some(share) = self.shares.next().flatten() else {
            edits.set(block, "targets", "[]");
            self.note(block, location, "gets no targets");
            return;
        };
        let targets = match block.body.attribute("targets") {
            Some(targets) => expressions.targets(&targets.value),
            None => expressions.synthetic_targets(),
        };
        edits.insert_before(block, &self.guard(&label, &targets, share));
        edits.set(block, "targets", &format!("discovery.relabel.{label}.output"));

        self.set_interval(block, location, edits);
        self.enable_clustering(block, location, edits);
        self.ensure_writer(block, expressions, edits);
    }

    pub(super) fn ensure_writer(
        &mut self,
        block: &Block,
        expressions: &mut Expressions<'_>,
        edits: &mut Edits,
    ) {
        let location = expressions.location;
        let label = derived_label(&block.id());

        if let Some(receivers) = block.body.attribute("forward_to")
            && let Some(reason) = self.missing_writer(&receivers.value)
        {
            let url = self.writer_url(location, &block.id());
            edits.insert_before(
                block,
                &format!("prometheus.remote_write \"{label}\" {{\nendpoint {{\nurl = {url}\n}}\n}}"),
            );

            let receivers = expressions.render(&receivers.value);
            edits.set(
                block,
                "forward_to",
                &format!("array.concat({receivers}, [prometheus.remote_write.{label}.receiver])"),
            );
            self.result.pipeline.batch_deadline = DEFAULT_BATCH_DEADLINE;
            self.note(block, location, &format!("gets a writer, because {reason}"));
            self.summary.warnings.insert(format!(
                "{reason}, so the backend and the volume are sized for sending all scraped samples that way, \
                 before any filter"
            ));
        }
    }

    /// Returns why the samples that a job sends to `receivers` may reach no writer.
    fn missing_writer(&self, receivers: &Expr) -> Option<&'static str> {
        let is_writer = |reference: &Reference| reference.dotted().starts_with("prometheus.remote_write.");

        if self.inventory.discards_samples && !syntax::references(receivers).iter().any(is_writer) {
            return Some("a module that is left out may be on the path to remote write");
        }
        (!self.inventory.has_writer()).then_some("the configuration has no remote write")
    }

    /// Returns the last rules before a scrape. Whatever the earlier ones did, these keep only the job's share
    /// of the synthetic targets, and build each URL again.
    fn guard(&self, label: &str, targets: &str, share: usize) -> String {
        // Rules for real targets expect a port in `instance`.
        let port = if self.is_template { "" } else { ":8080" };
        let address = self.endpoints.targets;

        format!(
            r#"discovery.relabel "{label}" {{
	targets = {targets}

	rule {{
		source_labels = ["{JOB_LABEL}"]
		regex         = "{share}"
		action        = "keep"
	}}

	rule {{
		source_labels = ["{TARGET_LABEL}"]
		replacement   = "${{1}}{port}"
		target_label  = "instance"
	}}

	rule {{
		regex  = "__.*"
		action = "labeldrop"
	}}

	rule {{
		replacement  = "{address}"
		target_label = "__address__"
	}}

	rule {{
		source_labels = ["instance"]
		regex         = "target-0*([0-9]+).*"
		replacement   = "/t/$1/metrics"
		target_label  = "__metrics_path__"
	}}
}}"#
        )
    }

    fn set_interval(&mut self, scrape: &Block, location: &Location<'_>, edits: &mut Edits) {
        let timeout = location.constant(scrape, "scrape_timeout").unwrap_or(DEFAULT_SCRAPE_TIMEOUT);
        edits.set(scrape, "scrape_interval", &literal(self.interval));
        edits.set(scrape, "scrape_timeout", &literal(timeout.min(self.interval)));

        if location.constant(scrape, "scrape_interval").unwrap_or(DEFAULT_SCRAPE_INTERVAL) != self.interval {
            self.note(scrape, location, &format!("scrapes every {:?}, which --interval sets", self.interval));
        }
    }

    /// All nodes discover all targets, even if each discovers only its own in production.
    pub(super) fn enable_clustering(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) {
        match blocks(block, "clustering").next() {
            _ if self.is_template => return,
            Some(clustering) if location.constant(clustering, "enabled") == Some(true) => return,
            Some(clustering) => edits.set(clustering, "enabled", "true"),
            None => edits.insert(block, "clustering {\nenabled = true\n}"),
        }
        self.note(block, location, "runs with clustering enabled");

        let is_disabled = blocks(block, "clustering").next().is_some();
        if is_disabled && self.runs(location) && !self.inventory.flow.is_local(&block.id()) {
            self.summary.unclustered.insert(block.id());
        }
    }

    fn aggregate(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) {
        let windowed = blocks(block, "rule").filter(|rule| rule.body.attribute("interval").is_some());
        let longest = windowed.map(|rule| location.constant(rule, "interval").unwrap_or(USUAL_WINDOW)).max();

        if let Some(window) = longest.filter(|_| self.runs(location)) {
            self.result.pipeline.window = self.result.pipeline.window.max(window);
            self.enable_clustering(block, location, edits);
        }
    }

    fn writer(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) {
        self.record_age_limits(block, location);

        for (index, endpoint) in blocks(block, "endpoint").enumerate() {
            edits.remove(endpoint, |name| !ENDPOINT_SETTINGS.contains(&name));
            if endpoint.body.attribute("protobuf_message").is_some() {
                self.note(block, location, "sends remote write 1.0");
            }

            if self.runs(location) {
                let deadline = blocks(endpoint, "queue_config")
                    .find_map(|queue| location.constant(queue, "batch_send_deadline"));
                let pipeline = &mut self.result.pipeline;
                pipeline.batch_deadline =
                    pipeline.batch_deadline.max(deadline.unwrap_or(DEFAULT_BATCH_DEADLINE));
            }

            // This writer continues the series of a generated configuration or of another template.
            let url: String = location.constant(endpoint, "url").unwrap_or_default();
            if url.starts_with(&self.endpoints.write_url) && !self.has_unnamed_writer {
                self.has_unnamed_writer = true;
                edits.set(endpoint, "url", &quoted(&url));
                continue;
            }

            let name = if index == 0 { block.id() } else { format!("{}.{index}", block.id()) };
            edits.set(endpoint, "url", &self.writer_url(location, &name));
            self.note(block, location, "sends to the load test");
        }
    }

    fn writer_url(&self, location: &Location<'_>, name: &str) -> String {
        format!("\"{}?{WRITER_QUERY}\" + {}", self.endpoints.write_url, in_instance(location, name))
    }
}

fn rewrite_attributes(block: &Block, expressions: &mut Expressions<'_>, edits: &mut Edits) {
    for attribute in block.body.attributes() {
        edits.replace(attribute.value.span.range(), expressions.render(&attribute.value));
    }

    // The walker visits the blocks inside these.
    if !["declare", "foreach"].contains(&block.full_name().as_str()) {
        block.body.blocks().for_each(|nested| rewrite_attributes(nested, expressions, edits));
    }
}

/// Returns an expression for a name, preceded by the path of the enclosing instance.
pub(super) fn in_instance(location: &Location<'_>, name: &str) -> String {
    if Definition::at(location) == Definition::default() {
        return quoted(name);
    }
    format!("argument.{INSTANCE_ARGUMENT}.value + {}", quoted(name))
}

fn literal(duration: Duration) -> String {
    format!("\"{}ms\"", duration.as_millis())
}
