//! Accepts Go-style command lines: `-flag` for `--flag`, and `--flag true` for `--flag=true`. Empty
//! environment variables are treated as unset.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command};

type ValueMatcher = fn(&str) -> bool;

/// The subcommand whose arguments are passed through unchanged.
const PASSTHROUGH_COMMAND: &str = "tools";
/// The words that are treated as the value of a preceding flag with an optional value. A file with such a
/// name can be given as `./true`.
const BOOL_VALUES: [&str; 2] = ["true", "false"];
/// The same for flags that are not boolean, by their names.
const VALUE_MATCHERS: [(&str, ValueMatcher); 2] = [
    ("feature.prometheus.metric-validation-scheme", |word| ["legacy", "utf8", "utf-8"].contains(&word)),
    ("watch", |word| {
        word.starts_with(|first: char| first.is_ascii_digit()) && word.ends_with(['s', 'm', 'h'])
    }),
];

/// Unbinds empty environment variables, which templates and unit files use for unset options.
pub fn without_empty_variables(command: Command) -> Command {
    let is_empty = |arg: &Arg| {
        arg.get_env().is_some_and(|name| std::env::var_os(name).is_some_and(|value| value.is_empty()))
    };
    let unbind = |arg: Arg| if is_empty(&arg) { arg.env(None::<&str>) } else { arg };
    command.mut_args(unbind).mut_subcommands(without_empty_variables)
}

/// Normalizes the arguments for clap. `command` must have been built.
pub fn normalize(arguments: impl IntoIterator<Item = OsString>, command: &Command) -> Vec<OsString> {
    let mut arguments = arguments.into_iter();
    let mut normalized: Vec<OsString> = arguments.next().into_iter().collect();
    let mut command = command;
    // The preceding flag, if a value may follow it.
    let mut pending_flag: Option<&Arg> = None;
    for argument in arguments.by_ref() {
        if argument == "--" {
            normalized.push(argument);
            break;
        }
        if pending_flag.is_some_and(Arg::is_allow_hyphen_values_set) {
            normalized.push(argument);
            pending_flag = None;
            continue;
        }
        if pending_flag.is_none()
            && let Some(name) = argument.to_str()
            && let Some(subcommand) = command.find_subcommand(name)
        {
            normalized.push(argument);
            if subcommand.get_name() == PASSTHROUGH_COMMAND {
                break;
            }
            command = subcommand;
            continue;
        }
        let is_optional_value = pending_flag.take().is_some_and(|flag| {
            is_optional(flag) && argument.to_str().is_some_and(|word| is_value(flag, word))
        });
        if is_optional_value && let Some(flag) = normalized.last_mut() {
            flag.push("=");
            flag.push(argument);
            continue;
        }
        let (argument, flag) = flag(&argument, command).unwrap_or((argument, None));
        normalized.push(argument);
        pending_flag = flag;
    }
    normalized.extend(arguments);
    normalized
}

/// Whether a word is the value of the preceding flag.
fn is_value(flag: &Arg, word: &str) -> bool {
    BOOL_VALUES.contains(&word)
        || VALUE_MATCHERS.iter().any(|(name, is_value)| flag.get_long() == Some(name) && is_value(word))
}

/// Whether a flag's value is optional, and so must follow `=`.
fn is_optional(flag: &Arg) -> bool {
    flag.get_num_args().is_some_and(|values| values.min_values() == 0 && values.max_values() > 0)
}

/// Normalizes a long flag to two dashes, and returns its definition if a value may follow. Returns `None` for
/// anything but a known flag.
fn flag<'a>(argument: &OsStr, command: &'a Command) -> Option<(OsString, Option<&'a Arg>)> {
    let text = argument.to_str()?;
    let name = text.strip_prefix("--").or_else(|| text.strip_prefix('-')).filter(|name| name.len() > 1)?;
    let long = name.split_once('=').map_or(name, |(long, _)| long);
    let flag = command.get_arguments().find(|flag| flag.get_long() == Some(long))?;
    let pending_flag = (long == name && flag.get_action().takes_values()).then_some(flag);
    Some((format!("--{name}").into(), pending_flag))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::CommandFactory as _;

    fn normalize_line(line: &str) -> String {
        let mut command = Cli::command();
        command.build();
        let normalized = normalize(line.split(' ').map(OsString::from), &command);
        normalized.iter().map(|argument| argument.to_str().unwrap()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn go_flag_spellings_are_normalized() {
        for (input, expected) in [
            (
                "collector run -cluster.enabled -storage.path=x c.alloy",
                "collector run --cluster.enabled --storage.path=x c.alloy",
            ),
            ("collector run -storage.path x c.alloy", "collector run --storage.path x c.alloy"),
            ("collector run --cluster.enabled true c.alloy", "collector run --cluster.enabled=true c.alloy"),
            ("collector run -cluster.enabled false c.alloy", "collector run --cluster.enabled=false c.alloy"),
            ("collector cluster targets --watch 5s web", "collector cluster targets --watch=5s web"),
            (
                "collector join -peers a:1 -cluster.name n c.alloy",
                "collector join --peers a:1 --cluster.name n c.alloy",
            ),
        ] {
            assert_eq!(normalize_line(input), expected);
            assert_eq!(normalize_line(expected), expected, "normalization is idempotent");
        }
    }

    #[test]
    fn other_arguments_are_unchanged() {
        for line in [
            "collector fmt -w a.alloy",
            "collector fmt -tw -",
            "collector cluster nodes -o json",
            "collector run -unknown c.alloy",
            "collector run --cluster.enabled legacy",
            "collector cluster targets --watch web",
            "collector run --config.extra-args -config.format c.alloy",
            "collector run --storage.path true c.alloy",
            "collector run -- -cluster.enabled true",
            "collector tools with-parent 1 program -cluster.enabled true",
            "collector",
        ] {
            assert_eq!(normalize_line(line), line);
        }
    }
}
