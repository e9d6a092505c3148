//! `prometheus.exporter.process`: resource usage of groups of processes.
//!
//! Metric names and labels match process-exporter 0.8 (<https://github.com/ncabatoff/process-exporter>).

mod arguments;
mod groups;
mod matcher;
mod procfs;

use std::path::PathBuf;
use std::sync::Arc;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use groups::ProcessTracker;
use matcher::Matcher;
use parking_lot::Mutex;

pub use arguments::{Arguments, MatcherArguments};
#[doc(hidden)]
pub use procfs::fuzz;

impl Arguments {
    fn check(&self) -> Result<(), String> {
        self.matchers().map(drop)
    }

    fn matchers(&self) -> Result<Vec<Matcher>, String> {
        self.matcher.iter().map(Matcher::new).collect()
    }
}

/// The `prometheus.exporter.process` component.
pub struct Processes(Arc<Mutex<ProcessTracker>>);

impl Exporter for Processes {
    const NAME: &'static str = "prometheus.exporter.process";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let matchers = arguments.matchers().map_err(BuildError::new)?;
        let mut tracker =
            ProcessTracker::new(arguments.clone(), matchers, PathBuf::from(&arguments.procfs_path));
        // This first scan sets the baseline of the counters.
        tracker.scan().map_err(|error| net::classified(error).context(&arguments.procfs_path))?;
        Ok(Self(Arc::new(Mutex::new(tracker))))
    }

    fn instance(&self, _: &Setup) -> String {
        component::exporter::hostname()
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let (tracker, deadline) = (self.0.clone(), scrape.deadline);
        let task = attribution::spawn_blocking(move || {
            let mut tracker =
                tracker.try_lock_until(deadline).ok_or("timed out waiting for a concurrent scrape")?;
            tracker.scan().map_err(net::classified)?;
            let mut out = Families::default();
            tracker.write_metrics(&mut out);
            Ok::<_, ClassifiedError>(out)
        });
        *out = task.await.map_err(|error| error.to_string())??;
        component::exporter::build_info("process_exporter", out);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
