//! The responses to denied requests. Each states how to get access, and nothing about the collector's state.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};

use super::Right;

/// The configuration that enables live debugging for all clients.
pub(crate) const ENABLE_SNIPPET: &str = "livedebugging {\n\tenabled = true\n}";
/// The authentication challenge, as in Alloy.
const CHALLENGE: HeaderValue = HeaderValue::from_static("Basic realm=\"Restricted\"");

/// Why a request is denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Denial {
    /// The rules of the `http` block are not known.
    Unavailable,
    /// The connection does not meet the TLS requirements of the `http` block.
    Tls,
    /// The password of the `http` block is missing or wrong.
    Password,
    /// A loopback listener was addressed by an unknown name.
    Host,
    /// Only local clients may use the route without credentials.
    NotLocal,
    /// The caller lacks a right.
    Lacks(Right),
}

impl Denial {
    /// Returns the reason and the remedy.
    pub(crate) const fn message(self) -> &'static str {
        match self {
            Self::Unavailable => {
                "Service unavailable: the configuration is still loading, or its http block is invalid. See \
                 /-/ready."
            }
            // Commands distinguish this response from a failed reload by its empty body.
            Self::Tls => "",
            Self::Password => {
                "Valid credentials are required. Send the user name and password of the http block. Commands \
                 accept --server http://USER:PASSWORD@HOST:PORT, or --cluster.key-file."
            }
            Self::Host => {
                "This host name is not allowed. Use localhost, or add the name to --server.http.allowed-hosts."
            }
            Self::NotLocal => {
                "This route is open only to local clients. Connect through localhost, as kubectl exec and \
                 kubectl port-forward do, or run a command with the cluster's key in --cluster.key-file and a \
                 correct clock. To admit other clients, set a password in the http block, or set \
                 --server.http.access=open."
            }
            Self::Lacks(Right::Reload) => {
                "Cross-origin requests cannot reload the configuration. Use the collector's own UI, or run \
                 `collector reload`."
            }
            Self::Lacks(Right::SetLogLevel) => {
                "The log level can be set only from this machine. Connect through localhost, or use \
                 --cluster.key-file or a cluster client certificate."
            }
            Self::Lacks(Right::Replay) => {
                "A replay can be started only through localhost or with --cluster.key-file, unless live \
                 debugging is enabled, and never by another web site. Run `collector queue replay` on the \
                 collector's machine or in its pod."
            }
            Self::Lacks(Right::ReadTelemetry) => {
                "Live debugging is disabled for this client, because it exposes telemetry data. Without a \
                 livedebugging block, only root and the collector's own user can use it, through localhost on \
                 Linux. To enable it for all clients, add this to the configuration:"
            }
        }
    }
}

impl IntoResponse for Denial {
    fn into_response(self) -> Response {
        let text = format!("{}\n", self.message());

        match self {
            Self::Unavailable => {
                (StatusCode::SERVICE_UNAVAILABLE, [(header::REFRESH, "2")], text).into_response()
            }
            Self::Tls => StatusCode::BAD_REQUEST.into_response(),
            Self::Password => {
                (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, CHALLENGE)], text).into_response()
            }
            Self::Lacks(Right::ReadTelemetry) => {
                (StatusCode::FORBIDDEN, format!("{text}\n{ENABLE_SNIPPET}\n")).into_response()
            }
            Self::Host | Self::NotLocal | Self::Lacks(_) => (StatusCode::FORBIDDEN, text).into_response(),
        }
    }
}
