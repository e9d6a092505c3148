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
mod client;
mod compression;
mod config;
mod environment;
mod error;
mod file;
pub mod grpc;
pub mod server;
#[cfg(test)]
#[path = "../tests/it/support/mod.rs"]
#[allow(dead_code, reason = "unit tests use only some helpers")]
mod support;
mod tls;
mod url;
pub mod xml;

pub use auth::aws::{endpoint as aws_endpoint, region as aws_region, signed as aws_signed};
pub use auth::credentials::{secret_in, secret_of, without_line_end};
pub use auth::oauth2::JWT_BEARER;
pub use auth::{jwt, scram};
pub use client::api::{Api, Missing, with_parameter};
pub use client::ask::{Answer, NoAnswer};
pub use client::body::{BodyError, read_body};
pub use client::connect::stay_here;
pub use client::connection::AnswerBody;
pub use client::headers::sensitive;
pub use client::liveness::Liveness;
pub use client::own::{InternalAddress, OwnAnswers, OwnConnections};
pub use client::page::{Page, PageConfig};
pub use client::wire::{Dialer, Secured, Wire};
pub use client::{Client, ClientOptions, Http2Use, USER_AGENT};
pub use compression::{BodyEncoding, DecodeError, Decoder, Encoding, OUTPUT_BUFFER, UnpackError};
pub use config::{
    Assertion, Authorization, AzureAdConfig, AzureCloud, AzureOAuth, AzureSdk, BasicAuth, CloudAuthConfig,
    Further, GoogleIamConfig, Grant, HttpClientConfig, ManagedIdentity, OAuth2Config, ProxyConfig,
    RoleSession, SigV4Config, TlsConfig, TlsVersion, WorkloadIdentity,
};
pub use environment::Environment;
pub use error::{ConfigError, Error, Step};
pub use tls::mutual::{MutualTls, MutualTlsFiles, NamedFile, Validity};
pub use url::{HttpUrl, OptionalUrl, ProxyUrl};
