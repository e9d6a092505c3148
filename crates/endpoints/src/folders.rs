//! The folders of the queues on disk, `<component>/queue/<endpoint>`, and what lies in those that no endpoint
//! has any more: a corrected `url` or a new `name` makes another folder, a renamed component another
//! component's.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use component::Setup;
use delivery::Payload;
use model::Labels;
use net::HttpUrl;
use parking_lot::Mutex;

/// Within the folder of a component.
const QUEUES: &str = "queue";
/// Within the folder of an endpoint: a hash of the URL that its queue is for. Names alone may be those of
/// several receivers.
const RECEIVER: &str = "receiver";

/// Writes down for whom the queue in a folder is. One without a queue on disk may have no folder.
pub(crate) fn mark(folder: &Path, url: &HttpUrl) {
    drop(std::fs::write(folder.join(RECEIVER), receiver(url)));
}

fn receiver(url: &HttpUrl) -> String {
    format!("{:016x}", [("url", url.as_written())].into_iter().collect::<Labels>().stable_hash())
}

/// The folder of the endpoint with this name.
#[must_use]
pub fn of_endpoint(data_path: &Path, name: &str) -> PathBuf {
    let safe = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    // A name that can't be a folder's is told from others that look like it by its hash.
    let folder = match name.chars().all(safe) {
        true => name.to_owned(),
        false => {
            let shown: String = name.chars().map(|c| if safe(c) { c } else { '_' }).collect();
            let hash = [("name", name)].into_iter().collect::<Labels>().stable_hash();
            format!("{shown}-{hash:016x}")
        }
    };
    data_path.join(QUEUES).join(folder)
}

/// Gives the queue in `old` to the endpoint whose folder is `new`. Neither may be in use.
///
/// # Errors
/// `new` has a queue already, or the folder can't be moved.
pub(crate) fn follow<P: Payload>(old: &Path, new: &Path) -> io::Result<()> {
    if !old.exists() {
        return Ok(());
    }
    if delivery::rows_on_disk::<P>(new)? > 0 {
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the endpoint has a queue there already"));
    }
    match std::fs::remove_dir_all(new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => {
            new.parent().map_or(Ok(()), delivery::create_private_directory)?;
            std::fs::rename(old, new)
        }
    }
}

/// Before the endpoints start: what an earlier run left for one that the configuration had under another URL
/// or name. If one queue has no endpoint and one endpoint no queue, they belong together.
pub(crate) fn settle<P: Payload>(component: &str, data_path: &Path, wanted: &[PathBuf]) {
    let strays = queues::<P>(data_path, |folder| !wanted.contains(folder));
    // Where nothing waits nobody need look again; else an endpoint that comes back would seem to have a
    // queue.
    for empty in entries(&data_path.join(QUEUES)).iter().filter(|folder| !wanted.contains(folder)) {
        if delivery::is_drained::<P>(empty) {
            drop(std::fs::remove_dir_all(empty));
        }
    }
    let mut without = wanted.iter().filter(|folder| !folder.exists());
    if let ([(stray, rows)], Some(new), None) = (&*strays, without.next(), without.next()) {
        match follow::<P>(stray, new) {
            Ok(()) => {
                tracing::info!(
                    component_id = component,
                    rows,
                    "what waited on disk goes to the endpoint that has changed"
                );
                return;
            }
            Err(error) => {
                tracing::warn!(component_id = component, %error, "what waits on disk can't go to the endpoint that has changed")
            }
        }
    }
    for (folder, on_disk) in strays {
        tracing::warn!(component_id = component, on_disk, folder = %folder.display(), "{}", forgotten(P::ROWS));
    }
}

/// Before the endpoints start: what an earlier run left for the same ones below another component of this
/// kind, which the configuration has no more, as it was renamed.
pub(crate) fn inherit<P: Payload>(kind: &str, setup: &Setup, wanted: &[(PathBuf, &HttpUrl)]) {
    let gone = others(kind, setup.data_path()).into_iter().filter(|path| !setup.is_configured(path));
    for component in gone {
        for (folder, url) in wanted {
            let Some(name) = folder.file_name() else { continue };
            let old = component.join(QUEUES).join(name);
            let is_other =
                std::fs::read_to_string(old.join(RECEIVER)).is_ok_and(|known| known != receiver(url));
            let rows = if is_other { 0 } else { delivery::rows_on_disk::<P>(&old).unwrap_or(0) };
            // What can't be taken over is told of by `report_forgotten_components`.
            if rows > 0 && !delivery::is_in_use(&old) && follow::<P>(&old, folder).is_ok() {
                tracing::info!(component_id = setup.id(), rows, from = %component.display(), "takes over what waited on disk for a component that was renamed");
            }
        }
    }
}

/// The folders of other components of this kind.
fn others(kind: &str, data_path: &Path) -> Vec<PathBuf> {
    let is_one = |path: &PathBuf| {
        let label = path.file_name().and_then(|name| name.to_str()?.strip_prefix(kind));
        label.is_some_and(|label| label.starts_with('.')) && path != data_path
    };
    data_path.parent().map(entries).into_iter().flatten().filter(is_one).collect()
}

/// What is to be done about `rows` of an endpoint that is gone.
pub(crate) fn forgotten(rows: &str) -> String {
    format!(
        "{rows} wait on disk for an endpoint that the configuration does not have any more; give it back its `url` \
         and `name` to have them sent, or delete the folder"
    )
}

/// Folders of other components that were told of.
static TOLD: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Says once what waits for components of this kind that do not run, because they were renamed or removed
/// while nothing ran. Gives the first of it for the health.
pub(crate) fn report_forgotten_components<P: Payload>(kind: &str, data_path: &Path) -> Option<String> {
    let mut first = None;
    for component in others(kind, data_path) {
        for (folder, on_disk) in queues::<P>(&component, |folder| !delivery::is_in_use(folder)) {
            if TOLD.lock().insert(folder.clone()) {
                tracing::warn!(on_disk, folder = %folder.display(), "{}", renamed(P::ROWS));
                first.get_or_insert_with(|| format!("{}: {on_disk} {}", folder.display(), renamed(P::ROWS)));
            }
        }
    }
    first
}

/// What is to be done about `rows` of a component that is gone.
pub(crate) fn renamed(rows: &str) -> String {
    format!(
        "{rows} wait on disk for a component that does not run; a new one with the same endpoint takes them over at \
         the next start, if nothing waits for it by then; else give the old one back its name, or delete the folder"
    )
}

/// Those of a component's queues that are `wanted` and not empty, and how many rows they hold.
fn queues<P: Payload>(data_path: &Path, wanted: impl Fn(&PathBuf) -> bool) -> Vec<(PathBuf, u64)> {
    let folders = entries(&data_path.join(QUEUES)).into_iter().filter(wanted);
    let counted =
        folders.filter_map(|folder| delivery::rows_on_disk::<P>(&folder).ok().map(|rows| (folder, rows)));
    counted.filter(|(_, rows)| *rows > 0).collect()
}

/// The folders in a folder; none if it can't be read.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let all = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut folders: Vec<PathBuf> = all.filter(|path| path.is_dir()).collect();
    folders.sort();
    folders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_are_no_folders_stay_apart_and_inside() {
        let folder = |name: &str| of_endpoint(Path::new("/data"), name);
        assert_eq!(folder("plain-1"), Path::new("/data/queue/plain-1"));
        assert_ne!(folder("a/b"), folder("a_b"));
        for odd in ["..", ".", "a/../../b"] {
            assert_eq!(folder(odd).parent(), Some(Path::new("/data/queue")), "{odd}");
            assert!(!folder(odd).ends_with(".."));
        }
    }
}
