//! Stability levels, and the check that rejects features below the configured level.

use std::fmt;
use std::str::FromStr;

/// The stability of a feature. A process allows features at or above its minimum level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stability {
    /// The feature may change or be removed at any time.
    Experimental,
    /// The feature is mostly stable.
    PublicPreview,
    /// The feature is stable.
    #[default]
    GenerallyAvailable,
}

impl Stability {
    /// Returns the name used on the command line, such as `generally-available`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Experimental => "experimental",
            Self::PublicPreview => "public-preview",
            Self::GenerallyAvailable => "generally-available",
        }
    }

    /// Returns Alloy's error message if this level is below `minimum`. `feature` describes the feature, as in
    /// `component "x.y"`.
    #[must_use]
    pub fn gate(self, feature: &str, minimum: Self) -> Option<String> {
        (self < minimum).then(|| {
            format!(
                "{feature} is at stability level \"{self}\", which is below the minimum allowed stability level \
                 \"{minimum}\". Use --stability.level command-line flag to enable \"{self}\" features"
            )
        })
    }
}

impl fmt::Display for Stability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Stability {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [Self::Experimental, Self::PublicPreview, Self::GenerallyAvailable]
            .into_iter()
            .find(|level| level.as_str() == text)
            .ok_or_else(|| {
                format!(
                    "{text:?} is not one of \"experimental\", \"public-preview\", \"generally-available\""
                )
            })
    }
}
