//! The checks that precede the build of the tests, which takes half an hour on a small machine.

use anyhow::{Result, ensure};

use super::selection::{Selection, Tier};
use crate::tools::Prerequisites;

/// The programs that the whole workspace needs, with their Debian packages. The first three build OpenSSL and
/// librdkafka, and the tests of `import.git` create repositories.
const WORKSPACE_PROGRAMS: [(&str, &str); 4] =
    [("c++", "g++"), ("make", "make"), ("perl", "perl"), ("git", "git")];

/// Checks what can be known without the list of the selected tests.
///
/// # Errors
/// Fails if the tier cannot run on this operating system, or lists each missing program with its remedy.
pub fn check(selection: &Selection) -> Result<()> {
    check_platform(selection, std::env::consts::OS)?;

    let mut prerequisites = Prerequisites::default();
    if !selection.names_packages() {
        for (program, package) in WORKSPACE_PROGRAMS {
            prerequisites.system(program, package);
        }
    }
    prerequisites.check()
}

fn check_platform(selection: &Selection, system: &str) -> Result<()> {
    let needs_linux = selection.tier != Tier::First && selection.is_whole_tier();

    ensure!(
        system == "linux" || !needs_linux,
        "this tier needs Linux; run it in a Debian 12 container, or run the first tier with `cargo xtask test`"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_supported(tier: Tier, arguments: &[&str], system: &str) -> bool {
        let arguments = arguments.iter().copied().map(str::to_owned).collect();
        check_platform(&Selection { tier, arguments }, system).is_ok()
    }

    #[test]
    fn whole_tiers_with_real_processes_need_linux() {
        for tier in [Tier::Scenarios, Tier::System] {
            assert!(is_supported(tier, &[], "linux"));
            assert!(!is_supported(tier, &[], "macos"));
        }

        assert!(is_supported(Tier::First, &[], "macos"));
        assert!(is_supported(Tier::Any, &["-p", "syntax"], "macos"));
    }
}
