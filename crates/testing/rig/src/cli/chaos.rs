//! `cargo xtask chaos`: the flags and the output.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use loadtest::command::{Output, child_runner, exit_code, runtime, usage_error};
use rig::chaos::{self, Impairment, Schedule, SeedReport, Seeds};

use super::Collector;

const EXAMPLES: &str = "\
Examples:
  cargo xtask chaos --seed 7                     run one schedule, in about 30 s
  cargo xtask chaos --seed 1-100 --jobs 4        run 100 schedules, four at a time
  cargo xtask chaos --seed 7 --print-schedule    print the schedule without running it

Exit codes: 0 all seeds passed, 1 a seed failed, 2 wrong usage, 130 Ctrl-C.";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Chaos {
    /// The seeds to run: a number, a range or a list, such as 7, 1-100 or 3,8,20-29
    #[arg(long, value_name = "SEEDS")]
    seed: Seeds,
    /// How many seeds run concurrently
    #[arg(long, value_name = "COUNT", default_value_t = 2)]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: u8,
    /// The impairment of every schedule [default: determined by the seed]
    #[arg(long, value_enum)]
    impairment: Option<Impairment>,
    /// Print the schedules and exit
    #[arg(long)]
    print_schedule: bool,
    #[command(flatten)]
    collector: Collector,
    /// An additional argument for every node; may be repeated
    #[arg(long = "node-arg", value_name = "ARGUMENT", allow_hyphen_values = true)]
    node_args: Vec<String>,
    /// Keep the logs and storage of all seeds here [default: a temporary directory, kept if the seed fails]
    #[arg(long, value_name = "DIRECTORY")]
    dir: Option<PathBuf>,
    /// The format of the report
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    output: Output,
}

impl Chaos {
    pub(super) fn execute(self) -> Result<ExitCode> {
        if self.print_schedule {
            let schedules: Vec<_> =
                self.seed.0.iter().map(|seed| Schedule::new(*seed, self.impairment)).collect();
            match self.output {
                Output::Table => schedules.iter().for_each(|schedule| println!("{schedule}")),
                Output::Json => println!("{}", serde_json::to_string_pretty(&schedules)?),
            }
            return Ok(ExitCode::SUCCESS);
        }
        let binary = self.collector.binary()?;
        let options = chaos::Options {
            runner: child_runner(&binary),
            binary,
            arguments: self.node_args,
            dir: self.dir,
            jobs: self.jobs.into(),
            aggregation: true,
            impairment: self.impairment,
        };
        let progress = |report: &SeedReport| match self.output {
            Output::Table => println!("{report}"),
            Output::Json => eprintln!("{report}"),
        };
        let summary = match runtime()?.block_on(chaos::run(options, &self.seed, progress)) {
            Ok(summary) => summary,
            Err(error) => return Ok(usage_error(&error)),
        };
        match self.output {
            Output::Table => println!("{summary}"),
            Output::Json => println!("{}", serde_json::to_string_pretty(&summary)?),
        }
        Ok(exit_code(summary.interrupted, summary.passed))
    }
}
