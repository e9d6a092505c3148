//! Lints for the formats of `stage.timestamp`, which are Go layouts: the time `2006-01-02 15:04:05` written
//! in the desired form.

use syntax::ast::{Block, Expr, ExprKind};
use syntax::{Diagnostic, quoted};

use crate::warning;

/// The directives of `strftime` and their Go elements.
#[rustfmt::skip]
const STRFTIME: &[(&str, &str)] = &[
    ("%Y", "2006"), ("%y", "06"), ("%m", "01"), ("%b", "Jan"), ("%B", "January"), ("%d", "02"), ("%e", "_2"),
    ("%j", "002"), ("%a", "Mon"), ("%A", "Monday"), ("%H", "15"), ("%I", "03"), ("%p", "PM"), ("%M", "04"),
    ("%S", "05"), ("%L", "000"), ("%f", "000000"), ("%z", "-0700"), ("%:z", "-07:00"), ("%Z", "MST"),
    ("%F", "2006-01-02"), ("%T", "15:04:05"),
];

/// The patterns of Java, .NET and Moment.js, and their Go elements. Longer patterns come first.
#[rustfmt::skip]
const JAVA: &[(&str, &str)] = &[
    ("yyyy", "2006"), ("YYYY", "2006"), ("yy", "06"), ("MMMM", "January"), ("MMM", "Jan"), ("MM", "01"),
    ("dd", "02"), ("DD", "02"), ("EEE", "Mon"), ("HH", "15"), ("hh", "03"), ("mm", "04"), ("ss", "05"),
    ("SSSSSS", "000000"), ("SSS", "000"), ("fff", "000"), ("XXX", "Z07:00"), ("'T'", "T"), ("'Z'", "Z"),
    ("T", "T"), ("Z", "Z0700"),
];

const LAYOUT_HELP: &str = "write the time `Mon Jan 2 15:04:05 -0700 2006` in the form that the log uses, such as \
                           `2006-01-02 15:04:05`";

/// Lints the formats of a `stage.timestamp` block.
pub(crate) fn lint(stage: &Block, warnings: &mut Vec<Diagnostic>) {
    for attribute in stage.body.attributes() {
        match (&*attribute.name.name, &attribute.value.kind) {
            ("format", _) => warnings.extend(foreign_format(&attribute.value)),
            ("fallback_formats", ExprKind::Array(items)) => {
                warnings.extend(items.iter().filter_map(foreign_format))
            }
            _ => {}
        }
    }
}

fn foreign_format(expr: &Expr) -> Option<Diagnostic> {
    let format = expr.string_literal()?;
    let contains_any = |patterns: &[&str]| patterns.iter().any(|pattern| format.contains(pattern));

    let layout = if format == "%s" {
        Some("Unix".to_owned())
    } else if STRFTIME.iter().any(|(directive, _)| format.contains(directive)) {
        translate(&format, STRFTIME, |rest| rest != '%')
    } else if contains_any(&["yy", "YY", "HH:mm", "hh:mm"]) {
        translate(&format, JAVA, |rest| !rest.is_alphabetic())
    } else if format.replace([' ', '-', '_'], "").eq_ignore_ascii_case("iso8601") {
        Some("RFC3339".to_owned())
    } else if is_example_date(&format) {
        None
    } else {
        return None;
    };

    let finding = warning(expr, "this format is not a Go layout, so it matches no timestamp");
    let layout = layout.map(|layout| quoted(&layout));
    Some(finding.with_replacement(expr.span, layout.as_deref()).or_help(|| LAYOUT_HELP.to_owned()))
}

/// Returns whether a format has a year other than that of the reference time.
fn is_example_date(format: &str) -> bool {
    let is_recent_year = |digits: &str| digits.parse().is_ok_and(|year: u32| (2010..2100).contains(&year));
    !format.contains("2006")
        && format.split(|character: char| !character.is_ascii_digit()).any(is_recent_year)
}

/// Replaces the patterns of a format. Returns `None` if any other character is not `is_literal`.
fn translate(format: &str, patterns: &[(&str, &str)], is_literal: fn(char) -> bool) -> Option<String> {
    let mut layout = String::new();
    let mut rest = format;
    while let Some(first) = rest.chars().next() {
        let length = match patterns.iter().find(|(pattern, _)| rest.starts_with(pattern)) {
            Some((pattern, element)) => {
                layout.push_str(element);
                pattern.len()
            }
            None if is_literal(first) => {
                layout.push(first);
                first.len_utf8()
            }
            None => return None,
        };
        rest = &rest[length..];
    }

    // An element that occurs twice shows that minutes and months were confused.
    let is_ambiguous = ["01", "04"].iter().any(|element| layout.matches(element).count() > 1);
    (!is_ambiguous).then_some(layout)
}
