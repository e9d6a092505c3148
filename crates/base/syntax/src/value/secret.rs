//! Secret strings, which always print as `(secret)`.

use std::fmt;
use std::sync::Arc;

/// The text that is printed instead of a secret.
pub(crate) const REDACTED: &str = "(secret)";

/// A password, token or key. `Debug` and `Display` print `(secret)`.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Secret(Arc<str>);

impl Secret {
    /// Wraps a string as a secret.
    pub fn new(text: impl Into<Arc<str>>) -> Self {
        Self(text.into())
    }

    /// Returns the secret text, for the code that must send it.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Returns whether the text is empty, which is the zero value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

/// A string that may be a secret. It prints as itself only if it is not.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct OptionalSecret {
    secret: bool,
    text: Arc<str>,
}

impl OptionalSecret {
    /// Creates a non-secret string.
    pub fn plain(text: impl Into<Arc<str>>) -> Self {
        Self { secret: false, text: text.into() }
    }

    /// Creates a secret string.
    pub fn hidden(text: impl Into<Arc<str>>) -> Self {
        Self { secret: true, text: text.into() }
    }

    /// Whether the text must not be shown.
    #[must_use]
    pub const fn is_secret(&self) -> bool {
        self.secret
    }

    /// Returns the text, even if it is secret.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// The text, if it may be shown.
    #[must_use]
    pub fn as_plain(&self) -> Option<&str> {
        (!self.secret).then_some(&*self.text)
    }

    /// Returns whether the text is empty, which is the zero value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }
}

impl From<Secret> for OptionalSecret {
    fn from(secret: Secret) -> Self {
        Self { secret: true, text: secret.0 }
    }
}

impl From<OptionalSecret> for Secret {
    fn from(optional: OptionalSecret) -> Self {
        Self(optional.text)
    }
}

impl fmt::Debug for OptionalSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.as_plain() {
            Some(text) => fmt::Debug::fmt(text, f),
            None => f.write_str(REDACTED),
        }
    }
}

impl fmt::Display for OptionalSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_plain().unwrap_or(REDACTED))
    }
}
