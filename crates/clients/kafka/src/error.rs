//! Errors, worded in terms of the components' arguments.

use std::fmt;

use net::ClassifiedError;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};

/// librdkafka's properties that correspond to arguments.
const ARGUMENTS: [(&str, &str); 4] = [
    ("ssl.ca.pem", "reading ca_file or ca_pem"),
    ("ssl.certificate.pem", "reading cert_file or cert_pem"),
    ("ssl.key.pem", "reading key_file or key_pem"),
    ("sasl.username and sasl.password", "the SASL username and password"),
];

/// The beginnings of other properties, which librdkafka recommends in its messages.
const PROPERTIES: [&str; 7] = [
    "api.version.",
    "security.protocol",
    "ssl.ca.",
    "sasl.mechanism",
    "receive.message.",
    "max.poll.",
    "debug=",
];

/// A failure of a Kafka operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    kind: ErrorKind,
    /// The cause and the remedy.
    message: String,
    /// What selects the advice for the user, while `kind` determines how the client continues.
    cause: net::ErrorKind,
}

/// The kinds of [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// A message or its batch exceeds a size limit.
    TooLarge,
    /// A message or its batch is invalid, so a retry cannot succeed.
    Invalid,
    /// Authentication or authorization failed.
    Denied,
    /// The topic does not exist.
    MissingTopic,
    /// The other members of the group use another assignment strategy.
    IncompatibleGroup,
    /// Any other failure. A retry may succeed.
    Unavailable,
}

impl Error {
    /// Creates an error from its cause and remedy.
    #[must_use]
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), cause: net::ErrorKind::Other }
    }

    /// Returns the error with the cause that selects its advice.
    pub(crate) fn with_cause(self, cause: net::ErrorKind) -> Self {
        Self { cause, ..self }
    }

    /// Creates an error from a message of librdkafka, which passes on OpenSSL's errors only as text.
    fn from_library(kind: ErrorKind, reason: &str, remedy: &str) -> Self {
        let reason = reword(reason);
        let is_about_certificate = reason.to_lowercase().contains("certificate");
        let cause = if is_about_certificate { net::ErrorKind::Certificate } else { net::ErrorKind::Other };

        Self::new(kind, format!("{reason}{remedy}")).with_cause(cause)
    }

    /// Returns the kind of failure.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    /// Converts an error of librdkafka, and the text that accompanies it.
    pub(crate) fn with_reason(code: Code, reason: &str) -> Self {
        Self::from_library(kind(code), reason, remedy(code))
    }

    /// Names the operation or the object that the error concerns.
    pub(crate) fn context(self, subject: impl fmt::Display) -> Self {
        Self { message: format!("{subject}: {}", self.message), ..self }
    }
}

impl From<Error> for ClassifiedError {
    fn from(error: Error) -> Self {
        error.cause.error(error.message)
    }
}

impl From<Code> for Error {
    fn from(code: Code) -> Self {
        // The code is displayed as `Name (Broker: Description)`.
        let text = code.to_string();
        let description = text.split_once(": ").map_or(text.as_str(), |(_, rest)| rest);
        Self::with_reason(code, description.strip_suffix(')').unwrap_or(description))
    }
}

impl From<KafkaError> for Error {
    fn from(error: KafkaError) -> Self {
        match (error.rdkafka_error_code(), error) {
            (Some(code), _) => code.into(),
            // The library's message contains the value, which may be a secret.
            (None, KafkaError::ClientConfig(..) | KafkaError::Nul(_)) => {
                Self::unavailable("the Kafka client rejected an argument; check them for NUL characters")
            }
            (None, KafkaError::ClientCreation(reason)) => {
                Self::from_library(ErrorKind::Unavailable, &reason, "")
            }
            (None, other) => Self::unavailable(other.to_string()),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

fn kind(code: Code) -> ErrorKind {
    match code {
        Code::MessageSizeTooLarge | Code::MessageBatchTooLarge => ErrorKind::TooLarge,
        Code::InvalidRecord | Code::InvalidDifferentRecord | Code::InvalidTopic => ErrorKind::Invalid,
        Code::Authentication
        | Code::SaslAuthenticationFailed
        | Code::TopicAuthorizationFailed
        | Code::GroupAuthorizationFailed
        | Code::ClusterAuthorizationFailed => ErrorKind::Denied,
        Code::UnknownTopic | Code::UnknownTopicOrPartition => ErrorKind::MissingTopic,
        Code::InconsistentGroupProtocol => ErrorKind::IncompatibleGroup,
        _ => ErrorKind::Unavailable,
    }
}

fn remedy(code: Code) -> &'static str {
    match code {
        Code::Authentication | Code::SaslAuthenticationFailed => {
            "; check the credentials and the SASL mechanism"
        }
        Code::SSL => "; check the TLS settings, and whether this port of the broker uses TLS",
        Code::TopicAuthorizationFailed
        | Code::GroupAuthorizationFailed
        | Code::ClusterAuthorizationFailed => "; check the ACLs of this user",
        Code::InconsistentGroupProtocol => {
            "; use the same assignment strategy, such as range, for all members of the group"
        }
        Code::InvalidSessionTimeout => {
            "; set session_timeout between the brokers' group.min.session.timeout.ms and \
             group.max.session.timeout.ms"
        }
        Code::FencedInstanceId => "; give each collector its own group_instance_id",
        Code::InvalidRecord => "; if the topic is compacted, messages need a key",
        Code::MessageSizeTooLarge | Code::MessageBatchTooLarge => {
            "; lower max_message_bytes, or raise the topic's max.message.bytes"
        }
        Code::UnknownTopic | Code::UnknownTopicOrPartition => "; create the topic",
        Code::BrokerTransportFailure
        | Code::AllBrokersDown
        | Code::Resolve
        | Code::OperationTimedOut
        | Code::MessageTimedOut => {
            "; check the brokers' advertised addresses and whether they require TLS or SASL"
        }
        _ => "",
    }
}

/// Removes the parts of a message that name librdkafka's properties, or that change with each attempt.
fn reword(reason: &str) -> String {
    let mut text = reason.split(" (after ").next().unwrap_or(reason).to_owned();
    for (property, argument) in ARGUMENTS {
        text = text.replace(property, argument);
    }

    let first_property = PROPERTIES.iter().filter_map(|property| text.find(property)).min();
    if let Some(position) = first_property {
        text.truncate(text[..position].rfind(": ").unwrap_or(position));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_errors_are_classified() {
        for (code, kind) in [
            (Code::MessageSizeTooLarge, ErrorKind::TooLarge),
            (Code::MessageBatchTooLarge, ErrorKind::TooLarge),
            (Code::InvalidRecord, ErrorKind::Invalid),
            (Code::InvalidTopic, ErrorKind::Invalid),
            (Code::Authentication, ErrorKind::Denied),
            (Code::SaslAuthenticationFailed, ErrorKind::Denied),
            (Code::TopicAuthorizationFailed, ErrorKind::Denied),
            (Code::ClusterAuthorizationFailed, ErrorKind::Denied),
            (Code::UnknownTopicOrPartition, ErrorKind::MissingTopic),
            (Code::InvalidMessage, ErrorKind::Unavailable),
            (Code::NotEnoughReplicas, ErrorKind::Unavailable),
            (Code::NotLeaderForPartition, ErrorKind::Unavailable),
            (Code::RequestTimedOut, ErrorKind::Unavailable),
            (Code::MessageTimedOut, ErrorKind::Unavailable),
        ] {
            assert_eq!(Error::from(code).kind(), kind, "{code:?}");
        }
    }

    #[test]
    fn group_errors_name_a_remedy() {
        for (code, expected) in [
            (
                Code::InconsistentGroupProtocol,
                "Inconsistent group protocol; use the same assignment strategy",
            ),
            (Code::InvalidSessionTimeout, "Invalid session timeout; set session_timeout"),
        ] {
            let message = Error::from(code).to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }

    #[test]
    fn advice_about_library_properties_is_removed() {
        let reason = "b:9092/1: Disconnected: verify that security.protocol is correctly configured, broker \
                      might require SASL authentication (after 3ms in state UP)";
        assert_eq!(reword(reason), "b:9092/1: Disconnected");
        assert_eq!(reword("ssl.key.pem failed: bad key"), "reading key_file or key_pem failed: bad key");
    }
}
