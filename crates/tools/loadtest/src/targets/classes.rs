//! Assigns sizes to targets. Targets of the same size share a shape and its texts, which are rendered once
//! per tick and group.

use std::sync::Arc;

use parking_lot::Mutex;

use super::body::SharedBody;
use super::options::{TargetOptions, TargetSize};
use super::render::{TextVersion, mix, render};
use super::shape::Shape;

/// The size classes and their assignment to targets.
#[derive(Debug)]
pub(crate) struct SizeClasses {
    classes: Vec<SizeClass>,
    /// The class of each target, and its index within the class.
    assignments: Vec<(u8, u32)>,
}

#[derive(Debug)]
struct SizeClass {
    series: usize,
    shape: Shape,
    /// The newest text of each group.
    groups: Vec<Mutex<Option<CachedText>>>,
}

#[derive(Debug)]
struct CachedText {
    version: TextVersion,
    body: Arc<SharedBody>,
}

impl SizeClasses {
    pub(crate) fn new(options: &TargetOptions) -> Self {
        let single_size = [TargetSize { share: 1.0, series: options.series }];
        let sizes = if options.mix.is_empty() { &single_size[..] } else { &options.mix };
        let counts = apportion(sizes, options.targets);
        let class = |(size, count): (&TargetSize, &usize)| SizeClass {
            series: size.series,
            shape: Shape::new(size.series - 1, options.churn.map_or(0.0, |c| c.fraction))
                .with_pod_labels(options.extra_label_bytes),
            groups: (0..options.groups.min(*count).max(1)).map(|_| Mutex::new(None)).collect(),
        };
        Self {
            classes: sizes.iter().zip(&counts).map(class).collect(),
            assignments: assign(&counts, options.seed),
        }
    }

    /// Returns the number of series of a target, including `probe_seq`, or 0 for an unknown target.
    pub(crate) fn series(&self, target: usize) -> usize {
        self.assignments.get(target).map_or(0, |(class, _)| self.classes[usize::from(*class)].series)
    }

    /// Returns the text of a target. `version` receives the target's group number. The first call in a tick
    /// renders the text.
    pub(crate) fn text(&self, target: usize, version: impl FnOnce(usize) -> TextVersion) -> Arc<SharedBody> {
        let (class, index) = self.assignments.get(target).copied().unwrap_or_default();
        let class = &self.classes[usize::from(class)];
        let group = index as usize % class.groups.len();
        let version = version(group);
        let mut cached = class.groups[group].lock();
        match &*cached {
            Some(text) if text.version == version => Arc::clone(&text.body),
            _ => {
                let body = Arc::new(SharedBody::new(render(&class.shape, version)));
                *cached = Some(CachedText { version, body: Arc::clone(&body) });
                body
            }
        }
    }
}

/// Distributes the targets among the sizes by the largest remainder method.
fn apportion(sizes: &[TargetSize], targets: usize) -> Vec<usize> {
    let exact: Vec<f64> = sizes.iter().map(|s| s.share * targets as f64).collect();
    let mut counts: Vec<usize> = exact.iter().map(|w| w.floor() as usize).collect();
    let mut order: Vec<usize> = (0..sizes.len()).collect();
    order.sort_by(|a, b| exact[*b].fract().total_cmp(&exact[*a].fract()).then(a.cmp(b)));
    let remainder = targets.saturating_sub(counts.iter().sum());
    for index in order.iter().cycle().take(remainder) {
        counts[*index] += 1;
    }
    counts
}

/// Assigns sizes to targets in a seeded random order, so that large targets are not adjacent.
fn assign(counts: &[usize], seed: u64) -> Vec<(u8, u32)> {
    let targets = counts.iter().sum();
    let mut order: Vec<usize> = (0..targets).collect();
    if counts.len() > 1 {
        order.sort_by_key(|target| mix(seed, *target as u64));
    }
    let mut assigned = vec![(0, 0); targets];
    let mut next = order.into_iter();
    for (class, count) in counts.iter().enumerate() {
        for (index, target) in next.by_ref().take(*count).enumerate() {
            assigned[target] = (class as u8, index as u32);
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(pairs: &[(f64, usize)]) -> Vec<TargetSize> {
        pairs.iter().map(|(share, series)| TargetSize { share: *share, series: *series }).collect()
    }

    #[test]
    fn apportion_rounds_shares_to_within_one() {
        let mix = sizes(&[(0.9, 5), (0.09, 50), (0.01, 500)]);
        for (targets, expected) in [(100, [90, 9, 1]), (60, [54, 5, 1]), (10, [9, 1, 0]), (1, [1, 0, 0])] {
            assert_eq!(apportion(&mix, targets), expected, "{targets} targets");
        }
    }

    #[test]
    fn seed_determines_which_targets_are_large() {
        let options =
            TargetOptions { targets: 100, mix: sizes(&[(0.9, 5), (0.1, 50)]), ..TargetOptions::default() };
        let large = |seed| {
            let classes = SizeClasses::new(&TargetOptions { seed, ..options.clone() });
            (0..100).filter(|t| classes.series(*t) == 50).collect::<Vec<_>>()
        };
        assert_eq!((large(1).len(), large(1)), (10, large(1)));
        assert_ne!(large(1), large(2));
        assert!(large(1).windows(2).any(|pair| pair[1] - pair[0] > 1), "large targets are not adjacent");
    }
}
