//! Finds the files with queries inside an object, such as a ConfigMap, a Secret or the values of a chart.

use std::borrow::Cow;

use serde_json::Value;

use super::content::{CONTENT, Content, without_bom};
use super::context::Context;
use super::file_detection::{FileName, is_listed_query_file, may_have_queries};
use super::{entries, items};

/// The field of a ConfigMap whose files are encoded as Base64.
pub(super) const BINARY_DATA: &str = "binaryData";

/// A JSON or YAML text that may have queries.
pub(super) struct File<'a> {
    /// The origin of the object, followed by the name of the file.
    pub(super) origin: String,
    pub(super) text: Cow<'a, str>,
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
        if !name.ends_with(".json") && !may_have_queries(FileName::of_field(object, name), &content) {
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
        let texts = items(list).iter().filter_map(Value::as_str).map(without_bom);
        for text in texts.filter(|text| is_listed_query_file(text)) {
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

        if is_encoded_json || may_have_queries(FileName::of_field(secret, name), &content) {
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
