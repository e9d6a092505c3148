//! Tests the server with a real client: headless Neovim, which runs `neovim/session.lua`.

use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use language_server::Exit;

use crate::client::options;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/neovim");

/// The exit code with which the installer reports a missing prerequisite.
const UNAVAILABLE: i32 = 77;

/// Returns the path of Neovim, or `None` if the test is skipped.
fn install() -> Option<PathBuf> {
    let output = Command::new("bash").arg(format!("{SCRIPTS}/install")).output().unwrap();
    if output.status.code() == Some(UNAVAILABLE) {
        testkit::outcome::missing_prerequisite(String::from_utf8_lossy(&output.stderr).trim());
        return None;
    }

    assert!(output.status.success(), "{output:?}");
    Some(String::from_utf8(output.stdout).unwrap().trim().into())
}

#[test]
fn neovim_uses_every_feature() {
    let Some(neovim) = install() else { return };

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = std::thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        language_server::serve(stream.try_clone().unwrap(), stream, options())
    });

    let home = tempfile::tempdir().unwrap();
    let output = Command::new(neovim)
        .args(["--clean", "--headless", "-n", "-l", &format!("{SCRIPTS}/session.lua"), &port.to_string()])
        .env_clear()
        .env("HOME", home.path())
        .current_dir(home.path())
        .output()
        .unwrap();

    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(server.join().unwrap().unwrap(), Exit::Orderly);
}
