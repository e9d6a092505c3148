//! Makes a configuration scrape the load test's targets, write to its receiver, and contact nothing else.

mod expressions;
mod fleet;
mod flow;
mod inventory;
mod policy;
mod rewrite;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use convert::{Clustering, Report, SourceFiles};
use loadtest::engine::{Endpoints, EngineError, Isolated, Sandbox};
use loadtest::fleet::{ADDRESS_PLACEHOLDER, FleetConfig, FleetSource, HOSTS_PATH, WRITE_PATH};
use loadtest::scenario::{Action, ConfigChange, Scenario};
use runtime::Families;

use crate::fetch::Fetcher;
use crate::modules::{Module, Walker};
use inventory::Inventory;
use policy::TargetSource;
use rewrite::{DEFAULT_SCRAPE_INTERVAL, JobSummary, Rewriter};

const SD_URL: &str = "{{SD_URL}}";
const WRITE_URL: &str = "{{WRITE_URL}}";
const INTERVAL: &str = "{{INTERVAL}}";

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

        let mut session = Session {
            inventory: Inventory::new(&fetcher, TargetSource::Synthetic),
            endpoints,
            interval: scenario.interval(),
            result: Isolated::default(),
            summary: JobSummary::default(),
        };
        if let Some(file) = &scenario.cluster.config {
            let config = session.file(file, Purpose::Start).map_err(|error| in_file(file, error))?;
            session.result.config = Some(config);
        }

        for step in &scenario.steps {
            let change = match &step.action {
                Action::Configure(ConfigChange::Template(file), _) => {
                    session.file(file, Purpose::Replace).map_err(|error| in_file(file, error))?
                }
                Action::Configure(ConfigChange::Append(blocks), _) => {
                    let module = Module::of_text("append", blocks, ".");
                    session.rewrite(&module, Purpose::Append).map_err(|error| in_file(name, error))?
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
            dir: None,
        };
        let fetcher = self.fetcher(Some(config), environment, &endpoints)?;
        let source = match fleet {
            FleetSource::Kubernetes(_) => TargetSource::Kubernetes,
            FleetSource::Recorded(_) => TargetSource::Recorded,
        };

        let mut session = Session {
            inventory: Inventory::new(&fetcher, source),
            endpoints: &endpoints,
            interval: DEFAULT_SCRAPE_INTERVAL,
            result: Isolated::default(),
            summary: JobSummary::default(),
        };
        let text = session.file(config, Purpose::Start).with_context(|| config.display().to_string())?;

        Ok(FleetConfig {
            text,
            notes: session.result.notes,
            warnings: session.summary.warnings.into_iter().collect(),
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

        // Releases up to 1.1.0 resolved a relative path in the directory of each node.
        if let Some(dir) = endpoints.dir {
            let node = current.join(dir).join("node-1");
            directories.extend(std::fs::create_dir_all(&node).is_ok().then_some(node));
        }

        let environment = environment.iter().cloned().collect();
        Ok(Fetcher { families: self.0, environment, directories, scratch: endpoints.scratch.to_owned() })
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
    result: Isolated,
    summary: JobSummary,
}

impl Session<'_> {
    fn file(&mut self, path: &Path, purpose: Purpose) -> Result<String> {
        let mut module = Module::read(path)?;
        let is_yaml = path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml");

        for (name, text) in &mut module.files {
            if is_yaml && syntax::parse(name, text).1.has_errors() {
                *text = self.convert(path, text)?;
            }
        }

        self.inventory = Inventory::new(self.inventory.fetcher, self.inventory.source);
        self.rewrite(&module, purpose)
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

    fn rewrite(&mut self, module: &Module, purpose: Purpose) -> Result<String> {
        let fetcher = self.inventory.fetcher;
        let text = Walker::with_fetcher(&mut self.inventory, fetcher).module(module)?;
        self.result
            .notes
            .extend(self.inventory.downloads.drain(..).map(|id| format!("{id}: downloaded once")));

        let is_template = text.contains(SD_URL) && self.inventory.source == TargetSource::Synthetic;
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

        let inlined = Module::of_text("configuration", &self.fill(&text), &module.directory);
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
