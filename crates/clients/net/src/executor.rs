//! The executor for hyper's HTTP/2 tasks.

/// Spawns tasks on tokio, and charges their work to the component that owns the connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Executor;

impl<F> hyper::rt::Executor<F> for Executor
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        attribution::spawn(future);
    }
}
