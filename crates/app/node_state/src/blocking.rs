//! Moves slow work off the asynchronous workers.

/// Runs `work` on a blocking thread of the data runtime, so that a response of 100 MB delays neither the
/// control runtime nor scrapes. Returns `None` if it panicked.
pub async fn run_on_data_runtime<T: Send + 'static>(
    data: &tokio::runtime::Handle,
    work: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let handle = data.clone();
    data.spawn_blocking(move || handle.block_on(work)).await.ok()
}
