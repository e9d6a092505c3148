//! What an API server says when it refuses, and what is to be done about it.

use std::fmt;
use std::time::Duration;

use http::{Response, StatusCode, header};
use net::{AnswerBody, Step};
use serde::Deserialize;

use crate::api::decoded;
use crate::object::Resource;

/// What an API server says when it refuses.
const MAX_REASON: usize = 64 << 10;
/// Characters of it that are shown.
const MAX_SHOWN: usize = 500;

/// Why there is no answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// The answer's status; none if no answer came.
    pub status: Option<u16>,
    /// Where it failed, if no answer came.
    pub step: Option<Step>,
    /// What the API server says, or what came in the way.
    pub message: String,
    /// When to ask again.
    pub retry_after: Option<Duration>,
}

impl Refusal {
    pub(crate) fn new(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), ..Self::default() }
    }

    /// Whether the same request may succeed soon without anybody changing the object or the permissions.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self.status, None | Some(401 | 408 | 429 | 500..))
    }

    /// The changes since a version can't be told: they are too old, or the version is one that this server
    /// has never seen, as it was restored from a backup. A proxy's 504 says nothing of the kind.
    pub(crate) fn is_gone(&self) -> bool {
        // client-go's `isTooLargeResourceVersionError` reads the text too, for servers that give no cause.
        match self.status {
            Some(410) => true,
            Some(504) => self.message.contains("Too large resource version"),
            _ => false,
        }
    }
}

/// What gives an account a right that it lacks.
#[must_use]
pub fn right(resource: Resource, namespace: &str, verbs: &[&str]) -> String {
    let Resource { group, plural, .. } = resource;
    let role = match namespace {
        "" => "ClusterRole".to_owned(),
        namespace => format!("Role in the namespace {namespace}"),
    };
    format!(
        "bind the account to a {role} with the rule apiGroups: [{group:?}], resources: [{plural:?}], verbs: {verbs:?}"
    )
}

/// Reads why the API server does not do what it was asked for.
pub(crate) async fn refusal(response: Response<AnswerBody>) -> Refusal {
    let status = response.status();
    let retry_after =
        response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    // A proxy's page is no Status, and then the number says enough.
    let said = decoded::<Status>(response, MAX_REASON).await.unwrap_or_default();
    Refusal { retry_after: retry_after.map(Duration::from_secs), ..said.refusal(status.as_u16()) }
}

/// How the API server says that something did not work.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Status {
    message: String,
    code: u16,
}

impl Status {
    pub fn refusal(self, status: u16) -> Refusal {
        let code = if self.code == 0 { status } else { self.code };
        let said: String = self.message.chars().filter(|c| !c.is_control()).take(MAX_SHOWN).collect();
        let reason =
            StatusCode::from_u16(code).ok().and_then(|code| code.canonical_reason()).unwrap_or_default();
        let message = format!("the API server answers {code} {reason}");
        let message = if said.is_empty() { message } else { format!("{message}: {said}") };
        Refusal { status: Some(code), ..Refusal::new(message) }
    }
}
