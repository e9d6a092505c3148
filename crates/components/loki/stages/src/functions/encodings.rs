//! Hashes, Base32, Base64 and JSON.

use data_encoding::{BASE32, BASE64, Encoding, HEXLOWER};
use go_compat::json::{Encoder, escape_html, escape_separators};
use gotmpl::Value;
use serde_json::Value as Json;
use sha1::Sha1;
use sha2::{Digest as _, Sha256, Sha512};
use sha3::Sha3_256;

use super::Parameter::{Any, Typed};
use super::{Arguments, Function, Outcome, exec_error, string, text};
use crate::go_format::{encode, json_number};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["Hash"], &[Typed], |a| hex(&Sha3_256::digest(a.text(0) + &a.text(1)))),
    (&["Sha2Hash"], &[Typed], |a| hex(&Sha256::digest(a.text(0) + &a.text(1)))),
    (&["sha1sum"], &[Typed], |a| hex(&Sha1::digest(a.text(0)))),
    (&["sha256sum"], &[Typed], |a| hex(&Sha256::digest(a.text(0)))),
    (&["sha512sum"], &[Typed], |a| hex(&Sha512::digest(a.text(0)))),
    (&["adler32sum"], &[Typed], |a| text(adler32(&a.text(0)).to_string())),
    (&["bcrypt"], &[Typed], |a| text(password_hash(&a.text(0))?)),
    (&["htpasswd"], &[Typed], |a| match a.text(0) {
        user if user.contains(':') => text(format!("invalid username: {user}")),
        user => text(format!("{user}:{}", password_hash(&a.text(1))?)),
    }),
    (&["b64enc"], &[Typed], |a| text(BASE64.encode(a.text(0).as_bytes()))),
    (&["b32enc"], &[Typed], |a| text(BASE32.encode(a.text(0).as_bytes()))),
    (&["b64dec"], &[Typed], |a| decode(a, &BASE64, "base64")),
    (&["b32dec"], &[Typed], |a| decode(a, &BASE32, "base32")),
    (&["fromJson"], &[Typed], |a| Ok(parse_json(a).unwrap_or(Value::Nil))),
    (&["mustFromJson"], &[Typed], parse_json),
    (&["toJson", "mustToJson"], &[Any], |a| text(encode(&to_json(&a.value(0)), Encoder::Standard))),
    (&["toPrettyJson", "mustToPrettyJson"], &[Any], |a| {
        text(escape_html(&escape_separators(&format!("{:#}", to_json(&a.value(0))))))
    }),
    (&["toRawJson", "mustToRawJson"], &[Any], |a| text(escape_separators(&to_json(&a.value(0)).to_string()))),
];

fn hex(digest: &[u8]) -> Outcome {
    text(HEXLOWER.encode(digest))
}

fn adler32(input: &str) -> u32 {
    let (mut low, mut high) = (1_u32, 0_u32);
    for byte in input.bytes() {
        low = (low + u32::from(byte)) % 65_521;
        high = (high + low) % 65_521;
    }
    (high << 16) | low
}

fn password_hash(password: &str) -> gotmpl::Result<String> {
    let hash = bcrypt::hash_with_result(password, 10).map_err(exec_error)?;
    Ok(hash.format_for_version(bcrypt::Version::TwoA))
}

/// Returns the decoded text, or the error message as Sprig does.
fn decode(a: &Arguments<'_>, encoding: &Encoding, name: &str) -> Outcome {
    match encoding.decode(a.text(0).replace(['\r', '\n'], "").as_bytes()) {
        Ok(bytes) => text(String::from_utf8_lossy(&bytes)),
        Err(error) => text(format!("illegal {name} data at input byte {}", error.position)),
    }
}

fn parse_json(a: &Arguments<'_>) -> Outcome {
    let json: Json = serde_json::from_str(&a.text(0)).map_err(exec_error)?;
    Ok(from_json(&json))
}

fn from_json(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::Bool(is_true) => Value::Bool(*is_true),
        Json::Number(number) => Value::Float(number.as_f64().unwrap_or_default()),
        Json::String(content) => string(content),
        Json::Array(items) => Value::List(items.iter().map(from_json).collect()),
        Json::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| (name.as_str().into(), from_json(value)));
            Value::Map(fields.collect::<super::Dictionary>().into())
        }
    }
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Nil => Json::Null,
        Value::Bool(is_true) => (*is_true).into(),
        Value::Int(number) => (*number).into(),
        Value::Uint(number) => (*number).into(),
        Value::Float(number) => json_number(*number),
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(fields) => match super::versions::version_text(fields) {
            Some(version) => version.into(),
            None => {
                Json::Object(fields.iter().map(|(name, value)| (name.to_string(), to_json(value))).collect())
            }
        },
        other => other.to_string().into(),
    }
}
