//! Lists references and fetches a pack with gix, using the protocol version that every server supports
//! (<https://git-scm.com/docs/pack-protocol>).

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::rc::Rc;

use component::ClassifiedError;
use gix::ObjectId;
use gix::protocol::fetch::{Arguments, Response};
use gix::protocol::handshake::refs::from_v1_refs_received_as_part_of_handshake_and_capabilities as parse_refs;
use gix_transport::client::Capabilities;
use gix_transport::client::blocking_io::{HandleProgress, Transport as _};
use gix_transport::{Protocol, Service};

use super::scratch::Scratch;
use super::transport::Transport;
use super::{describe, pack};

/// gix may allocate the memory limit divided by this for an object. Larger files are read as streams.
const OBJECT_DIVISOR: usize = 16;
/// The capabilities to request if the server has them. Azure DevOps rejects clients without `multi_ack`
/// (<https://github.com/go-git/go-git/issues/64>), which changes nothing for a client without commits.
const CAPABILITIES: [&str; 6] =
    ["multi_ack", "multi_ack_detailed", "side-band-64k", "ofs-delta", "no-progress", "shallow"];
/// The capabilities that allow fetching a commit that no reference points to.
const ANY_COMMIT: [&str; 2] = ["allow-reachable-sha1-in-want", "allow-any-sha1-in-want"];

/// A reference of a remote repository.
pub(super) struct Reference {
    pub name: String,
    /// The object that the reference points to: a commit or an annotated tag.
    pub target: ObjectId,
    pub commit: ObjectId,
}

/// The references of a remote repository and the capabilities of its server.
pub(super) struct Advertisement {
    pub references: Vec<Reference>,
    capabilities: Capabilities,
}

impl Advertisement {
    /// Returns whether the server sends the commit without the history of all references.
    pub fn can_fetch(&self, commit: ObjectId) -> bool {
        self.references.iter().any(|reference| reference.target == commit)
            || ANY_COMMIT.iter().any(|name| self.capabilities.contains(name))
    }
}

/// Parses the advertisement. This bypasses the handshake of `gix::protocol`, which calls credential helpers.
pub(super) fn handshake(transport: &mut Transport) -> Result<Advertisement, ClassifiedError> {
    let response = transport.handshake(Service::UploadPack, &[]).map_err(describe)?;
    let mut lines = response.refs.ok_or("the server supports only version 2 of the Git protocol")?;
    // Symbolic references are not needed, and gix panics if the capabilities name one that is not listed.
    let (advertised, _) = parse_refs(&mut lines, std::iter::empty()).map_err(describe)?;
    let mut references = Vec::new();
    for reference in &advertised {
        if let (name, Some(target), peeled) = reference.unpack() {
            let commit = peeled.unwrap_or(target).to_owned();
            references.push(Reference { name: name.to_string(), target: target.to_owned(), commit });
        }
    }
    Ok(Advertisement { references, capabilities: response.capabilities })
}

/// Fetches `wants` into a new bare repository in `dir`. A shallow fetch omits their history.
pub(super) fn fetch(
    mut transport: Transport,
    wants: &[ObjectId],
    is_shallow: bool,
    dir: &Path,
    scratch: &Scratch,
) -> Result<(), ClassifiedError> {
    let capabilities = handshake(&mut transport)?.capabilities;
    let supported = CAPABILITIES.into_iter().filter(|name| capabilities.contains(name));
    let mut features: Vec<(&'static str, Option<String>)> = supported.map(|name| (name, None)).collect();
    features.push(("agent", Some("collector".to_owned())));
    let mut arguments = Arguments::new(Protocol::V1, features, false);
    for want in wants {
        arguments.want(*want);
    }
    if is_shallow && arguments.can_use_deepen() {
        arguments.deepen(1);
    }
    let mut reader = arguments.send(&mut transport, true).map_err(describe)?;
    let response = Response::from_line_reader(Protocol::V1, pack::HASH_KIND, &mut reader, true, false)
        .map_err(describe)?;
    if !response.has_pack() {
        return Err("the server sent no packfile".into());
    }
    if let Some(Ok(Ok(line))) = reader.peek_data_line()
        && let Some(message) = line.strip_prefix(b"ERR ")
    {
        return Err(String::from_utf8_lossy(message).trim().into());
    }
    let server_error = Rc::new(RefCell::new(None::<String>));
    if capabilities.contains("side-band-64k") {
        let server_error = Rc::clone(&server_error);
        let handler: HandleProgress<'_> = Box::new(move |is_error: bool, text: &[u8]| {
            if !is_error || text.is_empty() {
                return ControlFlow::Continue(());
            }
            *server_error.borrow_mut() = Some(String::from_utf8_lossy(text).trim().to_owned());
            ControlFlow::Break(())
        });
        reader.set_progress_handler(Some(handler));
    }

    create(dir)?;
    let pack_path = dir.join("objects/pack/pack-fetched.pack");
    let received = File::create(&pack_path).and_then(|mut file| io::copy(&mut reader, &mut file));
    received.map_err(|error| server_error.take().map_or_else(|| describe(error), Into::into))?;

    pack::write_index(&pack_path, scratch)
        .map_err(|error| net::classified(error).context("failed to read the packfile"))
}

/// Returns options that ignore the environment and the system's and user's Git configuration.
fn isolated() -> gix::open::Options {
    let limit = memory::budget().share(OBJECT_DIVISOR);
    let limits =
        ["maxPackEntryBytes", "maxDecodeWorkspaceBytes"].map(|key| format!("gitoxide.objects.{key}={limit}"));
    gix::open::Options::isolated().config_overrides(limits)
}

fn create(dir: &Path) -> Result<(), ClassifiedError> {
    let with_path = |error: io::Error| net::classified(error).context(dir.display());
    std::fs::create_dir_all(dir).map_err(with_path)?;
    let options = gix::create::Options::default();
    gix::ThreadSafeRepository::init_opts(dir, gix::create::Kind::Bare, options, isolated())
        .map_err(describe)?;
    std::fs::create_dir_all(dir.join("objects/pack")).map_err(with_path)
}

/// Opens a repository on disk.
pub(super) fn open(dir: &Path) -> Result<gix::Repository, ClassifiedError> {
    gix::open_opts(dir, isolated()).map_err(describe)
}

/// Returns the commit that a revision expression selects, such as an abbreviated ID or `ID~2`.
pub(super) fn find_commit(repository: &gix::Repository, expression: &str) -> Option<ObjectId> {
    let expression = format!("{expression}^{{commit}}");
    repository.rev_parse_single(expression.as_str()).ok().map(|id| id.detach())
}
