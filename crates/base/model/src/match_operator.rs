//! The operators of label matchers in PromQL and LogQL.

/// How a matcher compares a label's value with its operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchOperator {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `=~`
    Regex,
    /// `!~`
    NotRegex,
}

impl MatchOperator {
    /// Splits off the operator at the start of `text`, and returns it with the remaining input.
    pub fn split(text: &str) -> Option<(Self, &str)> {
        // `=` comes last, because it is a prefix of `=~`.
        let operators = [Self::Regex, Self::NotRegex, Self::NotEqual, Self::Equal];
        operators.into_iter().find_map(|operator| Some((operator, text.strip_prefix(operator.as_str())?)))
    }

    /// Returns the operator as it is written in a selector.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Regex => "=~",
            Self::NotRegex => "!~",
        }
    }

    /// Whether the operand is a regular expression.
    pub fn is_regex(self) -> bool {
        matches!(self, Self::Regex | Self::NotRegex)
    }

    /// Whether the matcher selects the values that do not match the operand.
    pub fn is_negated(self) -> bool {
        matches!(self, Self::NotEqual | Self::NotRegex)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_operator_is_split_off() {
        assert_eq!(MatchOperator::split("=~a"), Some((MatchOperator::Regex, "a")));
        assert_eq!(MatchOperator::split("= ~"), Some((MatchOperator::Equal, " ~")));
        assert_eq!(MatchOperator::split("!=a"), Some((MatchOperator::NotEqual, "a")));
        assert_eq!(MatchOperator::split("!~"), Some((MatchOperator::NotRegex, "")));
        assert_eq!(MatchOperator::split("!a"), None);
    }
}
