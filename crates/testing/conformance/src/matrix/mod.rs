//! The receiver matrix: every writer against every behavior of a receiver, for one item, one tenant or all
//! data. Each case verifies which items arrive, and that the writer's metrics report the true loss.

mod behavior;
mod coverage;
mod held;
mod outage;
mod receiver;
mod slow_link;
mod syslog;
mod unreachable;
mod writer;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use behavior::{Behavior, Fault};
pub use outage::UnacknowledgedWriter;
use receiver::Receiver;
pub use writer::Writer;

use crate::Suite;
use crate::harness::Harness;

/// Payloads that are sent while the fault lasts. One more follows after it has ended.
const PAYLOADS: usize = 9;
const ITEMS_PER_PAYLOAD: usize = 3;
/// Invalid items: one at the very head of the queue, and one inside a later payload.
const INVALID_ITEMS: [usize; 2] = [0, 13];
/// In an outage, the receiver recovers after this many requests, which is enough for a probe.
const OUTAGE_REQUESTS: usize = 10;

/// The data that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Item,
    /// For writers without tenants, one source.
    Tenant,
    Everything,
}

impl Scope {
    fn affects(self, item: usize) -> bool {
        match self {
            Self::Item => INVALID_ITEMS.contains(&item),
            Self::Tenant => tenant_of(item / ITEMS_PER_PAYLOAD) == 0,
            Self::Everything => true,
        }
    }
}

const fn tenant_of(payload: usize) -> usize {
    payload % 3
}

/// One cell of the matrix, with a component and a receiver of its own.
struct Case {
    label: String,
    writer: Writer,
    behavior: Behavior,
    scope: Scope,
    receiver: Arc<Receiver>,
}

impl Suite {
    /// Runs `writer` against every behavior, and returns the failures.
    #[must_use]
    pub fn check_delivery(&self, writer: Writer) -> Vec<String> {
        let harness = Harness::start(self);
        let cells = Behavior::all(writer)
            .into_iter()
            .flat_map(|behavior| behavior.scopes(writer).iter().map(move |scope| (behavior, *scope)));
        let cases: Vec<Case> = (cells.enumerate())
            .map(|(number, (behavior, scope))| {
                let receiver = Receiver::start(harness.handle(), writer, behavior, scope);
                Case { label: format!("case{number}"), writer, behavior, scope, receiver }
            })
            .collect();
        let blocks: String = cases.iter().map(Case::block).collect();
        if let Err(error) = harness.load(&format!("{}{blocks}", writer::SHARED_BLOCKS)) {
            return vec![error];
        }
        std::thread::scope(|scope| {
            let runs: Vec<_> =
                cases.iter().map(|case| scope.spawn(|| case.run(&harness, self.timeout))).collect();
            let health_failure =
                self.check_unreachable(writer).err().map(|failure| format!("{writer:?}, health: {failure}"));
            let failures = runs.into_iter().zip(&cases).filter_map(|(run, case)| {
                let failure = run.join().unwrap_or_else(|_| Err("panicked".to_owned())).err()?;
                Some(format!("{writer:?}, {:?}, {:?}: {failure}", case.behavior, case.scope))
            });
            failures.chain(health_failure).collect()
        })
    }
}

impl Case {
    fn block(&self) -> String {
        // Other cases have no timeout in effect, so that a busy machine causes no duplicates.
        let timeout = match (self.writer, self.behavior.fault, self.scope) {
            (_, Fault::Timeout, _) => "300ms",
            // librdkafka retries these errors itself, and reports them only at the timeout.
            (Writer::KafkaLogs, Fault::Status(404 | 503), Scope::Tenant) => "5s",
            _ => "10m",
        };
        self.writer.block(&self.label, self.receiver.address(), timeout)
    }

    fn run(&self, harness: &Harness, timeout: Duration) -> Result<(), String> {
        let id = format!("{}.{}", self.writer.component(), self.label);
        let exports = harness.exports(&id).ok_or("the component has no exports")?;
        let wait = |failure_message: &str, is_done: &dyn Fn() -> bool| {
            let started = Instant::now();
            while !is_done() {
                if started.elapsed() > timeout {
                    return Err(format!("{failure_message}; stored: {:?}", self.receiver.stored()));
                }
                std::thread::sleep(Duration::from_millis(25));
            }
            Ok(())
        };
        let has_stored =
            |items: &BTreeSet<usize>| items.is_subset(&self.receiver.stored().into_iter().collect());
        let sum = |name: &str| harness.metric(&id, name);
        let (affected, unaffected): (BTreeSet<_>, BTreeSet<_>) =
            (0..PAYLOADS * ITEMS_PER_PAYLOAD).partition(|item| self.scope.affects(*item));

        self.writer.send(&exports, 0..PAYLOADS)?;
        wait("unaffected items were blocked or dropped", &|| {
            let is_done = has_stored(&unaffected);
            if !is_done {
                // The same exports have just accepted the payloads.
                let _ = self.writer.scrape_healthy_target(&exports);
            }
            is_done
        })?;
        let [lost, unconfirmed, pending] = self.writer.metrics();
        let may_keep_rejected = self.behavior.may_be_caused_by_settings() && self.scope == Scope::Everything;
        let is_permanent_rejection = self.behavior.is_rejection() && !may_keep_rejected;
        if is_permanent_rejection && self.behavior.may_be_caused_by_settings() {
            // The last rejected items wait until the receiver accepts later data.
            wait("rejected items were kept although later data was accepted", &|| {
                let is_done = sum(lost) >= affected.len() as u64;
                if !is_done {
                    let _ = self.writer.send_valid_row(&exports);
                }
                is_done
            })?;
        }
        if is_permanent_rejection {
            wait("rejected items were retried", &|| self.receiver.requests() > 0 && sum(pending) == 0)?;
        } else if self.scope == Scope::Everything {
            wait("the requests were not retried", &|| self.receiver.requests() >= OUTAGE_REQUESTS)?;
        }

        self.receiver.recover();
        self.writer.send(&exports, PAYLOADS..PAYLOADS + 1)?;
        let mut expected: BTreeSet<_> = (PAYLOADS * ITEMS_PER_PAYLOAD..).take(ITEMS_PER_PAYLOAD).collect();
        expected.extend(&unaffected);
        wait("later items did not arrive", &|| has_stored(&expected))?;
        // A single item that gets 413 while others are accepted may have been dropped by now.
        let may_be_too_large = self.behavior.fault == Fault::Status(413) && self.scope != Scope::Everything;
        let may_drop = is_permanent_rejection || may_be_too_large;
        if !may_drop {
            expected.extend(&affected);
            wait("items were lost although the receiver recovered", &|| has_stored(&expected))?;
        }
        wait("the queue did not drain", &|| sum(pending) == 0)?;

        let stored = self.receiver.stored();
        let distinct: BTreeSet<usize> = stored.iter().copied().collect();
        if is_permanent_rejection && distinct != expected {
            return Err(format!("rejected items were sent again; stored: {stored:?}"));
        }
        if distinct.len() != stored.len() && self.behavior.fault != Fault::Timeout {
            return Err(format!("items arrived twice; stored: {stored:?}"));
        }
        let missing = affected.difference(&distinct).count() as u64;
        let is_reported = || (sum(lost)..=sum(lost) + sum(unconfirmed)).contains(&missing);
        wait("the metrics do not report the loss", &is_reported)
            .map_err(|error| format!("{error}; missing {missing}, reported as lost {}", sum(lost)))
    }
}
