//! The SSH transport. The machine's `ssh` carries the Git protocol, as it does for `git`
//! (docs/development/design/configuration.md).

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::str::FromStr;

use component::ClassifiedError;
use net::Environment;
use percent_encoding::percent_decode_str;
use platform::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWriteExt as _, BufReader};
use tokio::process::Command;
use url::Url;

use super::SshKey;

/// The limit on the standard error output of `ssh`, enough for a banner and a few lines.
const MAX_STDERR_BYTES: usize = 16 << 10;
/// The number of trailing lines of that output that are included in an error.
const STDERR_TAIL_LINES: usize = 3;

/// Options that disable interactive authentication, and that neither trust nor record unknown hosts.
const OPTIONS: [&str; 6] = [
    "StrictHostKeyChecking=yes",
    "UpdateHostKeys=no",
    "UserKnownHostsFile=/dev/null",
    "PreferredAuthentications=publickey",
    "NumberOfPasswordPrompts=1",
    "ConnectTimeout=20",
];

/// The askpass script, which is the only non-interactive way to give `ssh` a passphrase.
const ASKPASS: &str = "#!/bin/sh\nprintf '%s\\n' \"$COLLECTOR_SSH_PASSPHRASE\"\n";

/// An address of the form `ssh://user@host:port/path` or `user@host:path`. Parsing ensures that no part can
/// be interpreted as an option, locally or on the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub original: String,
    user: String,
    host: String,
    port: u16,
    path: String,
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let address =
            if text.starts_with("ssh://") { Self::from_url(text) } else { Self::from_scp_form(text) };
        let is_valid =
            |Self { user, host, path, .. }: &Self| is_user(user) && is_name(host, "._-:") && is_path(path);
        let remedy = "is not a repository address; write https://HOST/PATH.git, USER@HOST:PATH.git, \
             ssh://USER@HOST:PORT/PATH.git or a local directory";
        address.filter(is_valid).ok_or_else(|| remedy.to_owned())
    }
}

impl Address {
    /// Resolves the relative URL of a submodule.
    pub fn join(&self, relative: &str) -> Result<Self, String> {
        let mut segments: Vec<&str> = self.path.trim_end_matches('/').split('/').collect();
        for segment in relative.split('/') {
            match segment {
                "" | "." => {}
                ".." => segments.truncate(segments.len().saturating_sub(1)),
                name => segments.push(name),
            }
        }
        let path = segments.join("/");
        if !is_path(&path) {
            return Err(format!("its URL {relative:?} does not resolve to a valid path"));
        }
        Ok(Self { original: format!("{}:{path}", self.host), path, ..self.clone() })
    }

    fn from_url(text: &str) -> Option<Self> {
        let url = Url::parse(text).ok().filter(|url| url.password().is_none())?;
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        // `/~me/x` is relative to a home directory.
        let path = url.path().strip_prefix('/').filter(|path| path.starts_with('~')).unwrap_or(url.path());
        Some(Self {
            original: text.to_owned(),
            user: decoded(url.username()),
            host: url.host_str()?.trim_matches(['[', ']']).to_owned(),
            port: url.port().unwrap_or(22),
            path: decoded(path),
        })
    }

    /// Parses the scp-like form. As in Alloy, it may include a port: `git@host:2222:path`.
    fn from_scp_form(text: &str) -> Option<Self> {
        let (login, rest) = text.split_once(':').filter(|_| !text.contains("://"))?;
        let (user, host) = login.rsplit_once('@').unwrap_or(("", login));
        // Reject `user:password@host/path` without `https://`. As an SSH address, it would be displayed with
        // its password.
        if user.is_empty() && rest.contains('@') {
            return None;
        }
        let with_port = rest.split_once(':').and_then(|(port, path)| Some((port.parse().ok()?, path)));
        let (port, path) = with_port.unwrap_or((22, rest));
        let [original, user, host, path] = [text, user, host, path].map(str::to_owned);
        Some(Self { original, user, host, port, path })
    }
}

fn is_path(text: &str) -> bool {
    !(text.is_empty() || text.starts_with('-') || text.contains(char::is_control))
}

/// Returns whether a string is empty or a valid username.
pub(super) fn is_user(text: &str) -> bool {
    text.is_empty() || is_name(text, "._-+@")
}

/// Returns whether a string has only letters, digits and `extra_chars`, and does not start with `-`.
fn is_name(text: &str, extra_chars: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('-')
        && text.chars().all(|character| character.is_ascii_alphanumeric() || extra_chars.contains(character))
}

/// An SSH client for one repository.
pub(super) struct Ssh {
    pub address: Address,
    pub key: Option<SshKey>,
    /// The directory that holds the key while `ssh` runs.
    pub dir: PathBuf,
    pub environment: Environment,
}

/// A directory that is removed on drop.
struct ScratchDir(PathBuf);

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // If this fails, the directory is removed before its next use.
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl ScratchDir {
    fn new(dir: &Path) -> io::Result<Self> {
        drop(Self(dir.to_owned()));
        fs::create_dir_all(dir.parent().unwrap_or(dir))?;
        fs::DirBuilder::new().mode(0o700).create(dir)?;
        std::path::absolute(dir).map(Self)
    }

    fn write(&self, name: &str, mode: u32, content: &[u8]) -> io::Result<()> {
        fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(self.0.join(name))?
            .write_all(content)
    }
}

impl Ssh {
    /// Sends a request to `git-upload-pack`. The response always starts with the reference list.
    pub async fn upload_pack(
        &self,
        request: &str,
        limit: usize,
        output: &mut (dyn Write + Send),
    ) -> Result<(), ClassifiedError> {
        let mut command = self.command();
        let _key = self.configure_auth(&mut command).await?;
        let Address { host, path, .. } = &self.address;
        // Quote the path for the server's shell.
        let path = path.replace('\'', "'\\''").replace('!', "'\\!'");
        command.args(["--", host, &format!("git-upload-pack '{path}'")]);
        match run(command, request, limit, output).await? {
            Ok(()) => Ok(()),
            Err(error_output) => Err(self.explain_error(&error_output).await.into()),
        }
    }

    fn program(&self, name: &str) -> Command {
        let mut command = Command::new(name);
        command.envs(self.environment.get("PATH").map(|path| ("PATH", path)));
        command.args(["-p", &self.address.port.to_string()]);
        command
    }

    fn command(&self) -> Command {
        let mut command = self.program("ssh");
        command.args(["-F", "/dev/null", "-T"]).args(OPTIONS.iter().flat_map(|option| ["-o", *option]));
        // This option takes file names literally, whereas `UserKnownHostsFile` expands tokens such as `%h`.
        let quoted = |file: &String| format!("\"{}\"", file.replace('\\', "\\\\").replace('"', "\\\""));
        let files: Vec<String> = self.known_hosts().iter().map(quoted).collect();
        command.args(["-o", &format!("GlobalKnownHostsFile={}", files.join(" "))]);
        let key_user = self.key.as_ref().map(|key| &key.username).filter(|user| !user.is_empty());
        let user = key_user.unwrap_or(&self.address.user);
        if !user.is_empty() {
            command.args(["-l", user]);
        }
        command
    }

    /// Returns the same `known_hosts` files that Alloy uses (`getDefaultKnownHostsFiles` in
    /// <https://github.com/go-git/go-git/blob/master/plumbing/transport/ssh/auth_method.go>).
    fn known_hosts(&self) -> Vec<String> {
        let configured = self.environment.get("SSH_KNOWN_HOSTS").unwrap_or_default();
        let mut files: Vec<String> = std::env::split_paths(&configured)
            .map(|file| file.display().to_string())
            .filter(|file| !file.is_empty())
            .collect();
        if files.is_empty() {
            let variable = if cfg!(windows) { "USERPROFILE" } else { "HOME" };
            files.extend(self.environment.get(variable).map(|home| format!("{home}/.ssh/known_hosts")));
            files.push("/etc/ssh/ssh_known_hosts".to_owned());
        }
        let absolute =
            |file: String| std::path::absolute(&file).map_or(file, |path| path.display().to_string());
        files.into_iter().map(absolute).collect()
    }

    /// Passes the key to `ssh`. A key file is copied too, because `ssh` rejects files that others can read,
    /// which mounted secrets usually are.
    async fn configure_auth(&self, command: &mut Command) -> Result<Option<ScratchDir>, ClassifiedError> {
        let key = self.key.as_ref().filter(|key| !key.key.is_empty() || !key.key_file.is_empty());
        let Some(SshKey { key, key_file, passphrase, .. }) = key else {
            command.args(["-o", "BatchMode=yes"]);
            return Ok(None);
        };
        // The askpass script needs a POSIX shell.
        if cfg!(windows) && !passphrase.is_empty() {
            return Err("ssh_key: passphrase is not available on Windows; load the key into ssh-agent".into());
        }
        let key = if key.is_empty() {
            let read = tokio::fs::read_to_string(key_file).await;
            read.map_err(|error| {
                net::classified(error).context(format_args!("failed to read key_file {key_file}"))
            })?
        } else {
            key.expose().to_owned()
        };
        let write = || -> io::Result<ScratchDir> {
            let scratch = ScratchDir::new(&self.dir)?;
            // OpenSSH rejects a key without a final newline.
            scratch.write("key", 0o600, format!("{}\n", key.trim().replace('\r', "")).as_bytes())?;
            scratch.write("askpass", 0o700, ASKPASS.as_bytes())?;
            Ok(scratch)
        };
        let scratch = write().map_err(|error| {
            net::classified(error).context(format_args!("failed to write {}", self.dir.display()))
        })?;
        command.current_dir(&scratch.0).args([
            "-i",
            "key",
            "-o",
            "IdentitiesOnly=yes",
            "-o",
            "IdentityAgent=none",
        ]);
        // Before OpenSSH 8.4, the askpass program is used only if `DISPLAY` is set.
        command
            .env("SSH_ASKPASS", scratch.0.join("askpass"))
            .env("SSH_ASKPASS_REQUIRE", "force")
            .env("DISPLAY", "none");
        command.env("COLLECTOR_SSH_PASSPHRASE", passphrase.expose());
        Ok(Some(scratch))
    }

    /// Converts the error output of `ssh` to a message with the cause and remedy.
    async fn explain_error(&self, error_output: &str) -> String {
        let (host, files) = (&self.address.host, self.known_hosts().join(" or "));
        if error_output.contains("REMOTE HOST IDENTIFICATION HAS CHANGED") {
            return format!(
                "the host key of {host} does not match the one in {files}; replace the line only after \
                 the host's owner confirms the change"
            );
        }
        if error_output.contains("host key is known for") {
            let line = self.host_key().await.unwrap_or_else(|| format!("the output of `ssh-keyscan {host}`"));
            return format!(
                "the host key of {host} is unknown; if the host's owner confirms it, add this line to \
                 {files}: {line}"
            );
        }
        let lines: Vec<&str> = error_output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let tail = lines[lines.len().saturating_sub(STDERR_TAIL_LINES)..].join(" ");
        match tail.contains("Permission denied (") {
            true => format!("{tail} Check username, key and passphrase in ssh_key"),
            false if tail.is_empty() => "ssh failed without an error message".to_owned(),
            false => tail,
        }
    }

    /// Returns the `known_hosts` line for the key that the server currently presents.
    async fn host_key(&self) -> Option<String> {
        let mut command = self.program("ssh-keyscan");
        command.args(["--", &self.address.host]);

        let mut lines = Vec::new();
        run(command, "", MAX_STDERR_BYTES, &mut lines).await.ok()?.ok()?;

        let lines = std::str::from_utf8(&lines).ok()?.lines().filter(|line| !line.starts_with('#'));
        lines.min_by_key(|line| (!line.contains(" ssh-ed25519 "), *line)).map(str::to_owned)
    }
}

/// Runs a program with `input`. Writes its standard output to `output`, and returns its standard error on
/// failure. Dropping the future kills the program.
async fn run(
    mut command: Command,
    input: &str,
    limit: usize,
    output: &mut (dyn Write + Send),
) -> Result<Result<(), String>, ClassifiedError> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(|error| {
        let message = format!("failed to start ssh: {error}; install the OpenSSH client, or use https://");
        net::classify(&error).error(message)
    })?;
    let (Some(mut stdin), Some(stdout), Some(stderr)) =
        (child.stdin.take(), child.stdout.take(), child.stderr.take())
    else {
        return Err("failed to open the pipes of ssh".into());
    };
    let write = async move {
        // If the program does not read its input, its standard error has the reason.
        let _ = stdin.write_all(input.as_bytes()).await;
        Ok::<(), ClassifiedError>(())
    };

    let mut error_output = Vec::new();
    tokio::try_join!(write, copy(stdout, limit, output), copy(stderr, MAX_STDERR_BYTES, &mut error_output))?;

    let status = child.wait().await.map_err(|error| error.to_string())?;
    Ok(if status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&error_output).into_owned()) })
}

async fn copy(
    input: impl AsyncRead + Unpin,
    limit: usize,
    output: &mut (dyn Write + Send),
) -> Result<(), ClassifiedError> {
    let mut input = BufReader::new(input);
    let mut remaining = limit;

    loop {
        let data = input.fill_buf().await.map_err(|error| error.to_string())?;
        let length = data.len();
        if length == 0 {
            return Ok(());
        }

        remaining =
            remaining.checked_sub(length).ok_or_else(|| format!("the response exceeds {limit} bytes"))?;
        output
            .write_all(data)
            .map_err(|error| net::classified(error).context("failed to store the response"))?;
        input.consume(length);
    }
}

#[cfg(test)]
mod system;
#[cfg(test)]
mod tests;
