//! Tests of `import.git` against Git's own HTTP server.

use std::ffi::OsStr;
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use bytes::Bytes;
use conformance::RunningComponent;
use http::{Request, Response};
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use testkit::server::{Server, build_response};

use crate::exported_definitions;

fn git(dir: &Path, arguments: &[&str]) -> String {
    let identity = ["-c", "user.name=a", "-c", "user.email=a@b", "-c", "init.defaultBranch=main"];
    let output = Command::new("git").current_dir(dir).args(identity).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Handles a request with the CGI program `git http-backend`.
fn backend(root: &Path, request: &Request<Bytes>) -> Response<Bytes> {
    let header =
        |name: &str| request.headers().get(name).map_or("", |value| value.to_str().unwrap()).to_owned();
    if header("authorization") != "Basic bWU6cHc=" {
        return build_response(401, "authentication required");
    }
    if request.method() == "POST" && !String::from_utf8_lossy(request.body()).contains(" multi_ack") {
        return build_response(400, "TF401041: multi_ack is required, as on Azure DevOps");
    }
    let mut backend = Command::new("git")
        .arg("http-backend")
        .env("GIT_PROJECT_ROOT", root)
        .env("GIT_HTTP_EXPORT_ALL", "1")
        .env("PATH_INFO", request.uri().path())
        .env("QUERY_STRING", request.uri().query().unwrap_or_default())
        .env("REQUEST_METHOD", request.method().as_str())
        .env("CONTENT_TYPE", header("content-type"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    backend.stdin.take().unwrap().write_all(request.body()).unwrap();
    let output = backend.wait_with_output().unwrap().stdout;
    let end = output.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap();
    let headers = String::from_utf8_lossy(&output[..end]);
    let status = headers
        .lines()
        .find_map(|line| line.strip_prefix("Status: "))
        .map_or(200, |status| status[..3].parse().unwrap());
    build_response(status, output[end + 4..].to_vec())
}

fn start(server: &Server, body: &str) -> RunningComponent {
    let body = format!(
        "repository = {:?}\npull_frequency = \"50ms\"\nbasic_auth {{\nusername = \"me\"\npassword = \"pw\"\n}}\n{body}",
        server.url("/r")
    );
    RunningComponent::start(import_components::COMPONENTS, "import.git", &body).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn branches_are_followed_and_tags_and_commits_are_pinned() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    let repository = root.join("r");
    std::fs::create_dir_all(repository.join("lib/deep")).unwrap();
    git(&repository, &["init", "-q"]);
    let padding: String = (0..2000).map(|n| format!("// line {n}\n")).collect();
    let commit = |text: &str| {
        std::fs::write(repository.join("lib/a.alloy"), format!("{padding}{text}")).unwrap();
        std::fs::write(repository.join("lib/deep/b.alloy"), text).unwrap();
        git(&repository, &["add", "."]);
        git(&repository, &["commit", "-qm", text]);
        git(&repository, &["rev-parse", "HEAD"])
    };
    let first = commit("one");
    git(&repository, &["tag", "-am", "a release", "v1"]);
    commit("two");
    // Repack, so that objects are stored as deltas.
    git(&repository, &["gc", "-q", "--aggressive"]);
    let served = root.clone();
    let server = Server::start(move |request| match request.uri().path() {
        "/old/info/refs" => {
            let mut moved = build_response(301, "");
            moved.headers_mut().insert("location", "/r/info/refs?service=git-upload-pack".parse().unwrap());
            moved
        }
        _ => backend(&served, request),
    })
    .await;

    let mut branch = start(&server, "path = \"lib\"\nrevision = \"main\"");
    branch.next().await;
    let definitions = exported_definitions(&branch);
    assert_eq!(definitions.files.len(), 1, "only the directory's own files must be imported");
    assert!(definitions.files[0].0 == "lib/a.alloy" && definitions.files[0].1.ends_with("line 1999\ntwo"));
    assert_eq!(
        std::fs::read_to_string(Path::new(&definitions.directory).join("lib/deep/b.alloy")).unwrap(),
        "two"
    );
    for revision in ["v1", &first, &first[..8], "main~1", "origin/main^"] {
        let mut pinned = start(&server, &format!("path = \"lib/deep/b.alloy\"\nrevision = {revision:?}"));
        pinned.next().await;
        assert_eq!(
            exported_definitions(&pinned).files,
            [("lib/deep/b.alloy".to_owned(), "one".to_owned())],
            "{revision}"
        );
    }
    commit("three");
    branch.next().await;
    assert!(exported_definitions(&branch).files[0].1.ends_with("three"));

    // Use credentials in the URL, and an address that redirects.
    let url = server.url("/old").replace("http://", "http://me:pw@");
    let body = format!("repository = {url:?}\npath = \"/\"");
    let moved = RunningComponent::start(import_components::COMPONENTS, "import.git", &body).unwrap();
    let message = moved.wait_for_health("unhealthy", "contains no *.alloy files").await;
    assert!(!message.contains("pw@"), "{message}");

    start(&server, "path = \"lib\"\nrevision = \"nowhere\"")
        .wait_for_health("unhealthy", "unknown branch, tag or commit \"nowhere\"")
        .await;
    start(&server, "path = \"../x\"").wait_for_health("unhealthy", "../x is not in the repository").await;
    let anonymous = format!("repository = {:?}\npath = \"lib\"", server.url("/r"));
    let anonymous = RunningComponent::start(import_components::COMPONENTS, "import.git", &anonymous).unwrap();
    anonymous.wait_for_health("unhealthy", "401 Unauthorized; check the URL, and basic_auth").await;
}

/// Creates the repository `name` with one commit that contains `a.alloy`, whose content is `name`.
fn create_repository(root: &Path, name: &str) -> PathBuf {
    let repository = root.join(name);
    std::fs::create_dir_all(&repository).unwrap();
    git(&repository, &["init", "-q"]);
    std::fs::write(repository.join("a.alloy"), name).unwrap();
    git(&repository, &["add", "."]);
    git(&repository, &["commit", "-qm", name]);
    repository
}

/// Waits for the first export and returns the content of its first file.
async fn first_file(mut running: RunningComponent) -> String {
    running.next().await;
    exported_definitions(&running).files[0].1.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn links_submodules_and_non_utf8_names_are_checked_out() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    let (repository, library) = (create_repository(&root, "r"), create_repository(&root, "library"));
    std::fs::write(repository.join(OsStr::from_bytes(b"caf\xe9.txt")), "").unwrap();
    std::fs::create_dir(repository.join("links")).unwrap();
    for (target, link) in [
        ("../a.alloy", "links/file.alloy"),
        ("links", "directory"),
        ("sub/a.alloy", "into-submodule.alloy"),
        ("../../..", "outside"),
    ] {
        symlink(target, repository.join(link)).unwrap();
    }
    let modules = "[submodule \"a\"]\npath = sub\nurl = ../library\n\
                   [submodule \"b\"]\npath = gone\nurl = ../missing\n";
    std::fs::write(repository.join(".gitmodules"), modules).unwrap();
    git(&repository, &["add", "."]);
    let pinned = git(&library, &["rev-parse", "HEAD"]);
    for path in ["sub", "gone"] {
        git(&repository, &["update-index", "--add", "--cacheinfo", &format!("160000,{pinned},{path}")]);
    }
    git(&repository, &["commit", "-qm", "links"]);
    let server = Server::start(move |request| backend(&root, request)).await;

    for (path, expected) in [
        ("links/file.alloy", "r"),
        ("directory", "r"),
        ("sub", "library"),
        ("into-submodule.alloy", "library"),
    ] {
        assert_eq!(first_file(start(&server, &format!("path = {path:?}"))).await, expected, "{path}");
    }
    let mut running = start(&server, "path = \"a.alloy\"\nrevision = \"origin/main\"");
    running.next().await;
    assert!(!Path::new(&exported_definitions(&running).directory).join("outside").is_symlink());
    start(&server, "path = \"gone\"").wait_for_health("unhealthy", "submodule gone: 404").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn local_repository_is_read_at_its_committed_state() {
    let dir = tempfile::tempdir().unwrap();
    let repository = create_repository(dir.path(), "r");
    std::fs::write(repository.join("a.alloy"), "uncommitted").unwrap();
    let (path, commit) = (repository.display().to_string(), git(&repository, &["rev-parse", "HEAD"]));
    for (url, revision) in [(&path, ""), (&path, &commit[..8]), (&format!("file://{path}"), "origin/main")] {
        let body = format!("repository = {url:?}\nrevision = {revision:?}\npath = \"a.alloy\"");
        let running = RunningComponent::start(import_components::COMPONENTS, "import.git", &body).unwrap();
        assert_eq!(first_file(running).await, "r", "{revision}");
    }
}

/// Returns data that does not compress.
fn random_bytes(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(1).fill_bytes(&mut bytes);
    bytes
}

#[tokio::test(flavor = "multi_thread")]
async fn similar_files_that_exceed_the_memory_budget_are_checked_out() {
    // The other tests of this program need little memory, so they can share the limit.
    const LIMIT: usize = 4 << 20;
    memory::budget().set_limit(LIMIT);

    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    let repository = create_repository(&root, "r");

    let shared = random_bytes(LIMIT / 2);
    let files = ["a.bin", "b.bin", "c.bin"].map(|name| (name, [name.as_bytes(), &shared].concat()));
    for (name, content) in &files {
        std::fs::write(repository.join(name), content).unwrap();
    }
    git(&repository, &["add", "."]);
    git(&repository, &["commit", "-qm", "large files"]);
    git(&repository, &["gc", "-q"]);

    let server = Server::start(move |request| backend(&root, request)).await;
    let local = format!("repository = {:?}\npath = \"a.alloy\"", repository.display().to_string());
    let local = RunningComponent::start(import_components::COMPONENTS, "import.git", &local).unwrap();

    for mut running in [start(&server, "path = \"a.alloy\""), local] {
        running.next().await;
        let definitions = exported_definitions(&running);
        assert_eq!(definitions.files[0].1, "r");

        for (name, content) in &files {
            let checked_out = std::fs::read(Path::new(&definitions.directory).join(name)).unwrap();
            assert!(checked_out == *content, "{name}");
        }
    }
}

#[test]
fn invalid_arguments_are_rejected_with_a_remedy() {
    for (repository, login, remedy) in [
        ("/srv/b.git", "basic_auth { }", "remove basic_auth"),
        ("git://h/b", "", "write https://HOST/PATH.git"),
        ("git@h:b", "basic_auth { }", "or use ssh_key"),
        ("https://h/b", "ssh_key { }", "USER@HOST:PATH.git"),
        ("git@h:b", "ssh_key { username = \"-v\" }", "must not start with -"),
    ] {
        let body = format!("repository = {repository:?}\npath = \"x\"\n{login}");
        let error =
            RunningComponent::start(import_components::COMPONENTS, "import.git", &body).err().unwrap();
        assert!(error.contains(remedy), "{error}");
    }
}
