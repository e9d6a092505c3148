//! Selects scenarios, runs them in parallel lanes, and reports the results.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use parking_lot::Mutex;

use crate::cluster::{Cluster, ClusterAccess, check_machine};
use crate::image::{self, Collector};
use crate::installation::Installation;
use crate::scenarios::{self, LANES, Scenario};
use crate::{Options, repository};

struct Suite<'a> {
    options: &'a Options,
    cluster: &'a Cluster,
    /// Contains the binary under test and a subdirectory for each installation.
    directory: PathBuf,
    installations: AtomicUsize,
    passed: AtomicUsize,
    skipped: AtomicUsize,
    failed: Mutex<Vec<&'static str>>,
}

/// The installation that a lane's previous scenario left behind, with the name of its setup.
type SharedInstallation<'a> = Option<(&'static str, Installation<'a>)>;

pub fn run(options: &Options) -> Result<()> {
    let all = || LANES.iter().copied().flatten();
    if options.list {
        all().for_each(|scenario| println!("{:<22}{}", scenario.name, scenario.description));
        return Ok(());
    }
    if let Some(name) = options.scenarios.iter().find(|name| all().all(|scenario| scenario.name != **name)) {
        bail!("unknown scenario `{name}`; --list prints all scenarios");
    }
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| repository("target"), PathBuf::from);
    let directory = std::path::absolute(options.directory.clone().unwrap_or_else(|| target.join("e2e")))?;
    if options.check {
        return check_machine(&directory.join("cluster"));
    }
    let access = match (&options.kubeconfig, &options.load_image) {
        (Some(kubeconfig), Some(load_image)) => ClusterAccess::Existing {
            kubeconfig: canonicalize_flag_path("--kubeconfig", kubeconfig)?,
            load_image: load_image.clone(),
        },
        _ => ClusterAccess::Managed { directory: directory.join("cluster") },
    };
    let collector = if let Some(archive) = &options.image {
        Collector::Image(canonicalize_flag_path("--image", archive)?)
    } else {
        let binary = options.collector.clone().unwrap_or_else(|| target.join("debug/collector"));
        Collector::Binary(canonicalize_flag_path("--collector", &binary)?)
    };

    let start = Instant::now();
    let cluster = Cluster::start(access)?;
    let directory = directory.join(format!("run-{}", cluster.run));
    std::fs::create_dir_all(&directory)?;
    cluster.load_images(image::prepare(&collector, &directory)?).context("cannot load the images")?;
    scenarios::create_missing_crds(&cluster)?;
    println!("cluster ready after {} s; logs are in {}", start.elapsed().as_secs(), directory.display());

    let suite = Suite {
        options,
        cluster: &cluster,
        directory,
        installations: AtomicUsize::new(0),
        passed: AtomicUsize::new(0),
        skipped: AtomicUsize::new(0),
        failed: Mutex::default(),
    };
    suite.run_lanes()?;
    let failed = suite.failed.into_inner();
    let (passed, skipped) = (suite.passed.into_inner(), suite.skipped.into_inner());
    println!(
        "{passed} passed, {} failed, {skipped} skipped in {} s",
        failed.len(),
        start.elapsed().as_secs()
    );
    ensure!(failed.is_empty(), "failed scenarios: {}", failed.join(" "));
    Ok(())
}

fn canonicalize_flag_path(flag: &str, path: &Path) -> Result<PathBuf> {
    path.canonicalize().with_context(|| format!("{flag}: cannot open {}", path.display()))
}

impl<'a> Suite<'a> {
    /// Runs the lanes in parallel, and then the scenarios that disrupt the whole cluster one at a time.
    fn run_lanes(&self) -> Result<()> {
        let remaining: Vec<SharedInstallation<'a>> = if self.options.serial {
            LANES.iter().map(|lane| self.run_lane(lane)).collect()
        } else {
            std::thread::scope(|scope| {
                let threads: Vec<_> = LANES.iter().map(|lane| scope.spawn(|| self.run_lane(lane))).collect();
                threads.into_iter().map(|thread| thread.join().ok()).collect::<Option<_>>()
            })
            .context("a scenario panicked")?
        };
        for (lane, mut shared) in LANES.iter().zip(remaining) {
            self.selected(lane, true).for_each(|scenario| self.run_scenario(scenario, &mut shared));
        }
        Ok(())
    }

    fn selected(
        &self,
        lane: &'static [Scenario],
        disruptive: bool,
    ) -> impl Iterator<Item = &'static Scenario> {
        let Options { scenarios: names, optional, .. } = self.options;
        lane.iter().filter(move |scenario| {
            let is_named = names.is_empty() && scenario.is_optional == *optional
                || names.iter().any(|name| name == scenario.name);
            is_named && scenario.is_disruptive == disruptive
        })
    }

    /// Runs a lane's non-disruptive scenarios, and returns the installation if a disruptive one follows.
    fn run_lane(&self, lane: &'static [Scenario]) -> SharedInstallation<'a> {
        let mut shared = None;
        self.selected(lane, false).for_each(|scenario| self.run_scenario(scenario, &mut shared));
        shared.filter(|_| self.selected(lane, true).next().is_some())
    }

    fn run_scenario(&self, scenario: &Scenario, shared: &mut SharedInstallation<'a>) {
        let (name, start) = (scenario.name, Instant::now());
        let result = match scenario.requirement.skip_reason(self.cluster) {
            Ok(Some(reason)) => {
                self.skipped.fetch_add(1, Ordering::Relaxed);
                return println!("skipped {name}: {reason}");
            }
            Ok(None) => self.execute(scenario, shared),
            Err(error) => Err(error),
        };
        let seconds = start.elapsed().as_secs();
        match result {
            Ok(summary) => {
                self.passed.fetch_add(1, Ordering::Relaxed);
                println!("ok      {name} ({seconds} s, {summary})");
            }
            Err(error) => {
                self.failed.lock().push(name);
                // The next scenario gets a new installation, so that one fault causes one failure.
                let diagnostics = shared.take().map(|(_, mut installation)| installation.diagnostics());
                println!("FAILED  {name} ({seconds} s): {error:#}\n{}\n", diagnostics.unwrap_or_default());
            }
        }
    }

    fn execute(&self, scenario: &Scenario, shared: &mut SharedInstallation<'a>) -> Result<String> {
        let (setup, prepare) = scenario.setup;
        shared.take_if(|(previous, _)| *previous != setup);
        let installation = if let Some((_, installation)) = shared {
            installation
        } else {
            let number = self.installations.fetch_add(1, Ordering::Relaxed);
            let directory = self.directory.join(scenario.name);
            let installation = Installation::new(self.cluster, number, directory, self.options.interval)?;
            let (_, installation) = shared.insert((setup, installation));
            prepare(installation).context("setup failed")?;
            installation
        };
        (scenario.run)(installation)?;
        (scenario.verify)(installation)
    }
}
