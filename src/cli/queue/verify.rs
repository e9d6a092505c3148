//! `collector queue verify`: reads every record and reports the corrupt ones.

use anyhow::Result;
use clap::Args;
use delivery::{Inspection, Problem};
use serde_json::{Value, json};

use super::Output;
use super::discover::{DiskQueue, Selection};
use crate::cli::cluster::table::{printable, table};

#[derive(Args)]
pub struct Verify {
    #[command(flatten)]
    selection: Selection,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
}

impl Verify {
    /// Returns whether all selected queues are intact.
    pub fn execute(self) -> Result<bool> {
        let queues = self.selection.queues()?;
        let inspections = queues.iter().map(DiskQueue::inspect).collect::<Result<Vec<_>>>()?;
        let results: Vec<_> = queues.iter().zip(inspections).collect();

        match self.output {
            Output::Json => println!("{:#}", results.iter().map(to_json).collect::<Value>()),
            Output::Text if results.is_empty() => println!("No queues found."),
            Output::Text => {
                let headings = ["COMPONENT", "ENDPOINT", "FILES", "RECORDS", "ITEMS", "PROBLEMS"];
                print!("{}", table(headings, results.iter().map(cells).collect()));
                for (_, inspection) in &results {
                    print_problems(inspection);
                }
            }
        }
        Ok(results.iter().all(|(_, inspection)| inspection.problem_count == 0))
    }
}

fn cells((queue, inspection): &(&DiskQueue, Inspection)) -> [String; 6] {
    let counts = [inspection.files, inspection.records, inspection.items, inspection.problem_count];
    let [files, records, items, problems] = counts.map(|count| count.to_string());
    [queue.component.clone(), queue.endpoint.clone(), files, records, items, problems]
}

fn to_json((queue, inspection): &(&DiskQueue, Inspection)) -> Value {
    queue.to_json(json!({
        "files": inspection.files,
        "records": inspection.records,
        "items": inspection.items,
        "problemCount": inspection.problem_count,
        "problems": problems_json(inspection),
    }))
}

/// The problems of a queue as a JSON array.
pub fn problems_json(inspection: &Inspection) -> Value {
    let problem_json = |Problem { file, offset, bytes, cause }: &Problem| {
        let (file, cause) = (file.to_string_lossy(), cause.to_string());
        json!({ "file": file, "offset": offset, "bytes": bytes, "cause": cause })
    };
    inspection.problems.iter().map(problem_json).collect()
}

/// Prints one line for each problem of a queue.
pub fn print_problems(inspection: &Inspection) {
    for Problem { file, offset, bytes, cause } in &inspection.problems {
        let size = if *bytes > 0 { format!(", {bytes} bytes") } else { String::new() };
        println!("{}: offset {offset}{size}: {cause}", printable(&file.to_string_lossy()));
    }
    let omitted = inspection.problem_count - inspection.problems.len() as u64;
    if omitted > 0 {
        println!("{omitted} more problems in this queue are not shown");
    }
}
