//! Decides how much of a fleet the machine can run.

use std::time::Duration;

use super::{MIB, SizingError};
use crate::fleet::Fleet;

/// The cost of a series and of a sample, for all trials and the simulation together.
const BYTES_PER_SERIES: f64 = 1500.0;
const SECONDS_PER_SAMPLE: f64 = 12e-6;
/// The memory of the processes without a fleet.
const BASE_BYTES: f64 = 256.0 * MIB;
/// Each target has a connection from up to three trials.
const FILES_PER_TARGET: f64 = 3.0;
/// Below the connection limit of the fleet's server.
const MAX_TARGETS: f64 = 15_000.0;
/// The share of the memory and the cores that a test may use.
const USABLE: f64 = 0.5;
/// A smaller sample would multiply the noise of a measurement beyond use.
const MIN_SHARE: f64 = 0.005;

/// The resources of this machine or container.
#[derive(Clone, Copy, Debug)]
pub struct Machine {
    /// Its memory in bytes.
    pub memory: u64,
    /// Its number of cores.
    pub cores: usize,
    /// The limit of open files.
    pub open_files: u64,
}

impl Machine {
    /// Returns the share of the fleet to run: the requested one, or as much as fits.
    ///
    /// The estimate of CPU time assumes that everything is scraped, so it does not limit a requested share.
    ///
    /// # Errors
    /// Fails if the requested share, or the smallest useful one, does not fit.
    pub fn share(
        self,
        fleet: &Fleet,
        interval: Duration,
        requested: Option<f64>,
    ) -> Result<f64, SizingError> {
        let by_memory =
            (self.memory as f64 - BASE_BYTES).max(0.0) * USABLE / (fleet.series() * BYTES_PER_SERIES);
        let by_connections = MAX_TARGETS.min(self.open_files as f64 / FILES_PER_TARGET) / fleet.targets();
        let by_cpu =
            self.cores as f64 * USABLE * interval.as_secs_f64() / (fleet.series() * SECONDS_PER_SAMPLE);

        let mut limits = vec![("memory", by_memory), ("connections", by_connections)];
        limits.extend(requested.is_none().then_some(("CPU", by_cpu)));
        limits.sort_by(|a, b| a.1.total_cmp(&b.1));

        let (resource, share) = limits[0];
        if share < requested.unwrap_or(MIN_SHARE) {
            return Err(SizingError::TooLarge { resource, share });
        }
        Ok(requested.unwrap_or(share.min(1.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::{FleetSource, KubernetesSize};

    fn share(pods: usize, requested: Option<f64>) -> Result<f64, SizingError> {
        let source = FleetSource::Kubernetes(KubernetesSize { nodes: pods / 30, pods, pod_series: 500 });
        let machine = Machine { memory: 8 << 30, cores: 4, open_files: 1 << 20 };
        machine.share(&Fleet { source, factor: 1.0, hourly_churn: 0.5 }, Duration::from_secs(60), requested)
    }

    #[test]
    fn large_fleet_is_sampled_or_rejected() {
        assert_eq!(share(1000, None).unwrap(), 1.0);
        assert!((0.01..0.05).contains(&share(150_000, None).unwrap()));
        assert!(matches!(share(150_000, Some(0.5)), Err(SizingError::TooLarge { resource: "memory", .. })));
        assert!(share(10_000_000, None).is_err());
    }
}
