//! `stage.sampling`: forwards a random sample of the lines.

use component::BuildError;
use prometheus::IntCounter;
use syntax::Block;

use super::row::Row;
use super::stage::{BuildContext, Edit};

/// Forwards a random sample of the lines and drops the rest.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Sampling::check")]
pub struct Sampling {
    /// Value of the `reason` label of `loki_process_dropped_lines_total` for lines that this stage drops.
    #[syntax(default = "sampling_stage".to_owned())]
    pub drop_counter_reason: String,
    /// Fraction of lines to keep, from 0 to 1.
    #[syntax(required)]
    pub rate: f64,
}

impl Sampling {
    fn check(&self) -> Result<(), String> {
        if (0.0..=1.0).contains(&self.rate) { Ok(()) } else { Err("rate must be between 0 and 1".to_owned()) }
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<Sampler, BuildError> {
        Ok(Sampler { rate: self.rate, dropped: context.dropped_counter(&self.drop_counter_reason)? })
    }
}

pub(super) struct Sampler {
    rate: f64,
    dropped: IntCounter,
}

impl Edit for Sampler {
    fn edit<'a>(&'a self, _: &mut Row<'a>) -> bool {
        let is_sampled = rand::random_bool(self.rate);
        self.dropped.inc_by(u64::from(!is_sampled));
        is_sampled
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn only_the_sampled_fraction_passes() {
        assert_eq!(run("stage.sampling { rate = 1 }", &["x"; 9]).lines().len(), 9);
        let out = run("stage.sampling { rate = 0 }", &["x"; 9]);
        assert!(out.lines().is_empty() && out.metrics().contains("{reason=\"sampling_stage\"} 9"));
        assert!(config_error("stage.sampling { rate = 2 }").contains("between 0 and 1"));
    }
}
