//! Passes new arguments to a running component, and tracks whether the component has processed them.
//!
//! An update counts as processed when the component requests its next event. The component has accepted the
//! update unless it reported a failure with [`HealthCell::update_failed`](crate::HealthCell::update_failed).

use std::sync::Arc;

use tokio::sync::watch;

use crate::instance::ErasedArguments;

/// The state of the updates of one instance. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Updates(Arc<watch::Sender<State>>);

#[derive(Default)]
struct State {
    /// The newest arguments, until the component takes them.
    pending: Option<Arc<dyn ErasedArguments>>,
    /// The arguments that the component is applying.
    applying: Option<Arc<dyn ErasedArguments>>,
    /// The last arguments that the component accepted.
    accepted: Option<Arc<dyn ErasedArguments>>,
}

impl Updates {
    /// The state of an instance that was built with `arguments`.
    pub fn new(arguments: Arc<dyn ErasedArguments>) -> Self {
        Self(Arc::new(watch::Sender::new(State { accepted: Some(arguments), ..State::default() })))
    }

    /// Queues arguments in place of any that the component has not taken yet.
    pub fn send(&self, arguments: Arc<dyn ErasedArguments>) {
        self.0.send_modify(|state| state.pending = Some(arguments));
    }

    /// Waits for new arguments and takes them. Cancel-safe.
    pub async fn next(&self) -> Option<Arc<dyn ErasedArguments>> {
        self.wait_for(|state| state.pending.is_some()).await;
        self.0.send_modify(|state| state.applying = state.pending.take());
        self.0.borrow().applying.clone()
    }

    /// Completes the update that [`Updates::next`] returned.
    pub fn finish(&self, is_accepted: bool) {
        self.0.send_modify(|state| {
            let applied = state.applying.take();
            if is_accepted && let Some(arguments) = applied {
                state.accepted = Some(arguments);
            }
        });
    }

    /// Waits until the component has processed all updates. Cancel-safe.
    pub async fn processed(&self) {
        self.wait_for(|state| state.pending.is_none() && state.applying.is_none()).await;
    }

    /// The last arguments that the component accepted.
    pub fn accepted(&self) -> Option<Arc<dyn ErasedArguments>> {
        self.0.borrow().accepted.clone()
    }

    async fn wait_for(&self, condition: fn(&State) -> bool) {
        // The sender lives as long as `self`.
        let _ = self.0.subscribe().wait_for(condition).await;
    }
}
