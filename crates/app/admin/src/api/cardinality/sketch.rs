//! A mergeable count of distinct hashes: exact for small sets, and a HyperLogLog for large ones.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// The number of hash bits that select a register. The standard error is 1.04 / sqrt(2^12) = 1.6%.
const INDEX_BITS: u32 = 12;
const REGISTERS: usize = 1 << INDEX_BITS;
/// The size of the largest exact set, which takes as much memory as the registers.
const MAX_EXACT: usize = REGISTERS / 8;
/// The maximum heap usage of a sketch.
pub(super) const SKETCH_BYTES: usize = REGISTERS;
/// Three standard errors, as a fraction of the estimate.
const ERROR_MARGIN: f64 = 0.05;

/// A set of uniformly distributed hashes.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(try_from = "Encoded", into = "Encoded")]
pub(super) enum Sketch {
    /// The hashes in ascending order.
    Exact(Vec<u64>),
    /// The highest rank for each register.
    Registers(Vec<u8>),
}

impl Default for Sketch {
    fn default() -> Self {
        Self::Exact(Vec::new())
    }
}

impl Sketch {
    #[inline]
    pub(super) fn insert(&mut self, hash: u64) {
        match self {
            Self::Registers(registers) => update(registers, hash),
            Self::Exact(hashes) => {
                let Err(index) = hashes.binary_search(&hash) else { return };
                if hashes.len() < MAX_EXACT {
                    hashes.insert(index, hash);
                    return;
                }
                let mut registers = vec![0; REGISTERS];
                hashes.iter().for_each(|known| update(&mut registers, *known));
                update(&mut registers, hash);
                *self = Self::Registers(registers);
            }
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        match other {
            Self::Exact(hashes) => hashes.iter().for_each(|hash| self.insert(*hash)),
            Self::Registers(theirs) => {
                let mut merged = theirs.clone();
                match &*self {
                    Self::Exact(hashes) => hashes.iter().for_each(|hash| update(&mut merged, *hash)),
                    Self::Registers(ours) => {
                        merged.iter_mut().zip(ours).for_each(|(rank, our)| *rank = (*rank).max(*our));
                    }
                }
                *self = Self::Registers(merged);
            }
        }
    }

    pub(super) fn is_exact(&self) -> bool {
        matches!(self, Self::Exact(_))
    }

    /// Returns the number of distinct hashes among `inserted` ones. An estimate within the error margin of
    /// `inserted` is rounded up to it, so that noise is not reported as a saving.
    pub(super) fn count(&self, inserted: u64) -> u64 {
        match self {
            Self::Exact(hashes) => inserted.min(hashes.len() as u64),
            Self::Registers(registers) => {
                let estimate = estimate(registers);
                if estimate >= inserted as f64 * (1.0 - ERROR_MARGIN) {
                    inserted
                } else {
                    estimate.round() as u64
                }
            }
        }
    }
}

#[inline]
fn update(registers: &mut [u8], hash: u64) {
    let rank = (hash << INDEX_BITS).leading_zeros().min(64 - INDEX_BITS) as u8 + 1;
    let register = &mut registers[(hash >> (64 - INDEX_BITS)) as usize];
    *register = rank.max(*register);
}

/// Ertl's improved estimator, which needs no bias tables. Its correction for saturated registers is omitted,
/// because 64-bit hashes do not saturate them.
fn estimate(registers: &[u8]) -> f64 {
    let size = REGISTERS as f64;
    let empty = registers.iter().filter(|rank| **rank == 0).count() as f64 / size;
    let (mut sigma, mut power, mut weight) = (empty, empty, 1.0);
    for _ in 0..32 {
        power *= power;
        sigma += power * weight;
        weight *= 2.0;
    }
    let used: f64 =
        registers.iter().filter(|rank| **rank > 0).map(|rank| 0.5_f64.powi(i32::from(*rank))).sum();
    size * size / (2.0 * std::f64::consts::LN_2 * (size * sigma + used))
}

/// The finalizer of SplitMix64, which makes a combination of hashes uniform again.
#[inline]
pub(super) fn mix(hash: u64) -> u64 {
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

/// A sketch in a peer response.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Encoded {
    Exact(Vec<u64>),
    /// One byte per register, in Base64.
    Registers(String),
}

impl From<Sketch> for Encoded {
    fn from(sketch: Sketch) -> Self {
        match sketch {
            Sketch::Exact(hashes) => Self::Exact(hashes),
            Sketch::Registers(registers) => Self::Registers(STANDARD.encode(registers)),
        }
    }
}

impl TryFrom<Encoded> for Sketch {
    type Error = &'static str;

    fn try_from(encoded: Encoded) -> Result<Self, Self::Error> {
        match encoded {
            Encoded::Exact(hashes) => {
                let mut sketch = Self::default();
                hashes.into_iter().for_each(|hash| sketch.insert(hash));
                Ok(sketch)
            }
            Encoded::Registers(text) => match STANDARD.decode(text) {
                Ok(registers) if registers.len() == REGISTERS => Ok(Self::Registers(registers)),
                _ => Err("invalid HyperLogLog registers"),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sketch(numbers: std::ops::Range<u64>) -> Sketch {
        let mut sketch = Sketch::default();
        numbers.for_each(|number| sketch.insert(mix(number)));
        sketch
    }

    #[test]
    fn small_sets_are_exact_and_large_ones_are_close() {
        assert_eq!(sketch(0..512).count(u64::MAX), 512);
        for size in [513, 3_000, 12_000, 200_000] {
            let estimate = sketch(0..size).count(u64::MAX);
            assert!(estimate.abs_diff(size) < size / 20, "{estimate} for {size}");
            assert_eq!(sketch(0..size).count(size), size);
        }
    }

    #[test]
    fn merge_equals_the_sketch_of_the_union() {
        for (first, second) in [(20, 30), (400, 800), (20, 2_000), (1_990, 2_000), (1_000, 3_000)] {
            let mut merged = sketch(0..first);
            merged.merge(&sketch(first - 10..second));
            assert_eq!(merged, sketch(0..second));
        }
    }

    #[test]
    fn encoding_round_trips_and_rejects_a_wrong_size() {
        for original in [sketch(0..5), sketch(0..1_000)] {
            let json = serde_json::to_string(&original).unwrap();
            assert_eq!(serde_json::from_str::<Sketch>(&json).unwrap(), original);
        }
        assert!(serde_json::from_str::<Sketch>(r#"{"registers":"AAAA"}"#).is_err());
    }
}
