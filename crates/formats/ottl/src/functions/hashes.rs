//! Functions that hash, encode, decode or format values, and those that generate IDs.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::{NO_PAD, PAD};
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use encoding_rs::Encoding;
use md5::Md5;
use otlp::{Value, hex};
use sha1::{Digest as _, Sha1};
use sha2::{Sha256, Sha512};
use syntax::{Number, StdlibOptions};
use uuid::Uuid;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::ParameterType::{Any, AnyList, Int, Text, TextLiteral};
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::datum::Datum;
use crate::error::RunError;
use crate::path::EvalContext;

const TARGET: super::Parameter = required("target", Text);

// Go's decoders ignore the unused bits of the last character.
const PADDED: GeneralPurposeConfig = PAD.with_decode_allow_trailing_bits(true);
const UNPADDED: GeneralPurposeConfig = NO_PAD.with_decode_allow_trailing_bits(true);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, PADDED);
const STANDARD_NO_PAD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, UNPADDED);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, PADDED);
const URL_SAFE_NO_PAD: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, UNPADDED);

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("MD5", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |text| hex(&Md5::digest(text)))
    }),
    converter("SHA1", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |text| hex(&Sha1::digest(text)))
    }),
    converter("SHA256", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |text| hex(&Sha256::digest(text)))
    }),
    converter("SHA512", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |text| hex(&Sha512::digest(text)))
    }),
    converter("XXH3", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |text| format!("{:016x}", xxh3_64(text)))
    }),
    converter("XXH128", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |text| format!("{:032x}", xxh3_128(text)))
    }),
    converter("Murmur3Hash", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |mut text| {
            hex(&murmur3::murmur3_32(&mut text, 0).unwrap_or_default().to_le_bytes())
        })
    }),
    converter("Murmur3Hash128", &[TARGET], |arguments, eval_context| {
        hash(arguments, eval_context, |mut text| {
            hex(&murmur3::murmur3_x64_128(&mut text, 0).unwrap_or_default().to_le_bytes())
        })
    }),
    converter("FNV", &[TARGET], |arguments, eval_context| {
        const OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
        const PRIME: u64 = 0x0100_0000_01b3;
        let text = arguments.text(0, eval_context)?;
        let hash = text.bytes().fold(OFFSET, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(PRIME));
        Ok((hash as i64).into())
    }),
    converter("Base64Encode", &[TARGET, optional("variant", Text)], |arguments, eval_context| {
        let text = arguments.text(0, eval_context)?;
        let variant = if arguments.is_given(1) { arguments.text(1, eval_context)? } else { "base64".into() };
        let engine = base64(&variant).ok_or_else(|| {
            format!("unknown encoding {variant:.40?}", variant = model::Truncated(&variant))
        })?;
        Ok(engine.encode(text.as_bytes()).into())
    }),
    converter("Base64Decode", &[TARGET], |arguments, eval_context| {
        from_base64(&STANDARD, arguments.text(0, eval_context)?.as_bytes())
    }),
    converter("Decode", &[required("target", Any), required("encoding", Text)], decode).with_check(
        |arguments| match arguments.constant(1) {
            Some(Datum::Plain(Value::Text(name))) if !is_encoding(name) => {
                Err(format!("unknown encoding {name:.40?}", name = model::Truncated(&name)))
            }
            _ => Ok(()),
        },
    ),
    converter("UUID", &[], |_, _| Ok(Uuid::new_v4().to_string().into())),
    converter("UUIDv7", &[], |_, _| Ok(Uuid::now_v7().to_string().into())),
    converter("Format", &[required("format", TextLiteral), required("vals", AnyList)], format_values),
    converter(
        "CommunityID",
        &[
            required("source_ip", Text),
            required("source_port", Int),
            required("destination_ip", Text),
            required("destination_port", Int),
            optional("protocol", Text),
            optional("seed", Int),
        ],
        community_id,
    ),
];

fn hash<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
    hash: fn(&[u8]) -> String,
) -> Result<Datum<'v>, RunError> {
    Ok(hash(arguments.text(0, eval_context)?.as_bytes()).into())
}

fn base64(variant: &str) -> Option<&'static GeneralPurpose> {
    Some(match variant {
        "base64" => &STANDARD,
        "base64-raw" => &STANDARD_NO_PAD,
        "base64-url" => &URL_SAFE,
        "base64-raw-url" => &URL_SAFE_NO_PAD,
        _ => return None,
    })
}

fn from_base64(engine: &GeneralPurpose, text: &[u8]) -> Result<Datum<'static>, RunError> {
    let text: Vec<u8> = text.iter().copied().filter(|byte| !matches!(byte, b'\r' | b'\n')).collect();
    let bytes = engine.decode(text).map_err(|error| format!("invalid base64: {error}"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned().into())
}

fn is_encoding(name: &str) -> bool {
    base64(name).is_some() || encoding(name).is_some()
}

fn encoding(name: &str) -> Option<&'static Encoding> {
    match name.to_ascii_lowercase().as_str() {
        "" | "ascii" | "us-ascii" | "nop" | "utf-8-raw" | "utf8-raw" => Some(encoding_rs::UTF_8),
        "utf-16" | "utf16" => Some(encoding_rs::UTF_16LE),
        name => Encoding::for_label(name.as_bytes()),
    }
}

fn decode<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let target = arguments.value(0, eval_context)?;
    let bytes = match &target {
        Datum::Plain(Value::Text(text)) => text.as_bytes(),
        Datum::Plain(Value::Bytes(bytes)) => bytes,
        other => return other.type_mismatch("a string or bytes"),
    };
    let name = arguments.text(1, eval_context)?;
    if let Some(engine) = base64(&name) {
        return from_base64(engine, bytes);
    }
    let encoding = encoding(&name)
        .ok_or_else(|| format!("unknown encoding {name:.40?}", name = model::Truncated(&name)))?;
    let text = encoding.decode_without_bom_handling(bytes).0;
    // `encoding_rs` treats ISO 8859-1 and 8859-9 as Windows code pages, which differ from 0x80 to 0x9f.
    let is_code_page = encoding == encoding_rs::WINDOWS_1252 || encoding == encoding_rs::WINDOWS_1254;
    if is_code_page && !name.contains("125") {
        let characters = bytes.iter().zip(text.chars());
        let text: String =
            characters.map(|(byte, mapped)| if *byte < 0xa0 { char::from(*byte) } else { mapped }).collect();
        return Ok(text.into());
    }
    Ok(text.into_owned().into())
}

/// Formats like Go's `fmt.Sprintf`, using the implementation of the configuration language.
fn format_values<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let format = arguments.text_literal(0).unwrap_or_default();
    let verbs = operand_verbs(format);
    let mut values = vec![syntax::Value::String(format.into())];
    for (index, value) in arguments.values(1, eval_context).enumerate() {
        let verb = verbs.get(index).copied().unwrap_or('s');
        let int = |number: i64| syntax::Value::Number(Number::Int(number));
        values.push(match value? {
            // In Go, the verb decides whether bytes and durations are text or numbers.
            Datum::Plain(Value::Bytes(bytes)) if "vdbo".contains(verb) => {
                syntax::Value::array(bytes.iter().map(|byte| int(i64::from(*byte))).collect())
            }
            Datum::Duration(nanos) if "dbo".contains(verb) => int(nanos),
            Datum::Plain(value) => to_config_value(&value),
            Datum::TraceId(id) => syntax::Value::String(id_text(&id).into()),
            Datum::SpanId(id) => syntax::Value::String(id_text(&id).into()),
            Datum::Duration(nanos) => {
                let text = go_compat::duration::format_signed(jiff::SignedDuration::from_nanos(nanos));
                syntax::Value::String(text.into())
            }
            Datum::Time(time, zone) => {
                let text = time.to_zoned_datetime(zone).strftime("%Y-%m-%d %H:%M:%S%.f %z %Z").to_string();
                syntax::Value::String(text.into())
            }
            other => syntax::Value::String(other.to_text()?.unwrap_or_default().into()),
        });
    }
    let function = formatter().ok_or("the format function is not available")?;
    match function.call(&values) {
        Ok(syntax::Value::String(text)) => Ok(text.to_string().into()),
        Ok(_) => Err("the format function did not return a string".into()),
        Err(error) => Err(error.to_string().into()),
    }
}

/// Returns the verb that applies to each operand of a format, or `*` for a width or precision.
fn operand_verbs(format: &str) -> Vec<char> {
    let mut verbs = Vec::new();
    let (mut rest, mut index) = (format, 0_usize);
    while let Some((_, directive)) = rest.split_once('%') {
        let mut characters = directive.chars();
        while let Some(character) = characters.next() {
            if character == '[' {
                let number: String = characters.by_ref().take_while(|digit| *digit != ']').collect();
                index = number.parse::<u8>().map_or(index, |number| usize::from(number).saturating_sub(1));
            } else if character == '%' {
                break;
            } else if !character.is_ascii_digit() && !"+-# .".contains(character) {
                verbs.resize(verbs.len().max(index + 1), 's');
                verbs[index] = character;
                index += 1;
                if character != '*' {
                    break;
                }
            }
        }
        rest = characters.as_str();
    }
    verbs
}

/// Formats an ID in hexadecimal. An unset ID is empty.
fn id_text(id: &[u8]) -> String {
    if id.iter().all(|byte| *byte == 0) { String::new() } else { hex(id) }
}

fn to_config_value(value: &Value<'_>) -> syntax::Value {
    match value {
        Value::Empty => syntax::Value::Null,
        Value::Text(text) => syntax::Value::String(text.as_ref().into()),
        Value::Bool(flag) => syntax::Value::Bool(*flag),
        Value::Int(number) => syntax::Value::Number(Number::Int(*number)),
        Value::Double(number) => syntax::Value::Number(Number::Float(*number)),
        Value::Bytes(bytes) => syntax::Value::String(String::from_utf8_lossy(bytes).into()),
        Value::List(values) => syntax::Value::array(values.iter().map(to_config_value).collect()),
        Value::Map(pairs) => syntax::Value::object(
            pairs.iter().map(|(key, value)| (key.to_string(), to_config_value(value))).collect(),
        ),
    }
}

/// <https://github.com/corelight/community-id-spec>
fn community_id<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let endpoint = |at: usize| -> Result<(Vec<u8>, u16), RunError> {
        let text = arguments.text(at, eval_context)?;
        let address: std::net::IpAddr = text
            .parse()
            .map_err(|_| format!("{text:.40?} is not an IP address", text = model::Truncated(&text)))?;
        let address = match address.to_canonical() {
            std::net::IpAddr::V4(address) => address.octets().to_vec(),
            std::net::IpAddr::V6(address) => address.octets().to_vec(),
        };
        Ok((address, port(arguments.int(at + 1, eval_context)?)?))
    };
    let (source, destination) = (endpoint(0)?, endpoint(2)?);
    let protocol = if arguments.is_given(4) { arguments.text(4, eval_context)? } else { "TCP".into() };
    let protocol = match protocol.as_ref() {
        "ICMP" => 1,
        "TCP" => 6,
        "UDP" => 17,
        "RSVP" => 46,
        "ICMP6" => 58,
        "SCTP" => 132,
        other => {
            return Err(format!("unknown protocol {other:.40?}", other = model::Truncated(&other)).into());
        }
    };
    let seed = if arguments.is_given(5) { port(arguments.int(5, eval_context)?)? } else { 0 };
    let key = |endpoint: &(Vec<u8>, u16)| (endpoint.0.len(), endpoint.0.clone(), endpoint.1);
    let (first, second) =
        if key(&source) > key(&destination) { (destination, source) } else { (source, destination) };
    let mut flow = seed.to_be_bytes().to_vec();
    flow.extend(first.0.iter().chain(&second.0));
    flow.extend([protocol, 0]);
    flow.extend(first.1.to_be_bytes().into_iter().chain(second.1.to_be_bytes()));
    Ok(format!("1:{}", STANDARD.encode(Sha1::digest(&flow))).into())
}

fn port(number: i64) -> Result<u16, RunError> {
    u16::try_from(number).map_err(|_| format!("{number} is not between 0 and 65535").into())
}

/// Returns the `string.format` function of the configuration language.
fn formatter() -> Option<&'static syntax::Function> {
    static FORMAT: LazyLock<Option<syntax::Function>> = LazyLock::new(|| {
        let scope = syntax::stdlib::root(&StdlibOptions::default());
        let Some(syntax::Value::Object(functions)) = scope.lookup("string") else { return None };
        if let Some(syntax::Value::Function(format)) = functions.get("format") {
            Some(format.clone())
        } else {
            None
        }
    });
    FORMAT.as_ref()
}
