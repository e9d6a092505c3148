//! The sender of an admitted request, and its rights.

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use component::Requester;
use runtime::Controller;

use super::{ClientSocket, Denial, host};

/// The addresses of local clients. A service mesh forwards other pods' requests from 127.0.0.6.
const LOCAL_ADDRESSES: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
/// Headers that indicate a proxied request, whose client may be remote.
const FORWARDING_HEADERS: [&str; 5] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-real-ip"];

/// Where a request comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Location {
    /// A component of this collector.
    Component,
    /// A local client.
    Loopback,
    /// The address that the request was sent to. It is a program on this host, which may be a proxy.
    OwnAddress,
    /// Any other client, including a proxy and a web page with the host name of another site.
    #[default]
    Remote,
}

impl Location {
    pub(super) fn of(socket: ClientSocket, headers: &HeaderMap, host: &str) -> Self {
        if FORWARDING_HEADERS.iter().any(|name| headers.contains_key(*name)) {
            Self::Remote
        } else if LOCAL_ADDRESSES.contains(&socket.address.ip()) {
            if host::is_local(host) { Self::Loopback } else { Self::Remote }
        } else if socket.is_own_address {
            Self::OwnAddress
        } else {
            Self::Remote
        }
    }
}

/// An operation that not every admitted caller may perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right {
    /// Reloading the configuration.
    Reload,
    /// Setting the log level, where `debug` could fill a disk and `error` could hide an attacker's activity.
    SetLogLevel,
    /// Replaying dead letters.
    Replay,
    /// Tapping a component or fetching a target's response.
    ReadTelemetry,
}

/// The sender of a request. The default has no rights beyond admission.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caller {
    pub(super) location: Location,
    /// Whether root or the collector's own user has opened the connection.
    pub(super) is_owner: bool,
    /// Whether it has the cluster's key or a certificate of its CA.
    pub(super) is_member: bool,
    /// Whether another site has caused the request.
    pub(super) is_cross_origin: bool,
}

impl Caller {
    /// The collector's own user on this host.
    #[cfg(test)]
    pub(crate) const OWNER: Self =
        Self { location: Location::Loopback, is_owner: true, is_member: false, is_cross_origin: false };

    /// Checks that the caller has a right under the running configuration.
    pub(crate) fn require(self, right: Right, controller: &Controller) -> Result<(), Denial> {
        if self.has(right, controller.live_debugging()) { Ok(()) } else { Err(Denial::Lacks(right)) }
    }

    /// `live_debugging` is the setting of the `livedebugging` block, if there is one.
    pub(super) fn has(self, right: Right, live_debugging: Option<bool>) -> bool {
        let is_operator = self.location == Location::Loopback || self.is_member;

        match right {
            Right::ReadTelemetry => live_debugging.unwrap_or(self.is_local_owner()),
            _ if self.is_cross_origin => false,
            Right::Reload => true,
            // A listener on one address of the host is not reachable through loopback.
            Right::SetLogLevel => is_operator || self.location == Location::OwnAddress && self.is_owner,
            Right::Replay => is_operator || live_debugging == Some(true),
        }
    }

    /// Returns the caller as a component's HTTP handler sees it.
    pub(crate) fn requester(self) -> Requester {
        match self.location {
            Location::Component => Requester::Component,
            _ if self.is_local_owner() && !self.is_cross_origin => Requester::Owner,
            _ => Requester::Other,
        }
    }

    fn is_local_owner(self) -> bool {
        self.location == Location::Loopback && self.is_owner
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().copied().unwrap_or_default())
    }
}
