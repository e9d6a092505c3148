//! Client and request errors. Messages name the failed step and the URL, but never include userinfo, the
//! query or header values, which may be secret.

use std::error::Error as StdError;
use std::fmt;

use error_kind::{ClassifiedError, ErrorKind};
use http::Uri;

/// A client can't be built from its arguments.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{argument}: {cause}")]
pub struct ConfigError {
    /// The argument's name in the configuration, such as `tls_config.ca_file`.
    pub argument: &'static str,
    /// The cause of the error.
    pub cause: String,
    /// The kind of the cause.
    pub kind: ErrorKind,
}

impl ConfigError {
    pub(crate) fn new(argument: &'static str, cause: impl fmt::Display) -> Self {
        Self { argument, cause: cause.to_string(), kind: ErrorKind::Other }
    }

    /// Creates the error for an argument whose file cannot be read.
    pub(crate) fn unreadable(argument: &'static str, error: ClassifiedError) -> Self {
        Self { argument, cause: error.message, kind: error.kind }
    }
}

/// The step at which a request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// The request itself can't be sent.
    Request,
    /// Reading a file with a secret, or fetching a token.
    Credentials,
    /// Looking up the host.
    Dns,
    /// Opening the connection.
    Connect,
    /// Selecting a proxy or opening a tunnel through it.
    Proxy,
    /// Reading certificates, or the handshake.
    Tls,
    /// Sending the request or waiting for the response head on an open connection.
    Exchange,
    /// Following redirects.
    Redirect,
    /// The client's timeout expired.
    Timeout,
}

impl Step {
    /// Returns the step's name for messages and metric labels.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Credentials => "credentials",
            Self::Dns => "dns",
            Self::Connect => "connect",
            Self::Proxy => "proxy",
            Self::Tls => "tls",
            Self::Exchange => "exchange",
            Self::Redirect => "redirect",
            Self::Timeout => "timeout",
        }
    }
}

/// A request failed: `http://10.0.0.1:9100/metrics: connect: Connection refused (os error 111)`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{url}: {}: {cause}", .step.as_str())]
pub struct Error {
    /// The step that failed.
    pub step: Step,
    /// The URL without userinfo and query.
    pub url: Box<str>,
    /// The cause of the error.
    pub cause: Box<str>,
    /// The kind of the cause.
    pub kind: ErrorKind,
}

impl From<Error> for ClassifiedError {
    fn from(error: Error) -> Self {
        error.kind.error(error.to_string())
    }
}

/// A failed step. The caller that knows the URL adds it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}: {cause}", .step.as_str())]
pub(crate) struct StepError {
    pub(crate) step: Step,
    pub(crate) cause: String,
    pub(crate) kind: ErrorKind,
}

impl StepError {
    pub(crate) fn new(step: Step, cause: impl fmt::Display) -> Self {
        Self { step, cause: cause.to_string(), kind: ErrorKind::Other }
    }

    /// Like [`StepError::new`], for a cause that has a kind.
    pub(crate) fn classified(step: Step, cause: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = cause.into();
        Self { step, cause: message, kind }
    }

    /// Describes and classifies an error with all of its sources.
    pub(crate) fn from_chain(step: Step, error: &(dyn StdError + 'static)) -> Self {
        Self { step, cause: format_chain(error), kind: crate::classify(error) }
    }

    /// Creates the error for TLS settings whose files are unusable.
    pub(crate) fn from_tls_config(error: ConfigError) -> Self {
        Self::new(Step::Tls, &error).with_kind(error.kind)
    }

    /// Returns the cause without the step, for a caller that has no URL to report.
    pub(crate) fn into_cause(self) -> ClassifiedError {
        self.kind.error(self.cause)
    }

    pub(crate) fn with_kind(self, kind: ErrorKind) -> Self {
        Self { kind, ..self }
    }

    pub(crate) fn with_uri(self, uri: &Uri) -> Error {
        self.with_address(redacted_url(uri))
    }

    /// Converts to an error for a server that has an address instead of a URL.
    pub(crate) fn with_address(self, address: impl fmt::Display) -> Error {
        Error { step: self.step, url: address.to_string().into(), cause: self.cause.into(), kind: self.kind }
    }
}

/// Formats an error and its sources, omitting repeated messages.
pub(crate) fn format_chain(error: &dyn StdError) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let cause_text = cause.to_string();
        if !text.ends_with(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        next = cause.source();
    }
    text
}

/// Formats a URL without userinfo and query, which may be secret.
pub(crate) fn redacted_url(uri: &Uri) -> String {
    let scheme = uri.scheme_str().unwrap_or("http");
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    let query = if uri.query().is_some() { "?…" } else { "" };
    format!("{scheme}://{host}{}{query}", uri.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacted_url_omits_userinfo_and_query() {
        let uri: Uri = "https://me:hunter2@h:1/p?token=hunter2".parse().unwrap();
        assert_eq!(redacted_url(&uri), "https://h:1/p?…");
        let error = StepError::new(Step::Connect, "refused").with_uri(&uri);
        assert_eq!(error.to_string(), "https://h:1/p?…: connect: refused");
        assert!(!format!("{error:?}").contains("hunter2"));
    }
}
