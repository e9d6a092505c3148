//! Formats a plan for a terminal or a log.

use plan::report::{
    Action, Changes, Destination, DestinationChange, Example, JobChange, JobKind, Outcome, Plan,
    SeriesChange, Tenant,
};

use crate::cli::cluster::table::printable;

/// The number of entries of a list that are printed, unless `--examples` is higher.
const MAX_ENTRIES: usize = 20;

pub(super) fn render(plan: &Plan, examples: usize) -> String {
    let mut printer = Printer { lines: Vec::new(), max_entries: examples.max(MAX_ENTRIES) };

    printer.section("Components:", plan.components.iter(), |printer, change| {
        let sign = match change.action {
            Action::Add => '+',
            Action::Remove => '-',
            Action::Change => '~',
        };
        let arguments = if change.arguments.is_empty() {
            String::new()
        } else {
            format!(": {}", change.arguments.join(", "))
        };
        printer.lines.push(format!("  {sign} {} ({}){arguments}", change.id, change.location));
    });

    let mut jobs = Vec::from_iter(&plan.jobs);
    jobs.sort_by_key(|(_, job)| (!job.loses_all_targets, std::cmp::Reverse(job.removed.count)));
    for (title, is_log) in [("Jobs:", false), ("Log sources:", true)] {
        let jobs = Vec::from_iter(jobs.iter().filter(|(_, job)| (job.kind == JobKind::Logs) == is_log));
        printer.section(title, jobs.into_iter(), |printer, (id, job)| printer.job(id, job));
    }

    printer.section("Backends:", plan.destinations.iter(), Printer::destination);
    printer.section("Unknown:", plan.unknown.iter(), |printer, unknown| {
        printer.lines.push(format!("  ? {}: {}", unknown.subject, unknown.reason));
    });

    printer.lines.push(summary(plan));
    printer.lines.iter().map(|line| printable(line) + "\n").collect()
}

fn summary(plan: &Plan) -> String {
    if plan.outcome() == Outcome::Unchanged {
        return "No changes.".to_owned();
    }

    let targets = |count: fn(&JobChange) -> usize| plan.jobs.values().map(count).sum::<usize>();
    let series = |count: fn(&SeriesChange) -> usize| {
        plan.jobs.values().flat_map(|job| &job.series).map(count).sum::<usize>()
    };
    let summary = format!(
        "Plan: targets: {} added, {} removed, {} relabeled. Series: {} begin, {} end. Unknown: {}.",
        targets(|job| job.added.count),
        targets(|job| job.removed.count),
        targets(|job| job.relabeled.count),
        series(|series| series.begin.count),
        series(|series| series.end.count),
        plan.unknown.len(),
    );

    let emptied: Vec<&String> =
        plan.jobs.iter().filter(|(_, job)| job.loses_all_targets).map(|(id, _)| id).collect();
    if emptied.is_empty() {
        summary
    } else {
        format!("{summary} No target is left for {}.", abbreviate(&emptied))
    }
}

struct Printer {
    lines: Vec<String>,
    max_entries: usize,
}

impl Printer {
    fn section<T>(
        &mut self,
        title: &str,
        entries: impl ExactSizeIterator<Item = T>,
        print: impl Fn(&mut Self, T),
    ) {
        if entries.len() > 0 {
            self.lines.push(title.to_owned());
            self.list("  ", entries, print);
            self.lines.push(String::new());
        }
    }

    fn list<T>(
        &mut self,
        indent: &str,
        entries: impl ExactSizeIterator<Item = T>,
        print: impl Fn(&mut Self, T),
    ) {
        let omitted = entries.len().saturating_sub(self.max_entries);
        entries.take(self.max_entries).for_each(|entry| print(self, entry));
        if omitted > 0 {
            self.lines.push(format!("{indent}and {omitted} more; --output json lists all"));
        }
    }

    fn job(&mut self, id: &str, job: &JobChange) {
        let warning = if job.loses_all_targets { ", LOSES ALL TARGETS" } else { "" };
        self.lines.push(format!(
            "  {id} ({}): {} -> {} targets{warning}",
            job.location, job.targets_before, job.targets_after
        ));

        self.changes('-', "removed", &job.removed);
        self.changes('+', "added", &job.added);
        self.changes('~', "relabeled", &job.relabeled);

        let mut series = Vec::from_iter(&job.series);
        series.sort_by_key(|series| std::cmp::Reverse(series.end.count + series.begin.count));
        self.list("    ", series.into_iter(), |printer, series| {
            let destination = describe_destination(&series.destination);
            printer.changes('-', &format!("series end at {destination}"), &series.end);
            printer.changes('+', &format!("series begin at {destination}"), &series.begin);
        });
    }

    /// Prints the examples, each group after its cause.
    fn changes(&mut self, sign: char, title: &str, changes: &Changes) {
        if changes.count == 0 {
            return;
        }

        self.lines.push(format!("    {sign} {} {title}", changes.count));
        let mut examples = Vec::from_iter(&changes.examples);
        examples.sort_by_key(|example| &example.cause);
        for group in examples.chunk_by(|first, second| first.cause == second.cause) {
            self.lines.extend(
                group[0].cause.iter().map(|cause| format!("      {}: {}", cause.location, cause.text)),
            );
            self.lines.extend(group.iter().map(|example| format!("        {}", describe_example(example))));
        }
    }

    fn destination(&mut self, change: &DestinationChange) {
        let destination = describe_destination(&change.destination);
        for (sign, verb, senders) in
            [('-', "no longer gets", &change.removed_senders), ('+', "gets", &change.added_senders)]
        {
            if !senders.is_empty() {
                self.lines.push(format!(
                    "  {sign} {destination} {verb} data from {}",
                    abbreviate(&Vec::from_iter(senders))
                ));
            }
        }
    }
}

fn abbreviate(ids: &[&String]) -> String {
    const LISTED: usize = 3;

    let listed = ids.iter().take(LISTED).map(|id| id.as_str()).collect::<Vec<_>>().join(", ");
    if ids.len() > LISTED { format!("{listed} and {} more", ids.len() - LISTED) } else { listed }
}

fn describe_destination(Destination { address, tenant }: &Destination) -> String {
    match tenant {
        None => address.clone(),
        Some(Tenant::Name(name)) => format!("{address} (tenant {name:?})"),
        Some(Tenant::Label(label)) => format!("{address} (tenants by the label {label})"),
        Some(Tenant::Header(hash)) => format!("{address} (tenant header #{hash:04x})"),
    }
}

/// Formats the labels, or only their differences if the example is relabeled.
fn describe_example(example: &Example) -> String {
    let Example { name, labels, .. } = example;
    let Some(previous) = &example.previous else {
        let labels: Vec<String> = labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
        return format!("{name} {{{}}}", labels.join(", "));
    };

    let only_in = |sign: char, own: &Example, other: &Example| {
        let differing = own.labels.iter().filter(|(name, value)| other.labels.get(*name) != Some(value));
        differing.map(|(name, value)| format!(" {sign}{name}={value:?}")).collect::<String>()
    };
    let name = if previous.name == *name { name.clone() } else { format!("{} -> {name}", previous.name) };
    name + &only_in('-', previous, example) + &only_in('+', example, previous)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_of_changes_print_counts_and_the_emptied_job_first() {
        let mut plan = Plan::default();
        for number in 0..5_000 {
            let removed = Changes {
                count: 2,
                examples: vec![Example { name: "a\x1b".to_owned(), ..Example::default() }],
            };
            let job = JobChange { removed, loses_all_targets: number == 4_999, ..JobChange::default() };
            plan.jobs.insert(format!("job_{number}"), job);
        }

        let text = render(&plan, 3);

        assert!(text.starts_with("Jobs:\n  job_4999 ") && text.lines().count() < 70, "{text}");
        assert!(
            text.contains("and 4980 more") && text.contains("10000 removed") && !text.contains('\x1b'),
            "{text}"
        );
    }
}
