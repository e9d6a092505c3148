//! A cluster and its events, generated from a seed.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The weight of an ordinary key: a target with several hundred series, scraped every minute.
const LIGHT: std::ops::Range<u64> = 500..1_000;

/// The scenario class of a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// One key a hundred times as heavy as the others.
    OneGiant,
    /// Several giants, but fewer than nodes.
    SeveralGiants,
    /// More giants than nodes.
    GiantsEverywhere,
    /// More light keys than a report lists.
    Thousands,
    /// Two replicas of each key, in three zones.
    Replicas,
    /// No giants.
    NoGiant,
}

pub(super) const CLASSES: [Class; 6] = [
    Class::OneGiant,
    Class::SeveralGiants,
    Class::GiantsEverywhere,
    Class::Thousands,
    Class::Replicas,
    Class::NoGiant,
];

/// An event in a converged cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// A new node joins.
    Join,
    /// A node stops and its keys are taken over.
    Leave,
    /// A node restarts, before or after the next plan.
    Restart { before_next_plan: bool },
    /// A giant doubles its weight in steps of a few percent.
    Grow,
    /// A giant becomes a light key.
    Shrink,
    /// An unmeasured key turns out to be a giant.
    Appear,
    /// One in ten light keys is replaced by another.
    Churn,
}

#[derive(Debug)]
pub(super) struct Script {
    pub(super) class: Class,
    pub(super) nodes: usize,
    pub(super) zones: usize,
    pub(super) replicas: u32,
    pub(super) light: Vec<u64>,
    pub(super) giants: Vec<u64>,
    pub(super) events: Vec<Event>,
}

impl Script {
    pub(super) fn from_seed(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let class = CLASSES[(seed % CLASSES.len() as u64) as usize];
        let nodes =
            if class == Class::Replicas { 3 * rng.random_range(2..=4) } else { rng.random_range(3..=12) };
        let count = match class {
            Class::Thousands => nodes * rng.random_range(1_100..1_600),
            _ => nodes * rng.random_range(8..60),
        };
        let giants = match class {
            Class::NoGiant => 0,
            Class::OneGiant | Class::Thousands | Class::Replicas => 1,
            Class::SeveralGiants => rng.random_range(2..nodes),
            Class::GiantsEverywhere => rng.random_range(nodes + 1..3 * nodes),
        };
        let min_giant_weight = 100 * LIGHT.end * if class == Class::Thousands { 50 } else { 1 };
        let event_kinds = [
            Event::Join,
            Event::Leave,
            Event::Restart { before_next_plan: true },
            Event::Restart { before_next_plan: false },
            Event::Grow,
            Event::Shrink,
            Event::Appear,
            Event::Churn,
        ];
        Self {
            class,
            nodes,
            zones: if class == Class::Replicas { 3 } else { 0 },
            replicas: if class == Class::Replicas { 2 } else { 1 },
            light: (0..count).map(|_| rng.random_range(LIGHT)).collect(),
            giants: (0..giants).map(|_| rng.random_range(min_giant_weight..4 * min_giant_weight)).collect(),
            events: (0..4).map(|_| event_kinds[rng.random_range(0..event_kinds.len())]).collect(),
        }
    }
}
