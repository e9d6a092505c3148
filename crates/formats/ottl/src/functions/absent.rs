//! Functions of the reference implementation that are unsupported and rejected by name.

const LAMBDAS: &str = "functions with `=>` are switched off in the reference, too";
const LOG_FORMAT: &str = "write a regular expression for `ExtractPatterns`";
const XML: &str = "XML can only be read as a whole, with `ParseXML` or `ParseSimplifiedXML`";

const ABSENT: &[(&str, &str)] = &[
    ("All", LAMBDAS),
    ("Any", LAMBDAS),
    ("Filter", LAMBDAS),
    ("Find", LAMBDAS),
    ("MapEach", LAMBDAS),
    ("MapKeys", LAMBDAS),
    ("Reduce", LAMBDAS),
    ("When", LAMBDAS),
    ("ConvertAttributesToElementsXML", XML),
    ("ConvertTextToElementsXML", XML),
    ("GetXML", XML),
    ("InsertXML", XML),
    ("RemoveXML", XML),
    ("UserAgent", "take what is needed out of the header with `ExtractPatterns` or `IsMatch`"),
    ("convert_exponential_histogram_to_histogram", "upstream's result lacks a bucket"),
    ("ParseCEF", LOG_FORMAT),
    ("ParseCLF", LOG_FORMAT),
    ("ParseELF", LOG_FORMAT),
    ("ParseLEEF", LOG_FORMAT),
    ("ProfileID", "there are no profiles"),
];

/// Returns the reason why a function of the reference implementation is unsupported.
pub(super) fn reason(name: &str) -> Option<&'static str> {
    ABSENT.iter().find(|(absent, _)| *absent == name).map(|(_, reason)| *reason)
}
