//! The receipt property: while the output of a component is unacknowledged, so is its input. Once the output
//! is acknowledged, the input is too, so that no source stalls.

use std::sync::{Arc, OnceLock};

use model::Receipt;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::cases::{CASES, Case, FromMemory};
use super::items::{self, Item};
use super::recorder::Recording;
use super::{Subject, check_cases};
use crate::Suite;
use crate::harness::poll_until;

/// The kind of source that sends the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sender {
    /// A client that waits for the result.
    Awaited,
    /// A file or a topic.
    Replayable,
}

/// What the destination does with the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Destination {
    Stores,
    Loses,
}

/// Whether the data of a receipt is safe, once its last clone is gone.
type InputResult = Arc<OnceLock<bool>>;

impl Sender {
    fn receipt(self) -> (Receipt, InputResult) {
        let result = InputResult::default();
        let shared = result.clone();
        let report = move |is_safe| _ = shared.set(is_safe);

        let receipt = match self {
            Self::Awaited => Receipt::awaited(move |is_safe, _| report(is_safe)),
            Self::Replayable => Receipt::replayable(report),
        };
        (receipt, result)
    }

    /// Whether a component may acknowledge the input of this sender before it has forwarded it.
    fn is_exempt_in(self, case: &Case) -> bool {
        match case.from_memory {
            FromMemory::Nothing => false,
            FromMemory::Pushes { .. } => self == Self::Awaited,
            FromMemory::Everything => true,
        }
    }
}

impl Destination {
    /// Completes the receipts of the output.
    fn resolve(self, outputs: &mut Vec<Receipt>) {
        match self {
            Self::Stores => outputs.drain(..).for_each(Receipt::acknowledge),
            Self::Loses => outputs.clear(),
        }
    }
}

impl Suite {
    /// Checks the receipt property for all transforms, bridges and connectors, and returns the violations.
    #[must_use]
    pub fn check_receipts(&self, seed: u64) -> Vec<String> {
        check_cases(&|case| {
            let items = items::generate(&case.sources(), &mut StdRng::seed_from_u64(seed));
            // Single items include batches that are dropped entirely.
            let runs = [
                (Sender::Awaited, 1, Destination::Stores),
                (Sender::Replayable, 1, Destination::Stores),
                (Sender::Replayable, items.len(), Destination::Loses),
            ];

            runs.into_iter().try_for_each(|(sender, batch_size, destination)| {
                let batches = Vec::from_iter(items.chunks(batch_size));
                let result = self.check_run(case, sender, &batches, destination);
                result.map_err(|error| format!("{sender:?}, {destination:?}: {error}"))
            })
        })
    }

    /// Returns the components and stages that may acknowledge from memory. The manual must name them.
    pub fn receipt_exceptions() -> impl Iterator<Item = &'static str> {
        CASES.iter().filter_map(|case| match case.from_memory {
            FromMemory::Nothing => None,
            FromMemory::Pushes { stage } => Some(stage),
            FromMemory::Everything => Some(case.component),
        })
    }

    fn check_run(
        &self,
        case: &Case,
        sender: Sender,
        batches: &[&[Item]],
        destination: Destination,
    ) -> Result<(), String> {
        let recording = Recording::default();
        let subject = Subject::start(self, case, &recording)?;

        let mut inputs = Vec::new();
        let mut outputs = Vec::new();
        for batch in batches {
            let (receipt, result) = sender.receipt();
            subject.send(batch, &receipt)?;
            receipt.acknowledge();

            // Even a component that is exempt must pass the receipt to what it forwards at once.
            let forwarded = recording.take_receipts();
            if !forwarded.is_empty() && result.get().is_some() {
                return Err("the input is complete while its output is unacknowledged".to_owned());
            }
            inputs.push(result);
            outputs.extend(forwarded);
        }
        require_receipts(&outputs)?;
        let mut has_tracked_output = !outputs.is_empty();

        // Only a source that does not wait may have its receipt held until a timer fires.
        destination.resolve(&mut outputs);
        if sender == Sender::Awaited || sender.is_exempt_in(case) {
            self.wait_for_results(&inputs)?;
        }

        subject.stop()?;
        let mut flushed = recording.take_receipts();
        if !sender.is_exempt_in(case) {
            require_receipts(&flushed)?;
            has_tracked_output |= !flushed.is_empty();
            if !has_tracked_output {
                return Err("the component has no output".to_owned());
            }
        }
        destination.resolve(&mut flushed);

        let is_lost = destination == Destination::Loses && has_tracked_output;
        match (self.wait_for_results(&inputs)?.contains(&false), is_lost) {
            (true, false) => Err("input is reported as lost, so its source would send it again".to_owned()),
            (false, true) => Err("the input is acknowledged although its output is lost".to_owned()),
            _ => Ok(()),
        }
    }

    /// Returns whether each input is safe.
    fn wait_for_results(&self, inputs: &[InputResult]) -> Result<Vec<bool>, String> {
        let results =
            poll_until(self.timeout, || inputs.iter().map(|result| result.get().copied()).collect());
        results.ok_or_else(|| "the component holds a receipt, which stalls the source".to_owned())
    }
}

fn require_receipts(outputs: &[Receipt]) -> Result<(), String> {
    if outputs.iter().all(Receipt::is_tracked) {
        Ok(())
    } else {
        Err("some output has no receipt".to_owned())
    }
}
