//! Functions of the reference implementation that are unsupported and rejected by name.

const LAMBDAS: &str = "lambda functions (`=>`) are also disabled in the reference implementation";
const LOG_FORMAT: &str = "use `ExtractPatterns` with a regular expression";

const UNSUPPORTED: &[(&str, &str)] = &[
    ("All", LAMBDAS),
    ("Any", LAMBDAS),
    ("Filter", LAMBDAS),
    ("Find", LAMBDAS),
    ("MapEach", LAMBDAS),
    ("MapKeys", LAMBDAS),
    ("Reduce", LAMBDAS),
    ("When", LAMBDAS),
    ("ParseCEF", LOG_FORMAT),
    ("ParseCLF", LOG_FORMAT),
    ("ParseELF", LOG_FORMAT),
    ("ParseLEEF", LOG_FORMAT),
    ("ProfileID", "the profiles signal is not implemented"),
];

/// Returns the reason why a function of the reference implementation is unsupported.
pub(super) fn reason(name: &str) -> Option<&'static str> {
    UNSUPPORTED.iter().find(|(unsupported, _)| *unsupported == name).map(|(_, reason)| *reason)
}
