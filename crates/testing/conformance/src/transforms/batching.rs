//! The batching property: an item's result does not depend on the items that share its batch.
//!
//! Each source first sends its items one at a time to an instance of its own. Then all sources send the same
//! items to one instance, in several arrangements, and the output must be the same. An OTLP item is a
//! resource group, which stays as its sender made it.

use std::collections::BTreeMap;

use model::Receipt;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::cases::{Case, Combines};
use super::items::{self, Item};
use super::recorder::{Recording, WITHOUT_TENANT};
use super::{Subject, check_cases};
use crate::Suite;

/// The maximum number of items in a batch of [`Arrangement::Split`].
const MAX_SPLIT_ITEMS: usize = 7;

/// How the items of all sources are divided into batches. Their order is always the same.
#[derive(Clone, Copy, Debug)]
enum Arrangement {
    /// Each item is a batch.
    Alone,
    /// Each batch has one item of every source.
    OnePerSource,
    /// All items are one batch.
    Joined,
    /// The batches have random sizes.
    Split,
}

impl Arrangement {
    /// Returns the arrangements that must not change the output of a component.
    fn all_for(combines: Combines) -> &'static [Self] {
        match combines {
            Combines::Nothing | Combines::OverTime => &[Self::Alone, Self::Joined, Self::Split],
            Combines::WithinBatch => &[Self::Alone, Self::OnePerSource],
            Combines::Sources => &[],
        }
    }

    fn batches<'a>(self, mut items: &'a [Item], sources: usize, rng: &mut StdRng) -> Vec<&'a [Item]> {
        let mut batches = Vec::new();
        while !items.is_empty() {
            let size = match self {
                Self::Alone => 1,
                Self::OnePerSource => sources,
                Self::Joined => items.len(),
                Self::Split => rng.random_range(1..=MAX_SPLIT_ITEMS),
            };

            let (batch, rest) = items.split_at(size.min(items.len()));
            batches.push(batch);
            items = rest;
        }
        batches
    }
}

impl Suite {
    /// Checks the batching property for all transforms and bridges, and returns the violations.
    #[must_use]
    pub fn check_batching(&self, seed: u64) -> Vec<String> {
        check_cases(&|case| self.check_batching_case(case, seed))
    }

    fn check_batching_case(&self, case: &Case, seed: u64) -> Result<(), String> {
        let mut rng = StdRng::seed_from_u64(seed);
        let sources = case.sources();
        let items = items::generate(&sources, &mut rng);

        let mut expected = Vec::new();
        for source in &sources {
            let own_items = items.chunks(1).filter(|batch| batch[0].source == *source);
            expected.extend(self.output_of(case, &own_items.collect::<Vec<_>>())?);
        }

        if !expected.iter().any(|output| output.contains(case.effect)) {
            return Err(format!("no output contains {:?}; the first is {:?}", case.effect, expected.first()));
        }
        if case.input.is_otlp()
            && let Some(output) = expected.iter().find(|output| output.starts_with(WITHOUT_TENANT))
        {
            return Err(format!("the tenant is lost: {output}"));
        }

        for arrangement in Arrangement::all_for(case.combines) {
            let actual = self.output_of(case, &arrangement.batches(&items, sources.len(), &mut rng))?;
            compare(&expected, &actual).map_err(|error| format!("{arrangement:?}: {error}"))?;
        }
        Ok(())
    }

    /// Sends batches to a new instance of a case's component, stops it, and returns all of its output.
    fn output_of(&self, case: &Case, batches: &[&[Item]]) -> Result<Vec<String>, String> {
        let recording = Recording::default();
        let subject = Subject::start(self, case, &recording)?;
        for batch in batches {
            subject.send(batch, &Receipt::default())?;
        }

        subject.stop()?;
        Ok(recording.take())
    }
}

/// Compares two outputs in any order, and describes the first missing and the first unexpected item.
fn compare(expected: &[String], actual: &[String]) -> Result<(), String> {
    let mut surplus: BTreeMap<&str, i64> = BTreeMap::new();
    expected.iter().for_each(|output| *surplus.entry(output).or_default() -= 1);
    actual.iter().for_each(|output| *surplus.entry(output).or_default() += 1);

    let first_with_sign =
        |sign: i64| surplus.iter().find(|(_, count)| count.signum() == sign).map(|(output, _)| *output);
    match (first_with_sign(-1), first_with_sign(1)) {
        (None, None) => Ok(()),
        (missing, unexpected) => Err(format!(
            "the output differs from that of separate sources\n     missing: {}\n  unexpected: {}",
            missing.unwrap_or("nothing"),
            unexpected.unwrap_or("nothing"),
        )),
    }
}
