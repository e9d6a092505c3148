//! What tests need beyond the build. All of it is checked and installed before the first test starts, so that
//! no installation competes with a test for the CPU.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

use super::selection::Tier;
use crate::tools::Prerequisites;
use crate::{cross, debian, hosts, run, tools, upgrade, windows};

/// Environment variables with the paths of installed programs.
pub type Environment = Vec<(&'static str, PathBuf)>;

/// Something that a test cannot run without.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    Root,
    /// A program in `PATH`, and its Debian package.
    Program(&'static str, &'static str),
    /// Python with the `venv` module.
    Python,
    Go,
    Micromamba,
    /// Packages that are unpacked under `target/debian`.
    Debian(&'static [&'static str]),
    Prometheus,
    /// The command line of a script that installs a program.
    Script(&'static str),
    /// Programs that `tests/scenarios/real_servers/parts/install` installs.
    Parts(&'static str),
    ReleasedCollector,
    OptimizedCollector,
    /// The programs of `cargo xtask tools release`, which pip and micromamba install.
    CrossCompilers,
}

use Need::{Debian, Go, Micromamba, Parts, Program, Python, Root, Script};

const JDK: Need = Program("javac", "default-jdk-headless");
const MAVEN: Need = Program("mvn", "maven");
const OPENSSL: Need = Program("openssl", "openssl");
const IP: Need = Program("ip", "iproute2");
const KAFKA: &[Need] = &[JDK, MAVEN, OPENSSL, Script("tests/compat/servers/kafka")];
const MYSQL: &[Need] = &[Script("tests/compat/servers/mysql")];
const POSTGRES: &[Need] = &[Script("tests/compat/servers/postgres")];

/// Parts of test names, which start with their binary, and the needs of those tests.
const NEEDS: &[(&str, &[Need])] = &[
    ("scenarios ", &[Debian(debian::SCENARIO_PACKAGES), Need::Prometheus]),
    ("scenarios browser", &[Program("chromium", "chromium fonts-dejavu-core")]),
    ("scenarios certificate_parity::", &[OPENSSL]),
    ("scenarios compose::", &[IP]),
    ("scenarios examples::", &[IP]),
    ("scenarios network_partition::", &[IP, Program("/usr/sbin/nft", "nftables")]),
    ("scenarios opentelemetry::", &[Python, Parts("opentelemetry-sdk")]),
    (
        "scenarios opentelemetry::container_stack",
        &[Root, IP, Go, Debian(debian::SERVER_PACKAGES), Parts("victoria-logs")],
    ),
    ("scenarios overload::", &[Need::OptimizedCollector]),
    ("scenarios sdks::go_", &[Go, Parts("opentelemetry-go")]),
    ("scenarios sdks::node_", &[Program("npm", "npm"), Parts("opentelemetry-node")]),
    ("scenarios sdks::python_", &[Python, Parts("opentelemetry-sdk")]),
    ("scenarios upgrade::", &[Need::ReleasedCollector]),
    ("real_servers::containers::", &[Root, Go, Debian(debian::SERVER_PACKAGES), Parts("cadvisor")]),
    (
        "real_servers::data_stores::elasticsearch",
        &[JDK, MAVEN, Debian(debian::SERVER_PACKAGES), Parts("opensearch")],
    ),
    ("real_servers::data_stores::kafka", &[JDK, MAVEN, Go, Parts("kafka kafka_exporter")]),
    ("real_servers::data_stores::mongodb", &[Micromamba, Python, Go, Parts("mongod mongodb_exporter")]),
    ("real_servers::databases::", &[Debian(debian::SERVER_PACKAGES)]),
    ("real_servers::host::", &[Root, IP, Program("curl", "curl"), Debian(debian::SERVER_PACKAGES)]),
    ("real_servers::kafka_delivery::", KAFKA),
    ("real_servers::servers::", &[Debian(debian::SERVER_PACKAGES)]),
    ("real_servers::services::cloudwatch", &[Python, Go, Parts("moto yace")]),
    ("real_servers::services::consul", &[Micromamba, Go, Parts("consul consul_exporter")]),
    ("real_servers::services::github", &[Go, Parts("github_exporter")]),
    ("real_servers::services::statsd", &[Go, Parts("statsd_exporter")]),
    ("differential compat/", &[Program("python3", "python3")]),
    ("compat/databases/", &[Micromamba, OPENSSL]),
    ("compat/databases/kafka/", KAFKA),
    ("compat/databases/mongodb/", &[Script("tests/compat/servers/mongodb")]),
    ("compat/databases/mysql/", MYSQL),
    ("compat/databases/observability/", MYSQL),
    ("compat/databases/observability/", POSTGRES),
    ("compat/databases/postgres/", POSTGRES),
    (
        "compat/databases/redis/",
        &[Script("tests/compat/servers/redis redis"), Script("tests/compat/servers/redis valkey")],
    ),
    ("compat/log-sources/kafka/", KAFKA),
    ("import-components git::ssh::", &[Debian(debian::SSH_PACKAGES)]),
    ("kafka::it real_brokers::", KAFKA),
    (
        "language_server::it neovim::",
        &[Micromamba, Script("crates/tools/language_server/tests/neovim/install")],
    ),
    ("pyroscope-components ebpf::tests::", &[Root, Go]),
    (
        "pyroscope-components java::tests::",
        &[JDK, MAVEN, Script("crates/components/pyroscope/testdata/install-async-profiler")],
    ),
];

/// Returns the needs of some tests of a tier.
pub fn of_tests(tier: Tier, tests: &[String]) -> BTreeSet<Need> {
    let rows = NEEDS.iter().filter(|(part, _)| tests.iter().any(|test| test.contains(part)));
    let needs = rows.flat_map(|(_, needs)| needs.iter().copied());

    match tier {
        Tier::First => BTreeSet::new(),
        // The overload tests of the gate are small enough for an unoptimized build.
        Tier::Gate => needs.filter(|need| *need != Need::OptimizedCollector).collect(),
        Tier::Full => needs.collect(),
    }
}

/// Returns the needs of `cargo xtask cross-check`, `windows` and `hosts`, which end the full tier.
pub fn of_other_platforms() -> impl Iterator<Item = Need> {
    let programs = [&windows::TOOLS[..], &hosts::TOOLS, &cross::MINGW, &cross::BUILD_TOOLS].concat();
    let programs = programs.into_iter().map(|(program, package)| Program(program, package));

    programs.chain([Micromamba, Need::CrossCompilers])
}

/// Returns the needs of the whole full tier.
pub fn of_everything() -> BTreeSet<Need> {
    let of_all_tests = NEEDS.iter().flat_map(|(_, needs)| needs.iter().copied());
    of_all_tests.chain(of_other_platforms()).collect()
}

/// Records the needs that the machine must provide and lacks.
pub fn require(needs: &BTreeSet<Need>, prerequisites: &mut Prerequisites) {
    for need in needs.iter().filter(|need| !need.is_overridden()) {
        need.check(prerequisites);
    }
}

/// Checks what the machine must provide, and then installs the rest under the target directory.
///
/// # Errors
/// Lists every missing prerequisite with its command, or fails if an installation fails.
pub fn provide(needs: &BTreeSet<Need>) -> Result<Environment> {
    let mut prerequisites = Prerequisites::default();
    require(needs, &mut prerequisites);
    prerequisites.check()?;

    let mut environment = Environment::new();
    for need in needs.iter().filter(|need| !need.is_overridden()) {
        let path = need.install()?;
        environment.extend(need.variable().zip(path));
    }
    Ok(environment)
}

impl Need {
    /// Returns the variable through which the tests find the program.
    fn variable(self) -> Option<&'static str> {
        match self {
            Debian(_) => Some("COLLECTOR_TEST_DEBIAN_ROOT"),
            Self::Prometheus => Some("PROMETHEUS"),
            Self::ReleasedCollector => Some("RELEASED"),
            Self::OptimizedCollector => Some("COLLECTOR_TEST_OVERLOADED"),
            _ => None,
        }
    }

    fn is_overridden(self) -> bool {
        self.variable().and_then(std::env::var_os).is_some()
    }

    fn check(self, prerequisites: &mut Prerequisites) {
        let problem = match self {
            Program(name, package) => return prerequisites.system(name, package),
            Root if !rustix::process::geteuid().is_root() => {
                "some of these tests need root; run them with `sudo --preserve-env`, or select others"
            }
            Python if run::output(Command::new("python3").args(["-c", "import ensurepip"])).is_err() => {
                "Python with venv is not installed; run `apt-get install python3-venv`"
            }
            Go | Self::Prometheus if tools::find_in_path("go").is_none() => {
                "Go 1.27 is not installed; run `micromamba install --channel conda-forge go`"
            }
            Micromamba if tools::find_in_path("micromamba").is_none() => {
                "micromamba is not installed; run `conda install --channel conda-forge micromamba`"
            }
            Self::CrossCompilers
                if run::output(Command::new("python3").args(["-c", "import pip"])).is_err() =>
            {
                "pip is not installed; run `apt-get install python3-pip`"
            }
            Debian(_) if tools::find_in_path("apt-get").is_none() => {
                "these tests use the packages of Debian 12; run them in a Debian container"
            }
            _ => return,
        };
        prerequisites.add(problem.to_owned());
    }

    /// Returns the value of the need's variable, if it has one.
    fn install(self) -> Result<Option<PathBuf>> {
        match self {
            Root | Program(..) | Python | Go | Micromamba => Ok(None),
            Debian(packages) => debian::fetch(packages).map(Some),
            Self::Prometheus => tools::install_prometheus().map(Some),
            Script(line) => run_installer(Command::new("bash").args(line.split(' ')), line).map(|()| None),
            Parts(names) => names.split(' ').try_for_each(install_part).map(|()| None),
            Self::ReleasedCollector => upgrade::build().map(Some),
            Self::OptimizedCollector => build_optimized().map(Some),
            Self::CrossCompilers => tools::install(&["release".to_owned()]).map(|()| None),
        }
    }
}

fn install_part(name: &str) -> Result<()> {
    let mut installer = Command::new(run::root().join("tests/scenarios/real_servers/parts/install"));
    run_installer(installer.arg(run::target_dir().join("tmp/parts")).arg(name), name)
}

fn run_installer(installer: &mut Command, name: &str) -> Result<()> {
    eprintln!("preparing {name}");

    installer.current_dir(run::root()).env("INSTALL_ONLY", "1").stdin(Stdio::null());
    run::succeed(installer).with_context(|| format!("cannot install {name}"))
}

fn build_optimized() -> Result<PathBuf> {
    eprintln!("building an optimized collector; to use an existing one, set COLLECTOR_TEST_OVERLOADED");

    run::succeed(run::cargo().args(["build", "--release", "--locked"]))?;
    Ok(std::path::absolute(run::target_dir().join("release/collector"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needs(tier: Tier, test: &str) -> BTreeSet<Need> {
        of_tests(tier, &[test.to_owned()])
    }

    #[test]
    fn only_the_selected_tests_cause_installations() {
        assert_eq!(needs(Tier::Full, "delivery spool::tests::crash"), BTreeSet::new());
        assert_eq!(needs(Tier::Full, "kafka::it real_brokers::idle"), KAFKA.iter().copied().collect());
        assert_eq!(needs(Tier::First, "collector::scenarios released::names"), BTreeSet::new());
    }

    #[test]
    fn only_the_full_tier_builds_an_optimized_collector() {
        let test = "collector::scenarios overload::mixed";

        assert!(needs(Tier::Full, test).contains(&Need::OptimizedCollector));
        assert!(!needs(Tier::Gate, test).contains(&Need::OptimizedCollector));
    }

    #[test]
    fn weekly_workflow_installs_the_programs_of_the_full_tier() {
        const IN_IMAGE: [&str; 2] = ["openssl", "python3"];

        let read = |path| std::fs::read_to_string(run::root().join(path)).unwrap();
        let scripts = read(".github/workflows/ci.yml") + &read(".ci/run");
        let words: BTreeSet<&str> = scripts.split([' ', '\n', ':', ',']).chain(IN_IMAGE).collect();

        let mut missing = BTreeSet::new();
        for need in of_everything() {
            if let Program(_, packages) = need {
                missing.extend(packages.split(' ').filter(|package| !words.contains(package)));
            }
        }

        assert_eq!(missing, BTreeSet::new());
    }

    #[test]
    fn missing_programs_are_named_before_any_installation() {
        let needs = BTreeSet::from([Program("absent-a", "a"), Program("absent-b", "b"), Script("absent")]);

        let error = provide(&needs).unwrap_err().to_string();
        assert!(error.contains("`apt-get install a`") && error.contains("`apt-get install b`"), "{error}");
    }
}
