//! Container IDs. As text, they would be a quarter of the memory of a pod.

use data_encoding::HEXLOWER;
use serde::{Deserialize, Deserializer};

use super::json::Text;

/// The prefixes of the runtimes whose IDs are 64 hexadecimal digits.
const RUNTIMES: [&str; 3] = ["containerd://", "cri-o://", "docker://"];
const DIGEST_BYTES: usize = 32;

/// A container ID, such as `containerd://…`. It is empty until the container has been created.
#[derive(Debug, Default, PartialEq)]
pub struct ContainerId(Form);

#[derive(Debug, PartialEq)]
enum Form {
    /// `runtime` is an index into [`RUNTIMES`].
    Digest {
        runtime: u8,
        digest: [u8; DIGEST_BYTES],
    },
    Other(Box<str>),
}

impl Default for Form {
    fn default() -> Self {
        Self::Other(Box::default())
    }
}

impl ContainerId {
    fn new(text: &str) -> Self {
        let known = RUNTIMES.iter().zip(0..).find_map(|(prefix, runtime)| {
            Some(Form::Digest { runtime, digest: parse_digest(text.strip_prefix(prefix)?)? })
        });
        Self(known.unwrap_or_else(|| Form::Other(text.into())))
    }

    /// Returns the ID as the API server sent it.
    #[must_use]
    pub fn text(&self) -> String {
        match &self.0 {
            Form::Digest { runtime, digest } => {
                let mut digits = [0; 2 * DIGEST_BYTES];
                [RUNTIMES[usize::from(*runtime)], HEXLOWER.encode_mut_str(digest, &mut digits)].concat()
            }
            Form::Other(text) => text.to_string(),
        }
    }
}

/// Accepts only lowercase digits, because the text must be restored exactly.
fn parse_digest(text: &str) -> Option<[u8; DIGEST_BYTES]> {
    let digits: &[u8; 2 * DIGEST_BYTES] = text.as_bytes().try_into().ok()?;

    let mut digest = [0; DIGEST_BYTES];
    HEXLOWER.decode_mut(digits, &mut digest).ok()?;
    Some(digest)
}

impl<'de> Deserialize<'de> for ContainerId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Text::deserialize(deserializer).map(|text| Self::new(&text))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_id_keeps_its_text(text in "(containerd://|cri-o://|docker://|other://|)[0-9a-f]{62}[0aAö]{0,3}") {
            prop_assert_eq!(ContainerId::new(&text).text(), text);
        }
    }

    #[test]
    fn usual_id_needs_no_allocation() {
        let id = ContainerId::new(&format!("containerd://{}", "0f".repeat(DIGEST_BYTES)));

        assert_eq!(id.0, Form::Digest { runtime: 0, digest: [0x0f; DIGEST_BYTES] });
    }
}
