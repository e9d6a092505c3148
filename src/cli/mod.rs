//! The command line. Each subcommand has its own module. This one dispatches them and sets the exit code: 0
//! for success, 1 for a failure, 2 for a usage error.

mod cluster;
mod cluster_key;
mod compare;
mod convert;
mod demo;
// The documentation describes a build with all component families.
#[cfg(test)]
#[cfg(feature = "default")]
mod documentation;
mod effective_flags;
mod flag_page;
mod flags;
mod fmt;
mod go_flags;
mod help;
mod hints;
mod join;
mod loadtest;
mod log_level;
mod lsp;
mod manual;
mod queue;
mod rbac;
mod ready;
mod reload;
mod repeated;
mod run;
mod scenario;
mod server;
#[cfg(windows)]
mod service;
mod test;
mod tools;
#[cfg(feature = "usage")]
mod usage;
mod validate;
mod variables;

use std::ffi::OsString;
use std::fmt::Display;
use std::process::ExitCode;

use admin::diff;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

pub use crate::release::VERSION;
pub use flags::{ClusterFlags, RunFlags};
pub use run::use_color;

const EXAMPLES: &str = "\
Examples:
  collector run config.alloy                          run one collector
  collector join --peers 10.0.0.1:12345 config.alloy  run a node of a scraping cluster
  collector status                                    check whether data is flowing
  collector explain cart-0 orders_total               find out why a metric of a pod is missing
  collector tap loki.process.pods --show dropped      print the lines that a component drops
  collector demo                                      run a demo cluster, without any configuration
  collector loadtest --targets 500 --interval 15s     measure a load and the effect of node changes

Every flag of `run` and `join` can be set with an environment variable: --server.http.listen-addr is \
COLLECTOR_SERVER_HTTP_LISTEN_ADDR.";

#[derive(Parser)]
#[command(name = "collector", version = crate::release::VERSION_LINE.as_str(), about = "A telemetry collector: a drop-in replacement for Grafana Alloy with clustered scraping")]
#[command(after_help = EXAMPLES, max_term_width = 110, arg_required_else_help = true)]
// As with Go's flags, the last occurrence wins, so appended flags override earlier ones.
#[command(args_override_self = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Warnings about ignored arguments and environment variables.
    #[arg(skip)]
    warnings: Vec<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Run the configuration in a file or directory
    Run(run::Run),
    /// Run as a node of a cluster: the same as `run --cluster.enabled --cluster.join-addresses=…`
    Join(join::Join),
    /// Run as a Windows service; register this command with `sc create`
    #[cfg(windows)]
    Service(service::Service),
    /// Show whether data is flowing through the cluster, and list its problems
    Status(cluster::Status),
    /// Find out why a metric is missing: follow a target from discovery to the backend
    Explain(cluster::Explain),
    /// Print a live sample of the items that a component passes, changes or drops
    Tap(cluster::Tap),
    /// Inspect the nodes and targets of a cluster
    Cluster(cluster::Cluster),
    /// Show series by job, target, metric and label, and print rules that drop or aggregate them
    Cardinality(cluster::Cardinality),
    /// Derive drop and aggregation rules from dashboards, rules and query logs
    #[cfg(feature = "usage")]
    Usage(usage::Usage),
    /// Run a local demo cluster with targets and a backend, change its nodes, and verify every sample
    Demo(demo::Demo),
    /// Run a scenario on a local cluster and verify every sample, to size a cluster or measure a change
    Loadtest(Box<loadtest::Loadtest>),
    /// Format a configuration
    #[command(alias = "format")]
    Fmt(fmt::Fmt),
    /// Check a configuration without running it
    #[command(alias = "check")]
    Validate(validate::Validate),
    /// Run the language server for editors on standard input and output
    Lsp(lsp::Lsp),
    /// Test a configuration with sample data and expected results
    Test(test::Test),
    /// Show what a configuration would change in a running cluster: targets, series and backends
    Plan(cluster::Plan),
    /// Report how the telemetry of another agent and the collector differs on a configuration
    Compare(compare::Compare),
    /// Convert a Prometheus, Promtail, OpenTelemetry Collector or Grafana Agent configuration
    Convert(convert::Convert),
    /// Print the Kubernetes RBAC roles that a configuration needs
    Rbac(rbac::Rbac),
    /// List, verify or drain the disk queues in a storage directory
    Queue(queue::Queue),
    /// Check that a running collector is ready, as the health check of a container
    Ready(ready::Ready),
    /// Reload the configuration of a running collector, and fail if it does not load
    Reload(reload::Reload),
    /// Show or set the log level of a collector on this machine
    LogLevel(log_level::LogLevel),
    /// Print a shell completion script
    Completion(manual::Completion),
    /// Print the manual page, or write one for each command
    Man(manual::Man),
    /// Print the version
    #[command(hide = true)]
    Version,
    /// Tools for developers of the collector
    #[command(hide = true)]
    Tools(tools::Tools),
}

impl Command {
    /// Returns the options of the collector that this command runs, if it runs one.
    fn run_mut(&mut self) -> Option<&mut run::Run> {
        match self {
            Self::Run(run) | Self::Join(join::Join { run, .. }) => Some(run),
            _ => None,
        }
    }
}

/// Parses the command line, which starts with the program's name.
fn parse(arguments: Vec<OsString>) -> Result<Cli, clap::Error> {
    let declared = Cli::command();
    let mut warnings = variables::warnings(&declared, std::env::vars_os().map(|(name, _)| name));

    let unbuilt = go_flags::without_empty_variables(declared);
    let mut command = help::group_commands(unbuilt.clone());
    command.build();
    let arguments = go_flags::normalize(arguments, &command);
    let matches = command
        .try_get_matches_from_mut(&arguments)
        .map_err(|error| hints::with_hints(error, &arguments, &command))?;

    warnings.extend(repeated::warnings(unbuilt, &arguments));

    let mut cli = Cli { warnings, ..Cli::from_arg_matches(&matches)? };
    if let Some(run) = cli.command.run_mut() {
        run.effective_flags = effective_flags::collect(&command, &matches);
    }
    Ok(cli)
}

/// The exit code of a process killed by SIGPIPE (128 + 13). Rust ignores that signal.
const BROKEN_PIPE_EXIT_CODE: i32 = 141;
/// The errors of a write to a closed pipe. Windows localizes messages, so its errors are matched by number.
const BROKEN_PIPE_ERRORS: &[&str] =
    if cfg!(windows) { &["(os error 109)", "(os error 232)"] } else { &["Broken pipe"] };
/// The usual stack size of the main thread on Linux and macOS.
const MAIN_STACK_BYTES: usize = 8 << 20;
/// The exit code of a Rust program whose main thread panics.
const PANIC_EXIT_CODE: u8 = 101;

/// Handles output errors like other command-line tools: a closed pipe, as in `collector cluster targets |
/// head`, causes a silent exit.
fn exit_on_broken_pipe() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // The panic message of `print` and `eprint`.
        let Some(failure) = panic.payload_as_str().filter(|text| text.starts_with("failed printing to std"))
        else {
            return default_hook(panic);
        };
        if BROKEN_PIPE_ERRORS.iter().any(|error| failure.contains(error)) {
            std::process::exit(BROKEN_PIPE_EXIT_CODE);
        }
        print_stderr(format_args!("Error: {failure}"));
        std::process::exit(1);
    }));
}

/// Writes a line to stderr without panicking if stderr is closed.
pub fn print_stderr(line: impl Display) {
    self_telemetry::logging::stderr::write(format!("{line}\n"));
}

/// Runs the command line.
pub fn main() -> ExitCode {
    with_main_stack(|| execute(parse(std::env::args_os().collect()).unwrap_or_else(|error| error.exit())))
}

/// Runs `main` with the same stack size on every platform. The main thread has only 1 MiB on Windows, and
/// the nesting limits of the configuration assume more.
fn with_main_stack(main: impl FnOnce() -> ExitCode + Send + 'static) -> ExitCode {
    if !cfg!(windows) {
        return main();
    }
    match std::thread::Builder::new().name("main".to_owned()).stack_size(MAIN_STACK_BYTES).spawn(main) {
        Ok(thread) => thread.join().unwrap_or(ExitCode::from(PANIC_EXIT_CODE)),
        Err(error) => {
            print_stderr(format_args!("Error: failed to start the main thread: {error}"));
            ExitCode::FAILURE
        }
    }
}

fn execute(Cli { command, warnings }: Cli) -> ExitCode {
    warnings.iter().for_each(|warning| print_stderr(format_args!("Warning: {warning}")));
    if !matches!(command, Command::Run(_) | Command::Join(_)) {
        exit_on_broken_pipe();
    }
    let outcome = match command {
        Command::Run(run) => run.execute(),
        Command::Join(join) => join.execute(),
        #[cfg(windows)]
        Command::Service(service) => service.execute(),
        Command::Status(status) => status.execute(),
        Command::Explain(explain) => explain.execute(),
        Command::Tap(tap) => tap.execute(),
        Command::Cluster(cluster) => cluster.execute(),
        Command::Cardinality(cardinality) => cardinality.execute(),
        #[cfg(feature = "usage")]
        Command::Usage(usage) => usage.execute(),
        Command::Demo(demo) => demo.execute(),
        Command::Loadtest(loadtest) => loadtest.execute(),
        Command::Fmt(fmt) => fmt.execute(),
        Command::Validate(validate) => validate.execute(),
        Command::Lsp(lsp) => lsp.execute(),
        Command::Test(test) => test.execute(),
        Command::Plan(plan) => plan.execute(),
        Command::Compare(compare) => compare.execute(),
        Command::Convert(convert) => convert.execute(),
        Command::Rbac(rbac) => rbac.execute(),
        Command::Queue(queue) => queue.execute(),
        Command::Ready(ready) => ready.execute(),
        Command::Reload(reload) => reload.execute(),
        Command::LogLevel(level) => level.execute(),
        Command::Completion(completion) => completion.execute(Cli::command()),
        Command::Man(man) => man.execute(Cli::command()),
        Command::Version => {
            println!("collector {}", *crate::release::VERSION_LINE);
            Ok(ExitCode::SUCCESS)
        }
        Command::Tools(tools) => tools.execute(Cli::command()),
    };
    let code = outcome.unwrap_or_else(|error| {
        print_stderr(format_args!("Error: {}", with_causes(&error)));
        ExitCode::FAILURE
    });
    self_telemetry::logging::stderr::flush();
    code
}

/// Formats an error with its causes, omitting those that its message already includes.
fn with_causes(error: &anyhow::Error) -> String {
    let mut message = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if message.is_empty() {
            message = cause;
        } else if !message.ends_with(&cause) {
            message = format!("{message}: {cause}");
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cli_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_flag_of_run_and_join_has_an_environment_variable() {
        let command = Cli::command();
        for subcommand in ["run", "join"].map(|name| command.find_subcommand(name).unwrap()) {
            let flags =
                subcommand.get_arguments().filter(|flag| !flag.is_positional() && !flag.is_hide_set());
            let missing: Vec<_> =
                flags.filter(|flag| flag.get_env().is_none()).filter_map(clap::Arg::get_long).collect();
            assert!(missing.is_empty(), "{}: {missing:?}", subcommand.get_name());
        }
    }

    #[test]
    fn error_cause_is_printed_once() {
        let cause = || std::io::Error::other("disk full");
        let operation = "cannot write to x".to_owned();
        let cluster_error = ::loadtest::local_cluster::ClusterError::System { operation, source: cause() };
        assert_eq!(with_causes(&cluster_error.into()), "cluster: cannot write to x: disk full");
        let wrapped = anyhow::Error::new(cause()).context("cannot write");
        assert_eq!(with_causes(&wrapped), "cannot write: disk full");
    }

    fn run(line: &str) -> run::Run {
        match parse(line.split(' ').map(OsString::from).collect())
            .unwrap_or_else(|error| panic!("{line}: {error}"))
            .command
        {
            Command::Run(run) => run,
            _ => panic!("{line} is not a run command"),
        }
    }

    #[test]
    fn last_occurrence_of_a_flag_wins() {
        let flags = run(
            "collector run --storage.path=a --cluster.enabled --storage.path b -cluster.enabled=f c.alloy",
        )
        .flags;
        assert_eq!(flags.storage_path.to_str(), Some("b"));
        assert!(!flags.cluster.enabled);
        let command = Cli::command();
        let names = ["run", "join", "validate", "fmt", "demo", "loadtest", "log-level"];
        for subcommand in names.map(|name| command.find_subcommand(name).unwrap()) {
            for flag in subcommand
                .get_opts()
                .filter(|flag| !flag.get_action().takes_values())
                .filter_map(clap::Arg::get_long)
            {
                let twice = ["collector", subcommand.get_name(), &format!("--{flag}"), &format!("--{flag}")]
                    .map(OsString::from);
                let kind = parse(twice.to_vec()).err().map(|error| error.kind());
                assert_ne!(kind, Some(clap::error::ErrorKind::ArgumentConflict), "--{flag}");
            }
        }
    }

    #[test]
    fn common_command_aliases_are_accepted() {
        for line in ["collector check x.alloy", "collector format x.alloy", "collector version"] {
            assert!(parse(line.split(' ').map(OsString::from).collect()).is_ok(), "{line}");
        }
    }
}
