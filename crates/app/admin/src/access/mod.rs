//! Decides who a caller is and what it may do (`docs/development/design/security.md#callers-and-rights`).
//!
//! The listener admits each request through [`Policy`]. A route that needs more than admission requires a
//! [`Right`] of the resulting [`Caller`].

mod caller;
mod denial;
mod host;
mod revocation;
mod signature;
mod socket;
#[cfg(test)]
mod tests;

use std::str::FromStr;

use axum::http::Request;
use cluster::{Channel, Cluster};
use net::InternalConnections;
use prometheus_components::expose;
use runtime::Controller;

pub(crate) use caller::{Caller, Right};
pub(crate) use denial::{Denial, ENABLE_SNIPPET};
pub use host::AllowedHosts;
pub(crate) use host::request_host;
pub use signature::sign_request;
pub(crate) use socket::ClientSocket;

use crate::listener::gate::{Gate, HEALTH_PATHS, Password, PasswordHash};
use caller::Location;
use signature::Signature;

/// Which clients may use the UI and API without credentials (`--server.http.access`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AccessMode {
    /// All clients.
    #[default]
    Open,
    /// Only local clients. Others reach the public routes.
    Local,
}

impl FromStr for AccessMode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "open" => Ok(Self::Open),
            "local" => Ok(Self::Local),
            _ => Err("use open or local"),
        }
    }
}

/// The listener's access control.
#[derive(Clone, Default)]
pub struct AccessControl {
    /// The rules of the `http` block.
    pub gate: Gate,
    /// Connections from the collector's own components, which are always allowed.
    pub internal_connections: InternalConnections,
    /// Which clients need credentials.
    pub mode: AccessMode,
    /// The host names that requests may use.
    pub hosts: AllowedHosts,
}

/// What the listener knows about the connection of a request.
#[derive(Clone, Copy)]
pub(crate) struct Connection {
    pub socket: ClientSocket,
    pub channel: Channel,
    /// Whether it meets the TLS requirements of the `http` block.
    pub meets_tls_policy: bool,
}

/// The properties of a request that decide its admission. They outlive it, so that a stream can be checked
/// again.
pub(crate) struct Evidence {
    connection: Connection,
    path: String,
    location: Location,
    is_host_allowed: bool,
    is_cross_origin: bool,
    password: Option<PasswordHash>,
    signature: Option<Signature>,
}

/// Admits requests, according to the current configuration and credentials.
pub(crate) struct Policy {
    pub access: AccessControl,
    pub controller: Controller,
    pub cluster: Option<Cluster>,
}

impl Policy {
    /// Reads the evidence of a request.
    pub(crate) fn inspect<B>(&self, request: &Request<B>, connection: Connection) -> Evidence {
        let host = request_host(request.headers(), request.uri());
        let location = if self.access.internal_connections.contains(connection.socket.address) {
            Location::Component
        } else {
            Location::of(connection.socket, request.headers(), host)
        };

        Evidence {
            connection,
            path: request.uri().path().to_owned(),
            location,
            // With TLS, a browser rejects the certificate for the name of another site.
            is_host_allowed: !matches!(connection.channel, Channel::Plain) || self.access.hosts.allows(host),
            is_cross_origin: host::is_cross_origin(request.headers(), host),
            password: PasswordHash::of_request(request.headers()),
            signature: Signature::of_request(request, jiff::Timestamp::now()),
        }
    }

    /// Returns the caller if its request may reach the routes.
    pub(crate) fn admit(&self, evidence: &Evidence) -> Result<Caller, Denial> {
        let Evidence { connection, path, location, .. } = evidence;
        let caller = Caller {
            location: *location,
            is_owner: connection.socket.is_owner,
            is_member: self.is_member(evidence),
            is_cross_origin: evidence.is_cross_origin,
        };
        if *location == Location::Component {
            return Ok(caller);
        }

        let password = self.access.gate.check(path, connection.meets_tls_policy, evidence.password)?;
        let is_open = || {
            self.access.mode == AccessMode::Open || *location == Location::Loopback || self.is_public(path)
        };

        match password {
            Password::Accepted => Ok(caller),
            _ if caller.is_member => Ok(caller),
            Password::Required => Err(Denial::Password),
            _ if evidence.is_host_allowed && is_open() => Ok(caller),
            Password::Exempt => Err(Denial::Password),
            Password::Unset if evidence.is_host_allowed => Err(Denial::NotLocal),
            Password::Unset => Err(Denial::Host),
        }
    }

    /// Whether the request proves the cluster's key or a certificate of its CA.
    fn is_member(&self, evidence: &Evidence) -> bool {
        let is_signed = |signature: &Signature| {
            self.cluster.as_ref().and_then(Cluster::key).is_some_and(|key| signature.is_made_with(&key))
        };

        matches!(evidence.connection.channel, Channel::Verified)
            || evidence.signature.as_ref().is_some_and(is_signed)
    }

    /// Whether a path serves probes, scrapers and autoscalers, which run on other hosts.
    fn is_public(&self, path: &str) -> bool {
        let below_prefix = path.strip_prefix(self.access.gate.base());
        let is_expose = |id: &str| {
            let id = percent_encoding::percent_decode_str(id).decode_utf8_lossy();
            self.controller.arguments(&id).is_some_and(|block| block.as_any_ref().is::<expose::Arguments>())
        };

        HEALTH_PATHS.contains(&path)
            || path == "/metrics"
            || matches!(below_prefix, Some("/metrics" | "/api/v1/cluster/scale"))
            || component::exporter::component_of_path(path).is_some_and(is_expose)
    }
}
