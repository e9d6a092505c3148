//! Lets tests observe and control the fake components.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use syntax::Value;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::TEST_TIMEOUT;

/// A command for a running fake.
#[derive(Debug)]
pub enum FakeCommand {
    /// Publish this as `out`.
    Export(Value),
    /// Report this health.
    Healthy(&'static str),
    Unhealthy(&'static str),
    /// Return from the run loop with this result.
    Return(Result<(), &'static str>),
    Panic(&'static str),
    /// Panic in a spawned task.
    PanicInTask(&'static str),
    /// Return, but leave a task behind that publishes this value once the fake is released.
    ExportAfterExit(Value),
}

/// The service that connects fakes and tests.
#[derive(Clone, Default)]
pub struct Director(Arc<Inner>);

#[derive(Default)]
struct Inner {
    events: watch::Sender<Vec<String>>,
    commands: Mutex<HashMap<String, mpsc::UnboundedSender<FakeCommand>>>,
    /// IDs whose fakes do not return although they were stopped.
    held: watch::Sender<Vec<String>>,
    /// The enabled faults, such as `consume fake.node.a`.
    faults: Mutex<HashSet<String>>,
    /// Whether blocking builds may continue.
    builds: (Mutex<bool>, Condvar),
}

/// For fakes.
impl Director {
    pub fn record(&self, line: String) {
        self.0.events.send_modify(|events| events.push(line));
    }

    pub fn register(&self, id: &str) -> mpsc::UnboundedReceiver<FakeCommand> {
        let (commands, receiver) = mpsc::unbounded_channel();
        self.0.commands.lock().insert(id.to_owned(), commands);
        receiver
    }

    pub async fn wait_until_released(&self, id: &str) {
        let mut held = self.0.held.subscribe();
        held.wait_for(|held| !held.iter().any(|other| other == id)).await.unwrap();
    }

    /// Whether the fake `id` is to fail at `step`.
    pub fn has_fault(&self, step: &str, id: &str) -> bool {
        self.0.faults.lock().contains(&format!("{step} {id}"))
    }

    /// Blocks the thread until a test allows builds to continue.
    pub fn wait_for_builds(&self) {
        let (allowed, changed) = &self.0.builds;
        let mut allowed = allowed.lock();
        while !*allowed {
            assert!(
                !changed.wait_for(&mut allowed, TEST_TIMEOUT).timed_out(),
                "timed out waiting for the test to unblock builds"
            );
        }
    }
}

/// For tests.
impl Director {
    /// Returns the events recorded since the last [`Director::clear_events`].
    pub fn events(&self) -> Vec<String> {
        self.0.events.borrow().clone()
    }

    /// Returns the recorded events that start with one of the given words.
    pub fn events_of(&self, event_kinds: &[&str]) -> Vec<String> {
        let is_selected =
            |line: &String| event_kinds.iter().any(|event_kind| line.split(' ').next() == Some(*event_kind));
        self.events().into_iter().filter(is_selected).collect()
    }

    pub fn clear_events(&self) {
        self.0.events.send_modify(Vec::clear);
    }

    /// Waits until this event is recorded.
    pub async fn wait_for(&self, line: &str) {
        let mut events = self.0.events.subscribe();
        let recorded = events.wait_for(|events| events.iter().any(|other| other == line));
        if timeout(TEST_TIMEOUT, recorded).await.is_err() {
            panic!("timed out waiting for {line:?}; recorded events:\n{}", self.events().join("\n"));
        }
    }

    pub fn send_command(&self, id: &str, command: FakeCommand) {
        let commands = self.0.commands.lock();
        let sender = commands.get(id).unwrap_or_else(|| panic!("{id} never ran"));
        sender.send(command).unwrap_or_else(|_| panic!("{id} is not running"));
    }

    /// Makes a fake panic at a step: `build`, `update`, `consume`, `queues` or `serve`, and its ID. With
    /// `reject` it rejects updates, and with `block` it waits in them while it is held. With `fetch`, an update
    /// exports nothing.
    pub fn inject_fault(&self, fault: &str) {
        self.0.faults.lock().insert(fault.to_owned());
    }

    pub fn clear_faults(&self) {
        self.0.faults.lock().clear();
    }

    /// Prevents the fake from returning after a stop signal, until it is released.
    pub fn hold(&self, id: &str) {
        self.0.held.send_modify(|held| held.push(id.to_owned()));
    }

    pub fn release(&self, id: &str) {
        self.0.held.send_modify(|held| held.retain(|other| other != id));
    }

    pub fn unblock_builds(&self) {
        let (allowed, changed) = &self.0.builds;
        *allowed.lock() = true;
        changed.notify_all();
    }
}
