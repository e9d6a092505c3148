//! Go's `fmt.Sprintf` for the values of the language. It never fails; format errors appear in the result, as
//! in `%!d(string=x)`.

mod directive;
mod verbs;

use crate::value::Value;
use directive::{Directive, DirectiveParser, Operand};
use verbs::Printer;

/// Whether any part of a value is a secret.
pub(super) fn contains_secret(value: &Value) -> bool {
    match value {
        Value::Secret(_) => true,
        Value::OptionalSecret(optional) => optional.is_secret(),
        Value::Array(items) => items.iter().any(contains_secret),
        Value::Object(object) => object.iter().any(|(_, field)| contains_secret(field)),
        _ => false,
    }
}

/// Substitutes the arguments for the directives in `format`.
pub(super) fn sprintf(format: &str, arguments: &[Value]) -> String {
    let mut out = String::new();
    let mut reader = DirectiveParser::new(format, arguments);
    while let Some((text, directive)) = reader.next_directive() {
        out.push_str(text);
        if let Some(directive) = directive {
            write_directive(&mut out, &directive, arguments);
        }
    }
    write_extra_arguments(&mut out, reader.extra_arguments());
    out
}

fn write_directive(out: &mut String, directive: &Directive, arguments: &[Value]) {
    if directive.bad_width {
        out.push_str("%!(BADWIDTH)");
    }
    if directive.bad_precision {
        out.push_str("%!(BADPREC)");
    }
    match directive.operand {
        Operand::NoVerb => out.push_str("%!(NOVERB)"),
        Operand::Percent => out.push('%'),
        Operand::BadIndex => out.push_str(&format!("%!{}(BADINDEX)", directive.verb)),
        Operand::Missing => out.push_str(&format!("%!{}(MISSING)", directive.verb)),
        Operand::Argument(index) => {
            let argument = arguments.get(index).unwrap_or(&Value::Null);
            Printer::new(out, directive).argument(argument);
        }
    }
}

/// Writes the arguments that no directive used.
fn write_extra_arguments(out: &mut String, extra: &[Value]) {
    if extra.is_empty() {
        return;
    }
    out.push_str("%!(EXTRA ");
    let plain = Directive::plain('v');
    for (index, argument) in extra.iter().enumerate() {
        if index > 0 {
            out.push_str(", ");
        }
        match argument {
            Value::Null => out.push_str("<nil>"),
            other => {
                out.push_str(verbs::go_type(other));
                out.push('=');
                Printer::new(out, &plain).argument(other);
            }
        }
    }
    out.push(')');
}
