//! Git's protocol over HTTP, in the version that every server speaks: what references there are, and a pack
//! of what one of them names (<https://git-scm.com/docs/http-protocol>,
//! <https://git-scm.com/docs/pack-protocol>).

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::Full;
use net::{AnswerBody, BasicAuth, Client, ClientOptions, HttpClientConfig, HttpUrl};
use percent_encoding::percent_decode_str;
use syntax::Secret;
use url::Url;

use super::pack::{self, Objects};

/// The largest list of references that is read: some hundred thousand.
const MAX_REFERENCES: usize = 32 << 20;
/// The largest pack. Repositories with configurations have a few megabytes.
const MAX_PACK: usize = 256 << 20;
/// Where the references are.
const REFERENCES: &str = "info/refs?service=git-upload-pack";
/// What is asked for: data in packets that also carry errors, and deltas against earlier places of the pack.
/// Azure DevOps refuses clients without `multi_ack` (<https://github.com/go-git/go-git/issues/64>), which
/// changes nothing for one that has no commits yet.
const WISHES: &str = "multi_ack multi_ack_detailed side-band-64k ofs-delta no-progress agent=collector";
/// What says that the server may give a commit that no reference names.
const ANY_COMMIT: [&str; 2] = ["allow-reachable-sha1-in-want", "allow-any-sha1-in-want"];

/// How often a server may say that the repository is elsewhere.
const MAX_MOVES: usize = 5;

/// A repository on a server.
pub(super) struct Repository {
    /// Without a name and password.
    url: HttpUrl,
    client: Client,
}

/// A commit that is to be fetched.
pub(super) struct Found {
    pub commit: String,
    /// What to ask for: an annotated tag, the commit, or everything if the server gives only that.
    wants: Vec<String>,
    is_shallow: bool,
}

impl Repository {
    /// A name and password in the URL count if there are no others.
    pub fn new(written: &Url, login: Option<(String, Secret)>) -> Result<Self, String> {
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let in_url = (!written.username().is_empty()).then(|| {
            (decoded(written.username()), Secret::new(decoded(written.password().unwrap_or_default())))
        });
        let mut url = written.clone();
        // Can't fail: there is a host.
        let _ = (url.set_username(""), url.set_password(None));
        let basic_auth = login.or(in_url);
        let basic_auth =
            basic_auth.map(|(username, password)| BasicAuth { username, password, ..BasicAuth::default() });
        let proxy = net::ProxyConfig::of_environment();
        let config =
            HttpClientConfig { basic_auth, proxy, follow_redirects: false, ..HttpClientConfig::default() };
        let client = Client::new(&config, ClientOptions::default()).map_err(|error| error.to_string())?;
        Ok(Self { url: url.as_str().trim_end_matches('/').parse()?, client })
    }

    pub const fn url(&self) -> &HttpUrl {
        &self.url
    }

    /// Asks for the references, where the repository has moved to if it has.
    async fn references(&mut self) -> Result<Bytes, String> {
        for _ in 0..MAX_MOVES {
            let request = self.request("GET", REFERENCES, Bytes::new())?;
            let response = self.client.send(request).await.map_err(|error| error.to_string())?;
            if !response.status().is_redirection() {
                return read(response, MAX_REFERENCES).await;
            }
            let place = response.headers().get(header::LOCATION).and_then(|place| place.to_str().ok());
            let place =
                place.and_then(|place| self.url.parsed().join(place).ok()).ok_or("it moved to nowhere")?;
            let is_near =
                place.host() == self.url.parsed().host() && place.scheme() == self.url.parsed().scheme();
            match place.as_str().strip_suffix(REFERENCES).filter(|_| is_near) {
                Some(base) => self.url = base.trim_end_matches('/').parse()?,
                // A password is for the one that it was given for.
                None => {
                    return Err(format!(
                        "it has moved; write its new URL, {}",
                        place.origin().ascii_serialization()
                    ));
                }
            }
        }
        Err("it moves in a circle".to_owned())
    }

    /// Looks a revision up: a tag, a branch, another reference, a commit.
    pub async fn find(&mut self, revision: &str) -> Result<Found, String> {
        let answer = self.references().await?;
        let mut references: Vec<(&str, &str)> = Vec::new();
        let mut abilities = "";
        for line in packets(&answer).flatten().filter_map(|packet| std::str::from_utf8(packet).ok()) {
            let line = line.trim_end_matches('\n');
            let (line, told) = line.split_once('\0').unwrap_or((line, abilities));
            abilities = told;
            references.extend(line.split_once(' ').filter(|(id, _)| is_id(id)));
        }
        let named =
            |name: &str| references.iter().find(|(_, known)| *known == name).map(|(id, _)| (*id).to_owned());
        let names = match revision {
            // Alloy takes `main`; its manual names the repository's own branch.
            "" => vec!["refs/heads/main".to_owned(), "HEAD".to_owned()],
            name => {
                ["refs/tags/", "refs/heads/", "", "refs/"].map(|folder| format!("{folder}{name}")).to_vec()
            }
        };
        if let Some((name, id)) = names.iter().find_map(|name| Some((name, named(name)?))) {
            // What an annotated tag stands for.
            let commit = named(&format!("{name}^{{}}")).unwrap_or_else(|| id.clone());
            return Ok(Found { commit, wants: vec![id], is_shallow: true });
        }
        if !is_id(revision) {
            return Err(format!("there is no branch, tag or commit {revision:?}"));
        }
        let is_given = references.iter().any(|(id, _)| *id == revision)
            || abilities.split(' ').any(|ability| ANY_COMMIT.contains(&ability));
        let mut all: Vec<String> = references.iter().map(|(id, _)| (*id).to_owned()).collect();
        all.sort();
        all.dedup();
        let wants = if is_given { vec![revision.to_owned()] } else { all };
        Ok(Found { commit: revision.to_owned(), wants, is_shallow: is_given })
    }

    /// Fetches a commit with its files.
    pub async fn fetch(&self, found: &Found) -> Result<Objects, String> {
        let mut body = String::new();
        for (index, want) in found.wants.iter().enumerate() {
            let wishes = if index == 0 { format!(" {WISHES}") } else { String::new() };
            body += &packet(&format!("want {want}{wishes}\n"));
        }
        if found.is_shallow {
            body += &packet("deepen 1\n");
        }
        body += "0000";
        body += &packet("done\n");
        let mut request = self.request("POST", "git-upload-pack", body.into())?;
        let kind = header::HeaderValue::from_static("application/x-git-upload-pack-request");
        request.headers_mut().insert(header::CONTENT_TYPE, kind);
        let answer = self.send(request, MAX_PACK).await?;
        let mut pack = Vec::with_capacity(answer.len());
        for packet in packets(&answer).flatten() {
            match packet.split_first() {
                Some((1, data)) => pack.extend_from_slice(data),
                Some((3, error)) => return Err(String::from_utf8_lossy(error).trim().to_owned()),
                _ if packet.starts_with(b"ERR ") => {
                    return Err(String::from_utf8_lossy(&packet[4..]).trim().to_owned());
                }
                // Progress, and what was agreed on.
                _ => {}
            }
        }
        tokio::task::spawn_blocking(move || pack::read(&pack)).await.map_err(|error| error.to_string())?
    }

    fn request(&self, method: &str, path: &str, body: Bytes) -> Result<Request<Full<Bytes>>, String> {
        let base = self.url.as_written().trim_end_matches('/');
        let request = Request::builder().method(method).uri(format!("{base}/{path}"));
        request.body(Full::new(body)).map_err(|error| error.to_string())
    }

    async fn send(&self, request: Request<Full<Bytes>>, limit: usize) -> Result<Bytes, String> {
        read(self.client.send(request).await.map_err(|error| error.to_string())?, limit).await
    }
}

async fn read(response: Response<AnswerBody>, limit: usize) -> Result<Bytes, String> {
    match response.status() {
        StatusCode::OK => net::read_body(response, limit).await.map_err(|error| error.to_string()),
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => {
            // Servers don't tell strangers what there is.
            Err(format!("{}; look at the URL, and at basic_auth if it is private", response.status()))
        }
        status => Err(format!("unexpected status code {status}")),
    }
}

fn is_id(text: &str) -> bool {
    text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Four digits with the length, themselves included, and the data.
fn packet(text: &str) -> String {
    format!("{:04x}{text}", text.len() + 4)
}

/// The packets of an answer; none for those that separate parts. Ends where it makes no sense any more.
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
    fn packets_are_cut_by_their_lengths() {
        let text = packet("want x\n") + "0000" + &packet("") + "00zz";
        let found: Vec<Option<&[u8]>> = packets(text.as_bytes()).collect();
        assert_eq!(found, [Some(&b"want x\n"[..]), None, Some(&b""[..])]);
        assert_eq!(packets(b"00ffshort").count(), 0);
    }
}
