//! Tests of `local.file_match` across restarts.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use component::{Host, Services, Stability, Stop, Target};
use syntax::{FromValue as _, Scope};
use tail::IGNORED_BYTES_LABEL;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// A timeout far longer than a search needs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the component for the logs in `dir` until it exports targets, and returns them.
async fn run_once(dir: &Path) -> Vec<Target> {
    let name = "local.file_match";
    let registration = local_components::COMPONENTS.iter().find(|entry| entry.name == name).unwrap();

    let pattern = dir.join("*.log");
    let source = format!(
        "{name} \"a\" {{\npath_targets = [{{__path__ = {pattern:?}}}]\nignore_older_than = \"1h\"\n}}"
    );
    let (file, _) = syntax::parse("test", &source);
    let block = file.body.blocks().next().unwrap();
    let arguments = registration.decode(block, &Scope::new(), Stability::default()).unwrap();

    let (sender, mut exports) = mpsc::unbounded_channel();
    let host = Host {
        id: format!("{name}.a").into(),
        module_path: "/".into(),
        local_id: format!("{name}.a"),
        data_path: dir.join("data"),
        configured_paths: Arc::default(),
        services: Services::default(),
        on_export: Arc::new(move |value| drop(sender.send(value))),
    };
    let instance = registration.build(&arguments, host).unwrap();
    let task = tokio::spawn(instance.run);

    let exported = timeout(TIMEOUT, exports.recv()).await.unwrap().unwrap();
    instance.control.stop(Stop::Exit);
    task.await.unwrap().unwrap();

    Vec::from_value(exported.to_object().unwrap().get("targets").unwrap()).unwrap()
}

#[tokio::test]
async fn ignored_file_that_is_written_during_a_restart_is_exported_with_its_earlier_size() {
    let dir = tempfile::tempdir().unwrap();
    // Without any target, the exports would not change.
    File::create(dir.path().join("recent.log")).unwrap();

    let mut file = File::create(dir.path().join("idle.log")).unwrap();
    file.write_all(b"old\n").unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();
    assert_eq!(run_once(dir.path()).await.len(), 1);

    file.write_all(b"new\n").unwrap();
    let targets = run_once(dir.path()).await;

    let offsets: Vec<_> = targets.iter().map(|Target(labels)| labels.get(IGNORED_BYTES_LABEL)).collect();
    assert_eq!(offsets, [Some("4"), None]);
}
