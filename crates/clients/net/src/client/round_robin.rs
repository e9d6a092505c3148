//! Distributes requests over all addresses of a host, like the `round_robin` policy of gRPC.

use std::net::IpAddr;
use std::time::Duration;

use http::Uri;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::client::connect::ConnectorState;

/// How long addresses are used before the host is resolved again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The longest time that a lookup may delay a request.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// Selects the address for each request.
#[derive(Default)]
pub(crate) struct RoundRobin(Mutex<State>);

#[derive(Default)]
struct State {
    host: String,
    addresses: Vec<IpAddr>,
    resolved_at: Option<Instant>,
    position: usize,
}

impl RoundRobin {
    /// Returns the address for the next request, or `None` if there is no choice. After a failed lookup the
    /// previous addresses are kept, so that open connections remain usable during a DNS outage.
    pub(crate) async fn next_address(&self, connector: &ConnectorState, uri: &Uri) -> Option<IpAddr> {
        let host = connector.direct_host(uri)?;
        if self.begin_refresh(&host)
            && let Ok(Ok(resolved)) = timeout(LOOKUP_TIMEOUT, connector.resolver.resolve(&host)).await
        {
            let mut state = self.0.lock();
            if state.host == host {
                state.addresses = resolved.to_vec();
            }
        }
        let mut state = self.0.lock();
        if state.host != host || state.addresses.len() < 2 {
            return None;
        }
        state.position = (state.position + 1) % state.addresses.len();
        state.addresses.get(state.position).copied()
    }

    /// Returns whether the caller must resolve the host.
    fn begin_refresh(&self, host: &str) -> bool {
        let mut state = self.0.lock();
        if state.host != host {
            *state = State { host: host.to_owned(), ..State::default() };
        }
        let is_due = state.resolved_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL);
        if is_due {
            state.resolved_at = Some(Instant::now());
        }
        is_due
    }
}
