//! The kinds of run-time errors.
//!
//! The code that has the typed error determines its [`ErrorKind`]. A [`ClassifiedError`] carries that kind
//! with the message to a component's health, where the kind selects the advice for the user.

mod mistake;

use std::error::Error;
use std::fmt::{self, Display};
use std::io;

pub use mistake::Mistake;

/// The cause of a run-time error, as far as it determines the remedy.
///
/// When errors are combined, the kind that is declared first wins: a later step cannot succeed until the
/// connection does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorKind {
    /// No process listens on the address.
    ConnectionRefused,
    /// There is no route to the host.
    HostUnreachable,
    /// The host name does not resolve.
    Dns,
    /// The server rejected the client's certificate, or requires one.
    ClientCertificate,
    /// The server closed or reset the connection without a response.
    ConnectionClosed,
    /// The server responded in another protocol or HTTP version.
    WrongProtocol,
    /// The server responded to a TLS handshake in plain text.
    NotTls,
    /// A certificate is unusable or failed verification.
    Certificate,
    /// The response did not arrive in time.
    Timeout,
    /// HTTP status 401.
    Unauthorized,
    /// HTTP status 403.
    Forbidden,
    /// Prometheus runs without its remote write receiver.
    RemoteWriteDisabled,
    /// HTTP status 404.
    PathNotFound,
    /// HTTP status 429.
    RateLimited,
    /// A local disk is full.
    DiskFull,
    /// The operating system denied access.
    PermissionDenied,
    /// The configuration is invalid. The diagnostic has the remedy.
    Configuration(Mistake),
    /// A file or directory does not exist.
    FileNotFound,
    /// Only the message describes the error.
    #[default]
    Other,
}

impl ErrorKind {
    /// Classifies an error of the operating system.
    #[must_use]
    pub fn of_io(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => Self::ConnectionRefused,
            io::ErrorKind::HostUnreachable => Self::HostUnreachable,
            io::ErrorKind::StorageFull => Self::DiskFull,
            io::ErrorKind::PermissionDenied => Self::PermissionDenied,
            io::ErrorKind::NotFound => Self::FileNotFound,
            _ => Self::Other,
        }
    }

    /// Classifies the status of an HTTP response.
    #[must_use]
    pub const fn of_status(status: u16) -> Self {
        match status {
            401 => Self::Unauthorized,
            403 => Self::Forbidden,
            404 => Self::PathNotFound,
            429 => Self::RateLimited,
            _ => Self::Other,
        }
    }

    /// Returns the kind of several errors that are reported together.
    #[must_use]
    pub fn combine(kinds: impl IntoIterator<Item = Self>) -> Self {
        kinds.into_iter().min().unwrap_or_default()
    }

    /// Creates an error of this kind.
    #[must_use]
    pub fn error(self, message: impl Into<String>) -> ClassifiedError {
        ClassifiedError { kind: self, message: message.into() }
    }
}

/// An error message with its kind. Formatting it loses the kind, so use [`ClassifiedError::context`] to add a
/// location. A plain string converts to an error of the kind [`ErrorKind::Other`].
///
/// Errors are ordered by their messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClassifiedError {
    /// The location and the cause, for users. It contains no secrets.
    pub message: String,
    /// The cause, for programs.
    pub kind: ErrorKind,
}

impl ClassifiedError {
    /// Changes the message to `context: message`.
    #[must_use]
    pub fn context(self, context: impl Display) -> Self {
        self.kind.error(format!("{context}: {}", self.message))
    }

    /// Combines errors into one, whose message lists them.
    #[must_use]
    pub fn join(errors: &[Self]) -> Self {
        let kind = ErrorKind::combine(errors.iter().map(|error| error.kind));
        let messages: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();

        kind.error(messages.join("; "))
    }
}

impl Display for ClassifiedError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl Error for ClassifiedError {}

impl From<io::Error> for ClassifiedError {
    fn from(error: io::Error) -> Self {
        ErrorKind::of_io(&error).error(error.to_string())
    }
}

impl From<String> for ClassifiedError {
    fn from(message: String) -> Self {
        ErrorKind::Other.error(message)
    }
}

impl From<&String> for ClassifiedError {
    fn from(message: &String) -> Self {
        ErrorKind::Other.error(message)
    }
}

impl From<&str> for ClassifiedError {
    fn from(message: &str) -> Self {
        ErrorKind::Other.error(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn context_keeps_the_kind() {
        let cause = io::Error::new(io::ErrorKind::StorageFull, "no space");
        let error = ClassifiedError::from(cause).context("queue");

        assert_eq!(error, ErrorKind::DiskFull.error("queue: no space"));
    }

    #[test]
    fn text_does_not_determine_the_kind() {
        let error = ClassifiedError::from("status 404: no space left on device (os error 28)");

        assert_eq!(error.kind, ErrorKind::Other);
    }

    #[test]
    fn earliest_step_determines_the_combined_kind() {
        let kinds = [ErrorKind::Other, ErrorKind::Timeout, ErrorKind::ConnectionRefused];

        assert_eq!(ErrorKind::combine(kinds), ErrorKind::ConnectionRefused);
        assert_eq!(ErrorKind::combine([]), ErrorKind::Other);
    }
}
