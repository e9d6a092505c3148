//! Runs entries through compiled operators.

use std::sync::Arc;
use std::time::{Duration, Instant};

use model::Receipt;
use reassembly::ReleaseScope;

use crate::compile::{Action, Operator, Operators};
use crate::container::{Container, PartialLines, PodPath};
use crate::entry::Entry;
use crate::recombine::{Batches, Combined, Recombine};
use crate::records::Records;

/// The minimum time between two log messages of an operator.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Operators and the entries that they buffer. Dropping it reports the buffered entries as lost, so call
/// [`Pipeline::flush`] first.
pub struct Pipeline {
    operators: Arc<[Operator]>,
    states: Vec<State>,
}

#[derive(Default)]
struct State {
    batches: Batches,
    partial_lines: PartialLines,
    pod_path: PodPath,
    /// The number of errors since the last log message.
    errors: u64,
    logged_at: Option<Instant>,
}

impl Pipeline {
    /// Creates a pipeline without buffered entries.
    #[must_use]
    pub fn new(operators: &Operators) -> Self {
        let operators = operators.compiled();
        Self { states: operators.iter().map(|_| State::default()).collect(), operators }
    }

    /// Processes an entry and appends the results to `out`. An operator that buffers the entry holds a clone
    /// of `receipt`. Pass the receipt itself to [`Records::finish`].
    pub fn process(&mut self, mut entry: Entry<'_>, receipt: &Receipt, out: &mut Records) {
        let mut run = Run { operators: &self.operators, states: &mut self.states, out };
        run.enter(0, &mut entry, receipt);
    }

    /// Processes an entry and returns the results, for entries that are not forwarded, such as file headers.
    pub fn evaluate(&mut self, entry: Entry<'_>) -> Vec<Entry<'static>> {
        let mut out = Records::unencoded();
        self.process(entry, &Receipt::default(), &mut out);
        self.flush(&mut out);
        out.into_entries()
    }

    /// Releases all buffered entries.
    pub fn flush(&mut self, out: &mut Records) {
        // An `output` can lead to an earlier operator, which buffers the entry again.
        while self.has_buffered_entries() {
            self.release(ReleaseScope::All, out);
        }
    }

    /// Returns whether an operator buffers an entry.
    #[must_use]
    pub fn has_buffered_entries(&self) -> bool {
        self.states.iter().any(|state| !state.batches.is_empty() || !state.partial_lines.is_empty())
    }

    /// Releases the buffered entries that `scope` selects. Call it at least once per second.
    pub fn release(&mut self, scope: ReleaseScope, out: &mut Records) {
        let mut run = Run { operators: &self.operators, states: &mut self.states, out };

        for (index, operator) in self.operators.iter().enumerate() {
            let state = &mut run.states[index];
            let released = match &operator.action {
                Action::Recombine(recombine) => recombine.release(&mut state.batches, scope),
                Action::Container(container) => container.release(&mut state.partial_lines, scope),
                Action::Transform(_) | Action::Filter(..) | Action::Router(_) => continue,
            };
            run.forward_combined(&operator.outputs, released);
        }
    }
}

/// A pipeline and its output during one call. The recursion is bounded, because operators have no cycles.
struct Run<'a> {
    operators: &'a [Operator],
    states: &'a mut [State],
    out: &'a mut Records,
}

impl Run<'_> {
    /// Passes an entry to an operator. The index after the last operator is the output.
    fn enter(&mut self, index: usize, entry: &mut Entry<'_>, receipt: &Receipt) {
        let operators = self.operators;
        let Some(operator) = operators.get(index) else { return self.out.push(entry) };
        match operator.condition.as_ref().map_or(Ok(true), |condition| condition.matches(entry)) {
            Ok(true) => {}
            Ok(false) => return self.forward(&operator.outputs, entry, receipt),
            Err(error) => return self.fail(index, &format!("if: {error}"), entry, receipt),
        }

        match &operator.action {
            Action::Transform(transform) => match transform(entry) {
                Ok(()) => self.forward(&operator.outputs, entry, receipt),
                Err(error) => self.fail(index, &error, entry, receipt),
            },
            Action::Filter(expression, drop_ratio) => match expression.matches(entry) {
                Ok(true) if rand::random::<f64>() < *drop_ratio => {}
                Ok(_) => self.forward(&operator.outputs, entry, receipt),
                Err(error) => self.fail(index, &error, entry, receipt),
            },
            Action::Router(routes) => {
                for route in routes {
                    match route.select(entry) {
                        Ok(true) => return self.forward(&route.outputs, entry, receipt),
                        Ok(false) => {}
                        Err(error) => self.report(index, &error),
                    }
                }
            }
            Action::Recombine(recombine) => self.recombine(index, recombine, entry, receipt),
            Action::Container(container) => self.parse_container(index, container, entry, receipt),
        }
    }

    fn recombine(&mut self, index: usize, recombine: &Recombine, entry: &mut Entry<'_>, receipt: &Receipt) {
        let is_boundary = match recombine.is_boundary(entry) {
            Ok(is_boundary) => is_boundary,
            Err(error) => return self.fail(index, &error, entry, receipt),
        };

        let outputs = &self.operators[index].outputs;
        let batches = &mut self.states[index].batches;
        if is_boundary && recombine.is_complete(batches, entry) {
            return self.forward(outputs, entry, receipt);
        }

        let released = recombine.add(batches, entry, is_boundary, receipt);
        self.forward_combined(outputs, released);
    }

    fn parse_container(
        &mut self,
        index: usize,
        container: &Container,
        entry: &mut Entry<'_>,
        receipt: &Receipt,
    ) {
        let framing = match container.parse(entry, &mut self.states[index].pod_path) {
            Ok(framing) => framing,
            Err(error) => return self.fail(index, &error, entry, receipt),
        };

        let outputs = &self.operators[index].outputs;
        let lines = &mut self.states[index].partial_lines;
        if framing.is_whole_line(entry, lines) {
            return self.forward(outputs, entry, receipt);
        }

        let released = container.join(lines, entry, framing, receipt);
        self.forward_combined(outputs, released);
    }

    fn forward(&mut self, outputs: &[usize], entry: &mut Entry<'_>, receipt: &Receipt) {
        let Some((last, others)) = outputs.split_last() else { return };
        for index in others {
            self.enter(*index, &mut entry.clone(), receipt);
        }
        self.enter(*last, entry, receipt);
    }

    fn forward_combined(&mut self, outputs: &[usize], released: Vec<Combined>) {
        for Combined { mut entry, receipt } in released {
            self.forward(outputs, &mut entry, &receipt);
            self.out.hold(receipt);
        }
    }

    /// Applies `on_error`.
    fn fail(&mut self, index: usize, error: &str, entry: &mut Entry<'_>, receipt: &Receipt) {
        self.report(index, error);
        let operators = self.operators;
        if !operators[index].drops_on_error {
            self.forward(&operators[index].outputs, entry, receipt);
        }
    }

    fn report(&mut self, index: usize, error: &str) {
        let (operator, state) = (&self.operators[index], &mut self.states[index]);
        state.errors += 1;
        self.out.count_error();

        if operator.is_quiet || state.logged_at.is_some_and(|at| at.elapsed() < LOG_INTERVAL) {
            return;
        }
        state.logged_at = Some(Instant::now());
        let entries = std::mem::take(&mut state.errors);
        let action = if operator.drops_on_error { "drop" } else { "send" };
        tracing::warn!(operator = %operator.id, action, entries, error, "failed to process entries");
    }
}
