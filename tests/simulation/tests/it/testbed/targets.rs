//! Scrape targets without sockets.

use std::time::Duration;

use bytes::Bytes;
use component::Target;
use http::{Request, Response, header};
use http_body_util::Full;
use loadtest::targets::{PROBE_SEQ, Scrape, Targets};
use rig::chaos::Fault;
use rig::history::changing_line;
use scrape::fetch::{ResponseFuture, Transport};
use tokio::time::sleep;

use super::surroundings::Uplink;
use super::traffic;
use crate::virtual_time::now_ms;

/// The usual response time.
const LATENCY: Duration = Duration::from_millis(30);

/// Returns a target as discovery lists it.
pub fn discovered(number: usize) -> Target {
    let instance = Targets::instance(number);
    let address = format!("{instance}:9100");

    Target([("__address__", address.as_str()), ("instance", instance.as_str())].into_iter().collect())
}

/// Returns the number of the target with this host name, loopback address or `instance` label.
pub fn number(instance: &str) -> usize {
    instance.trim_start_matches("target-").trim_start_matches("127.0.0.").parse().unwrap()
}

impl Transport for Uplink {
    fn send(&self, request: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        let target = number(request.uri().host().unwrap());

        Box::pin(async move {
            self.connect().await;
            let seq = self.record_scrape(target);
            sleep(self.latency(target)).await;

            if self.surroundings.options.traffic {
                return Ok(traffic::respond(target, seq).map(|body| Bytes::from(body).into()));
            }

            let body =
                format!("# TYPE {PROBE_SEQ} counter\n{PROBE_SEQ} {seq}\n{}", changing_line(target, seq));

            let response = Response::builder().header(header::CONTENT_TYPE, "text/plain; version=0.0.4");
            Ok(response.body(Bytes::from(body).into()).unwrap())
        })
    }
}

impl Uplink {
    /// Returns the sequence number of the scrape.
    fn record_scrape(&self, target: usize) -> u64 {
        let mut scrapes = self.surroundings.scrapes.lock();
        let served = scrapes.entry(target).or_default();

        let seq = served.len() as u64 + 1;
        served.push(Scrape { seq, at_ms: now_ms(), client: self.node.to_string() });
        seq
    }

    /// Every third target stays fast, so that fast and slow targets move together.
    fn latency(&self, target: usize) -> Duration {
        let slow = self.surroundings.faults.lock().iter().find_map(|fault| match fault {
            Fault::SlowTargets(latency) if !target.is_multiple_of(3) => Some(*latency),
            _ => None,
        });
        slow.unwrap_or(LATENCY)
    }
}
