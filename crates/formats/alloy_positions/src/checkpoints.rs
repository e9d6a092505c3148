//! The positions that `otelcol.receiver.filelog` keeps in an `otelcol.storage.file`
//! (`pkg/stanza/fileconsumer/internal/checkpoint` in opentelemetry-collector-contrib).

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use prost::Message as _;
use serde::Deserialize;

use crate::bolt;

/// The start of the name of a receiver's database. The component's escaped ID follows.
const FILE_PREFIX: &str = "receiver_filelog_";
const BUCKET: &[u8] = b"default";
const KEY: &[u8] = b"file_input.knownFiles";
/// A checkpoint takes about 1.5 KB, and a database holds a few versions of them all.
const MAX_DATABASE_BYTES: u64 = 256 << 20;
const GZIP_TYPE: &str = ".gz";

/// How far a file has been read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// The first bytes of the file's content, which identify it.
    pub head: Vec<u8>,
    offset: u64,
    /// Whether the offset counts compressed bytes.
    is_compressed: bool,
}

#[derive(prost::Message)]
struct MetadataList {
    #[prost(message, repeated, tag = "1")]
    metadata: Vec<Metadata>,
}

#[derive(prost::Message, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Metadata {
    #[prost(message, optional, tag = "1")]
    fingerprint: Option<Fingerprint>,
    #[prost(uint64, tag = "2")]
    offset: u64,
    #[prost(string, tag = "8")]
    file_type: String,
}

#[derive(prost::Message, Deserialize)]
struct Fingerprint {
    #[prost(bytes = "vec", tag = "1")]
    #[serde(deserialize_with = "base64")]
    first_bytes: Vec<u8>,
}

fn base64<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?.unwrap_or_default();
    data_encoding::BASE64.decode(text.as_bytes()).map_err(serde::de::Error::custom)
}

impl Checkpoint {
    /// Returns the offset in the content of the file at `path`.
    pub fn content_offset(&self, path: &Path) -> io::Result<u64> {
        if !self.is_compressed || self.offset == 0 {
            return Ok(self.offset);
        }
        io::copy(&mut MultiGzDecoder::new(File::open(path)?.take(self.offset)), &mut io::sink())
    }
}

/// Returns up to `length` bytes from the start of a file's content.
pub(crate) fn read_head(path: &Path, is_compressed: bool, length: usize) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let content: Box<dyn Read> =
        if is_compressed { Box::new(MultiGzDecoder::new(file)) } else { Box::new(file) };

    let mut head = Vec::new();
    content.take(length as u64).read_to_end(&mut head)?;
    Ok(head)
}

/// Returns the ID of the receiver whose database has this name. Other characters than ASCII letters, digits,
/// `.`, `-` and `_` are written as `~` and four hexadecimal digits.
pub(crate) fn owner(file_name: &str) -> Option<String> {
    let mut parts = file_name.strip_prefix(FILE_PREFIX)?.split('~');
    let mut id = parts.next()?.to_owned();
    for part in parts {
        let (digits, rest) = part.split_at_checked(4)?;
        id.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
        id.push_str(rest);
    }
    Some(id)
}

/// Reads the checkpoints in a receiver's database.
pub(crate) fn read(path: &Path) -> io::Result<Vec<Checkpoint>> {
    let mut database = Vec::new();
    File::open(path)?.take(MAX_DATABASE_BYTES).read_to_end(&mut database)?;

    let value = bolt::get(&database, BUCKET, KEY).ok();
    let checkpoints = value.and_then(|value| parse(value.unwrap_or_default()));
    checkpoints.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the file is corrupt"))
}

/// Parses Protobuf, or the lines of JSON that older versions write after a line with their number.
fn parse(value: &[u8]) -> Option<Vec<Checkpoint>> {
    let list = if value.first().is_some_and(u8::is_ascii_digit) {
        let lines = value.split(|byte| *byte == b'\n').skip(1).filter(|line| !line.is_empty());
        lines.map(|line| serde_json::from_slice(line).ok()).collect::<Option<_>>()?
    } else {
        MetadataList::decode(value).ok()?.metadata
    };

    let checkpoint = |Metadata { fingerprint, offset, file_type }| {
        let head = fingerprint?.first_bytes;
        (!head.is_empty()).then(|| Checkpoint { head, offset, is_compressed: file_type == GZIP_TYPE })
    };
    Some(list.into_iter().filter_map(checkpoint).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn both_encodings_are_read(head in prop::collection::vec(any::<u8>(), 1..40), offset in 0..1_u64 << 62) {
            let json = format!(
                "1\n{{\"Fingerprint\":{{\"first_bytes\":\"{}\"}},\"Offset\":{offset},\"RecordNum\":2,\"FileType\":\".gz\"}}\n",
                data_encoding::BASE64.encode(&head)
            );
            let fingerprint = Some(Fingerprint { first_bytes: head.clone() });
            let metadata = vec![Metadata { fingerprint, offset, file_type: GZIP_TYPE.to_owned() }];

            let expected = Some(vec![Checkpoint { head, offset, is_compressed: true }]);
            prop_assert_eq!(&parse(json.as_bytes()), &expected);
            prop_assert_eq!(&parse(&MetadataList { metadata }.encode_to_vec()), &expected);
        }

        #[test]
        fn arbitrary_input_does_not_panic(value in prop::collection::vec(any::<u8>(), 0..60), name in "[~0-9a-fé+]{0,12}") {
            parse(&value);
            owner(&format!("{FILE_PREFIX}{name}"));
        }
    }
}
