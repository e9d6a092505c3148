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

mod api;
mod ask;
mod aws;
mod azure;
mod body;
mod client;
mod cloud;
mod config;
mod connect;
mod connection;
mod credentials;
mod decode;
mod dial;
mod environment;
mod error;
mod file;
mod google;
mod headers;
mod heads;
mod http2;
pub mod jwt;
mod lease;
mod liveness;
mod mutual;
mod oauth2;
mod own;
mod page;
mod pool;
mod proxy;
mod redirect;
mod resolve;
pub mod scram;
pub mod server;
mod stream;
#[cfg(test)]
#[path = "../tests/it/support/mod.rs"]
#[allow(dead_code, reason = "unit tests use a part")]
mod support;
mod tls;
mod token;
mod url;
mod wire;
pub mod xml;

pub use api::{Api, Missing, with_parameter};
pub use ask::{Answer, NoAnswer};
pub use aws::{endpoint as aws_endpoint, region as aws_region, signed as aws_signed};
pub use body::{BodyError, read_body};
pub use client::{Client, ClientOptions, Http2Use, USER_AGENT};
pub use config::{
    Assertion, Authorization, AzureAdConfig, AzureCloud, AzureOAuth, AzureSdk, BasicAuth, CloudAuthConfig,
    Further, GoogleIamConfig, Grant, HttpClientConfig, ManagedIdentity, OAuth2Config, ProxyConfig,
    RoleSession, SigV4Config, TlsConfig, TlsVersion, WorkloadIdentity,
};
pub use connect::stay_here;
pub use connection::AnswerBody;
pub use credentials::{secret_in, secret_of, without_line_end};
pub use decode::{BodyEncoding, DecodeError, Decoder, Encoding, OUTPUT_BUFFER, UnpackError};
pub use environment::Environment;
pub use error::{ConfigError, Error, Step};
pub use headers::sensitive;
pub use liveness::Liveness;
pub use mutual::{MutualTls, MutualTlsFiles, NamedFile, Validity};
pub use oauth2::JWT_BEARER;
pub use own::{InternalAddress, OwnAnswers, OwnConnections};
pub use page::{Page, PageConfig};
pub use url::{HttpUrl, OptionalUrl, ProxyUrl};
pub use wire::{Dialer, Secured, Wire};
