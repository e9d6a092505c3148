//! Unpacks the Debian packages for tests and benchmarks under `target/debian`, without root. apt keeps its
//! state there too, so the machine is not modified and no service is started.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};

use crate::run;

const DOWNLOAD_FAILED: &str =
    "cannot download Debian's packages; check apt-get and the network, then run `cargo xtask debian`";

/// The receivers, targets and tools of the process scenarios.
pub const SCENARIO_PACKAGES: &[&str] =
    &["libfaketime", "prometheus", "prometheus-node-exporter", "victoria-metrics"];

/// Repositories over SSH, for a user without an account.
pub const SSH_PACKAGES: &[&str] = &["libnss-wrapper", "openssh-client", "openssh-server"];

/// The packages of the tests with real servers.
pub const SERVER_PACKAGES: &[&str] = &[
    // Docker Engine.
    "containerd",
    "docker.io",
    "runc",
    // Servers, and the exporters that ours are compared with.
    "apache2-bin",
    "dbus-daemon",
    "dnsmasq-base",
    "mariadb-server-core",
    "memcached",
    "postgresql-15",
    "redis-server",
    "redis-tools", // contains the server
    "snmpd",
    "squid",
    "squid-langpack",
    "systemd",
    "prometheus-apache-exporter",
    "prometheus-blackbox-exporter",
    "prometheus-elasticsearch-exporter",
    "prometheus-mysqld-exporter",
    "prometheus-postgres-exporter",
    "prometheus-process-exporter",
    "prometheus-redis-exporter",
    "prometheus-snmp-exporter",
    "prometheus-squid-exporter",
    // These must match the version of their programs, regardless of what is installed.
    "libdbus-1-3",
    "libsystemd-shared",
];

/// Libraries for features that no test uses: PostgreSQL's JIT compiler, Perl and web pages.
const UNUSED_LIBRARIES: [&str; 4] = ["libllvm", "libz3", "-perl", "libjs-"];

/// `cargo xtask debian`: fetches the named packages, or all that tests need.
///
/// # Errors
/// See [`fetch`].
pub fn run(names: &[String]) -> Result<()> {
    let packages = match names {
        [] => [SCENARIO_PACKAGES, SSH_PACKAGES, SERVER_PACKAGES].concat(),
        _ => names.iter().map(String::as_str).collect(),
    };
    fetch(&packages).map(drop)
}

/// Downloads and unpacks packages and their missing libraries, skipping those already unpacked. Returns the
/// root directory.
///
/// # Errors
///
/// Fails if apt or dpkg is missing, the archive is unreachable or a package does not exist.
pub fn fetch(packages: &[&str]) -> Result<PathBuf> {
    let root = run::target_dir().join("debian");
    let missing: Vec<&str> =
        packages.iter().copied().filter(|package| !marker(&root, package).exists()).collect();
    if missing.is_empty() {
        return Ok(root);
    }
    let apt = Apt::new(&root.join("apt"))?;
    apt.update()?;
    let libraries = apt.missing_libraries(&missing)?;
    let libraries = libraries.iter().map(String::as_str).filter(|name| !missing.contains(name));
    // Unpack libraries first, so that a package's marker implies that its libraries are present.
    let all: Vec<&str> =
        libraries.filter(|name| !marker(&root, name).exists()).chain(missing.iter().copied()).collect();
    eprintln!("downloading Debian packages: {}", all.join(", "));
    // Use a single call, because apt rereads its lists each time.
    run::succeed(apt.command().arg("download").args(&all)).context(DOWNLOAD_FAILED)?;
    for package in all {
        extract(&apt.downloaded(package)?, &root)?;
        fs::write(marker(&root, package), "")?;
    }
    Ok(root)
}

fn marker(root: &Path, package: &str) -> PathBuf {
    root.join(format!(".{package}"))
}

fn extract(package: &Path, root: &Path) -> Result<()> {
    run::succeed(Command::new("dpkg").arg("-x").arg(package).arg(root))
        .context("dpkg is required to extract Debian packages")
}

/// Runs apt with a private state directory.
struct Apt {
    dir: PathBuf,
}

impl Apt {
    fn new(dir: &Path) -> Result<Self> {
        for subdir in ["lists/partial", "cache/archives/partial", "packages"] {
            fs::create_dir_all(dir.join(subdir))?;
        }
        Ok(Self { dir: dir.to_owned() })
    }

    fn command(&self) -> Command {
        let mut command = Command::new("apt-get");
        for (option, subdir) in [("Dir::State::lists", "lists"), ("Dir::Cache", "cache")] {
            command.arg("-o").arg(format!("{option}={}", self.dir.join(subdir).display()));
        }
        // Root would drop to the user `_apt`, which can't write below target/.
        command.args(["-o", "Debug::NoLocking=1", "-o", "APT::Sandbox::User=root", "-qq"]);
        command.current_dir(self.dir.join("packages"));
        command
    }

    fn update(&self) -> Result<()> {
        run::succeed(self.command().arg("update")).context(DOWNLOAD_FAILED)
    }

    /// Returns the libraries that an installation would add and that are not installed in any version.
    fn missing_libraries(&self, packages: &[&str]) -> Result<Vec<String>> {
        let mut command = self.command();
        let plan =
            command.args(["--simulate", "--no-install-recommends", "install"]).args(packages).output()?;
        if !plan.status.success() {
            bail!(
                "apt-get failed to resolve the dependencies of {packages:?}: {}",
                String::from_utf8_lossy(&plan.stderr)
            );
        }
        // `Inst libaio1 (0.3.113-4 …)`. A version in brackets before the parenthesis is already installed.
        let library = |line: &str| {
            let (name, rest) = line.strip_prefix("Inst ")?.split_once(' ')?;
            let is_needed =
                name.starts_with("lib") && !UNUSED_LIBRARIES.iter().any(|part| name.contains(part));
            (is_needed && rest.starts_with('(')).then(|| name.to_owned())
        };
        Ok(String::from_utf8_lossy(&plan.stdout).lines().filter_map(library).collect())
    }

    fn downloaded(&self, package: &str) -> Result<PathBuf> {
        let prefix = format!("{package}_");
        for entry in fs::read_dir(self.dir.join("packages"))? {
            let path = entry?.path();
            if path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&prefix)) {
                return Ok(path);
            }
        }
        bail!("apt-get download {package} created no file in {}", self.dir.display())
    }
}
