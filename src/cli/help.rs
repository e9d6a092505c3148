//! Groups the commands in `collector --help` by task. Clap has headings only for flags.

use clap::Command;

/// The headings with their commands, some of which exist only in certain builds.
const GROUPS: [(&str, &[&str]); 5] = [
    ("Run commands:", &["run", "join", "service", "demo"]),
    ("Troubleshooting commands:", &["status", "explain", "tap", "cluster", "log-level"]),
    ("Configuration commands:", &["validate", "fmt", "test", "plan", "convert", "compare", "rbac", "lsp"]),
    ("Operation commands:", &["ready", "reload", "queue"]),
    ("Capacity commands:", &["cardinality", "usage", "loadtest"]),
];
/// The heading of the commands that are in no group.
const OTHER_HEADING: &str = "Other commands:";

/// A command's lines in the help, with their styles.
struct Entry {
    name: String,
    text: String,
}

/// Replaces the list of commands in the help with one section for each group.
pub fn group_commands(command: Command) -> Command {
    let mut entries = entries(&command);
    let style = *command.get_styles().get_header();
    let heading = |text: &str| format!("\n{style}{text}{style:#}\n");

    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        template += &heading(title);
        for name in names {
            template.extend(entries.extract_if(.., |entry| entry.name == *name).map(|entry| entry.text));
        }
    }

    template += &heading(OTHER_HEADING);
    template.extend(entries.into_iter().map(|entry| entry.text));

    template += &heading("Options:");
    command.help_template(template + "{options}{after-help}")
}

/// Splits clap's own list, which is aligned and wrapped for the terminal.
fn entries(command: &Command) -> Vec<Entry> {
    let list = command.clone().help_template("{subcommands}").render_help();
    let plain = list.to_string();
    let styled = list.ansi().to_string();

    let mut entries: Vec<Entry> = Vec::new();
    for (plain, styled) in plain.lines().zip(styled.lines()) {
        // Continuation lines are indented further.
        let name = plain.strip_prefix("  ").and_then(|rest| rest.split(' ').next()).unwrap_or_default();
        if !name.is_empty() {
            entries.push(Entry { name: name.to_owned(), text: String::new() });
        }

        if let Some(entry) = entries.last_mut() {
            entry.text.extend([styled, "\n"]);
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn section(help: &str, heading: &str) -> Vec<String> {
        let lines = help.lines().skip_while(|line| *line != heading).take_while(|line| !line.is_empty());
        let names = lines.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }

    #[test]
    fn every_command_is_listed_once_under_its_task() {
        let help = group_commands(Cli::command()).render_help().to_string();

        assert_eq!(section(&help, "Troubleshooting commands:")[..3], ["status", "explain", "tap"]);
        assert_eq!(section(&help, OTHER_HEADING), ["completion", "man", "help"], "add the command to GROUPS");
        for command in Cli::command().get_subcommands() {
            let lines = help.matches(&format!("\n  {} ", command.get_name())).count();
            assert_eq!(lines, usize::from(!command.is_hide_set()), "{}: {help}", command.get_name());
        }
        assert!(help.contains("--version") && help.contains("Examples:"), "{help}");
    }
}
