//! Installs and locates the external programs that xtask runs.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};

use crate::run;

/// A program that xtask installs under `target/tools`.
pub struct Tool {
    name: &'static str,
    version: &'static str,
    source: Source,
}

enum Source {
    /// A conda-forge package.
    Conda(&'static str),
    /// The conda-forge package of the tool's name if micromamba is installed, and otherwise the crate, which
    /// takes minutes to build.
    CondaOrCrate,
    /// A Go package, and its build tags.
    Go(&'static str, &'static str),
    /// Like `Go`, but built in a module of its own. `go install` rejects `replace` directives, and cannot
    /// rename a program.
    GoDependency(&'static str, &'static str),
    /// A Git repository, whose version is a commit.
    Git(&'static str),
    /// A PyPI package from the program's authors, and the directory of the program in that package.
    Wheel(&'static str, &'static str),
    /// The PyPI package of the tool's name, in a virtual environment. It runs on the machine's Python, so it
    /// can parse the syntax of that version.
    Python,
}

/// The name of the test runner.
pub const NEXTEST: &str = "cargo-nextest";
const TEST_RUNNER: Tool = Tool { name: NEXTEST, version: "0.9.132", source: Source::CondaOrCrate };

/// Prometheus 3.16, which neither Debian 12 nor conda-forge has. A receiver needs no service discovery, which
/// is most of the build.
pub const PROMETHEUS: Tool =
    Tool { name: "prometheus", version: "0.316.0", source: Source::Go(PROMETHEUS_PACKAGE, "remove_all_sd") };
const PROMETHEUS_PACKAGE: &str = "github.com/prometheus/prometheus/cmd/prometheus";

/// The Prometheus whose series the acceptance checks compare with the collector's.
pub const PROMETHEUS_FOR_KUBERNETES: Tool = Tool {
    name: "prometheus-for-kubernetes",
    version: PROMETHEUS.version,
    source: Source::GoDependency(PROMETHEUS_PACKAGE, "remove_all_sd,enable_kubernetes_sd"),
};

/// The minor version that [`KUBE_PROMETHEUS`] deploys.
pub const PROMETHEUS_OPERATOR: Tool = Tool {
    name: "prometheus-operator",
    version: "0.94.2",
    source: Source::GoDependency("github.com/prometheus-operator/prometheus-operator/cmd/operator", ""),
};

/// kube-prometheus 0.19.0, whose monitors the acceptance checks migrate.
pub const KUBE_PROMETHEUS: Tool = Tool {
    name: "kube-prometheus",
    version: "799f3d73b5adf5758c3119c9201d9f417accb6d0",
    source: Source::Git("https://github.com/prometheus-operator/kube-prometheus"),
};

const HELM: Tool = Tool { name: "helm", version: "4.2.0", source: Source::Conda("kubernetes-helm") };

/// The programs that `test`, `check`, `advisories` and `docs` run.
const CHECK_TOOLS: &[Tool] = &[
    TEST_RUNNER,
    Tool { name: "actionlint", version: "1.7.12", source: Source::Conda("actionlint") },
    Tool { name: "cargo-deny", version: "0.19.0", source: Source::Conda("cargo-deny") },
    Tool { name: "lychee", version: "0.23.0", source: Source::Conda("lychee") },
    Tool { name: "mdbook", version: "0.5.2", source: Source::Conda("mdbook") },
    Tool { name: "mypy", version: "2.5.0", source: Source::Python },
    Tool { name: "ruff", version: "0.17.9", source: Source::Python },
    Tool { name: "shellcheck", version: "0.11.0", source: Source::Conda("shellcheck") },
];

/// The programs that `release` runs.
const RELEASE_TOOLS: &[Tool] = &[CARGO_ZIGBUILD, HELM, ZIG];

const CARGO_ZIGBUILD: Tool =
    Tool { name: "cargo-zigbuild", version: "0.25.1", source: Source::Wheel("cargo-zigbuild", "bin") };
const ZIG: Tool = Tool { name: "zig", version: "0.17.1", source: Source::Wheel("ziglang", "ziglang") };

/// Installs the missing tools of the checks, or those that the argument names.
///
/// # Errors
/// Fails if an argument is unknown, micromamba or Python is missing, or a download fails.
pub fn install(arguments: &[String]) -> Result<()> {
    let tools = match arguments {
        [] => CHECK_TOOLS,
        [group] if group == "release" => RELEASE_TOOLS,
        [group] if group == "prometheus" => return print_path(&PROMETHEUS),
        [group] if group == "helm" => return print_path(&HELM),
        _ => bail!("usage: cargo xtask tools [release | prometheus | helm]"),
    };
    install_missing(tools)
}

fn print_path(tool: &Tool) -> Result<()> {
    println!("{}", tool.provide()?.display());
    Ok(())
}

/// Installs the programs that compile and link for musl, unless they are in `PATH`.
///
/// # Errors
/// Fails if pip is missing, or a download fails.
pub fn install_zig() -> Result<()> {
    install_missing(&[CARGO_ZIGBUILD, ZIG])
}

fn install_missing(tools: &[Tool]) -> Result<()> {
    tools.iter().filter(|tool| tool.find().is_none()).try_for_each(Tool::install)
}

/// Installs the pinned test runner. One in `PATH` may be too old for `.config/nextest.toml`.
///
/// # Errors
/// Fails if the download or the build fails.
pub fn install_test_runner() -> Result<()> {
    TEST_RUNNER.provide().map(drop)
}

/// Returns a command that installs a conda-forge package into a new directory.
pub fn conda_create(prefix: &Path, package: &str, version: &str) -> Command {
    let mut command = Command::new("micromamba");
    command.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"]);
    command.arg("--prefix").arg(prefix).arg(format!("{package}={version}"));
    command
}

/// Returns a command that runs a tool in the workspace's root.
///
/// # Errors
/// Fails if the tool is not installed.
pub fn command(name: &str) -> Result<Command> {
    let mut command = Command::new(locate(name)?);
    command.current_dir(run::root());
    Ok(command)
}

/// Returns the path of a tool.
///
/// # Errors
/// Fails if the tool is not installed.
pub fn locate(name: &str) -> Result<PathBuf> {
    let is_for_release = RELEASE_TOOLS.iter().any(|tool| tool.name == name);
    let group = if is_for_release { " release" } else { "" };
    let tool = CHECK_TOOLS.iter().chain(RELEASE_TOOLS).find(|tool| tool.name == name);
    tool.and_then(Tool::find).with_context(|| {
        format!(
            "{name} is not installed; run `cargo xtask tools{group}` (requires micromamba and Python), \
             or add it to PATH"
        )
    })
}

/// How to install micromamba.
const MICROMAMBA_HINT: &str = " (`conda install --channel conda-forge micromamba`)";

/// Searches `PATH` for a program.
pub fn find_in_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|program| program.is_file())
}

impl Tool {
    /// Installs the pinned version unless it is installed, and returns its path.
    ///
    /// # Errors
    /// Fails if the installer is missing, or the download or the build fails.
    pub fn provide(&self) -> Result<PathBuf> {
        if !self.is_installed() {
            self.install()?;
        }
        self.find().with_context(|| format!("cannot locate the installed {}", self.name))
    }

    fn prefix(&self) -> PathBuf {
        run::target_dir().join("tools").join(format!("{}-{}", self.name, self.version))
    }

    /// Without the marker, the directory is left from an interrupted installation.
    fn is_installed(&self) -> bool {
        self.prefix().join("installed").exists()
    }

    fn install(&self) -> Result<()> {
        let prefix = self.prefix();
        if prefix.exists() {
            std::fs::remove_dir_all(&prefix)?;
        }

        eprintln!("installing {} {}", self.name, self.version);
        self.prepare(&prefix).with_context(|| format!("cannot install {}", self.name))?;

        let mut command = self.install_command(&prefix);
        let installer = command.get_program().display().to_string();
        run::succeed(&mut command).with_context(|| {
            let hint = match installer.as_str() {
                "micromamba" => MICROMAMBA_HINT,
                "go" => " (1.27 or later)",
                _ => "",
            };
            format!(
                "cannot install {}; check that {installer} is installed{hint} and can download packages",
                self.name
            )
        })?;

        Ok(std::fs::write(prefix.join("installed"), "")?)
    }

    /// Creates the environment, module or repository that the installation fills.
    fn prepare(&self, prefix: &Path) -> Result<()> {
        match self.source {
            Source::Python => run::succeed(Command::new("python3").args(["-m", "venv"]).arg(prefix))
                .context("it needs Python 3.15 with venv"),
            Source::GoDependency(package, _) => {
                std::fs::create_dir_all(prefix)?;
                let go =
                    |arguments: &[&str]| run::output(Command::new("go").current_dir(prefix).args(arguments));

                go(&["mod", "init", "tool"])?;
                go(&["get", &format!("{package}@v{}", self.version)]).map(drop)
            }
            Source::Git(url) => {
                let checkout = prefix.join(self.name);
                run::succeed(Command::new("git").args(["init", "--quiet"]).arg(&checkout))?;

                let fetch = ["fetch", "--quiet", "--depth=1", url, self.version];
                run::succeed(Command::new("git").current_dir(checkout).args(fetch))
            }
            Source::Conda(_) | Source::CondaOrCrate | Source::Go(..) | Source::Wheel(..) => Ok(()),
        }
    }

    fn install_command(&self, prefix: &Path) -> Command {
        let Self { name, version, .. } = self;
        match self.source {
            Source::Conda(package) => conda_create(prefix, package, version),
            Source::CondaOrCrate if find_in_path("micromamba").is_some() => {
                conda_create(prefix, name, version)
            }
            Source::CondaOrCrate => {
                // The runner mostly waits for tests, so optimizing it would not repay the longer build.
                let mut cargo = run::cargo();
                cargo.args(["install", "--locked", "--debug", "--no-default-features", "--root"]).arg(prefix);
                cargo.arg(format!("{name}@{version}")).env("CARGO_PROFILE_DEV_DEBUG", "false");
                cargo.env_remove("RUSTC_WORKSPACE_WRAPPER");
                cargo
            }
            Source::Go(package, tags) => {
                let mut go = go_command("install", tags);
                go.arg(format!("{package}@v{version}")).env("GOBIN", prefix.join("bin"));
                go
            }
            Source::GoDependency(package, tags) => {
                let mut go = go_command("build", tags);
                go.current_dir(prefix).args(["-buildvcs=false", "-o", &format!("bin/{name}"), package]);
                go
            }
            Source::Git(_) => {
                let mut git = Command::new("git");
                git.current_dir(prefix.join(name)).args(["checkout", "--quiet", version]);
                git
            }
            Source::Wheel(package, _) => {
                let mut pip = Command::new("python3");
                pip.args(["-m", "pip", "install", "--quiet", "--no-deps", "--only-binary=:all:", "--target"]);
                pip.arg(prefix).arg(format!("{package}=={version}"));
                pip
            }
            Source::Python => {
                let mut pip = Command::new(prefix.join("bin/pip"));
                pip.args(["install", "--quiet", "--only-binary=:all:"]).arg(format!("{name}=={version}"));
                pip
            }
        }
    }

    /// Returns the pinned version if it is installed, and otherwise the program in `PATH`.
    fn find(&self) -> Option<PathBuf> {
        if !self.is_installed() {
            return find_in_path(self.name);
        }
        let directory = match self.source {
            Source::Conda(_)
            | Source::CondaOrCrate
            | Source::Go(..)
            | Source::GoDependency(..)
            | Source::Python => "bin",
            Source::Git(_) => "",
            Source::Wheel(_, directory) => directory,
        };
        std::path::absolute(self.prefix().join(directory).join(self.name)).ok()
    }
}

/// Returns a command that builds a Go program. With equal flags, all builds share their compiled packages.
fn go_command(subcommand: &str, tags: &str) -> Command {
    let mut go = Command::new("go");
    go.args([subcommand, "-gcflags=all=-dwarf=false", "-ldflags=-s -w", "-tags", tags])
        .env("CGO_ENABLED", "0");
    go
}

/// Collects missing prerequisites, so that one error lists all of them before a long build starts.
#[derive(Default)]
pub struct Prerequisites {
    missing: Vec<String>,
}

impl Prerequisites {
    /// Requires a tool that `cargo xtask tools` installs.
    pub fn tool(&mut self, name: &str) {
        if let Err(error) = locate(name) {
            self.add(error.to_string());
        }
    }

    /// Requires a program in `PATH`, or a file if the name is an absolute path, from a Debian package.
    pub fn system(&mut self, name: &str, package: &str) {
        let exists =
            if name.starts_with('/') { Path::new(name).exists() } else { find_in_path(name).is_some() };
        if !exists {
            self.add(format!("{name} is not installed; run `apt-get install {package}`"));
        }
    }

    /// Records a missing prerequisite. The message must include the command that installs it.
    pub fn add(&mut self, message: String) {
        if !self.missing.contains(&message) {
            self.missing.push(message);
        }
    }

    /// # Errors
    /// Lists every missing prerequisite.
    pub fn check(self) -> Result<()> {
        if self.missing.is_empty() {
            return Ok(());
        }
        bail!("missing tools:\n  {}", self.missing.join("\n  "))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn missing_tool_error_names_the_install_command() {
        let error = super::command("absent").unwrap_err().to_string();
        assert!(error.starts_with("absent is not installed; run `cargo xtask tools`"), "{error}");
    }

    #[test]
    fn all_missing_prerequisites_are_reported_once() {
        let mut prerequisites = super::Prerequisites::default();
        for (name, package) in [("absent", "a"), ("sh", "dash"), ("/absent/file", "b"), ("absent", "a")] {
            prerequisites.system(name, package);
        }
        assert_eq!(
            prerequisites.check().unwrap_err().to_string(),
            "missing tools:\n  absent is not installed; run `apt-get install a`\n  \
             /absent/file is not installed; run `apt-get install b`"
        );
    }
}
