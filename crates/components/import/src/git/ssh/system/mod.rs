//! Tests of fetching with OpenSSH's server and client.

use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use syntax::Secret;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;
use crate::git::repository::Repository;
use crate::git::transport;
use crate::git::tree::Tree;
use crate::git::workspace::Workspace;

/// Runs `sshd` for each connection, with a repository and a user `git` that needs no system account.
struct Server {
    dir: tempfile::TempDir,
    debian_root: PathBuf,
    port: u16,
    accept_task: JoinHandle<()>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.accept_task.abort();
    }
}

/// The name contains a quote, which must be escaped for the server's shell.
const REPOSITORY: &str = "team's";
/// The user that `sshd` runs as instead of root, which would need a system account and directory.
const NOBODY: u32 = 65534;

impl Server {
    async fn start() -> Self {
        let debian_root = std::env::var_os("COLLECTOR_TEST_DEBIAN_ROOT").map(PathBuf::from);
        let debian_root =
            debian_root.expect("run the tests with `cargo xtask test --full`, which installs OpenSSH");
        let dir = tempfile::tempdir().unwrap();
        let metadata = dir.path().metadata().unwrap();
        let (user, group) =
            if metadata.uid() == 0 { (NOBODY, NOBODY) } else { (metadata.uid(), metadata.gid()) };
        let script = format!(
            r#"for key in host other plain; do ssh-keygen -q -t ed25519 -N '' -f $key; done
            ssh-keygen -q -t ed25519 -a 1 -N 'open sesame' -f locked
            cat plain.pub locked.pub > authorized
            echo "git:x:{user}:{group}::$PWD:/bin/sh" > passwd; echo 'git:x:{group}:' > group
            cp "$0"/usr/sbin/sshd "$0"/usr/lib/*/libnss_wrapper.so .
            for lacking in "$0"/usr/lib/*/libwrap.so.0; do [ ! -e "$lacking" ] || cp "$lacking" .; done
            git init -q -b main "{REPOSITORY}"; cd "{REPOSITORY}"; echo one > a.alloy; git add .
            git -c user.name=a -c user.email=a@b commit -qm one
            chown -R {user}:{group} .."#
        );
        let mut prepare = Command::new("sh");
        prepare.args(["-ec", &script]).arg(&debian_root).current_dir(&dir).env("PATH", path(&debian_root));
        assert!(prepare.status().await.unwrap().success());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, server_dir) = (listener.local_addr().unwrap().port(), dir.path().to_owned());
        let accept_task = tokio::spawn(async move {
            let mut servers = Vec::new();
            while let Ok((connection, _)) = listener.accept().await {
                let connection = connection.into_std().unwrap();
                connection.set_nonblocking(false).unwrap();
                let mut sshd = Command::new(server_dir.join("sshd"));
                sshd.args([
                    "-i",
                    "-f",
                    "/dev/null",
                    "-oStrictModes=no",
                    "-oAuthorizedKeysFile=authorized",
                    "-h",
                ]);
                sshd.arg(server_dir.join("host"))
                    .uid(user)
                    .gid(group)
                    .current_dir(&server_dir)
                    .kill_on_drop(true);
                sshd.env("LD_PRELOAD", server_dir.join("libnss_wrapper.so"))
                    .env("LD_LIBRARY_PATH", &server_dir);
                sshd.env("NSS_WRAPPER_PASSWD", server_dir.join("passwd"))
                    .env("NSS_WRAPPER_GROUP", server_dir.join("group"));
                sshd.stdin(OwnedFd::from(connection.try_clone().unwrap())).stdout(OwnedFd::from(connection));
                servers.push(sshd.spawn().unwrap());
            }
        });
        Self { dir, debian_root, port, accept_task }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn trust(&self, key: &str) {
        let key = fs::read_to_string(self.file(key)).unwrap();
        fs::write(self.file("known hosts"), format!("[127.0.0.1]:{} {key}", self.port)).unwrap();
    }

    fn key(&self, name: &str, passphrase: &str) -> SshKey {
        let key = Secret::new(fs::read_to_string(self.file(name)).unwrap().trim());
        SshKey {
            username: "git".to_owned(),
            key,
            key_file: String::new(),
            passphrase: Secret::new(passphrase),
        }
    }

    /// Fetches the latest commit and returns its file.
    async fn read(&self, repository: &str, key: SshKey) -> Result<String, ClassifiedError> {
        let known_hosts = self.file("known hosts").display().to_string();
        let mut repository = Repository::Remote(transport::Server::Ssh(Ssh {
            address: format!("ssh://other@127.0.0.1:{}/~/{repository}", self.port).parse()?,
            key: Some(key),
            dir: self.file("ssh"),
            environment: Environment::from_pairs([
                ("SSH_KNOWN_HOSTS", &*known_hosts),
                ("PATH", &*path(&self.debian_root)),
            ]),
        }));
        let revision = repository.resolve("main").await;
        assert!(!self.file("ssh").exists(), "the key must be removed after use");
        let (revision, cache) = (revision?, tempfile::tempdir().unwrap());
        let workspace = Workspace::new(cache.path());
        let objects = repository.fetch(&revision, &workspace).await?;
        let checkout_dir = workspace.unique_path();
        let mut tree = Tree::new(checkout_dir.clone(), workspace.scratch());
        tree.add(&objects, revision.commit.unwrap(), Path::new(""))?;
        Ok(fs::read_to_string(checkout_dir.join("a.alloy")).unwrap())
    }
}

fn path(debian_root: &Path) -> String {
    format!("{}/usr/bin:{}", debian_root.display(), std::env::var("PATH").unwrap())
}

#[tokio::test]
async fn host_key_must_be_known_and_unchanged() {
    let server = Server::start().await;
    let read = || server.read(REPOSITORY, server.key("plain", ""));
    let unknown = read().await.unwrap_err().message;
    assert!(unknown.starts_with("the host key of 127.0.0.1 is unknown"), "{unknown}");
    assert!(!server.file("known hosts").exists());
    fs::write(server.file("known hosts"), format!("{}\n", unknown.rsplit(": ").next().unwrap())).unwrap();
    assert_eq!(read().await.unwrap(), "one\n");
    server.trust("other.pub");
    let changed = read().await.unwrap_err().message;
    assert!(changed.contains("does not match the one in"), "{changed}");
}

#[tokio::test]
async fn inline_file_and_encrypted_keys_are_supported() {
    let server = Server::start().await;
    server.trust("host.pub");
    assert_eq!(server.read(REPOSITORY, server.key("locked", "open sesame")).await.unwrap(), "one\n");
    fs::set_permissions(server.file("plain"), fs::Permissions::from_mode(0o644)).unwrap();
    let key_file = server.file("plain").display().to_string();
    let mounted = SshKey { key: Secret::default(), key_file, ..server.key("plain", "") };
    assert_eq!(server.read(REPOSITORY, mounted).await.unwrap(), "one\n");
    for key in [server.key("locked", "hunter2"), server.key("locked", ""), server.key("other", "")] {
        let rejected = server.read(REPOSITORY, key).await.unwrap_err().message;
        assert!(rejected.contains("passphrase in ssh_key") && !rejected.contains("hunter2"), "{rejected}");
    }
    let missing = server.read("nowhere", server.key("plain", "")).await.unwrap_err().message;
    assert!(missing.contains("does not appear to be a git repository"), "{missing}");
}
