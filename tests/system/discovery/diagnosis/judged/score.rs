//! Compares each result with the receiver's ledger, and its first line with the planted faults.

use std::collections::BTreeSet;
use std::fmt;

use diagnosis::report::{Outcome, Step};
use rig::reference::{ArrivalLog, Fault};

use super::questions::Question;

/// Of how many pods of a question the receiver has stored items.
#[derive(Clone, Copy, Debug)]
enum Stored {
    All,
    Part,
    Nothing,
    /// The target or the metric does not exist.
    NoSource,
}

impl Stored {
    fn read(question: &Question<'_>, ledger: &ArrivalLog) -> Self {
        match question.pods.iter().filter(|pod| ledger.has_stored(&pod.origin(), question.source)).count() {
            _ if question.pods.is_empty() => Self::NoSource,
            0 => Self::Nothing,
            stored if stored == question.pods.len() => Self::All,
            _ => Self::Part,
        }
    }
}

/// Whether a first line leads the user to this fault.
fn names(line: &str, fault: Fault) -> bool {
    let has = |text: &str| line.contains(text);

    match fault {
        Fault::NoAnnotation => has("rule 1 of") && has("annotation"),
        Fault::WrongPort => has("rule 2 of") && has("port"),
        Fault::Down => has("scrape of") && has("502"),
        Fault::Forbidden => has("scrape of") && has("403"),
        Fault::RelabelRule => has("rule 1 of") && has("prometheus.relabel.allowed"),
        Fault::WriteRule => has("rule 1 of write_relabel_config"),
        Fault::MissingFile => has("*.log") || has("no file") || has("no log file"),
        Fault::DropStage => has("loki.process.containers") && has("stage.drop"),
        Fault::Filter => has("otelcol.processor.filter.noise"),
    }
}

/// The totals, and a description of each question that counts against a goal.
#[derive(Default)]
pub struct Score {
    questions: usize,
    /// The questions about at least one pod with a fault.
    with_fault: usize,
    wrong: Vec<String>,
    unconfirmed: Vec<String>,
    without_cause: Vec<String>,
}

impl Score {
    pub fn add(&mut self, question: &Question<'_>, result: &Step, ledger: &ArrivalLog) {
        let stored = Stored::read(question, ledger);
        let faults = question.pods.iter().filter_map(|pod| pod.faults.get(&question.source).copied());
        let faults = BTreeSet::from_iter(faults);

        let line = result.to_string();
        let description = format!("{question}; stored: {stored:?}; planted: {faults:?}\n    {line}");

        // Without a metric, it is documented as `Sent` that write rules drop some series. The line must name one.
        let is_intended = question.is_about_all_metrics()
            && faults.iter().all(|fault| *fault == Fault::WriteRule)
            && names(&line, Fault::WriteRule);

        self.questions += 1;
        match (result.outcome(), stored) {
            (Outcome::Sent, Stored::All)
            | (Outcome::Partial, Stored::Part)
            | (Outcome::NotSent, Stored::Nothing | Stored::NoSource)
            | (Outcome::NotFound, Stored::NoSource) => {}
            (Outcome::Sent, Stored::Part) if is_intended => {}
            // "Not sent yet" states that the data will arrive, so it is wrong for data that is lost.
            (Outcome::Unconfirmed, _) | (Outcome::Pending, Stored::All) => {
                self.unconfirmed.push(description.clone());
            }
            _ => self.wrong.push(description.clone()),
        }

        // One line cannot name all faults of a workload, so any of them suffices.
        if !faults.is_empty() {
            self.with_fault += 1;
            if !faults.iter().any(|fault| names(&line, *fault)) {
                self.without_cause.push(description);
            }
        }
    }

    pub fn assert_goals(&self) {
        assert!(self.wrong.is_empty(), "{} results are wrong", self.wrong.len());
        assert!(self.unconfirmed.len() * 10 <= self.questions, "more than a tenth are unconfirmed");
        assert!(self.without_cause.len() * 10 <= self.with_fault, "more than a tenth lack the planted cause");
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { questions, with_fault, wrong, unconfirmed, without_cause } = self;

        for (title, descriptions) in
            [("No cause", without_cause), ("Unconfirmed", unconfirmed), ("Wrong", wrong)]
        {
            for description in descriptions {
                writeln!(f, "{title}: {description}")?;
            }
        }

        writeln!(f, "Wrong results: {} of {questions}", wrong.len())?;
        writeln!(f, "Unconfirmed results: {} of {questions}", unconfirmed.len())?;
        write!(f, "Planted cause in the first line: {} of {with_fault}", *with_fault - without_cause.len())
    }
}
