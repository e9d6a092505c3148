//! The running targets of a scrape benchmark, which are synthetic or derived from recorded pages.

use std::time::Duration;

use loadtest::targets::{TargetOptions, Targets};

use super::compare::{CompareError, CompareOptions, system_error};
use super::kubernetes::{KubernetesTargets, SeriesCounts};

pub(crate) enum ScrapeTargets {
    Synthetic(Targets),
    Kubernetes(KubernetesTargets),
}

impl ScrapeTargets {
    pub async fn start(options: &CompareOptions) -> Result<Self, CompareError> {
        if !options.kinds.is_empty() {
            let targets = KubernetesTargets::start(&options.kinds, options.behavior).await;
            return targets
                .map(Self::Kubernetes)
                .map_err(|error| system_error("failed to start the targets", error));
        }

        let listed = options.targets.targets;
        let total = listed + options.replaced_targets(Duration::MAX);
        let targets = Targets::start(TargetOptions { targets: total, ..options.targets.clone() }).await?;
        targets.list_first(listed);
        Ok(Self::Synthetic(targets))
    }

    /// Replaces the targets that are due after `elapsed`. Kubernetes targets follow the clock by themselves.
    pub fn replace(&self, options: &CompareOptions, elapsed: Duration) {
        if let Self::Synthetic(targets) = self {
            let first = options.replaced_targets(elapsed);
            targets.list(first..first + options.targets.targets);
        }
    }

    pub fn discovery_url(&self) -> String {
        match self {
            Self::Synthetic(targets) => targets.sd_url(),
            Self::Kubernetes(targets) => targets.discovery_url(),
        }
    }

    pub fn len(&self) -> usize {
        match self {
            Self::Synthetic(targets) => targets.listed().count(),
            Self::Kubernetes(targets) => targets.len(),
        }
    }

    pub fn scrapes(&self) -> u64 {
        match self {
            Self::Synthetic(targets) => targets.served_total(),
            Self::Kubernetes(targets) => targets.scrapes(),
        }
    }

    pub fn series(&self) -> SeriesCounts {
        match self {
            Self::Synthetic(targets) => {
                let series = targets.listed().map(|target| targets.series(target) as u64).sum();
                SeriesCounts { exposed: series, kept: series }
            }
            Self::Kubernetes(targets) => targets.series(),
        }
    }
}
