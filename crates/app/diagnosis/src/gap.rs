//! The paths that a diagnosis could not check. They turn a negative result into `Unconfirmed`.

use serde::{Deserialize, Serialize};

use crate::evidence::Fact;
use crate::report::{Diagnosis, Step};

/// The number of gaps that are kept. Nodes with the same configuration mostly report the same ones.
const MAX_GAPS: usize = 5;

/// Distinct steps that each describe one unchecked path, the most specific first.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Gaps(Vec<Step>);

impl From<Step> for Gaps {
    fn from(gap: Step) -> Self {
        Self(vec![gap])
    }
}

impl Gaps {
    pub fn add(&mut self, gap: Step) {
        if self.0.len() < MAX_GAPS && !self.0.contains(&gap) {
            self.0.push(gap);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|gap| self.add(gap));
    }

    /// Adds the first gap to the first line, and lists the others.
    pub fn qualify(self, diagnosis: &mut Diagnosis) {
        let mut gaps = self.0.into_iter();
        let Some(gap) = gaps.next() else { return };

        let result = &mut diagnosis.result;
        result.text = format!("{}; however, {}", result.description(), gap.text);
        result.remedy = format!("{} {}", gap.remedy, result.remedy).trim().to_owned();
        result.location = gap.location;
        result.add_fact(Fact::UncheckedPath);

        diagnosis.others.splice(..0, gaps);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{Outcome, Stage};

    #[test]
    fn unchecked_path_makes_a_negative_result_unconfirmed() {
        let mut diagnosis =
            Diagnosis::ending_at(Vec::new(), Step::failed(Stage::Monitor, "no job").at("a:1"));
        Gaps::default().qualify(&mut diagnosis);
        assert_eq!(diagnosis.result.outcome(), Outcome::NotSent);

        let mut gaps = Gaps::default();
        for text in ["n1 is silent", "n1 is silent", "n2 is silent"] {
            gaps.add(Step::new(Stage::Owner, Outcome::Unconfirmed, text));
        }
        gaps.qualify(&mut diagnosis);

        assert_eq!(diagnosis.result.to_string(), "Unconfirmed: no job (a:1); however, n1 is silent.");
        assert_eq!(diagnosis.others.len(), 1);
    }
}
