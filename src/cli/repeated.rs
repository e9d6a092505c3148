//! Finds flags that take one value and were given several, so that no value is ignored silently.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Command};

/// Returns a warning for each such flag. It omits the values, which may be secret. `command` must not have
/// been built.
pub fn warnings(command: Command, arguments: &[OsString]) -> Vec<String> {
    let Ok(matches) = keeping_all_values(command.clone()).try_get_matches_from(arguments) else {
        return Vec::new();
    };
    let mut warnings = Vec::new();
    let mut level = Some((&command, &matches));
    while let Some((command, matches)) = level {
        for flag in command.get_arguments().filter(|flag| takes_one_value(flag)) {
            let values: Vec<_> = matches.get_raw(flag.get_id().as_str()).into_iter().flatten().collect();
            let has_conflict = values.iter().any(|value| *value != values[0]);
            if has_conflict && let Some(name) = flag.get_long() {
                let count = values.len();
                warnings.push(format!("--{name} was given {count} times; only the last value is used"));
            }
        }
        level = matches.subcommand().and_then(|(name, inner)| Some((command.find_subcommand(name)?, inner)));
    }
    warnings
}

fn takes_one_value(flag: &Arg) -> bool {
    !flag.is_positional() && matches!(flag.get_action(), ArgAction::Set)
}

fn keeping_all_values(command: Command) -> Command {
    let keep = |flag: Arg| if takes_one_value(&flag) { flag.action(ArgAction::Append) } else { flag };
    command.mut_args(keep).mut_subcommands(keeping_all_values)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn warnings_for(line: &str) -> Vec<String> {
        warnings(Cli::command(), &line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn overridden_value_is_reported_in_any_command() {
        for (line, flag) in [
            ("collector run --storage.path=a --storage.path b c.alloy", "--storage.path"),
            ("collector join --peers=a --cluster.name=a --cluster.name=b c.alloy", "--cluster.name"),
            ("collector run --cluster.enabled --cluster.enabled=false c.alloy", "--cluster.enabled"),
            ("collector cluster nodes --server a --server b", "--server"),
            ("collector cluster targets -o json --output table", "--output"),
            ("collector rbac --namespace a --namespace b c.alloy", "--namespace"),
        ] {
            assert_eq!(
                warnings_for(line),
                [format!("{flag} was given 2 times; only the last value is used")]
            );
        }
    }

    #[test]
    fn list_flags_and_equal_values_do_not_warn() {
        for line in [
            "collector run --storage.path=a --storage.path=a c.alloy",
            "collector run --cluster.join-addresses=a --cluster.join-addresses=b c.alloy",
            "collector cluster simulate --remove a --remove b --add 1 --add 2",
            "collector cluster targets --node a --node b --job c --job d --down --down",
            "collector queue list --component a --component b --endpoint c --endpoint d",
            "collector test --run a --run b c.alloy",
            "collector convert --extra-args=-a --extra-args=-b",
        ] {
            assert!(crate::cli::parse(line.split(' ').map(OsString::from).collect()).is_ok(), "{line}");
            assert_eq!(warnings_for(line), [""; 0], "{line}");
        }
    }
}
