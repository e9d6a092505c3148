//! Generates `docs/reference/flags.md` from the clap definitions.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// The page, in Markdown.
pub fn page(mut command: Command) -> String {
    command.build();
    let mut page = "# Flags\n\nWritten by `cargo xtask reference`. Each flag is also an environment variable where one is named; \
                    the command line wins.\n"
        .to_owned();
    commands(&mut page, &command, "collector");
    page
}

fn commands(page: &mut String, command: &Command, path: &str) {
    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != "help") {
        let path = format!("{path} {}", sub.get_name());
        let flags: Vec<&Arg> = sub.get_arguments().filter(|flag| is_shown(flag)).collect();
        let about = sub.get_about().map(ToString::to_string).unwrap_or_default();
        let _ = write!(page, "\n## {path}\n\n{about}.\n"); // writing to a string cannot fail
        if !flags.is_empty() {
            page.push_str("\n| flag | default | variable | |\n|---|---|---|---|\n");
            flags.into_iter().for_each(|flag| page.push_str(&row(flag)));
        }
        commands(page, sub, &path);
    }
}

fn is_shown(flag: &Arg) -> bool {
    flag.get_long().is_some_and(|name| !["help", "version"].contains(&name)) && !flag.is_hide_set()
}

fn row(flag: &Arg) -> String {
    let code = |text: &str| if text.is_empty() { String::new() } else { format!("`{text}`") };
    let name = format!("--{}", flag.get_long().unwrap_or_default());
    let default: Vec<_> = flag.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    let variable = flag.get_env().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let help = flag.get_help().map(ToString::to_string).unwrap_or_default().replace('|', "\\|");
    let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
    format!("| {} | {} | {} | {help} |\n", code(&name), code(&default.join(" ")), code(&variable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_is_shown_with_its_default_and_its_variable() {
        let flag = Arg::new("x").long("x.y").env("X_Y").default_value("1s").help("How long | at most");
        let command = Command::new("collector").subcommand(Command::new("run").about("Run").arg(flag));
        let page = page(command);
        assert!(page.contains("## collector run\n\nRun.\n"), "{page}");
        assert!(page.contains("| `--x.y` | `1s` | `X_Y` | How long \\| at most |"), "{page}");
    }
}
