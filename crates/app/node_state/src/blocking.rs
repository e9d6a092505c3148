//! Moves slow work off the asynchronous workers.
//!
//! Tokio compiles its task and its executor once for each type of future, so they get only trait objects.

use std::pin::Pin;

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Runs `work` on a blocking thread of the data runtime, so that a response of 100 MB delays neither the
/// control runtime nor scrapes. Returns `None` if it panicked.
pub async fn run_on_data_runtime<T: Send + 'static>(
    data: &Handle,
    work: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let (sender, result) = oneshot::channel();
    spawn(data, Box::pin(async move { drop(sender.send(work.await)) }));
    result.await.ok()
}

fn spawn(runtime: &Handle, mut work: BoxFuture<'static, ()>) {
    let handle = runtime.clone();
    runtime.spawn_blocking(move || block_on(&handle, work.as_mut()));
}

/// Runs `work` on this thread, which must not be an asynchronous worker.
pub(crate) fn block_on(runtime: &Handle, work: Pin<&mut dyn Future<Output = ()>>) {
    runtime.block_on(work);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_yields_no_result() {
        let divide = |divisor: u32| async move { 6 / divisor };

        assert_eq!(run_on_data_runtime(&Handle::current(), divide(2)).await, Some(3));
        assert_eq!(run_on_data_runtime(&Handle::current(), divide(0)).await, None);
    }
}
