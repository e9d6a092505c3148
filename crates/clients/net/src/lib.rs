//! The HTTP client that all components use.
//!
//! It provides Alloy-compatible arguments, authentication, TLS, proxies, redirects, connection reuse and
//! size-limited body reading. Components decide what to request, how often, and how to interpret responses.
//! [`server`] contains the HTTP server for components that receive pushed data, and [`MutualTls`] provides
//! TLS for peers that are both client and server.
//!
//! Requests are cheap, so thousands of targets can share one [`Client`] with an idle connection each.

#[cfg(test)]
extern crate self as net;

mod auth;
mod classify;
mod client;
mod compression;
mod config;
mod cookies;
pub mod dns;
mod environment;
mod error;
mod executor;
mod file;
pub mod grpc;
mod lookup;
pub mod server;
mod socket_memory;
#[cfg(test)]
#[path = "../tests/it/support/mod.rs"]
#[allow(dead_code, reason = "unit tests use only some helpers")]
mod support;
mod tls;
pub mod unix;
mod url;
pub mod xml;

pub use auth::aws::credentials as aws_credentials;
pub use auth::aws::{endpoint as aws_endpoint, region as aws_region, sign_request as aws_signed};
pub use auth::azure::access_token as azure_access_token;
pub use auth::credentials::{secret_from_env, secret_from_file, trim_if_newline_terminated};
pub use auth::oauth2::JWT_BEARER;
pub use auth::{jwt, scram};
pub use classify::{classified, classify};
pub use client::api::{Api, ApiError, with_parameter};
pub use client::body::{BodyError, read_body, stream_body};
pub use client::connect::{is_host_allowed, restrict_to_loopback};
pub use client::connection::ResponseBody;
pub use client::dialer::{BoxedStream, Dialer, TlsInfo};
pub use client::echo::mask_request_secrets;
pub use client::fetch::{BufferedResponse, FetchError, retry_after};
pub use client::headers::sensitive;
pub use client::internal::{InternalAddress, InternalConnections, InternalHandler};
pub use client::lifetime::WRITER_CONNECTION_AGE;
pub use client::liveness::Liveness;
pub use client::poller::{UrlPoller, UrlPollerConfig};
pub use client::probe;
pub use client::window::ReadPace;
pub use client::{Client, ClientOptions, Http2Use, USER_AGENT};
pub use compression::{
    BodyEncoding, DecodeError, Decoder, DecompressError, Encoding, OUTPUT_BUFFER, OneShotInflater,
};
pub use config::{
    Authorization, AzureAdConfig, AzureCertificate, AzureCloud, AzureOAuth, AzureSdk, BasicAuth,
    CloudAuthConfig, ExtraClientOptions, GoogleIamConfig, GoogleTokenOptions, GrantOptions, HttpClientConfig,
    ManagedIdentity, OAuth2Config, ProxyConfig, RoleSession, SigV4Config, TlsConfig, TlsVersion,
    WorkloadIdentity,
};
pub use cookies::CookieJar;
pub use environment::Environment;
pub use error::{ConfigError, Error, Step};
pub use error_kind::{ClassifiedError, ErrorKind};
pub use lookup::lookup_host;
pub use socket_memory::reserve_large_read;
pub use tls::mutual::{MutualTls, MutualTlsFiles, NamedFile, Validity};
pub use tls::policy::TlsPolicy;
pub use tls::ring_provider;
pub use url::{HttpUrl, OptionalUrl, ProxyUrl, redacted_path};

#[doc(hidden)]
pub use client::fuzz_response_head;
