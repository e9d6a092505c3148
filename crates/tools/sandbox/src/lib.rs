//! Rewrites a configuration so that a test of it affects no other system.
//!
//! [`modules::Walker`] visits every block, including those of imported modules, and returns one text without
//! external imports. `collector compare` uses it to redirect writers, and [`LoadTestSandbox`] to also replace
//! the inputs, after it has resolved the imports of each module instance. The result is ordinary text, so
//! Alloy and the previous release can run it.

mod arguments;
pub mod edit;
mod fetch;
mod inline;
mod load_test;
pub mod modules;
mod selection;

pub use load_test::LoadTestSandbox;

/// The authentication, TLS and proxy settings of a remote write or Loki endpoint, by prefix.
const CONNECTION_SETTINGS: [&str; 10] = [
    "authorization",
    "azuread",
    "basic_auth",
    "bearer_token",
    "google_iam",
    "no_proxy",
    "oauth2",
    "proxy_",
    "sigv4",
    "tls_config",
];

/// Returns whether an argument or a block of an HTTP client has credentials or names a proxy.
#[must_use]
pub fn is_connection_setting(name: &str) -> bool {
    CONNECTION_SETTINGS.iter().any(|prefix| name.starts_with(prefix))
}
