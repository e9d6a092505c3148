//! The stage, through which tests observe and control the fakes.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use syntax::Value;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::LONG;

/// A command for a running fake.
#[derive(Debug)]
pub enum Cue {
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
    Haunt(Value),
}

/// The service that connects fakes and tests.
#[derive(Clone, Default)]
pub struct Stage(Arc<Inner>);

#[derive(Default)]
struct Inner {
    script: watch::Sender<Vec<String>>,
    cues: Mutex<HashMap<String, mpsc::UnboundedSender<Cue>>>,
    /// IDs whose fakes do not return although they were stopped.
    held: watch::Sender<Vec<String>>,
    /// The enabled faults, such as `consume fake.node.a`.
    faults: Mutex<HashSet<String>>,
    /// Whether blocking builds may continue.
    builds: (Mutex<bool>, Condvar),
}

/// For fakes.
impl Stage {
    pub fn write(&self, line: String) {
        self.0.script.send_modify(|script| script.push(line));
    }

    pub fn enter(&self, id: &str) -> mpsc::UnboundedReceiver<Cue> {
        let (cues, received) = mpsc::unbounded_channel();
        self.0.cues.lock().insert(id.to_owned(), cues);
        received
    }

    pub async fn until_released(&self, id: &str) {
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
                !changed.wait_for(&mut allowed, LONG).timed_out(),
                "timed out waiting for the test to unblock builds"
            );
        }
    }
}

/// For tests.
impl Stage {
    /// What was written since the last [`Stage::forget`].
    pub fn script(&self) -> Vec<String> {
        self.0.script.borrow().clone()
    }

    /// Returns the lines of the script that start with one of the given words.
    pub fn only(&self, words: &[&str]) -> Vec<String> {
        let wanted = |line: &String| words.iter().any(|word| line.split(' ').next() == Some(*word));
        self.script().into_iter().filter(wanted).collect()
    }

    pub fn forget(&self) {
        self.0.script.send_modify(Vec::clear);
    }

    /// Waits until this line is written.
    pub async fn see(&self, line: &str) {
        let mut script = self.0.script.subscribe();
        let seen = script.wait_for(|script| script.iter().any(|other| other == line));
        if timeout(LONG, seen).await.is_err() {
            panic!("timed out waiting for {line:?}; recorded events:\n{}", self.script().join("\n"));
        }
    }

    pub fn cue(&self, id: &str, cue: Cue) {
        let cues = self.0.cues.lock();
        let to = cues.get(id).unwrap_or_else(|| panic!("{id} never ran"));
        to.send(cue).unwrap_or_else(|_| panic!("{id} is not running"));
    }

    /// Makes a fake panic at a step: `build`, `update`, `consume`, `queues` or `serve`, and its ID. With
    /// `reject` it rejects updates, and with `block` it waits in them while it is held.
    pub fn inject(&self, fault: &str) {
        self.0.faults.lock().insert(fault.to_owned());
    }

    pub fn clear_faults(&self) {
        self.0.faults.lock().clear();
    }

    /// From now on the fake does not return when it is stopped.
    pub fn hold(&self, id: &str) {
        self.0.held.send_modify(|held| held.push(id.to_owned()));
    }

    pub fn release(&self, id: &str) {
        self.0.held.send_modify(|held| held.retain(|other| other != id));
    }

    pub fn let_builds_go_on(&self) {
        let (allowed, changed) = &self.0.builds;
        *allowed.lock() = true;
        changed.notify_all();
    }
}
