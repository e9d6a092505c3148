//! Hints for invalid command lines. They replace clap's loose suggestions with hints for other collectors'
//! flags and commands, and with close matches only.

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use clap::{Arg, Command};

/// Flags of other collectors and common guesses, without dashes, each with a hint.
const FLAG_HINTS: &[(&[&str], &str)] = &[
    (
        &[
            "log.level",
            "log-level",
            "loglevel",
            "loggerLevel",
            "verbose",
            "v",
            "vv",
            "debug",
            "log-config",
            "quiet",
            "q",
        ],
        "set the level in the configuration with `logging { level = \"debug\" }`, or at run time with \
         `collector log-level debug`",
    ),
    (
        &["log.format", "log-format", "loggerFormat"],
        "set the format in the configuration: `logging { format = \"json\" }`",
    ),
    (
        &["config.file", "config", "c", "f", "file", "config-file"],
        "pass the configuration as an argument: `collector run FILE`",
    ),
    (
        &["promscrape.config", "remoteWrite.url"],
        "set this in the configuration; see `prometheus.scrape` and `prometheus.remote_write`",
    ),
    (
        &[
            "listen",
            "listen-addr",
            "listen-address",
            "web.listen-address",
            "http.listen-addr",
            "httpListenAddr",
            "server.http.address",
            "port",
            "p",
        ],
        "set the address with `--server.http.listen-addr=HOST:PORT`",
    ),
    (
        &["storage.tsdb.path", "storage.agent.path", "remoteWrite.tmpDataPath", "data", "data-dir"],
        "set the directory with `--storage.path=DIR`",
    ),
    (&["web.enable-lifecycle", "server.http.enable-reload"], "remove the flag: /-/reload is always enabled"),
    (
        &["config.expand-env", "config.enable-env", "envflag.enable"],
        "remove the flag: use `sys.env(\"NAME\")` in the configuration; every flag also has an \
         environment variable",
    ),
    (
        &["dryRun", "dry-run", "config.check", "check", "test"],
        "to check a configuration: `collector validate FILE`",
    ),
    (&["cluster.peers", "peers"], "list the nodes with `--cluster.join-addresses=HOST:PORT`"),
    (
        &["cluster.listen-address", "server.grpc.listen-addr"],
        "remove the flag: the cluster uses the address of `--server.http.listen-addr`",
    ),
    (&["web.config.file"], "remove the flag: configure certificates with `--cluster.enable-tls`"),
];

/// Commands of other collectors and common guesses, each with a hint.
const COMMAND_HINTS: &[(&[&str], &str)] = &[
    (&["start", "serve", "server", "agent", "daemon", "up"], "to run a configuration: `collector run FILE`"),
    (&["lint", "verify", "test", "dry-run"], "to check a configuration: `collector validate FILE`"),
    (
        &["nodes", "targets", "peers", "members"],
        "to see nodes and targets: `collector cluster nodes`, `collector cluster targets`",
    ),
    (&["health", "healthcheck"], "to check a running collector: `collector ready`"),
    (
        &["usage"],
        "this partial build lacks the command; to get it, run `cargo install --locked --path .` in the \
         repository",
    ),
    (&["stop"], "send SIGTERM to the process"),
    (
        &["logs"],
        "a running collector logs to standard error; use `collector log-level` to change the verbosity",
    ),
    (
        &["init", "example", "new"],
        "docs/get-started/quickstart.md has a starter configuration; `collector demo` needs none",
    ),
    (&["gql", "otel"], "the supported Alloy commands are run, fmt and validate"),
];

/// Subcommands and flags of earlier releases, each after the commands that had it and with its replacement.
const REMOVED: &[(&[&str], &str, &str)] = &[
    (&["loadtest"], "chaos", "this test has moved to the source repository; run `cargo xtask chaos` there"),
    (
        &["loadtest"],
        "endurance",
        "this test has moved to the source repository; run `cargo xtask endurance` there",
    ),
    (&["size", "fleet"], "--nodes", "this flag was removed; use `--kubernetes-nodes`"),
];

/// Replaces clap's suggestions in an error with hints. `command` must have been built.
pub fn with_hints(mut error: Error, arguments: &[OsString], command: &Command) -> Error {
    let hints = match error.kind() {
        ErrorKind::UnknownArgument => unknown_argument_hint(&error, arguments, command),
        ErrorKind::InvalidSubcommand => unknown_command_hint(&error, arguments, command),
        _ => return error,
    };
    let hints = replacement_hint(&error, active_command(arguments, command)).or(hints);
    for guess in [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::Suggested] {
        error.remove(guess);
    }
    if let Some(hint) = hints {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
    }
    // clap's usage line would include the flag that it guessed.
    error.insert(
        ContextKind::Usage,
        ContextValue::StyledStr(active_command(arguments, command).clone().render_usage()),
    );
    error
}

/// Returns the innermost valid subcommand in the arguments.
fn active_command<'a>(arguments: &[OsString], command: &'a Command) -> &'a Command {
    let names = arguments.iter().skip(1).filter_map(|argument| argument.to_str());
    names.fold(command, |active_command, name| active_command.find_subcommand(name).unwrap_or(active_command))
}

fn text(error: &Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text),
        _ => None,
    }
}

fn find_hint(list: &[(&[&str], &str)], name: &str) -> Option<String> {
    list.iter().find(|(names, _)| names.contains(&name)).map(|(_, hint)| (*hint).to_owned())
}

fn replacement_hint(error: &Error, command: &Command) -> Option<String> {
    let invalid = text(error, ContextKind::InvalidSubcommand).or(text(error, ContextKind::InvalidArg))?;
    let removed =
        REMOVED.iter().find(|(commands, name, _)| commands.contains(&command.get_name()) && *name == invalid);
    removed.map(|(_, _, hint)| (*hint).to_owned())
}

fn unknown_argument_hint(error: &Error, arguments: &[OsString], command: &Command) -> Option<String> {
    let invalid = text(error, ContextKind::InvalidArg)?;
    let active_command = active_command(arguments, command);
    if !invalid.starts_with('-') {
        return (active_command.get_name() == "run" || active_command.get_name() == "join").then(|| {
            "only one file or directory can be run; put multiple files in a directory and pass its path"
                .to_owned()
        });
    }
    // clap parses `-verbose` as several short flags.
    let raw_argument = arguments
        .iter()
        .filter_map(|argument| argument.to_str())
        .find(|raw_argument| matches_invalid_argument(raw_argument, invalid))
        .unwrap_or(invalid);
    let name = raw_argument.trim_start_matches('-');
    let name = name.split_once('=').map_or(name, |(name, _)| name);
    // `validate` accepts the flags of `run` without listing them.
    let run_flags = || {
        command
            .find_subcommand("run")
            .into_iter()
            .flat_map(Command::get_arguments)
            .filter(|arg| !arg.is_hide_set())
    };
    let is_visible =
        |arg: &&Arg| !arg.is_hide_set() || run_flags().any(|visible| visible.get_long() == arg.get_long());
    let long_flags = || active_command.get_arguments().filter(is_visible).filter_map(Arg::get_long);
    if let Some(suggestion) = syntax::nearest(long_flags().map(|long| (name, long))) {
        return Some(suggestion.replace("mean `", "mean `--"));
    }
    if active_command.get_name() != "run" && run_flags().any(|arg| arg.get_long() == Some(name)) {
        return Some(format!("`--{name}` is a flag of `collector run`"));
    }
    find_hint(FLAG_HINTS, name)
}

fn matches_invalid_argument(raw_argument: &str, invalid: &str) -> bool {
    let is_short_group = invalid.len() == 2
        && !raw_argument.starts_with("--")
        && raw_argument.starts_with('-')
        && raw_argument.contains(&invalid[1..]);
    raw_argument == invalid
        || is_short_group
        || raw_argument.split_once('=').is_some_and(|(name, _)| name == invalid)
}

fn unknown_command_hint(error: &Error, arguments: &[OsString], command: &Command) -> Option<String> {
    let invalid = text(error, ContextKind::InvalidSubcommand)?;
    let trailing_arguments: Vec<&OsString> =
        arguments.iter().skip_while(|argument| *argument != invalid).skip(1).collect();
    let is_top_level = arguments.get(1).is_some_and(|first| first == invalid);
    if !is_top_level {
        let inner = arguments.get(1).and_then(|name| command.find_subcommand(name))?;
        return syntax::nearest(inner.get_subcommands().map(|candidate| (invalid, candidate.get_name())));
    }
    let path = Path::new(invalid);
    if path.extension().is_some_and(|extension| extension == "alloy") || path.exists() {
        return Some(format!("did you mean `collector run {invalid}`?"));
    }
    let names =
        command.get_subcommands().filter(|candidate| !candidate.is_hide_set()).flat_map(|candidate| {
            let aliases = candidate.get_all_aliases().map(|alias| (invalid, alias));
            std::iter::once((invalid, candidate.get_name())).chain(aliases)
        });
    let Some(candidate) = syntax::nearest(names) else { return find_hint(COMMAND_HINTS, invalid) };
    // Omit flags, which may contain secrets.
    let has_flags = trailing_arguments.iter().any(|argument| argument.as_encoded_bytes().starts_with(b"-"));
    let rest = if has_flags {
        " …".to_owned()
    } else {
        trailing_arguments.iter().map(|argument| format!(" {}", argument.display())).collect()
    };
    Some(candidate.replace("mean `", "mean `collector ").replace("`?", &format!("{rest}`?")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, parse};

    fn error_text(line: &str) -> String {
        parse(line.split(' ').map(OsString::from).collect()).map(|_: Cli| ()).unwrap_err().to_string()
    }

    #[test]
    fn removed_name_is_rejected_with_its_replacement() {
        for (line, replacement) in [
            ("collector loadtest chaos --seed 7", "`cargo xtask chaos`"),
            ("collector loadtest chaos --help", "`cargo xtask chaos`"),
            ("collector loadtest endurance", "`cargo xtask endurance`"),
            ("collector loadtest endurance --year", "`cargo xtask endurance`"),
            ("collector loadtest size --config a.alloy --nodes 3", "use `--kubernetes-nodes`"),
            ("collector loadtest fleet --nodes=3 --config a.alloy", "use `--kubernetes-nodes`"),
        ] {
            let text = error_text(line);
            assert!(text.starts_with("error: ") && text.contains(replacement), "{line}\n{text}");
        }
    }

    #[test]
    fn help_omits_removed_names() {
        for (line, present, removed) in [
            ("collector loadtest --help", "receiver", "chaos"),
            ("collector loadtest --help", "receiver", "endurance"),
            ("collector loadtest size --help", "--kubernetes-nodes", "--nodes"),
            ("collector loadtest fleet --help", "--kubernetes-nodes", "--nodes"),
        ] {
            let help = error_text(line);
            assert!(help.contains(present) && !help.contains(removed), "{line}\n{help}");
        }
    }

    #[test]
    fn invalid_command_suggests_a_full_command_line() {
        for (line, hint) in [
            ("collector one.alloy", "tip: did you mean `collector run one.alloy`?"),
            ("collector rnu one.alloy", "tip: did you mean `collector run one.alloy`?"),
            (
                "collector rnu --cluster.discover-peers=token=hunter2 one.alloy",
                "tip: did you mean `collector run …`?",
            ),
            ("collector clutser nodes", "tip: did you mean `collector cluster nodes`?"),
            ("collector cluster node", "tip: did you mean `nodes`?"),
            ("collector start one.alloy", "`collector run FILE`"),
        ] {
            let error_text = error_text(line);
            assert!(
                error_text.contains(hint)
                    && error_text.matches("tip:").count() == 1
                    && !error_text.contains("hunter2"),
                "{line}\n{error_text}"
            );
        }
    }

    #[test]
    fn unknown_flag_gets_a_relevant_hint_or_none() {
        for (line, hint) in [
            ("collector run --log.level=debug x.alloy", "`logging { level = \"debug\" }`"),
            ("collector run --verbose x.alloy", "`collector log-level debug`"),
            ("collector run -verbose x.alloy", "`collector log-level debug`"),
            ("collector run -v x.alloy", "`collector log-level debug`"),
            ("collector run --listen=:1 x.alloy", "`--server.http.listen-addr=HOST:PORT`"),
            ("collector run --config.file=x.alloy", "`collector run FILE`"),
            ("collector --config.file=x.alloy", "`collector run FILE`"),
            ("collector --cluster.enabled x.alloy", "is a flag of `collector run`"),
            ("collector run --cluster.enable x.alloy", "did you mean `--cluster.enabled`?"),
            ("collector run --storage.pathh=x x.alloy", "did you mean `--storage.path`?"),
            (
                "collector validate --server.http.listen-adr=1 x.alloy",
                "did you mean `--server.http.listen-addr`?",
            ),
            ("collector run a.alloy b.alloy", "put multiple files in a directory"),
        ] {
            let error_text = error_text(line);
            assert!(
                error_text.contains(hint) && error_text.matches("tip:").count() == 1,
                "{line}\n{error_text}"
            );
            let usage = error_text.split("Usage: ").nth(1).unwrap();
            assert!(!usage.starts_with("collector run --"), "usage contains a guessed flag: {error_text}");
        }
        for line in
            ["collector run --colour x.alloy", "collector run --what.ever x.alloy", "collector nonsense"]
        {
            assert!(!error_text(line).contains("tip:"), "{}", error_text(line));
        }
    }
}
