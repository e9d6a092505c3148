//! Enforces read, write and idle timeouts on a connection. Alloy has three separate timeouts, whereas hyper
//! has one timer for reads and idleness and none for writes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// The request activity that a connection's timeouts depend on.
#[derive(Default)]
pub(super) struct Activity {
    started: AtomicU64,
    running: AtomicUsize,
    /// The reader to wake when a request ends. The idle timeout starts then, and nothing else would poll the
    /// socket.
    reader: AtomicWaker,
    is_request_overdue: AtomicBool,
}

impl Activity {
    /// Records that a request head has arrived. The request is active until the result is dropped.
    pub fn begin(self: &Arc<Self>) -> ActiveRequest {
        self.started.fetch_add(1, Relaxed);
        self.running.fetch_add(1, Relaxed);
        ActiveRequest(self.clone())
    }

    /// Returns whether the read timeout has expired. hyper reports no error if the client has sent nothing.
    pub fn is_request_overdue(&self) -> bool {
        self.is_request_overdue.load(Relaxed)
    }
}

/// A request in progress.
pub(super) struct ActiveRequest(Arc<Activity>);

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Relaxed);
        self.0.reader.wake();
    }
}

/// The timeouts of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeouts {
    /// The time from the first byte of a request to the end of its head. The body gets the same time again.
    pub read: Duration,
    /// The time for which a write may make no progress.
    pub write: Duration,
    /// The time without a request.
    pub idle: Duration,
}

/// A stream with read, write and idle timeouts.
pub(super) struct TimeoutStream<S> {
    stream: S,
    timeouts: Timeouts,
    activity: Arc<Activity>,
    /// The number of requests that had started when the read deadline was set.
    started: u64,
    /// Whether the read deadline is for an incoming request rather than for idleness.
    is_receiving: bool,
    read_deadline: Pin<Box<Sleep>>,
    write_deadline: Option<Pin<Box<Sleep>>>,
}

impl<S> TimeoutStream<S> {
    /// Wraps a new connection. The read timeout applies to its first request immediately.
    pub fn new(stream: S, timeouts: Timeouts, activity: Arc<Activity>) -> Self {
        let first_request_deadline = Box::pin(sleep(timeouts.read));
        Self {
            stream,
            timeouts,
            activity,
            started: 0,
            is_receiving: true,
            read_deadline: first_request_deadline,
            write_deadline: None,
        }
    }

    /// Switches to the idle deadline if a request has started since the deadline was set.
    fn update_deadline(&mut self) {
        let started = self.activity.started.load(Relaxed);
        if started != self.started {
            self.started = started;
            self.is_receiving = false;
            self.read_deadline.as_mut().reset(Instant::now() + self.timeouts.idle);
        }
    }
}

fn timed_out(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, message.to_owned())
}

impl<S: AsyncRead + Unpin> AsyncRead for TimeoutStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        this.update_deadline();
        match Pin::new(&mut this.stream).poll_read(cx, buf) {
            Poll::Ready(outcome) => {
                if !this.is_receiving && this.activity.running.load(Relaxed) == 0 {
                    this.is_receiving = true;
                    this.read_deadline.as_mut().reset(Instant::now() + this.timeouts.read);
                }
                Poll::Ready(outcome)
            }
            // While a request runs, its body has a deadline of its own.
            Poll::Pending if this.activity.running.load(Relaxed) > 0 => {
                this.activity.reader.register(cx.waker());
                this.started = this.started.wrapping_sub(1); // the idle timeout starts when the request ends
                Poll::Pending
            }
            Poll::Pending if this.read_deadline.as_mut().poll(cx).is_ready() => {
                this.activity.is_request_overdue.store(this.is_receiving, Relaxed);
                Poll::Ready(Err(timed_out(if this.is_receiving {
                    "timed out reading the request"
                } else {
                    "idle timeout exceeded"
                })))
            }
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<S: AsyncWrite + Unpin> TimeoutStream<S> {
    /// Applies the write timeout to a pending write.
    fn with_write_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        outcome: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.write_deadline = None;
            return outcome;
        }
        let write = self.timeouts.write;
        let deadline = self.write_deadline.get_or_insert_with(|| Box::pin(sleep(write)));
        match deadline.as_mut().poll(cx) {
            Poll::Ready(()) => Poll::Ready(Err(timed_out("timed out writing the response"))),
            Poll::Pending => Poll::Pending,
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimeoutStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.with_write_timeout(cx, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.with_write_timeout(cx, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_flush(cx);
        self.with_write_timeout(cx, outcome)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.with_write_timeout(cx, outcome)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    const TIMEOUTS: Timeouts = Timeouts {
        read: Duration::from_secs(30),
        write: Duration::from_secs(20),
        idle: Duration::from_secs(120),
    };

    fn pair() -> (TimeoutStream<DuplexStream>, DuplexStream, Arc<Activity>) {
        let (server, client) = duplex(4);
        let activity = Arc::new(Activity::default());
        (TimeoutStream::new(server, TIMEOUTS, activity.clone()), client, activity)
    }

    async fn read(server: &mut TimeoutStream<DuplexStream>) -> io::Result<usize> {
        server.read(&mut [0; 16]).await
    }

    /// Returns the number of seconds until a read times out.
    async fn seconds_until_timeout(server: &mut TimeoutStream<DuplexStream>) -> u64 {
        let started = Instant::now();
        let error = read(server).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        started.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connection_times_out() {
        let (mut server, _client, _) = pair();
        assert_eq!(seconds_until_timeout(&mut server).await, 30);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_request_head_does_not_extend_deadline() {
        let (mut server, mut client, _) = pair();
        let started = Instant::now();
        let slow_writer = async {
            for _ in 0..100 {
                sleep(Duration::from_secs(7)).await;
                if client.write_all(b"x").await.is_err() {
                    return;
                }
            }
        };
        let reading = async {
            loop {
                if let Err(error) = read(&mut server).await {
                    return error;
                }
            }
        };
        tokio::select! {
            () = slow_writer => panic!("the connection did not time out"),
            error = reading => assert_eq!(error.kind(), io::ErrorKind::TimedOut),
        }
        assert_eq!(started.elapsed().as_secs(), 30);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_timeout_starts_when_last_request_ends() {
        let (mut server, mut client, activity) = pair();
        client.write_all(b"get").await.unwrap();
        read(&mut server).await.unwrap();
        let running = activity.begin();
        // hyper keeps reading during a request to detect a disconnect.
        assert!(
            tokio::time::timeout(Duration::from_secs(1000), read(&mut server)).await.is_err(),
            "the stream must not time out while a request is in progress"
        );
        drop(running);
        assert_eq!(seconds_until_timeout(&mut server).await, 120);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_timeout_applies_after_immediate_response() {
        let (mut server, mut client, activity) = pair();
        client.write_all(b"get").await.unwrap();
        read(&mut server).await.unwrap();
        drop(activity.begin());
        assert_eq!(seconds_until_timeout(&mut server).await, 120);
    }

    #[tokio::test(start_paused = true)]
    async fn read_timeout_applies_to_next_request() {
        let (mut server, mut client, activity) = pair();
        drop(activity.begin());
        client.write_all(b"ge").await.unwrap();
        read(&mut server).await.unwrap();
        assert_eq!(seconds_until_timeout(&mut server).await, 30);
    }

    #[tokio::test(start_paused = true)]
    async fn unread_response_times_out() {
        let (mut server, mut client, _) = pair();
        server.write_all(b"four").await.unwrap();
        let started = Instant::now();
        assert_eq!(server.write_all(b"more").await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(started.elapsed().as_secs(), 20);
        client.read_exact(&mut [0; 4]).await.unwrap();
        server.write_all(b"then").await.unwrap();
    }
}
