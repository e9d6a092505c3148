//! Functions that test or convert the type of a value.

use std::net::IpAddr;

use ipnet::IpNet;
use otlp::Value;

use super::ParameterType::{
    Any, Bool, BoolLike, BytesLike, DoubleLike, Int, IntLike, Map, Text, TextLike, TextLiteral,
};
use super::{Arguments, FunctionDef, converter, required};
use crate::context::Context;
use crate::datum::{Datum, NIL};
use crate::error::RunError;
use crate::path::EvalContext;

const TARGET: super::Parameter = required("target", Any);

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("IsBool", &[required("target", Bool)], |arguments, eval_context| {
        has_type(arguments, eval_context, |value| matches!(value, Value::Bool(_)))
    }),
    converter("IsInt", &[required("target", Int)], |arguments, eval_context| {
        has_type(arguments, eval_context, |value| matches!(value, Value::Int(_)))
    }),
    converter("IsDouble", &[required("target", super::ParameterType::Double)], |arguments, eval_context| {
        has_type(arguments, eval_context, |value| matches!(value, Value::Double(_)))
    }),
    converter("IsString", &[required("target", Text)], |arguments, eval_context| {
        has_type(arguments, eval_context, |value| matches!(value, Value::Text(_)))
    }),
    converter("IsMap", &[required("target", Map)], |arguments, eval_context| {
        has_type(arguments, eval_context, |value| matches!(value, Value::Map(_)))
    }),
    converter("IsList", &[TARGET], |arguments, eval_context| {
        Ok(Datum::from_bool(arguments.value(0, eval_context)?.is_list()))
    }),
    converter("IsEmpty", &[TARGET], |arguments, eval_context| {
        Ok(Datum::from_bool(is_empty(&arguments.value(0, eval_context)?)))
    }),
    converter("AdjustedCount", &[], |_, eval_context| {
        let count = crate::trace_state::adjusted_count(&eval_context.entry.span.trace_state());
        Ok(Datum::double(count.ok_or("the span has an invalid trace state")?))
    })
    .only_in(&[Context::Span]),
    converter("IsRootSpan", &[], |_, eval_context| Ok(Datum::from_bool(eval_context.entry.span.is_root())))
        .only_in(&[Context::Span]),
    converter("HasAttrKeyOnDatapoint", &[required("key", TextLiteral)], |arguments, eval_context| {
        Ok(Datum::from_bool(has_point_attribute(arguments, eval_context, |_| true)))
    })
    .only_in(&[Context::Metric]),
    converter(
        "HasAttrOnDatapoint",
        &[required("key", TextLiteral), required("expected_val", TextLiteral)],
        |arguments, eval_context| {
            let expected = arguments.text_literal(1).unwrap_or_default();
            let is_expected = |value: &Value<'_>| value.as_text().unwrap_or_default() == expected;
            Ok(Datum::from_bool(has_point_attribute(arguments, eval_context, is_expected)))
        },
    )
    .only_in(&[Context::Metric]),
    converter("Int", &[required("target", IntLike)], |arguments, eval_context| {
        Ok(arguments.value(0, eval_context)?.to_int()?.map_or(NIL, Datum::from))
    }),
    converter("Double", &[required("target", DoubleLike)], |arguments, eval_context| {
        Ok(arguments.value(0, eval_context)?.to_double()?.map_or(NIL, Datum::double))
    }),
    converter("Bool", &[required("target", BoolLike)], |arguments, eval_context| {
        Ok(arguments.value(0, eval_context)?.to_bool()?.map_or(NIL, Datum::from_bool))
    }),
    converter("String", &[required("target", TextLike)], |arguments, eval_context| {
        Ok(arguments.value(0, eval_context)?.to_text()?.map_or(NIL, |text| Datum::Plain(Value::Text(text))))
    }),
    converter("Hex", &[required("target", BytesLike)], |arguments, eval_context| {
        Ok(otlp::hex(&arguments.value(0, eval_context)?.to_bytes()?).into())
    }),
    converter("TraceID", &[required("bytes", BytesLike)], |arguments, eval_context| {
        Ok(Datum::TraceId(id(arguments, eval_context)?))
    })
    .with_check(check_id::<16>),
    converter("SpanID", &[required("bytes", BytesLike)], |arguments, eval_context| {
        Ok(Datum::SpanId(id(arguments, eval_context)?))
    })
    .with_check(check_id::<8>),
    converter("ParseInt", &[required("target", Text), required("base", Int)], parse_int),
    converter("Log", &[required("target", DoubleLike)], |arguments, eval_context| {
        match arguments.value(0, eval_context)?.to_double()? {
            Some(number) if number > 0.0 || number.is_nan() => Ok(Datum::double(number.ln())),
            _ => Err("the logarithm requires a number greater than 0".into()),
        }
    }),
    converter("IsValidLuhn", &[required("target", TextLike)], is_valid_luhn),
    converter(
        "IsInCIDR",
        &[required("target", Text), required("networks", super::ParameterType::TextList)],
        is_in_cidr,
    )
    .with_check(check_networks),
];

fn has_type<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
    predicate: fn(&Value<'_>) -> bool,
) -> Result<Datum<'v>, RunError> {
    Ok(Datum::from_bool(
        matches!(arguments.value(0, eval_context)?, Datum::Plain(value) if predicate(&value)),
    ))
}

fn is_empty(datum: &Datum<'_>) -> bool {
    match datum {
        Datum::Plain(value) => match value {
            Value::Empty => true,
            Value::Text(text) => text.is_empty(),
            Value::Bool(flag) => !flag,
            Value::Int(number) => *number == 0,
            Value::Double(number) => number.to_bits() == 0,
            Value::Bytes(bytes) => bytes.is_empty(),
            Value::List(values) => values.is_empty(),
            Value::Map(pairs) => pairs.is_empty(),
        },
        Datum::Duration(duration) => *duration == 0,
        Datum::TraceId(id) => *id == [0; 16],
        Datum::SpanId(id) => *id == [0; 8],
        Datum::Time(..) | Datum::Messages(_) => false,
    }
}

/// Tests the attribute's value in the first data point of the metric that has the attribute.
fn has_point_attribute(
    arguments: &Arguments,
    eval_context: EvalContext<'_, '_>,
    is_match: impl FnOnce(&Value<'_>) -> bool,
) -> bool {
    let Some(data) = eval_context.entry.metric.data() else { return false };
    let Some(key) = arguments.text_literal(0) else { return false };

    let found = data.points().find_map(|point| point.attributes().get(key));
    found.as_ref().is_some_and(is_match)
}

fn id<const N: usize>(arguments: &Arguments, eval_context: EvalContext<'_, '_>) -> Result<[u8; N], RunError> {
    let value =
        arguments.value(0, EvalContext { entry: eval_context.entry, scratch: eval_context.scratch })?;
    read_id(&value.to_bytes()?)
}

fn read_id<const N: usize>(bytes: &[u8]) -> Result<[u8; N], RunError> {
    let decoded =
        std::str::from_utf8(bytes).ok().filter(|text| text.len() == 2 * N).and_then(crate::write::from_hex);
    let id = <[u8; N]>::try_from(decoded.as_deref().unwrap_or(bytes));
    id.map_err(|_| format!("an ID must have {N} bytes or {} hexadecimal digits", 2 * N).into())
}

fn check_id<const N: usize>(arguments: &Arguments) -> Result<(), String> {
    match arguments.constant(0) {
        Some(datum) => {
            let bytes = datum.to_bytes().map_err(|error| error.to_string())?;
            read_id::<N>(&bytes).map(drop).map_err(|error| error.to_string())
        }
        None => Ok(()),
    }
}

/// With base 0, the base is inferred from a prefix such as `0x`.
fn parse_int<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (text, base) = (arguments.text(0, eval_context)?, arguments.int(1, eval_context)?);
    let invalid_number = || {
        RunError::from(format!(
            "{text:.40?} is not an integer in base {base}",
            text = model::Truncated(&text)
        ))
    };
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(&text)),
    };
    if digits.contains(['-', '+']) || !go_compat::float::has_valid_underscores(digits) {
        return Err(invalid_number());
    }
    let infers_base = base == 0;
    let (base, digits) = match (base, digits.as_bytes()) {
        (0, [b'0', b'x' | b'X', ..]) => (16, &digits[2..]),
        (0, [b'0', b'b' | b'B', ..]) => (2, &digits[2..]),
        (0, [b'0', b'o' | b'O', ..]) => (8, &digits[2..]),
        (0, [b'0', _, ..]) => (8, &digits[1..]),
        (0, _) => (10, digits),
        (2..=36, _) => (base as u32, digits),
        _ => return Err(invalid_number()),
    };
    let digits = if infers_base { digits.replace('_', "") } else { digits.to_owned() };
    i64::from_str_radix(&format!("{sign}{digits}"), base).map(Datum::from).map_err(|_| invalid_number())
}

fn is_valid_luhn<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let Some(text) = arguments.value(0, eval_context)?.to_text()? else {
        return Err("nil is not a number".into());
    };
    let digits = text.chars().filter(|character| *character != ' ').map(|character| character.to_digit(10));
    let Some(digits) = digits.collect::<Option<Vec<_>>>() else {
        return Err(
            format!("{text:.40?} contains non-digit characters", text = model::Truncated(&text)).into()
        );
    };
    let weighted_digits = digits.iter().rev().enumerate().map(|(at, digit)| match at % 2 {
        0 => *digit,
        _ => digit * 2 - if *digit > 4 { 9 } else { 0 },
    });
    Ok(Datum::from_bool(!digits.is_empty() && weighted_digits.sum::<u32>() % 10 == 0))
}

fn is_in_cidr<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let Ok(address) = arguments.text(0, eval_context)?.parse::<IpAddr>() else {
        return Ok(Datum::from_bool(false));
    };
    for network in arguments.values(1, eval_context) {
        if parse_network(&network?.into_text()?)?.contains(&address.to_canonical()) {
            return Ok(Datum::from_bool(true));
        }
    }
    Ok(Datum::from_bool(false))
}

fn parse_network(text: &str) -> Result<IpNet, String> {
    let network: IpNet = text.parse().map_err(|_| {
        format!("{:.60?} is not a CIDR network such as \"10.0.0.0/8\"", model::Truncated(&text))
    })?;

    // An IPv4-mapped network contains IPv4 addresses.
    Ok(match (network.addr().to_canonical(), network.prefix_len().checked_sub(96)) {
        (address @ IpAddr::V4(_), Some(len)) => IpNet::new(address, len).unwrap_or(network),
        _ => network,
    })
}

/// Validates the constant entries of the network list.
fn check_networks(arguments: &Arguments) -> Result<(), String> {
    arguments.constants(1).try_for_each(|datum| match datum {
        Datum::Plain(Value::Text(text)) => parse_network(text).map(drop),
        _ => Ok(()),
    })
}
