//! Manages the disk queue directories, `<component>/queue/<endpoint>`, including orphaned ones. Changing an
//! endpoint's `url` or `name`, or renaming its component, changes the directory.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use component::Setup;
use delivery::Payload;
use model::Labels;
use net::HttpUrl;
use parking_lot::Mutex;

/// The subdirectory of a component's data directory that contains its queues.
const QUEUES_DIR: &str = "queue";
/// The file in a queue directory that stores a hash of the endpoint's URL. The name alone is ambiguous,
/// because different receivers can have the same name.
const RECEIVER_FILE: &str = "receiver";

/// Returns whether the queue in `dir` has neither pending nor unreadable records.
#[must_use]
pub fn is_drained<P: Payload>(dir: &Path) -> bool {
    // The first check spares a large queue from being read.
    delivery::rows_on_disk::<P>(dir).is_ok_and(|rows| rows == 0)
        && delivery::inspect::<P>(dir, &mut |_, _| {}).problem_count == 0
}

/// Deletes the queue in `dir`, unless it is in use or has records or dead letters. No endpoint may start with
/// it meanwhile.
pub fn remove_if_drained<P: Payload>(dir: &Path) {
    let has_no_dead_letters =
        || delivery::read_dead_letters(dir).is_ok_and(|(summary, _)| summary.items() == 0);

    if !delivery::is_in_use(dir) && is_drained::<P>(dir) && has_no_dead_letters() {
        // An empty queue that remains is harmless.
        drop(std::fs::remove_dir_all(dir));
    }
}

/// Returns the rows of the queue in `dir`, including its dead letters. Correcting an endpoint often changes
/// its directory, and the dead letters must follow it to be replayed.
fn stored_rows<P: Payload>(dir: &Path) -> io::Result<u64> {
    let dead_letters = delivery::read_dead_letters(dir).map_or(0, |(summary, _)| summary.items());
    Ok(delivery::rows_on_disk::<P>(dir)? + dead_letters)
}

/// Records the URL that a queue belongs to. Errors are ignored, because an endpoint without a disk queue may
/// have no directory.
pub(crate) fn record_receiver(dir: &Path, url: &HttpUrl) {
    drop(std::fs::write(dir.join(RECEIVER_FILE), receiver_hash(url)));
}

fn receiver_hash(url: &HttpUrl) -> String {
    format!("{:016x}", [("url", url.as_written())].into_iter().collect::<Labels>().stable_hash())
}

/// Returns the queue directory of the endpoint with this name.
#[must_use]
pub fn endpoint_dir(data_path: &Path, name: &str) -> PathBuf {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    // If the name must be sanitized, append its hash to keep similar names distinct.
    let dir = match name.chars().all(is_safe) {
        true => name.to_owned(),
        false => {
            let sanitized: String = name.chars().map(|c| if is_safe(c) { c } else { '_' }).collect();
            let hash = [("name", name)].into_iter().collect::<Labels>().stable_hash();
            format!("{sanitized}-{hash:016x}")
        }
    };
    data_path.join(QUEUES_DIR).join(dir)
}

/// Moves the queue in `old` to the endpoint directory `new`. Neither may be in use.
///
/// # Errors
/// Fails if `new` already contains data or the directory cannot be moved.
pub(crate) fn move_queue<P: Payload>(old: &Path, new: &Path) -> io::Result<()> {
    if !old.exists() {
        return Ok(());
    }
    if delivery::rows_on_disk::<P>(new)? > 0 {
        return Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            "the endpoint already has a queue in that directory",
        ));
    }
    match std::fs::remove_dir_all(new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => {
            new.parent().map_or(Ok(()), delivery::create_private_directory)?;
            std::fs::rename(old, new)
        }
    }
}

/// Handles the queues that an earlier run left under another URL or name. Call this before the endpoints
/// start. If exactly one queue has no endpoint and exactly one endpoint has no queue, that endpoint takes the
/// queue.
pub(crate) fn reconcile_orphans<P: Payload>(component: &str, data_path: &Path, configured_dirs: &[PathBuf]) {
    let orphans = queues::<P>(data_path, |dir| !configured_dirs.contains(dir));
    // Delete drained orphans. Otherwise they would be rescanned, and an endpoint that returns would appear to
    // have a queue.
    for unconfigured_dir in
        subdirectories(&data_path.join(QUEUES_DIR)).iter().filter(|dir| !configured_dirs.contains(dir))
    {
        if is_drained::<P>(unconfigured_dir) && orphans.iter().all(|(dir, _)| dir != unconfigured_dir) {
            drop(std::fs::remove_dir_all(unconfigured_dir));
        }
    }
    let mut without_queue = configured_dirs.iter().filter(|dir| !dir.exists());
    if let ([(orphan, rows)], Some(new), None) = (&*orphans, without_queue.next(), without_queue.next()) {
        match move_queue::<P>(orphan, new) {
            Ok(()) => {
                tracing::info!(
                    component_id = component,
                    rows,
                    "moved the disk queue to the changed endpoint"
                );
                return;
            }
            Err(error) => {
                tracing::warn!(component_id = component, %error, "failed to move the disk queue to the changed endpoint")
            }
        }
    }
    for (dir, on_disk) in orphans {
        tracing::warn!(component_id = component, on_disk, dir = %dir.display(), "{}", orphaned_endpoint_message(P::ROW_NAME));
    }
}

/// Takes over the queues of the same endpoints from components of this kind that are no longer configured,
/// presumably after a rename. Call this before the endpoints start.
pub(crate) fn adopt_from_renamed<P: Payload>(
    kind: &str,
    setup: &Setup,
    configured_queues: &[(PathBuf, &HttpUrl)],
) {
    let removed =
        sibling_component_dirs(kind, setup.data_path()).into_iter().filter(|path| !setup.is_configured(path));
    for component in removed {
        for (dir, url) in configured_queues {
            let Some(name) = dir.file_name() else { continue };
            let old = component.join(QUEUES_DIR).join(name);
            let has_other_receiver = std::fs::read_to_string(old.join(RECEIVER_FILE))
                .is_ok_and(|recorded| recorded != receiver_hash(url));
            let rows = if has_other_receiver { 0 } else { stored_rows::<P>(&old).unwrap_or(0) };
            // `report_orphaned_components` reports the queues that cannot be taken over.
            if rows > 0 && !delivery::is_in_use(&old) && move_queue::<P>(&old, dir).is_ok() {
                tracing::info!(component_id = setup.id(), rows, from = %component.display(), "adopted the disk queue of a renamed component");
            }
        }
    }
}

/// Returns the data directories of the other components of this kind.
fn sibling_component_dirs(kind: &str, data_path: &Path) -> Vec<PathBuf> {
    let is_sibling = |path: &PathBuf| {
        let label = path.file_name().and_then(|name| name.to_str()?.strip_prefix(kind));
        label.is_some_and(|label| label.starts_with('.')) && path != data_path
    };
    data_path.parent().map(subdirectories).into_iter().flatten().filter(is_sibling).collect()
}

/// Returns the advice for `rows` left on disk by an endpoint that was removed.
pub(crate) fn orphaned_endpoint_message(rows: &str) -> String {
    format!(
        "{rows} remain on disk for an endpoint that is no longer configured; restore its `url` and `name`, \
         send them with `collector queue drain`, or delete the directory"
    )
}

/// The orphaned queue directories that have already been reported.
static REPORTED_ORPHANS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Logs each queue once that belongs to a component of this kind which was renamed or removed while the
/// collector was stopped. Returns the first message, for the component's health.
pub(crate) fn report_orphaned_components<P: Payload>(kind: &str, data_path: &Path) -> Option<String> {
    let mut first = None;
    for component in sibling_component_dirs(kind, data_path) {
        for (dir, on_disk) in queues::<P>(&component, |dir| !delivery::is_in_use(dir)) {
            if REPORTED_ORPHANS.lock().insert(dir.clone()) {
                tracing::warn!(on_disk, dir = %dir.display(), "{}", orphaned_component_message(P::ROW_NAME));
                first.get_or_insert_with(|| {
                    format!("{}: {on_disk} {}", dir.display(), orphaned_component_message(P::ROW_NAME))
                });
            }
        }
    }
    first
}

/// Logs the queues of removed endpoints and of removed components of this kind as errors, because the node
/// leaves its cluster without them. No other node has an endpoint that could send them.
pub(crate) fn report_left_behind<P: Payload>(kind: &str, setup: &Setup, configured_dirs: &[PathBuf]) {
    let mut components = sibling_component_dirs(kind, setup.data_path());
    components.retain(|path| !setup.is_configured(path));
    components.push(setup.data_path().to_owned());

    let is_orphaned = |dir: &PathBuf| !configured_dirs.contains(dir) && !delivery::is_in_use(dir);
    for component in components {
        for (dir, on_disk) in queues::<P>(&component, is_orphaned) {
            tracing::error!(on_disk, dir = %dir.display(), "{}", orphaned_endpoint_message(P::ROW_NAME));
        }
    }
}

/// Returns the advice for `rows` left on disk by a component that was removed.
pub(crate) fn orphaned_component_message(rows: &str) -> String {
    format!(
        "{rows} remain on disk for a component that is not running; a new component with the same \
         endpoint and an empty queue adopts them at the next start; otherwise restore the old component \
         name, send them with `collector queue drain`, or delete the directory"
    )
}

/// Returns a component's non-empty queues that match `predicate`, with the number of rows in each.
fn queues<P: Payload>(data_path: &Path, predicate: impl Fn(&PathBuf) -> bool) -> Vec<(PathBuf, u64)> {
    let dirs = subdirectories(&data_path.join(QUEUES_DIR)).into_iter().filter(predicate);
    let counted = dirs.filter_map(|dir| stored_rows::<P>(&dir).ok().map(|rows| (dir, rows)));
    counted.filter(|(_, rows)| *rows > 0).collect()
}

/// Returns the sorted subdirectories of a directory, or none if it cannot be read.
fn subdirectories(dir: &Path) -> Vec<PathBuf> {
    let all = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut dirs: Vec<PathBuf> = all.filter(|path| path.is_dir()).collect();
    dirs.sort();
    dirs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitized_names_are_distinct_and_stay_in_queue_directory() {
        let dir = |name: &str| endpoint_dir(Path::new("/data"), name);
        assert_eq!(dir("plain-1"), Path::new("/data/queue/plain-1"));
        assert_ne!(dir("a/b"), dir("a_b"));
        for name_with_dots in ["..", ".", "a/../../b"] {
            assert_eq!(dir(name_with_dots).parent(), Some(Path::new("/data/queue")), "{name_with_dots}");
            assert!(!dir(name_with_dots).ends_with(".."));
        }
    }
}
