//! What tests need beyond the build. All of it is checked and installed before the first test starts, so that
//! no installation competes with a test for the CPU.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use crate::tools::Prerequisites;
use crate::{debian, e2e, run, tools, upgrade};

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
    /// A machine that can run the cluster of `tests/e2e`.
    Kubernetes,
    /// A checkout of the manifests of kube-prometheus.
    KubePrometheus,
    /// The Prometheus Operator.
    Operator,
    /// Prometheus with Kubernetes discovery.
    PrometheusForKubernetes,
    /// Packages that are unpacked under `target/debian`.
    Debian(&'static [&'static str]),
    Prometheus,
    /// The command line of a script that installs a program.
    Script(&'static str),
    /// Programs that `tests/parts/install` installs.
    Parts(&'static str),
    ReleasedCollector,
    OptimizedCollector,
    /// Zig and cargo-zigbuild, which pip installs.
    CrossCompilers,
}

use Need::{Debian, Go, Micromamba, Parts, Program, Python, Root, Script};

const JDK: Need = Program("javac", "default-jdk-headless");
const MAVEN: Need = Program("mvn", "maven");
const OPENSSL: Need = Program("openssl", "openssl");
const IP: Need = Program("ip", "iproute2");
const CURL: Need = Program("curl", "curl");
const CHROMIUM: Need = Program("chromium", "chromium fonts-dejavu-core");
const SERVERS: Need = Debian(debian::SERVER_PACKAGES);
const BACKENDS: &[Need] = &[Debian(debian::SCENARIO_PACKAGES), Need::Prometheus];
const KAFKA: &[Need] = &[JDK, MAVEN, OPENSSL, Script("tests/compat/servers/kafka")];
const MYSQL: &[Need] = &[Script("tests/compat/servers/mysql")];
const POSTGRES: &[Need] = &[Script("tests/compat/servers/postgres")];

/// The starts of test names, which begin with their binary, and the needs of those tests. The suite `needs`
/// fails if a row matches no test.
const NEEDS: &[(&str, &[Need])] = &[
    ("collector::scenarios ", BACKENDS),
    ("collector::scenarios cluster::compose::", &[IP]),
    ("collector::scenarios configuration::examples::", &[IP]),
    ("collector::scenarios opentelemetry::python_sdk::", &[Python, Parts("opentelemetry-sdk")]),
    ("collector::scenarios ui::browser", &[CHROMIUM]),
    ("collector::system ", BACKENDS),
    ("collector::system cluster::network_partition::", &[IP, CURL, Program("/usr/sbin/nft", "nftables")]),
    ("collector::system configuration::certificate_parity::", &[OPENSSL]),
    ("collector::system exporters::", &[SERVERS]),
    ("collector::system exporters::containers::", &[Root, Go, Parts("cadvisor")]),
    ("collector::system exporters::data_stores::elasticsearch", &[JDK, MAVEN, Parts("opensearch")]),
    ("collector::system exporters::data_stores::kafka", &[JDK, MAVEN, Go, Parts("kafka kafka_exporter")]),
    (
        "collector::system exporters::data_stores::mongodb",
        &[Micromamba, Python, Go, Parts("mongod mongodb_exporter")],
    ),
    ("collector::system exporters::host::", &[Root, IP, CURL]),
    ("collector::system exporters::services::cloudwatch", &[Python, Go, Parts("moto yace")]),
    ("collector::system exporters::services::consul", &[Micromamba, Go, Parts("consul consul_exporter")]),
    ("collector::system exporters::services::github", &[Go, Parts("github_exporter")]),
    ("collector::system exporters::services::statsd", &[Go, Parts("statsd_exporter")]),
    ("collector::system kafka::", KAFKA),
    (
        "collector::system opentelemetry::container_stack::",
        &[Root, IP, Go, Python, SERVERS, Parts("opentelemetry-sdk victoria-logs")],
    ),
    ("collector::system opentelemetry::sdks::go_", &[Go, Parts("opentelemetry-go")]),
    ("collector::system opentelemetry::sdks::node_", &[Program("npm", "npm"), Parts("opentelemetry-node")]),
    ("collector::system opentelemetry::sdks::python_", &[Python, Parts("opentelemetry-sdk")]),
    ("collector::system overload::", &[Need::OptimizedCollector]),
    ("collector::system ui::browser", &[CHROMIUM]),
    ("collector::system upgrade::", &[Need::ReleasedCollector]),
    ("collector::differential scenarios::", &[Program("python3", "python3")]),
    ("collector::differential system::", &[Program("python3", "python3"), Micromamba, OPENSSL]),
    ("collector::differential system::compat/databases/kafka/", KAFKA),
    ("collector::differential system::compat/databases/mongodb/", &[Script("tests/compat/servers/mongodb")]),
    ("collector::differential system::compat/databases/mysql/", MYSQL),
    ("collector::differential system::compat/databases/observability/", MYSQL),
    ("collector::differential system::compat/databases/observability/", POSTGRES),
    ("collector::differential system::compat/databases/postgres/", POSTGRES),
    (
        "collector::differential system::compat/databases/redis/",
        &[Script("tests/compat/servers/redis redis"), Script("tests/compat/servers/redis valkey")],
    ),
    ("collector::differential system::compat/log-sources/kafka/", KAFKA),
    ("import-components git::ssh::system::", &[Debian(debian::SSH_PACKAGES)]),
    ("kafka::it system::", KAFKA),
    (
        "language_server::it system::",
        &[Micromamba, Script("crates/tools/language_server/tests/neovim/install")],
    ),
    ("pyroscope-components ebpf::system::", &[Root, Go]),
    (
        "pyroscope-components java::tests::system::",
        &[JDK, MAVEN, Script("crates/components/pyroscope/testdata/install-async-profiler")],
    ),
];

/// Returns the needs of some tests.
pub fn of_tests(tests: &[String]) -> BTreeSet<Need> {
    let rows = NEEDS.iter().filter(|(start, _)| matches_any(start, tests));
    rows.flat_map(|(_, needs)| needs.iter().copied()).collect()
}

/// Returns the needs of all tests, without listing them.
pub fn of_all_tests() -> impl Iterator<Item = Need> {
    NEEDS.iter().flat_map(|(_, needs)| needs.iter().copied())
}

/// Checks the table against the names of all tests.
///
/// # Errors
/// Lists the rows that match no test.
pub fn check_rows(tests: &[String]) -> Result<()> {
    let unused: Vec<&str> =
        NEEDS.iter().map(|(start, _)| *start).filter(|start| !matches_any(start, tests)).collect();

    ensure!(unused.is_empty(), "these rows of {} match no test; update or remove them: {unused:?}", file!());
    Ok(())
}

fn matches_any(start: &str, tests: &[String]) -> bool {
    tests.iter().any(|test| test.starts_with(start))
}

/// Checks what the machine must provide.
///
/// # Errors
/// Lists every missing prerequisite with its command.
pub fn check(needs: &BTreeSet<Need>) -> Result<()> {
    let mut prerequisites = Prerequisites::default();
    for need in needs.iter().filter(|need| need.existing_path().is_none()) {
        need.check(&mut prerequisites);
    }
    prerequisites.check()
}

/// Checks what the machine must provide, and then installs the rest under the target directory.
///
/// # Errors
/// Lists every missing prerequisite with its command, or fails if an installation fails.
pub fn provide(needs: &BTreeSet<Need>) -> Result<Installed> {
    check(needs)?;

    let mut paths = BTreeMap::new();
    for &need in needs {
        let path = match need.existing_path() {
            None => need.install()?,
            existing => existing,
        };
        paths.extend(path.map(|path| (need, path)));
    }
    Ok(Installed { paths })
}

/// The locations of the needs that were provided.
#[derive(Debug)]
pub struct Installed {
    paths: BTreeMap<Need, PathBuf>,
}

impl Installed {
    /// Returns the location of a need.
    ///
    /// # Errors
    /// Fails if the need was not provided, or has no location.
    pub fn path(&self, need: Need) -> Result<&Path> {
        self.paths.get(&need).map(PathBuf::as_path).with_context(|| format!("{need:?} was not installed"))
    }

    /// Returns the environment variables through which the tests find the programs.
    pub fn variables(&self) -> impl Iterator<Item = (&'static str, &PathBuf)> {
        self.paths.iter().filter_map(|(need, path)| Some((need.variable()?, path)))
    }
}

impl Need {
    /// Returns the variable that names an existing installation, and through which the tests find one.
    fn variable(self) -> Option<&'static str> {
        match self {
            Debian(_) => Some("COLLECTOR_TEST_DEBIAN_ROOT"),
            Self::Prometheus => Some("PROMETHEUS"),
            Self::PrometheusForKubernetes => Some("PROMETHEUS_FOR_KUBERNETES"),
            Self::Operator => Some("PROMETHEUS_OPERATOR"),
            Self::KubePrometheus => Some("KUBE_PROMETHEUS"),
            Self::ReleasedCollector => Some("RELEASED"),
            Self::OptimizedCollector => Some("COLLECTOR_TEST_OVERLOADED"),
            _ => None,
        }
    }

    fn existing_path(self) -> Option<PathBuf> {
        self.variable().and_then(std::env::var_os).map(PathBuf::from)
    }

    fn check(self, prerequisites: &mut Prerequisites) {
        let problem = match self {
            Program(name, package) => return prerequisites.system(name, package),
            Self::Kubernetes => match e2e::unsupported_reason() {
                Some(reason) => return prerequisites.add(reason),
                None => return,
            },
            Root if !rustix::process::geteuid().is_root() => {
                "some of these tests need root; run them with `sudo --preserve-env`, or select others"
            }
            Python if run::output(Command::new("python3").args(["-c", "import ensurepip"])).is_err() => {
                "Python with venv is not installed; run `apt-get install python3-venv`"
            }
            Go | Self::Prometheus | Self::PrometheusForKubernetes | Self::Operator
                if tools::find_in_path("go").is_none() =>
            {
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
            Root | Program(..) | Python | Go | Micromamba | Self::Kubernetes => Ok(None),
            Debian(packages) => debian::fetch(packages).map(Some),
            Self::Prometheus => tools::PROMETHEUS.provide().map(Some),
            Self::PrometheusForKubernetes => tools::PROMETHEUS_FOR_KUBERNETES.provide().map(Some),
            Self::Operator => tools::PROMETHEUS_OPERATOR.provide().map(Some),
            Self::KubePrometheus => tools::KUBE_PROMETHEUS
                .provide()
                .map(Some)
                .context("kube-prometheus is missing; to use an existing checkout, set KUBE_PROMETHEUS"),
            Script(line) => run_installer(Command::new("bash").args(line.split(' ')), line).map(|()| None),
            Parts(names) => names.split(' ').try_for_each(install_part).map(|()| None),
            Self::ReleasedCollector => upgrade::build().map(Some),
            Self::OptimizedCollector => build_optimized().map(Some),
            Self::CrossCompilers => tools::install_zig().map(|()| None),
        }
    }
}

fn install_part(name: &str) -> Result<()> {
    let mut installer = Command::new(run::root().join("tests/parts/install"));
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

    fn needs(test: &str) -> BTreeSet<Need> {
        of_tests(&[test.to_owned()])
    }

    #[test]
    fn only_the_selected_tests_cause_installations() {
        assert_eq!(needs("delivery spool::tests::crash"), BTreeSet::new());
        assert_eq!(needs("collector::it released::names"), BTreeSet::new());
        assert_eq!(needs("kafka::it system::real_brokers::idle"), KAFKA.iter().copied().collect());
    }

    #[test]
    fn only_system_tests_build_an_optimized_collector() {
        assert!(needs("collector::system overload::files").contains(&Need::OptimizedCollector));
        assert!(!needs("collector::scenarios overload::mixed").contains(&Need::OptimizedCollector));
    }

    #[test]
    fn row_without_a_test_is_reported() {
        let mut tests: Vec<String> = NEEDS.iter().map(|(start, _)| format!("{start}test")).collect();
        check_rows(&tests).unwrap();

        tests.retain(|test| !test.starts_with("kafka::it"));
        let error = check_rows(&tests).unwrap_err().to_string();
        assert!(error.ends_with(r#": ["kafka::it system::"]"#), "{error}");
    }

    #[test]
    fn missing_programs_are_named_before_any_installation() {
        let needs = BTreeSet::from([Program("absent-a", "a"), Program("absent-b", "b"), Script("absent")]);

        let error = provide(&needs).unwrap_err().to_string();
        assert!(error.contains("`apt-get install a`") && error.contains("`apt-get install b`"), "{error}");
    }
}
