//! `collector loadtest size` and `fleet`: run a configuration with a simulated fleet.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, value_parser};
use loadtest::command::{Output, existing_binary, exit_code, runtime, usage_error};
use loadtest::engine::EngineOptions;
use loadtest::fleet::recording::Recording;
use loadtest::fleet::{Fleet, FleetConfig, FleetServer, FleetSource, KubernetesSize};
use loadtest::load::Share;
use loadtest::sizing::{self, Machine, SizingError, SizingOptions};
use process_kit::process::interrupted;
use sandbox::LoadTestSandbox;
use syntax::Stability;

use super::{output_file, parse_env_var, write_file};
use crate::cli::flags::go_duration;
use crate::cli::scenario::engine_options;

const PODS_PER_NODE: u32 = 30;
const DEFAULT_PODS: u32 = 1000;
/// Bounds the readings, which are kept for every second.
const MAX_LENGTH: Duration = Duration::from_secs(12 * 3600);

/// A configuration and the fleet that it scrapes.
#[derive(Args)]
struct Subject {
    /// Configuration to test, unchanged: a file, a directory or a prometheus.yml
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Application pods of the built-in fleet [default: 30 per node, or 1000]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..=10_000_000))]
    pods: Option<u32>,
    /// Kubernetes nodes of the built-in fleet [default: one per 30 pods]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..=1_000_000))]
    kubernetes_nodes: Option<u32>,
    /// Series of each application pod of the built-in fleet
    #[arg(long, value_name = "COUNT", default_value_t = 500, value_parser = value_parser!(u32).range(1..=1_000_000))]
    series: u32,
    /// File from `collector loadtest record`, which replaces the built-in fleet
    #[arg(long, value_name = "FILE", conflicts_with_all = ["pods", "kubernetes_nodes", "series"])]
    fleet: Option<PathBuf>,
    /// Multiply the size of the fleet
    #[arg(long, value_name = "NUMBER", default_value_t = 1.0)]
    factor: f64,
    /// Mean time until a pod or a recorded target is replaced
    #[arg(long, value_name = "DURATION", value_parser = long_duration, default_value = "2h")]
    lifetime: Duration,
    /// Environment variable that the configuration reads; may be repeated
    #[arg(long = "node-env", value_name = "NAME=VALUE", value_parser = parse_env_var)]
    node_env: Vec<(String, String)>,
}

impl Subject {
    /// Returns the fleet and the rewritten configuration, which can refer to files in `scratch`.
    fn prepare(&self, scratch: &Path) -> Result<(Fleet, FleetConfig)> {
        ensure!((0.001..=1e6).contains(&self.factor), "--factor must be between 0.001 and 1000000");
        ensure!(self.lifetime >= Duration::from_secs(60), "--lifetime must be at least 1m");

        let nodes = self.kubernetes_nodes;
        let pods = self.pods.or(nodes.map(|nodes| nodes * PODS_PER_NODE)).unwrap_or(DEFAULT_PODS);
        let source = match &self.fleet {
            Some(file) => FleetSource::Recorded(Recording::read(file)?.into()),
            None => FleetSource::Kubernetes(KubernetesSize {
                nodes: nodes.unwrap_or(pods.div_ceil(PODS_PER_NODE)) as usize,
                pods: pods as usize,
                pod_series: self.series as usize,
            }),
        };

        let sandbox = LoadTestSandbox(crate::registry::families());
        let config = sandbox.isolate_for_fleet(&self.config, &source, &self.node_env, scratch)?;
        for note in &config.notes {
            eprintln!("{note}");
        }
        Ok((
            Fleet { source, factor: self.factor, hourly_churn: 3600.0 / self.lifetime.as_secs_f64() },
            config,
        ))
    }
}

#[derive(Args)]
pub(super) struct Size {
    #[command(flatten)]
    subject: Subject,
    /// Backend outage that the volumes must cover
    #[arg(long, value_name = "DURATION", value_parser = long_duration, default_value = "2h")]
    outage: Duration,
    /// Share of the fleet to run, such as 10%; the rest is predicted [default: what fits this machine]
    #[arg(long, value_name = "SHARE")]
    sample: Option<Share>,
    /// Duration of the measurement, rounded up to whole scrape intervals
    #[arg(long = "for", value_name = "DURATION", value_parser = go_duration, default_value = "2m")]
    length: Duration,
    /// Write values for the Helm chart to this file
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    helm_values: Option<PathBuf>,
    /// Write the report with plots to this file
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    html: Option<PathBuf>,
    /// Collector binary to measure [default: this one]
    #[arg(long, value_name = "PATH", value_parser = existing_binary)]
    binary: Option<PathBuf>,
    /// Additional argument for every collector; may be repeated
    #[arg(long = "node-arg", value_name = "ARGUMENT", allow_hyphen_values = true)]
    node_args: Vec<String>,
    /// Keep configurations, logs and storage in this directory, which must be empty
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    output: Output,
}

impl Size {
    pub(super) fn execute(self) -> Result<ExitCode> {
        let scratch = tempfile::tempdir()?;
        let options = match self.options(scratch.path()) {
            Ok(options) => options,
            Err(error) => return Ok(usage_error(&format!("{error:#}"))),
        };
        if options.is_unoptimized {
            eprintln!("Warning: this build is unoptimized, so its CPU time is far too high; use --binary");
        }

        let result = runtime()?.block_on(async {
            tokio::select! {
                result = sizing::run(&options) => Some(result),
                () = interrupted() => None,
            }
        });
        let report = match result {
            None => return Ok(exit_code(true, false)),
            Some(Err(error @ SizingError::NoTargets(_))) => return Ok(usage_error(&error)),
            Some(Err(error @ SizingError::Cluster(_))) => {
                // The node reports a position in the rewritten file.
                return config_errors(&self.subject.config)
                    .map(|errors| usage_error(&errors))
                    .ok_or(error.into());
            }
            Some(result) => result?,
        };

        match self.output {
            Output::Table => print!("{report}"),
            Output::Json => println!("{}", serde_json::to_string_pretty(&report)?),
        }
        if let Some(path) = &self.helm_values {
            write_file(path, report.helm_values().as_bytes())?;
        }
        if let Some(path) = &self.html {
            write_file(path, report.html().as_bytes())?;
        }
        Ok(ExitCode::SUCCESS)
    }

    fn options(&self, scratch: &Path) -> Result<SizingOptions> {
        let sample = self.sample.map(|share| share.0);
        ensure!(
            cfg!(target_os = "linux"),
            "measuring CPU and memory requires Linux; use the container image"
        );
        ensure!(sample.is_none_or(|share| share >= 0.001), "--sample must be at least 0.1%");
        ensure!(self.length <= MAX_LENGTH, "--for must be at most 12h");

        // The queues of an earlier run would be replayed during the measurement.
        let first_entry = self.dir.as_ref().and_then(|dir| std::fs::read_dir(dir).ok()?.next());
        ensure!(first_entry.is_none(), "--dir is not empty; name a new directory");

        let (fleet, config) = self.subject.prepare(scratch)?;
        let share = machine()?.share(&fleet, config.shortest_interval, sample);
        let share = share.map_err(|error| {
            anyhow::anyhow!("{error}; lower --sample or the size of the fleet, or use a larger machine")
        })?;

        let defaults = engine_options()?;
        let engine = EngineOptions {
            binary: self.binary.clone().unwrap_or(defaults.binary),
            arguments: self.node_args.clone(),
            dir: self.dir.clone(),
            ..defaults
        };
        let environment = self.subject.node_env.clone();
        Ok(SizingOptions {
            engine,
            environment,
            fleet,
            config,
            config_name: self.subject.config.display().to_string(),
            share,
            length: self.length,
            outage: self.outage,
            is_unoptimized: cfg!(debug_assertions) && self.binary.is_none(),
        })
    }
}

#[derive(Args)]
pub(super) struct ServeFleet {
    #[command(flatten)]
    subject: Subject,
    /// Address to listen on, at which the collectors must be able to reach this machine
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:9802")]
    listen: SocketAddr,
    /// Write the configuration for the collectors to this file
    #[arg(long, value_name = "FILE", value_parser = output_file)]
    out: PathBuf,
}

impl ServeFleet {
    pub(super) fn execute(self) -> Result<ExitCode> {
        let scratch = tempfile::tempdir()?;
        let (fleet, config) = match self.prepare(scratch.path()) {
            Ok(prepared) => prepared,
            Err(error) => return Ok(usage_error(&format!("{error:#}"))),
        };

        runtime()?.block_on(async {
            let server = FleetServer::start(&fleet, 1.0, self.listen).await;
            let server = server.with_context(|| format!("failed to listen on {}", self.listen))?;
            write_file(&self.out, server.configure(&config).as_bytes())?;

            eprintln!("Serving {fleet} until Ctrl-C; run the collectors with {}", self.out.display());
            interrupted().await;
            Ok(ExitCode::SUCCESS)
        })
    }

    fn prepare(&self, scratch: &Path) -> Result<(Fleet, FleetConfig)> {
        ensure!(
            !self.listen.ip().is_unspecified(),
            "--listen must be the address that the collectors connect to"
        );

        let (fleet, config) = self.subject.prepare(scratch)?;
        ensure!(
            self.out.canonicalize().ok() != self.subject.config.canonicalize().ok(),
            "--out would overwrite --config"
        );
        machine()?.share(&fleet, config.shortest_interval, Some(1.0))?;
        Ok((fleet, config))
    }
}

/// Also accepts days and weeks.
fn long_duration(text: &str) -> Result<Duration, String> {
    model::duration::parse(text).map_or_else(|| go_duration(text), Ok)
}

/// Returns the errors of a configuration in Alloy's syntax, if it has any.
fn config_errors(path: &Path) -> Option<String> {
    if path.extension().is_some_and(|extension| extension == "yml" || extension == "yaml") {
        return None;
    }

    let source = runtime::Source::read(path).ok()?;
    let findings =
        runtime::validate(&source, crate::registry::families(), Stability::Experimental, crate::cli::VERSION);
    findings
        .diagnostics
        .has_errors()
        .then(|| format!("the configuration is invalid\n{}", findings.render(false)))
}

/// Detects the resources as a node does, so that the limits of a container apply.
fn machine() -> Result<Machine> {
    self_telemetry::budget::Monitor::register(None, &prometheus::Registry::new())?;
    // If this fails, the lower limit reduces the sample.
    let _ = platform::process::raise_open_files_limit();

    Ok(Machine {
        memory: memory::budget().limit() as u64,
        cores: std::thread::available_parallelism()?.get(),
        open_files: platform::process::open_files_limit().unwrap_or(u64::MAX),
    })
}
