//! Sends a body while it is written, for responses that grow with the number of targets.

use std::io::{self, BufWriter, Write};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};

const CHUNK_BYTES: usize = 64 << 10;
/// The number of unsent chunks. A response of up to 1 MiB thus never waits for its client.
const MAX_CHUNKS: usize = 16;
/// A response is aborted if its client reads nothing for this long.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Limits the blocking threads that slow clients can occupy. Further requests wait.
static WRITERS: Semaphore = Semaphore::const_new(8);

/// Responds with a [`body`] of JSON.
pub(crate) async fn json(
    runtime: &Handle,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], body(runtime, write).await).into_response()
}

/// Returns the output of `write`, which runs on a blocking thread of `runtime`. An error aborts the response.
pub(crate) async fn body(
    runtime: &Handle,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> Body {
    let permit = WRITERS.acquire().await;
    let (sender, mut receiver) = mpsc::channel(MAX_CHUNKS);
    let mut writer = BufWriter::with_capacity(CHUNK_BYTES, ChunkSender { runtime: runtime.clone(), sender });

    let task = runtime.spawn_blocking(move || {
        let result = write(&mut writer).and_then(|()| writer.flush());

        // Dropping the writer itself would wait for the client once more.
        drop((writer.into_parts(), permit));
        result
    });

    let chunks = stream::poll_fn(move |context| receiver.poll_recv(context)).map(io::Result::Ok);
    let end = stream::once(async move { task.await.map_err(io::Error::other)?.map(|()| Bytes::new()) });
    Body::from_stream(chunks.chain(end))
}

/// Writes the element at `index` of a JSON array.
pub(crate) fn write_element(
    out: &mut dyn Write,
    index: usize,
    element: &serde_json::Value,
) -> io::Result<()> {
    if index > 0 {
        out.write_all(b",")?;
    }
    out.write_all(&serde_json::to_vec(element)?)
}

struct ChunkSender {
    runtime: Handle,
    sender: mpsc::Sender<Bytes>,
}

impl Write for ChunkSender {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let sending = self.sender.send_timeout(Bytes::copy_from_slice(data), SEND_TIMEOUT);
        self.runtime.block_on(sending).map_err(io::Error::other)?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn writer_stays_close_to_its_client_and_ends_with_it() {
        let (report, written) = tokio::sync::oneshot::channel();
        let runtime = Handle::current();
        let response = json(&runtime, move |out| {
            let chunk = vec![0; CHUNK_BYTES];
            report.send((0..1000).take_while(|_| out.write_all(&chunk).is_ok()).count()).unwrap();
            Ok(())
        });

        response.await.into_body().into_data_stream().next().await.unwrap().unwrap();

        assert!(written.await.unwrap() <= MAX_CHUNKS + 2);
    }

    #[tokio::test]
    async fn error_aborts_the_response() {
        let response = json(&Handle::current(), |_| Err(io::Error::other("failed"))).await;

        assert!(axum::body::to_bytes(response.into_body(), usize::MAX).await.is_err());
    }
}
