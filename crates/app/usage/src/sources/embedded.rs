//! Finds the files with queries inside an object, such as a ConfigMap, a Secret or the values of a chart.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::context::Context;
use super::file_detection::{CONTENT, FileName, is_listed_query_file, is_query_file};
use super::{entries, items};

/// The field of a ConfigMap whose files are encoded as Base64.
pub(super) const BINARY_DATA: &str = "binaryData";

/// Parts of the names of files that may have queries. They matter if the content cannot be inspected.
const QUERY_FILE_NAMES: [&str; 3] = ["rule", "alerts", "dashboard"];
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The start of a value that SOPS has encrypted.
const SOPS_PREFIX: &str = "ENC[";
/// The ends of the values of `encoding` with which cloud-init decodes Base64, such as `gz+b64`.
const BASE64_ENCODINGS: [&str; 2] = ["b64", "base64"];

/// A JSON or YAML text that may have queries.
pub(super) struct File<'a> {
    /// The origin of the object, followed by the name of the file.
    pub(super) origin: String,
    pub(super) text: Cow<'a, str>,
}

/// What a field contains.
enum Content<'a> {
    Text(Cow<'a, str>),
    Compressed,
    /// Encrypted or binary data, or invalid Base64.
    Opaque,
}

impl<'a> Content<'a> {
    /// Returns the content of a field of an object, whose value is `text`.
    fn of_field(object: &Value, key: &str, text: &'a str) -> Self {
        let encoding = object["encoding"].as_str().filter(|_| key == CONTENT);
        let is_base64 = encoding.is_some_and(|name| BASE64_ENCODINGS.iter().any(|end| name.ends_with(end)));

        if is_base64 { Self::of_base64(text) } else { Self::of_text(text) }
    }

    fn of_text(text: &'a str) -> Self {
        if text.starts_with(SOPS_PREFIX) { Self::Opaque } else { Self::Text(Cow::Borrowed(text)) }
    }

    fn of_base64(encoded: &str) -> Self {
        let unwrapped: String = encoded.split_whitespace().collect();
        let Ok(bytes) = STANDARD.decode(unwrapped) else { return Self::Opaque };
        if bytes.starts_with(&GZIP_MAGIC) {
            return Self::Compressed;
        }

        match syntax::decode_text(&bytes) {
            Ok(text) => Self::Text(Cow::Owned(text.into_owned())),
            Err(_) => Self::Opaque,
        }
    }

    /// Whether a file with this name and content may have queries.
    fn may_have_queries(&self, name: FileName<'_>) -> bool {
        match self {
            Self::Text(text) => is_query_file(name, text),
            Self::Compressed if name.key.contains(".json") => true,
            Self::Compressed | Self::Opaque => QUERY_FILE_NAMES.iter().any(|part| name.path.contains(part)),
        }
    }
}

/// Returns the files in the fields of an object, in its lists and in its `binaryData`.
///
/// # Errors
/// Fails if a file may have queries, but is not text.
pub(super) fn files<'a>(object: &'a Value, context: &Context) -> Result<Vec<File<'a>>, String> {
    // A text panel can quote any file as an example.
    let fields = strings(object).filter(|(name, _)| !(context.is_in_text_panel && *name == CONTENT));

    let plain = fields.map(|(name, text)| (name, Content::of_field(object, name, text)));
    let binary = strings(&object[BINARY_DATA]).map(|(name, encoded)| (name, Content::of_base64(encoded)));
    let mut files = Vec::new();

    for (name, content) in plain.chain(binary) {
        // A truncated dashboard may have no keys left.
        if !name.ends_with(".json") && !content.may_have_queries(FileName::of_field(object, name)) {
            continue;
        }

        let origin = format!("{} > {name}", context.query.origin);
        let Content::Text(text) = content else {
            return Err(format!(
                "{origin}: it is compressed, encrypted or not text; pass it as a plain file"
            ));
        };
        files.push(File { origin, text });
    }

    // Charts accept additional manifests as a list of strings.
    for (name, list) in entries(object) {
        for text in items(list).iter().filter_map(Value::as_str).filter(|text| is_listed_query_file(text)) {
            let origin = format!("{} > {name}", context.query.origin);
            files.push(File { origin, text: Cow::Borrowed(text) });
        }
    }
    Ok(files)
}

/// Returns the Secrets that an object consists of, or `None` for any other object.
pub(super) fn secrets(object: &Value) -> Option<&[Value]> {
    match object["kind"].as_str()? {
        "Secret" | "SealedSecret" => Some(std::slice::from_ref(object)),
        // The items of a response of the Kubernetes API have no kind.
        "SecretList" => Some(items(&object["items"])),
        _ => None,
    }
}

/// Fails if the encoded part of a Secret may have queries. It is not read, because findings quote queries.
pub(super) fn check_secret(secret: &Value, origin: &str) -> Result<(), String> {
    let encoded = strings(&secret["data"]).map(|(name, encoded)| (name, Content::of_base64(encoded)));
    let sealed = strings(&secret["spec"]["encryptedData"]).map(|(name, _)| (name, Content::Opaque));

    for (name, content) in encoded.chain(sealed) {
        // Encoded JSON is not parsed, so only its name can reveal a truncated dashboard.
        let is_encoded_json = name.contains(".json") && secret["data"][name].is_string();

        if is_encoded_json || content.may_have_queries(FileName::of_field(secret, name)) {
            let secret_name = secret["metadata"]["name"].as_str().unwrap_or_default();
            return Err(format!(
                "{origin}: {name:?} in the Secret {secret_name:?} may have queries, and Secrets are not read; \
                 pass it as a plain file instead of the Secret"
            ));
        }
    }
    Ok(())
}

/// Returns the fields of an object that are strings.
fn strings(object: &Value) -> impl Iterator<Item = (&str, &str)> {
    entries(object).filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)))
}
