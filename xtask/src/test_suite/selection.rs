//! The tiers of the tests, and the arguments that select them.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};

use crate::workspace::Package;

/// The names of the directories whose tests are not in the first tier.
pub const TIER_DIRECTORIES: [&str; 2] = ["scenarios", "system"];

/// The flags with which Cargo selects targets, and the prefixes of their plurals.
const TARGET_FLAGS: [&str; 6] = ["--lib", "--bin", "--test", "--bench", "--example", "--all-targets"];

/// A set of tests, which a profile in `.config/nextest.toml` defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// Tests that need no root, no servers and no real-time deadlines.
    First,
    /// The tests in directories named `scenarios`.
    Scenarios,
    /// The tests in directories named `system`.
    System,
    /// The tests of all three.
    Any,
}

impl Tier {
    /// Returns the name of the nextest profile.
    pub fn profile(self) -> &'static str {
        match self {
            Self::First => "default",
            Self::Scenarios => "scenarios",
            Self::System => "system",
            Self::Any => "any",
        }
    }
}

/// The command line of `cargo xtask test`.
#[derive(Debug, PartialEq, Eq)]
pub enum Request {
    Tests(Selection),
    Suites(SuiteOptions),
}

/// The options of `--full`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SuiteOptions {
    /// Names of suites, or parts of them. Without any, all suites are selected.
    pub names: Vec<String>,
    /// Whether to print the suites instead of running them.
    pub list: bool,
    /// Whether to run the suites that have passed.
    pub again: bool,
}

impl Request {
    /// Parses the arguments of `cargo xtask test`.
    ///
    /// # Errors
    /// Fails if they select two tiers, or mix suites with the arguments of nextest.
    pub fn parse(arguments: &[String]) -> Result<Self> {
        let (tiers, rest): (Vec<_>, Vec<_>) =
            arguments.iter().cloned().partition(|argument| argument == "--full" || argument == "--gate");
        ensure!(tiers.len() <= 1, "pass only one of --gate and --full; --full includes the gate's tests");

        let (tier, arguments) = match (tiers.first().map(String::as_str), rest.split_first()) {
            (None, _) => (Tier::First, rest),
            (Some("--gate"), _) => (Tier::Scenarios, rest),
            (_, Some((separator, arguments))) if separator == "--" => {
                ensure!(!arguments.is_empty(), "no test follows `--`; omit it to run all suites");
                (Tier::Any, arguments.to_vec())
            }
            _ => return SuiteOptions::parse(rest).map(Self::Suites),
        };
        Ok(Self::Tests(Selection { tier, arguments }))
    }
}

impl SuiteOptions {
    fn parse(arguments: Vec<String>) -> Result<Self> {
        let mut options = Self::default();
        for argument in arguments {
            match argument.as_str() {
                "--list" => options.list = true,
                "--again" => options.again = true,
                flag if flag.starts_with('-') => bail!(
                    "unexpected `{flag}`: --full takes names of suites, --list and --again; \
                     to pass arguments to nextest instead, write `--full -- ARGS`"
                ),
                _ => options.names.push(argument),
            }
        }
        Ok(options)
    }
}

/// The tests of one run of nextest.
#[derive(Debug, PartialEq, Eq)]
pub struct Selection {
    pub tier: Tier,
    /// Arguments of `cargo nextest list` that narrow the tier.
    pub arguments: Vec<String>,
}

impl Selection {
    /// Selects a whole tier.
    pub fn whole(tier: Tier) -> Self {
        Self { tier, arguments: Vec::new() }
    }

    /// Returns whether nothing narrows the tier.
    pub fn is_whole_tier(&self) -> bool {
        self.arguments.iter().all(|argument| argument == "--locked")
    }

    /// Returns whether the build is limited to some packages.
    pub fn names_packages(&self) -> bool {
        self.has_flag("-p") || self.has_flag("--package")
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.arguments.iter().any(|argument| argument.starts_with(flag))
    }

    /// Returns the arguments, with the packages and targets of the tier unless they name their own.
    pub fn cargo_arguments(&self, packages: &[Package]) -> Vec<String> {
        let mut arguments = Vec::new();
        if !self.names_packages() && !self.has_flag("--workspace") {
            arguments.push("--workspace".to_owned());
        }

        let names_targets = TARGET_FLAGS.iter().any(|flag| self.has_flag(flag));
        if !names_targets && self.tier == Tier::First && !self.names_packages() {
            let untested = packages.iter().filter(|package| first_tier_targets([*package]).is_empty());
            arguments.extend(untested.map(|package| format!("--exclude={}", package.name)));
            arguments.extend(first_tier_targets(packages));
        } else if !names_targets {
            arguments.push("--tests".to_owned());
        }

        arguments.extend(self.arguments.iter().cloned());
        arguments
    }
}

/// Returns the flags that build the first tier of some packages. Cargo has no flag that excludes a target, so
/// they name all the others.
pub fn first_tier_targets<'a>(packages: impl IntoIterator<Item = &'a Package>) -> BTreeSet<String> {
    let mut flags = BTreeSet::new();
    for package in packages {
        if package.tests_library {
            flags.insert("--lib".to_owned());
        }
        flags.extend(package.tested_binaries.iter().map(|name| format!("--bin={name}")));

        let tests =
            package.integration_tests.iter().filter(|name| !TIER_DIRECTORIES.contains(&name.as_str()));
        flags.extend(tests.map(|name| format!("--test={name}")));
    }
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split_whitespace().map(str::to_owned).collect()
    }

    fn package(name: &str, tests_library: bool, binaries: &str, tests: &str) -> Package {
        Package {
            name: name.to_owned(),
            tests_library,
            tested_binaries: words(binaries),
            integration_tests: words(tests),
            ..Package::default()
        }
    }

    #[test]
    fn first_tier_builds_only_its_own_targets() {
        let packages = [
            package("collector", true, "", "it scenarios system"),
            package("testkit", false, "", ""),
            package("xtask", false, "xtask", "it"),
        ];
        let first = "--workspace --exclude=testkit --bin=xtask --lib --test=it";

        for (line, tier, arguments) in [
            ("", Tier::First, first),
            ("overload", Tier::First, format!("{first} overload").as_str()),
            ("-p xtask", Tier::First, "--tests -p xtask"),
            ("--lib reload", Tier::First, "--workspace --lib reload"),
            ("--gate --locked", Tier::Scenarios, "--workspace --tests --locked"),
            ("--full -- durability::kill", Tier::Any, "--workspace --tests durability::kill"),
        ] {
            let Request::Tests(selection) = Request::parse(&words(line)).unwrap() else { panic!("{line}") };
            assert_eq!(selection.tier, tier, "{line}");
            assert_eq!(selection.cargo_arguments(&packages).join(" "), arguments, "{line}");
        }
    }

    #[test]
    fn words_after_full_name_suites() {
        let parse = |line| Request::parse(&words(line)).unwrap();
        let options = SuiteOptions { names: words("delivery system/ui"), list: false, again: true };

        assert_eq!(parse("--full"), Request::Suites(SuiteOptions::default()));
        assert_eq!(parse("--full delivery --again system/ui"), Request::Suites(options));
    }

    #[test]
    fn contradictory_arguments_are_rejected() {
        for (line, message) in [
            ("--gate --full", "pass only one of"),
            ("--full -p delivery", "unexpected `-p`"),
            ("--full delivery -- kill", "unexpected `--`"),
            ("--full --", "no test follows"),
        ] {
            let error = Request::parse(&words(line)).unwrap_err().to_string();
            assert!(error.starts_with(message), "{line}: {error}");
        }
    }
}
