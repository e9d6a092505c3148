//! The original Git pack protocol, which every server supports: lists references and fetches the pack for one
//! of them (<https://git-scm.com/docs/pack-protocol>).

use super::http::Http;
use super::pack::{self, Objects};
use super::ssh::Ssh;

/// The maximum size of the reference list, enough for several hundred thousand references.
const MAX_REFERENCES: usize = 32 << 20;
/// The maximum size of a pack. Configuration repositories typically have a few megabytes.
const MAX_PACK: usize = 256 << 20;
/// The requested capabilities: side-band packets, which also carry errors, and offset deltas. Azure DevOps
/// rejects clients without `multi_ack` (<https://github.com/go-git/go-git/issues/64>), which has no effect on
/// a client without commits.
const CAPABILITIES: &str = "multi_ack multi_ack_detailed side-band-64k ofs-delta no-progress agent=collector";
/// The capabilities that allow fetching a commit that no reference points to.
const ANY_COMMIT: [&str; 2] = ["allow-reachable-sha1-in-want", "allow-any-sha1-in-want"];

/// The flush packet. It ends a list; sent alone, it means that the client wants nothing.
const FLUSH: &str = "0000";

/// A remote repository.
pub(super) enum Repository {
    Http(Http),
    Ssh(Ssh),
}

/// A resolved revision.
pub(super) struct ResolvedRevision {
    pub commit: String,
    /// The objects to request: an annotated tag, the commit, or all references if the server does not allow
    /// fetching the commit directly.
    wants: Vec<String>,
    is_shallow: bool,
}

impl Repository {
    /// Returns the repository's URL without credentials.
    pub fn redacted_url(&self) -> String {
        match self {
            Self::Http(http) => http.url.to_string(),
            Self::Ssh(ssh) => ssh.address.original.clone(),
        }
    }

    /// Resolves a revision as a tag, a branch, another reference or a commit, in this order.
    pub async fn resolve(&mut self, revision: &str) -> Result<ResolvedRevision, String> {
        let response = match self {
            Self::Http(http) => http.references(MAX_REFERENCES).await?,
            Self::Ssh(ssh) => ssh.upload_pack(FLUSH, MAX_REFERENCES).await?,
        };
        check_references(&response)?;
        let mut references: Vec<(&str, &str)> = Vec::new();
        let mut server_capabilities = "";
        for line in packets(&response).flatten().filter_map(|packet| std::str::from_utf8(packet).ok()) {
            let line = line.trim_end_matches('\n');
            let (line, advertised) = line.split_once('\0').unwrap_or((line, server_capabilities));
            server_capabilities = advertised;
            references.extend(line.split_once(' ').filter(|(id, _)| is_id(id)));
        }
        let id_of = |name: &str| {
            references.iter().find(|(_, reference)| *reference == name).map(|(id, _)| (*id).to_owned())
        };
        let names = match revision {
            // Alloy uses `main`, although its documentation names the default branch. Support both.
            "" => vec!["refs/heads/main".to_owned(), "HEAD".to_owned()],
            name => {
                ["refs/tags/", "refs/heads/", "", "refs/"].map(|prefix| format!("{prefix}{name}")).to_vec()
            }
        };
        if let Some((name, id)) = names.iter().find_map(|name| Some((name, id_of(name)?))) {
            // Peel an annotated tag to its commit.
            let commit = id_of(&format!("{name}^{{}}")).unwrap_or_else(|| id.clone());
            return Ok(ResolvedRevision { commit, wants: vec![id], is_shallow: true });
        }
        if !is_id(revision) {
            return Err(format!("unknown branch, tag or commit {revision:?}"));
        }
        let is_fetchable = references.iter().any(|(id, _)| *id == revision)
            || server_capabilities.split(' ').any(|capability| ANY_COMMIT.contains(&capability));
        let mut all_ids: Vec<String> = references.iter().map(|(id, _)| (*id).to_owned()).collect();
        all_ids.sort();
        all_ids.dedup();
        let wants = if is_fetchable { vec![revision.to_owned()] } else { all_ids };
        Ok(ResolvedRevision { commit: revision.to_owned(), wants, is_shallow: is_fetchable })
    }

    /// Fetches a commit with its files.
    pub async fn fetch(&self, resolved: &ResolvedRevision) -> Result<Objects, String> {
        let mut body = String::new();
        for (index, want) in resolved.wants.iter().enumerate() {
            let capabilities = if index == 0 { format!(" {CAPABILITIES}") } else { String::new() };
            body += &packet(&format!("want {want}{capabilities}\n"));
        }
        if resolved.is_shallow {
            body += &packet("deepen 1\n");
        }
        body += FLUSH;
        body += &packet("done\n");
        let response = match self {
            Self::Http(http) => http.upload_pack(body, MAX_PACK).await?,
            Self::Ssh(ssh) => ssh.upload_pack(&body, MAX_PACK).await?,
        };
        let mut pack = Vec::with_capacity(response.len());
        for packet in packets(&response).flatten() {
            match packet.split_first() {
                Some((1, data)) => pack.extend_from_slice(data),
                Some((3, error)) => return Err(String::from_utf8_lossy(error).trim().to_owned()),
                _ if packet.starts_with(b"ERR ") => {
                    return Err(String::from_utf8_lossy(&packet[4..]).trim().to_owned());
                }
                // Ignore references, progress messages and negotiation lines.
                _ => {}
            }
        }
        tokio::task::spawn_blocking(move || pack::read(&pack)).await.map_err(|error| error.to_string())?
    }
}

/// Checks that a response is a reference list. Any other response with status 200 would be misreported as a
/// missing branch.
fn check_references(response: &[u8]) -> Result<(), String> {
    let lines = || packets(response).flatten();
    if let Some(error) = lines().find_map(|line| line.strip_prefix(b"ERR ")) {
        return Err(String::from_utf8_lossy(error).trim().to_owned());
    }
    if lines().next().is_none() {
        return Err(
            "the response is not from a Git server and may be a login page or a file listing; use the URL \
             that `git clone` accepts, and set basic_auth if the repository is private"
                .to_owned(),
        );
    }
    Ok(())
}

fn is_id(text: &str) -> bool {
    text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Encodes a pkt-line: four hexadecimal digits with the total length, followed by the data.
fn packet(text: &str) -> String {
    format!("{:04x}{text}", text.len() + 4)
}

/// Iterates over the pkt-lines of a response. Flush and delimiter packets yield `None`. Iteration stops at
/// malformed data.
fn packets(mut rest: &[u8]) -> impl Iterator<Item = Option<&[u8]>> {
    std::iter::from_fn(move || {
        let (length, after) = rest.split_at_checked(4)?;
        let length = usize::from_str_radix(std::str::from_utf8(length).ok()?, 16).ok()?;
        let Some(length) = length.checked_sub(4) else {
            rest = after;
            return Some(None);
        };
        let (data, after) = after.split_at_checked(length)?;
        rest = after;
        Some(Some(data))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pkt_lines_are_split_by_length() {
        let text = packet("want x\n") + "0000" + &packet("") + "00zz";
        let parsed: Vec<Option<&[u8]>> = packets(text.as_bytes()).collect();
        assert_eq!(parsed, [Some(&b"want x\n"[..]), None, Some(&b""[..])]);
        assert_eq!(packets(b"00ffshort").count(), 0);
    }

    #[test]
    fn responses_without_references_are_reported() {
        let service_header = packet("# service=git-upload-pack\n") + "0000";
        assert_eq!(check_references(service_header.as_bytes()), Ok(()));
        let rejected = service_header + &packet("ERR access denied\n");
        assert_eq!(check_references(rejected.as_bytes()), Err("access denied".to_owned()));
        for other in ["", "<!DOCTYPE html><title>Sign in</title>", "95dcfa36\trefs/heads/main\n"] {
            assert!(
                check_references(other.as_bytes()).unwrap_err().contains("not from a Git server"),
                "{other}"
            );
        }
    }
}
