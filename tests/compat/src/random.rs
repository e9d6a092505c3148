//! Seeded random inputs from a grammar.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// Ends a grammar that recurses without bound.
const MAX_EXPANSIONS: usize = 10_000;

/// Rules, each with its alternatives. `<<name>>` refers to a rule, and generation begins with `start`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grammar {
    seed: u64,
    count: usize,
    rules: BTreeMap<String, Vec<String>>,
}

impl Grammar {
    pub fn generate(&self) -> Result<Vec<String>> {
        let mut draws = 0_u64;
        (0..self.count).map(|_| self.sentence(&mut draws)).collect()
    }

    fn sentence(&self, draws: &mut u64) -> Result<String> {
        let mut text = "<<start>>".to_owned();
        for _ in 0..MAX_EXPANSIONS {
            let references = self.rules.iter().filter_map(|(name, alternatives)| {
                Some((text.find(&format!("<<{name}>>"))?, name.len() + 4, alternatives))
            });
            let Some((start, length, alternatives)) = references.min_by_key(|(start, ..)| *start) else {
                ensure!(text != "<<start>>", "the grammar has no rule named start");
                return Ok(text);
            };
            *draws += 1;
            // A hash is stable across library versions, unlike a random number generator.
            let draw = xxhash_rust::xxh3::xxh3_64_with_seed(&draws.to_le_bytes(), self.seed);
            let index = draw.checked_rem(alternatives.len() as u64).context("a rule has no alternatives")?;
            text.replace_range(start..start + length, &alternatives[index as usize]);
        }
        anyhow::bail!("the grammar does not terminate; make recursive alternatives rarer")
    }
}
