//! Notifies components when the paths between them may have changed.
//!
//! A component that acts on everything behind it, such as a batch processor that limits its exporters, must
//! walk again when any component on the way gets other outputs or a new instance.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::context::Setup;

/// A part of a component that depends on how the pipelines are wired.
pub trait WiringListener: Send + Sync {
    /// Called when a load is complete, and after a component with a receiver was restarted, updated or
    /// removed. Components are called before those that they send to. A component that is being
    /// removed is no longer called. Must not block.
    fn wired(&self);
}

/// The service of a runtime that calls [`InstanceControl::notify_wired`](crate::InstanceControl::notify_wired).
#[derive(Clone, Default)]
pub struct Wiring(Arc<Notify>);

impl Wiring {
    /// Requests a notification of all listeners.
    pub fn mark_changed(&self) {
        self.0.notify_one();
    }

    /// Waits for a call of [`Wiring::mark_changed`]. Cancel-safe.
    pub async fn changed(&self) {
        self.0.notified().await;
    }
}

/// The listeners of one instance and of its subcomponents.
#[derive(Clone, Default)]
pub(crate) struct WiringListeners(Arc<Mutex<Vec<Weak<dyn WiringListener>>>>);

impl WiringListeners {
    pub fn notify(&self) {
        let mut listeners = self.0.lock();
        listeners.retain(|listener| listener.upgrade().inspect(|listener| listener.wired()).is_some());
    }
}

impl Setup {
    /// Registers a listener until it is dropped. Without a runtime, it is called once, immediately.
    ///
    /// Call this during `build` or an update. A run loop would race with the walks of other components.
    pub fn listen_to_wiring(&self, listener: &Arc<impl WiringListener + 'static>) {
        if self.services.get::<Wiring>().is_none() {
            return listener.wired();
        }

        let listener = Arc::downgrade(listener);
        self.wiring_listeners.0.lock().push(listener);
    }
}
