//! Connects the blocking protocol client of gix to the asynchronous HTTP and SSH clients.
//!
//! gix runs on a blocking thread and sends its request over a channel to the calling task, which performs
//! the I/O. Dropping that task's future therefore closes the connection and unblocks the thread.

use std::any::Any;
use std::cell::RefCell;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek as _, Write};
use std::rc::Rc;

use bytes::Bytes;
use component::ClassifiedError;
use gix_transport::Protocol;
use gix_transport::client::blocking_io::http as gix_http;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use super::describe;
use super::http::Http;
use super::scratch::{Scratch, ScratchFile};
use super::ssh::Ssh;

/// The maximum size of the reference list, enough for several hundred thousand references.
const MAX_REFERENCES: usize = 32 << 20;
/// The maximum size of a pack. Configuration repositories typically have a few megabytes.
const MAX_PACK: usize = 256 << 20;
/// The flush packet. It ends a list; sent alone, it means that the client wants nothing.
const FLUSH: &str = "0000";

/// The server of a remote repository.
pub(super) enum Server {
    Http(Http),
    Ssh(Ssh),
}

/// The transport that gix uses for both HTTP and SSH. Each request is independent of the previous one.
pub(super) type Transport = gix_http::Transport<Bridge>;

/// A request to `git-upload-pack` and the channel for its response.
type Call = (String, oneshot::Sender<BufReader<ScratchFile>>);

impl Server {
    /// Fetches the reference advertisement.
    pub async fn advertisement(&mut self) -> Result<Bytes, ClassifiedError> {
        match self {
            Self::Http(http) => http.references(MAX_REFERENCES).await,
            Self::Ssh(ssh) => {
                let mut output = Vec::new();
                ssh.upload_pack(FLUSH, MAX_REFERENCES, &mut output).await?;
                Ok(output.into())
            }
        }
    }

    /// Runs `job` on a blocking thread and sends its requests to the server. The transport's handshake reads
    /// `advertisement`, so resolving and fetching a revision use the same references.
    pub async fn run<T: Send + 'static>(
        &self,
        advertisement: Bytes,
        scratch: Scratch,
        job: impl FnOnce(Transport) -> Result<T, ClassifiedError> + Send + 'static,
    ) -> Result<T, ClassifiedError> {
        let (calls, mut receiver) = mpsc::channel::<Call>(1);
        let task = spawn(Bridge { advertisement, calls }, job);

        while let Some((request, reply)) = receiver.recv().await {
            let response = self.download(request, &scratch).await?;
            // If the job has ended, its result has the reason.
            let _ = reply.send(response);
        }
        task.await.map_err(net::classified)?
    }

    /// Sends a request to `git-upload-pack`. The response goes to a file, because it may not fit into memory.
    async fn download(
        &self,
        request: String,
        scratch: &Scratch,
    ) -> Result<BufReader<ScratchFile>, ClassifiedError> {
        let mut file =
            scratch.file().map_err(|error| net::classified(error).context("failed to store the response"))?;
        match self {
            Self::Http(http) => http.upload_pack(request, MAX_PACK, &mut file).await?,
            Self::Ssh(ssh) => ssh.upload_pack(&request, MAX_PACK, &mut file).await?,
        }

        file.rewind().map_err(describe)?;
        let mut response = BufReader::new(file);
        if matches!(self, Self::Ssh(_)) {
            skip_advertisement(&mut response).ok_or("the reference list is truncated")?;
        }
        Ok(response)
    }
}

/// Like [`Server::run`], for a job that only reads the advertisement.
pub(super) async fn run_offline<T: Send + 'static>(
    advertisement: Bytes,
    job: impl FnOnce(Transport) -> Result<T, ClassifiedError> + Send + 'static,
) -> Result<T, ClassifiedError> {
    let (calls, _) = mpsc::channel(1);
    spawn(Bridge { advertisement, calls }, job).await.map_err(net::classified)?
}

fn spawn<T: Send + 'static>(
    bridge: Bridge,
    job: impl FnOnce(Transport) -> Result<T, ClassifiedError> + Send + 'static,
) -> JoinHandle<Result<T, ClassifiedError>> {
    attribution::spawn_blocking(move || {
        // The bridge ignores this URL. gix never receives the real one or its credentials.
        let url = gix::url::parse("http://repository.invalid/git").map_err(describe)?;
        job(Transport::new_http(bridge, url, Protocol::V1, false))
    })
}

/// Reads the advertisement that starts every SSH session, including its flush packet.
fn skip_advertisement(output: &mut impl Read) -> Option<()> {
    loop {
        let mut prefix = [0; FLUSH.len()];
        output.read_exact(&mut prefix).ok()?;

        let length = u64::from_str_radix(std::str::from_utf8(&prefix).ok()?, 16).ok()?;
        if length == 0 {
            return Some(());
        }

        let remaining = length.checked_sub(prefix.len() as u64)?;
        io::copy(&mut output.by_ref().take(remaining), &mut io::sink()).ok()?;
    }
}

/// The HTTP backend of gix. It reports the content types that gix requires, because SSH has none and some
/// HTTP servers omit them.
pub(super) struct Bridge {
    advertisement: Bytes,
    calls: mpsc::Sender<Call>,
}

impl gix_http::Http for Bridge {
    type Headers = &'static [u8];
    type ResponseBody = ResponseBody;
    type PostBody = RequestBody;

    fn get(
        &mut self,
        _url: &str,
        _base_url: &str,
        _headers: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> gix::Result<gix_http::GetResponse<Self::Headers, Self::ResponseBody>> {
        Ok(gix_http::GetResponse {
            headers: "Content-Type: application/x-git-upload-pack-advertisement\n".as_bytes(),
            body: ResponseBody { pending: None, data: Box::new(Cursor::new(self.advertisement.clone())) },
        })
    }

    fn post(
        &mut self,
        _url: &str,
        _base_url: &str,
        _headers: impl IntoIterator<Item = impl AsRef<str>>,
        _body: gix_http::PostBodyDataKind,
    ) -> gix::Result<gix_http::PostResponse<Self::Headers, Self::ResponseBody, Self::PostBody>> {
        let request = RequestBody::default();
        Ok(gix_http::PostResponse {
            post_body: request.clone(),
            headers: "Content-Type: application/x-git-upload-pack-result\n".as_bytes(),
            body: ResponseBody { pending: Some((request, self.calls.clone())), data: Box::new(io::empty()) },
        })
    }

    fn configure(&mut self, _config: &dyn Any) -> gix::Result<()> {
        Ok(())
    }
}

/// A buffered request body.
#[derive(Clone, Default)]
pub(super) struct RequestBody(Rc<RefCell<Vec<u8>>>);

impl Write for RequestBody {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().extend_from_slice(data);
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A response body. The first read sends the request, which is complete by then.
pub(super) struct ResponseBody {
    pending: Option<(RequestBody, mpsc::Sender<Call>)>,
    data: Box<dyn BufRead>,
}

impl ResponseBody {
    fn receive(&mut self) -> io::Result<()> {
        let Some((request, calls)) = self.pending.take() else { return Ok(()) };
        let request = String::from_utf8(request.0.take()).map_err(io::Error::other)?;
        let (reply, response) = oneshot::channel();
        calls.blocking_send((request, reply)).map_err(|_| io::Error::other("the fetch was canceled"))?;
        self.data = Box::new(response.blocking_recv().map_err(io::Error::other)?);
        Ok(())
    }
}

impl Read for ResponseBody {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.receive()?;
        self.data.read(buffer)
    }
}

impl BufRead for ResponseBody {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.receive()?;
        self.data.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.data.consume(amount);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertisement_ends_at_first_flush_packet() {
        let mut output = &b"0008000000000008NAK\n"[..];
        assert_eq!(skip_advertisement(&mut output), Some(()));
        assert_eq!(output, b"0008NAK\n");

        assert_eq!(skip_advertisement(&mut &b"00ffshort"[..]), None);
    }
}
