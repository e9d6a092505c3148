//! The Cloudflare Logpull API, in which each item is a line.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use jiff::{SignedDuration, Timestamp};
use net::Environment;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::server::{MockResponse, MockServer, integer_parameter, success};
use super::{Availability, Peer, Reply};

/// The age of a new line. The source requests a range one minute after its end, so that of the line is due
/// soon and has not been requested yet.
const LINE_AGE: SignedDuration = SignedDuration::from_millis(59_900);

/// The lines of a zone. Times are in nanoseconds since the epoch.
#[derive(Default)]
struct Zone {
    lines: Vec<(i64, Vec<u8>)>,
    /// The start of the range of the latest request.
    last_start: Option<i64>,
}

pub(super) struct Logpull {
    server: MockServer,
    zone: Arc<Mutex<Zone>>,
}

impl Logpull {
    pub fn start(runtime: &Handle) -> io::Result<Self> {
        let zone = Arc::new(Mutex::new(Zone::default()));
        let served = zone.clone();

        let server = MockServer::start(runtime, move |request| served.lock().respond(request))?;
        Ok(Self { server, zone })
    }
}

impl Zone {
    fn respond(&mut self, request: &Request<Bytes>) -> MockResponse {
        let start = integer_parameter(request, "start").unwrap_or_default();
        let end = integer_parameter(request, "end").unwrap_or_default();
        self.last_start = Some(start);

        let lines = self.lines.iter().filter(|(time, _)| (start..end).contains(time));
        success(lines.map(|(_, line)| &line[..]).collect::<Vec<_>>().concat())
    }
}

impl Peer for Logpull {
    fn send(&mut self, items: &[&[u8]], _: &str) -> io::Result<Reply> {
        // The lock comes first, so that no request passes the time before the lines exist.
        let mut zone = self.zone.lock();
        let time = (Timestamp::now() - LINE_AGE).as_nanosecond() as i64;

        zone.lines.extend(items.iter().map(|line| (time, line.to_vec())));
        Ok(Reply::Final)
    }

    fn environment(&self) -> Environment {
        Environment::from_pairs([("ALLOY_CLOUDFLARE_API_URL", self.server.url().as_str())])
    }

    fn set_availability(&mut self, availability: Availability) -> io::Result<()> {
        self.server.set_availability(availability);
        Ok(())
    }

    fn slow_down(&mut self) -> io::Result<()> {
        self.server.slow_down();
        Ok(())
    }

    /// A request for a range confirms the earlier ones.
    fn is_caught_up(&self) -> bool {
        let zone = self.zone.lock();
        zone.last_start.is_some_and(|start| zone.lines.iter().all(|(time, _)| *time < start))
    }
}
