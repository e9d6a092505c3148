//! Tasks that keep the account of the code that started them.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::JoinHandle;

use crate::CostOwner;

pin_project_lite::pin_project! {
    /// A future whose work is charged to an account.
    #[must_use = "futures do nothing unless they are polled"]
    pub struct Attributed<F> {
        account: CostOwner,
        #[pin]
        future: F,
    }
}

impl<F> Attributed<F> {
    pub(crate) fn new(account: CostOwner, future: F) -> Self {
        Self { account, future }
    }
}

impl<F: Future> Future for Attributed<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let (account, future) = (*this.account, this.future);
        account.scope(|| future.poll(context))
    }
}

/// Attaches the current account to a future, for use with a `JoinSet` or a runtime handle.
pub fn inherit<F: Future>(future: F) -> Attributed<F> {
    CostOwner::current().attach(future)
}

/// Like `tokio::spawn`, but the task keeps the current account.
///
/// The future is boxed, so that tokio's task code is compiled once per output type instead of once per
/// caller. Use [`inherit`] for a task that is spawned per scrape.
#[track_caller]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    spawn_boxed(Box::pin(future))
}

#[track_caller]
fn spawn_boxed<T: Send + 'static>(future: Pin<Box<dyn Future<Output = T> + Send>>) -> JoinHandle<T> {
    tokio::spawn(inherit(future))
}

/// Like `tokio::task::spawn_blocking`, but the work keeps the current account. It is boxed as in [`spawn`].
#[track_caller]
pub fn spawn_blocking<F, T>(work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    spawn_blocking_boxed(Box::new(work))
}

#[track_caller]
fn spawn_blocking_boxed<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
    let account = CostOwner::current();
    tokio::task::spawn_blocking(move || account.scope(work))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tasks_inherit_the_account_and_release_it_between_polls() {
        let account = CostOwner::named("parent");
        let parent = tokio::spawn(account.attach(async {
            let unrelated = tokio::spawn(async { CostOwner::current() }).await.unwrap();
            let child = spawn(async { spawn_blocking(CostOwner::current).await.unwrap() });
            (unrelated, child.await.unwrap())
        }));
        assert_eq!(parent.await.unwrap(), (CostOwner::UNATTRIBUTED, account));
    }
}
