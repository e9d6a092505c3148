//! Makes a configuration scrape the load test's targets, write to its receiver, and contact nothing else.

mod expressions;
mod fleet;
mod flow;
mod inventory;
mod omissions;
mod policy;
mod rewrite;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use convert::{Clustering, Report, SourceFiles};
use loadtest::engine::{Endpoints, EngineError, Isolated, Sandbox};
use loadtest::fleet::{ADDRESS_PLACEHOLDER, FleetConfig, FleetSource, HOSTS_PATH, WRITE_PATH};
use loadtest::scenario::{Action, ConfigChange, Scenario, Step};
use runtime::Families;

use crate::fetch::Fetcher;
use crate::inline::inline;
use crate::modules::{Module, Walker};
use inventory::Inventory;
use policy::TargetSource;
use rewrite::{DEFAULT_SCRAPE_INTERVAL, JobSummary, Rewriter};

const SD_URL: &str = "{{SD_URL}}";
const WRITE_URL: &str = "{{WRITE_URL}}";
const INTERVAL: &str = "{{INTERVAL}}";
/// Runs in a template whose own jobs may all be in modules that are left out.
const SUBSTITUTE_JOB: &str = r#"
prometheus.scrape "loadtest" {
	targets    = [{__address__ = "synthetic"}]
	forward_to = [prometheus.remote_write.loadtest.receiver]

	clustering {
		enabled = true
	}
}

prometheus.remote_write "loadtest" {
	endpoint {
		url = "{{WRITE_URL}}"
	}
}
"#;

/// The sandbox of `collector loadtest`, for a program with these components.
pub struct LoadTestSandbox(pub Families);

impl std::fmt::Debug for LoadTestSandbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LoadTestSandbox")
    }
}

impl Sandbox for LoadTestSandbox {
    fn isolate(&self, scenario: &Scenario, endpoints: &Endpoints<'_>) -> Result<Isolated, EngineError> {
        let in_file = |file: &Path, error: anyhow::Error| EngineError::Template {
            file: file.to_owned(),
            reason: format!("{error:#}"),
        };
        let name = Path::new(&scenario.name);
        let fetcher = self
            .fetcher(scenario.cluster.config.as_deref(), &scenario.cluster.environment, endpoints)
            .map_err(|error| in_file(name, error))?;

        let mut session =
            Session::new(Inventory::new(&fetcher, TargetSource::Synthetic), endpoints, scenario.interval());
        match &scenario.cluster.config {
            Some(file) => {
                let config = session
                    .file(file, Purpose::Start, &scenario.steps)
                    .map_err(|error| in_file(file, error))?;
                session.result.config = Some(config);
            }
            None => {
                let generated = Module::of_text("generated", "", ".");
                session.inline(generated, &scenario.steps).map_err(|error| in_file(name, error))?;
            }
        }

        for (index, step) in scenario.steps.iter().enumerate() {
            let change = match &step.action {
                Action::Configure(ConfigChange::Template(file), _) => {
                    let later_steps = &scenario.steps[index + 1..];
                    session.file(file, Purpose::Replace, later_steps).map_err(|error| in_file(file, error))?
                }
                Action::Configure(ConfigChange::Append(_), _) => {
                    let blocks = session.appended.pop_front().unwrap_or_default();
                    session.rewrite(blocks, Purpose::Append).map_err(|error| in_file(name, error))?
                }
                _ => String::new(),
            };
            session.result.changes.push(change);
        }
        Ok(session.result)
    }
}

impl LoadTestSandbox {
    /// Rewrites a configuration for a simulated fleet. The result can refer to files in `scratch`.
    ///
    /// # Errors
    /// Fails if a file or a module cannot be read or parsed, or if nothing scrapes.
    pub fn isolate_for_fleet(
        &self,
        config: &Path,
        fleet: &FleetSource,
        environment: &[(String, String)],
        scratch: &Path,
    ) -> Result<FleetConfig> {
        let endpoints = Endpoints {
            sd_url: format!("http://{ADDRESS_PLACEHOLDER}{HOSTS_PATH}"),
            refresh: DEFAULT_SCRAPE_INTERVAL,
            targets: ADDRESS_PLACEHOLDER,
            write_url: format!("http://{ADDRESS_PLACEHOLDER}{WRITE_PATH}"),
            discard: ADDRESS_PLACEHOLDER,
            scratch,
        };
        let fetcher = self.fetcher(Some(config), environment, &endpoints)?;
        let source = match fleet {
            FleetSource::Kubernetes(_) => TargetSource::Kubernetes,
            FleetSource::Recorded(_) => TargetSource::Recorded,
        };

        let mut session = Session::new(Inventory::new(&fetcher, source), &endpoints, DEFAULT_SCRAPE_INTERVAL);
        let text = session.file(config, Purpose::Start, &[]).with_context(|| config.display().to_string())?;

        Ok(FleetConfig {
            text,
            notes: session.result.notes,
            warnings: session.summary.warnings.into_iter().collect(),
            unclustered: session.summary.unclustered.into_iter().collect(),
            absent_files: session.result.absent_files,
            self_scrapes: session.summary.self_scrapes,
            age_limits: session.summary.age_limits,
            shortest_interval: session.summary.intervals.into_iter().min().unwrap_or(DEFAULT_SCRAPE_INTERVAL),
            window: session.result.pipeline.window,
        })
    }

    fn fetcher(
        &self,
        config: Option<&Path>,
        environment: &[(String, String)],
        endpoints: &Endpoints<'_>,
    ) -> Result<Fetcher> {
        let current = std::env::current_dir()?;
        let mut directories = vec![current.clone()];

        if let Some(config) = config {
            let config = current.join(config);
            directories.extend(config.ancestors().find(|path| path.is_dir()).map(Path::to_owned));
        }

        let environment = environment.iter().cloned().collect();
        Ok(Fetcher {
            families: self.0,
            environment,
            directories,
            scratch: endpoints.scratch.to_owned(),
            downloads: RefCell::default(),
        })
    }
}

/// How the nodes get a text.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Start,
    Replace,
    Append,
}

/// Rewrites the configurations of one scenario, in order.
struct Session<'a> {
    /// The blocks of the current configuration, to which appended ones can refer.
    inventory: Inventory<'a>,
    endpoints: &'a Endpoints<'a>,
    interval: Duration,
    /// The blocks that the next steps append to the current configuration, with their modules inlined.
    appended: VecDeque<String>,
    /// The sources of the current configuration's modules that are known only at run time.
    unresolved: Vec<String>,
    result: Isolated,
    summary: JobSummary,
}

impl<'a> Session<'a> {
    fn new(inventory: Inventory<'a>, endpoints: &'a Endpoints<'a>, interval: Duration) -> Self {
        Self {
            inventory,
            endpoints,
            interval,
            appended: VecDeque::new(),
            unresolved: Vec::new(),
            result: Isolated::default(),
            summary: JobSummary::default(),
        }
    }

    fn file(&mut self, path: &Path, purpose: Purpose, later_steps: &[Step]) -> Result<String> {
        let mut module = Module::read(path)?;
        let is_yaml = path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml");

        for (name, text) in &mut module.files {
            if is_yaml && syntax::parse(name, text).1.has_errors() {
                *text = self.convert(path, text)?;
            }
        }

        self.inventory = Inventory::new(self.inventory.fetcher, self.inventory.source);
        let text = self.inline(module, later_steps)?;
        self.rewrite(text, purpose)
    }

    /// Returns a configuration with its modules inlined. The blocks that later steps append are inlined with
    /// it, because they can add instances of its definitions.
    fn inline(&mut self, mut module: Module, later_steps: &[Step]) -> Result<String> {
        let own_files = module.files.len();
        for step in later_steps {
            match &step.action {
                Action::Configure(ConfigChange::Template(_), _) => break,
                Action::Configure(ConfigChange::Append(blocks), _) => {
                    let number = module.files.len() - own_files + 1;
                    module.files.push((format!("append #{number}"), blocks.clone()));
                }
                _ => {}
            }
        }

        let mut inlined = inline(module, self.inventory.fetcher)?;
        for note in inlined.notes {
            if !self.result.notes.contains(&note) {
                self.result.notes.push(note);
            }
        }
        let warnings = inlined.unresolved.iter().map(|id| format!("the components of {id} are not included"));
        self.summary.warnings.extend(warnings);

        self.inventory.discards_samples = inlined.discards_samples;
        self.unresolved = inlined.unresolved;
        self.appended = inlined.files.split_off(own_files).into();
        Ok(inlined.files.concat())
    }

    /// Converts a `prometheus.yml`. What has no equivalent, such as alerting, is left out and listed.
    fn convert(&mut self, path: &Path, text: &str) -> Result<String> {
        let mut report = Report::new(self.inventory.fetcher.families);
        let converted = convert::convert_with_files(
            &self.fill(text),
            &mut SourceFiles::of(path),
            None,
            "",
            Clustering::Enabled,
            &mut report,
        );

        self.result.notes.extend(report.lines().iter().map(|line| format!("conversion: {line}")));
        converted.map_err(|reason| anyhow!("{reason}"))
    }

    fn fill(&self, text: &str) -> String {
        text.replace(SD_URL, &self.endpoints.sd_url)
            .replace(WRITE_URL, &self.endpoints.write_url)
            .replace(INTERVAL, &format!("{}ms", self.interval.as_millis()))
    }

    /// Adds the blocks of a text to the inventory.
    fn take_inventory(&mut self, text: &str) -> Result<()> {
        let fetcher = self.inventory.fetcher;
        let module = Module::of_text("configuration", &self.fill(text), ".");

        Walker::with_fetcher(&mut self.inventory, fetcher).module(&module).map(drop)
    }

    fn rewrite(&mut self, mut text: String, purpose: Purpose) -> Result<String> {
        let fetcher = self.inventory.fetcher;
        let is_template = text.contains(SD_URL) && self.inventory.source == TargetSource::Synthetic;
        self.take_inventory(&text)?;

        let has_job = self.inventory.shares().iter().any(Option::is_some);
        if !has_job && !self.unresolved.is_empty() {
            let unresolved = self.unresolved.join(", ");
            ensure!(
                is_template || purpose != Purpose::Start,
                "nothing scrapes metrics without {unresolved}, whose source is known only at run time; save \
                 that content in a file, and import it with import.file"
            );

            if is_template && purpose != Purpose::Append {
                self.result.notes.push(format!(
                    "prometheus.scrape.loadtest: added, because nothing scrapes without {unresolved}"
                ));
                self.take_inventory(SUBSTITUTE_JOB)?;
                text += SUBSTITUTE_JOB;
            }
        }

        let mut shares = self.inventory.shares();
        let jobs = shares.iter().flatten().count();
        match purpose {
            Purpose::Start => {
                ensure!(
                    jobs > 0,
                    "nothing scrapes metrics; add a prometheus.scrape block or a scrape_configs entry"
                );
                self.result.jobs = jobs;
                self.result.pipeline.repeats_targets = !is_template;
            }
            Purpose::Replace => ensure!(
                self.result.config.is_some() || (is_template && text.contains(WRITE_URL)),
                "a template that replaces the generated configuration needs {SD_URL} and {WRITE_URL}"
            ),
            // The running jobs keep all targets.
            Purpose::Append => shares.clear(),
        }

        let inlined = Module::of_text("configuration", &self.fill(&text), ".");
        let mut rewriter = Rewriter {
            inventory: &self.inventory,
            instantiated: self.inventory.instantiated(),
            endpoints: self.endpoints,
            interval: self.interval,
            shares: shares.into_iter(),
            jobs,
            is_template,
            has_unnamed_writer: purpose == Purpose::Append,
            result: &mut self.result,
            summary: &mut self.summary,
        };
        let text = Walker::with_fetcher(&mut rewriter, fetcher).module(&inlined)?;
        Ok(syntax::format("", &text).unwrap_or(text))
    }
}
