//! Renders a recorded page for other pods and times. The lines of each recorded pod are a template.

use std::collections::HashMap;

use exposition::LabelBuffer;
use model::MetricType;
use model::relabel::Rules;

use super::kind::Kind;
use super::pod::{Pod, mix};
use super::value::{RecordedSample, ScrapeTime};

/// The order of the lines within a metric family.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LineOrder {
    /// The order of the pods, and then that of the recording.
    AsGiven,
    /// Sorted by labels, as client_golang writes them.
    Sorted,
    /// Random, and different in each scrape.
    Shuffled,
}

/// The numbers of series in pages.
#[derive(Clone, Copy, Debug, Default)]
pub struct SeriesCounts {
    /// All series.
    pub exposed: u64,
    /// Those that relabeling keeps.
    pub kept: u64,
}

#[derive(Clone)]
enum Part {
    Text(String),
    PodName,
    /// An index in [`RecordedPod::identifiers`].
    Identifier(usize),
}

#[derive(Clone)]
struct Line {
    /// An index in [`Page::pods`].
    pod: Option<usize>,
    series: Vec<Part>,
    sample: RecordedSample,
    is_kept: bool,
    /// The number of series that it stands for when the page is resized.
    weight: usize,
}

#[derive(Default)]
struct Family {
    comments: String,
    lines: Vec<Line>,
}

#[derive(Clone)]
struct RecordedPod {
    name: String,
    /// Its UID and the IDs of its containers.
    identifiers: Vec<String>,
}

impl RecordedPod {
    /// Splits a series at the texts that differ between pods.
    fn split(&mut self, series: &str) -> Vec<Part> {
        let mut parts = Vec::new();
        let mut text = String::new();

        for piece in series.split_inclusive(['"', '/']) {
            let (word, delimiter) = piece.split_at(piece.len() - 1);
            let identifier = word.strip_prefix("pod").unwrap_or(word);
            let is_identifier = identifier.len() >= 32
                && identifier.chars().all(|digit| digit.is_ascii_hexdigit() || digit == '-');

            let part = if word == self.name {
                Part::PodName
            } else if is_identifier {
                text.push_str(&word[..word.len() - identifier.len()]);
                Part::Identifier(position_or_push(
                    &mut self.identifiers,
                    |known| known == identifier,
                    || identifier.to_owned(),
                ))
            } else {
                text.push_str(piece);
                continue;
            };
            parts.push(Part::Text(std::mem::replace(&mut text, delimiter.to_owned())));
            parts.push(part);
        }

        parts.push(Part::Text(text));
        parts
    }
}

fn position_or_push<T>(items: &mut Vec<T>, matches: impl Fn(&T) -> bool, new: impl FnOnce() -> T) -> usize {
    items.iter().position(matches).unwrap_or_else(|| {
        items.push(new());
        items.len() - 1
    })
}

/// A pod or the target itself, with the texts for its lines.
#[derive(Default)]
struct Subject {
    template: Option<usize>,
    seed: u64,
    name: String,
    identifiers: Vec<String>,
}

/// A recorded page.
#[derive(Default)]
pub struct Page {
    families: Vec<Family>,
    pods: Vec<RecordedPod>,
}

impl Page {
    /// Returns `None` if the recording is invalid.
    pub fn load(kind: Kind) -> Option<Self> {
        let text = String::from_utf8(zstd::decode_all(kind.recording()).ok()?).ok()?;
        let (first, second) = text.split_once("# EOF\n")?;
        Self::with_rules(first, second, &Rules::new(kind.rules()).ok()?)
    }

    /// Combines two scrapes in the text format. Returns `None` if they are invalid.
    pub fn parse(first: &str, second: &str) -> Option<Self> {
        Self::with_rules(first, second, &Rules::new(Vec::new()).ok()?)
    }

    fn with_rules(first: &str, second: &str, rules: &Rules) -> Option<Self> {
        let later: HashMap<&str, &str> = second.lines().filter_map(split_line).collect();

        let mut page = Self::default();
        for line in first.lines() {
            let starts_family = |last: &Family| line.starts_with('#') && !last.lines.is_empty();
            if page.families.last().is_none_or(starts_family) {
                page.families.push(Family::default());
            }

            match split_line(line) {
                Some((series, sample)) => {
                    let sample = RecordedSample::new(sample, later.get(series).unwrap_or(&sample))?;
                    page.add_line(series, sample, rules)?;
                }
                None => page.families.last_mut()?.comments.extend([line, "\n"]),
            }
        }
        Some(page)
    }

    fn add_line(&mut self, series: &str, sample: RecordedSample, rules: &Rules) -> Option<()> {
        let mut labels = LabelBuffer::default();
        exposition::parse_series(series.as_bytes(), MetricType::Unknown, &mut labels).ok()?.ok()?;
        let is_kept = rules.apply(&mut labels.iter().collect());

        let pod = labels.get("pod").filter(|name| !name.is_empty()).map(|name| {
            let new = || RecordedPod { name: name.to_owned(), identifiers: Vec::new() };
            position_or_push(&mut self.pods, |pod| pod.name == name, new)
        });
        let series = match pod {
            Some(pod) => self.pods[pod].split(series),
            None => vec![Part::Text(series.to_owned())],
        };

        self.families.last_mut()?.lines.push(Line { pod, series, sample, is_kept, weight: 1 });
        Some(())
    }

    /// Returns the number of recorded series.
    pub fn series(&self) -> usize {
        self.families.iter().map(|family| family.lines.len()).sum()
    }

    /// Sets the weight of each line. Returns `None` if their numbers differ.
    pub(crate) fn with_weights(mut self, weights: &[u32]) -> Option<Self> {
        for (line, weight) in self.families.iter_mut().flat_map(|family| &mut family.lines).zip(weights) {
            line.weight = *weight as usize;
        }
        (self.series() == weights.len()).then_some(self)
    }

    /// Returns a page with this many series. Lines are omitted or repeated evenly, so that a filter keeps the
    /// same share.
    pub(crate) fn resized(&self, series: usize) -> Self {
        let recorded: usize =
            self.families.iter().flat_map(|family| &family.lines).map(|line| line.weight).sum();

        // With a fixed stride, a smaller page would have the same bucket of every histogram.
        let offset =
            |number: usize| if series < recorded { mix(0, number as u64) as usize % recorded } else { 0 };
        let mut chosen = (0..series).map(|number| (number * recorded + offset(number)) / series).peekable();

        let mut position = 0;
        let mut families = Vec::new();

        for family in &self.families {
            let mut lines = Vec::new();
            for line in &family.lines {
                position += line.weight;
                let copies = std::iter::from_fn(|| chosen.next_if(|chosen| *chosen < position)).count();
                lines.extend((0..copies).map(|copy| line.copy(copy)));
            }

            if !lines.is_empty() {
                families.push(Family { comments: family.comments.clone(), lines });
            }
        }
        Self { families, pods: self.pods.clone() }
    }

    /// Renders the recorded lines for another target, whose pods have their own identifiers.
    pub(crate) fn replay(&self, seed: u64, time: ScrapeTime) -> String {
        let target = Subject { seed, ..Subject::default() };
        let identity = Pod { node: seed, deployment: 0, generation: 0 };
        let pods = Vec::from_iter(self.pods.iter().map(|pod| Subject {
            template: None,
            seed,
            name: pod.name.clone(),
            identifiers: pod.identifiers.iter().map(|id| identity.identifier(id)).collect(),
        }));

        let mut page = String::new();
        for family in &self.families {
            page.push_str(&family.comments);
            for line in &family.lines {
                line.write(&mut page, line.pod.map_or(&target, |pod| &pods[pod]), time);
            }
        }
        page
    }

    fn template_of(&self, pod: Pod) -> Option<usize> {
        (pod.deployment as usize).checked_rem(self.pods.len())
    }

    /// Adds the series of the page for `pods` to `counts`.
    pub fn count(&self, pods: &[Pod], counts: &mut SeriesCounts) {
        for line in self.families.iter().flat_map(|family| &family.lines) {
            let copies = match line.pod {
                Some(_) => pods.iter().filter(|pod| self.template_of(**pod) == line.pod).count() as u64,
                None => 1,
            };
            counts.exposed += copies;
            counts.kept += if line.is_kept { copies } else { 0 };
        }
    }

    /// Renders the page for `pods`. `seed` identifies the target.
    pub fn render(&self, seed: u64, pods: &[Pod], order: LineOrder, time: ScrapeTime) -> String {
        let mut subjects = vec![Subject { seed, ..Subject::default() }];
        subjects.extend(pods.iter().filter_map(|pod| {
            let template = self.template_of(*pod)?;
            let identifiers = self.pods[template].identifiers.iter().map(|id| pod.identifier(id)).collect();
            Some(Subject { template: Some(template), seed: pod.seed(), name: pod.name(), identifiers })
        }));

        let mut page = String::new();
        let mut text = String::new();
        for family in &self.families {
            text.clear();
            for subject in &subjects {
                for line in family.lines.iter().filter(|line| line.pod == subject.template) {
                    line.write(&mut text, subject, time);
                }
            }

            page.push_str(&family.comments);
            append_in_order(&mut page, &text, order, time);
        }
        page
    }
}

impl Line {
    /// Returns the line itself for 0, and otherwise a distinct series.
    fn copy(&self, number: usize) -> Self {
        let mut line = Self { weight: 1, ..self.clone() };

        if let Some(Part::Text(end)) = line.series.last_mut().filter(|_| number > 0) {
            *end = match end.trim_end_matches("{}").strip_suffix('}') {
                Some(labels) => format!("{},copy=\"{number}\"}}", labels.trim_end_matches(',')),
                None => format!("{}{{copy=\"{number}\"}}", end.trim_end_matches("{}")),
            };
        }
        line
    }

    fn write(&self, out: &mut String, subject: &Subject, time: ScrapeTime) {
        for part in &self.series {
            out.push_str(match part {
                Part::Text(text) => text,
                Part::PodName => &subject.name,
                Part::Identifier(index) => &subject.identifiers[*index],
            });
        }
        self.sample.write(out, subject.seed, time);
    }
}

fn append_in_order(page: &mut String, text: &str, order: LineOrder, time: ScrapeTime) {
    if order == LineOrder::AsGiven {
        return page.push_str(text);
    }

    let mut lines: Vec<(&str, u64)> = text.split_inclusive('\n').zip(0..).collect();
    if order == LineOrder::Sorted {
        lines.sort_unstable();
    } else {
        lines.sort_by_cached_key(|(_, position)| mix(time.now_ms as u64 + page.len() as u64, *position));
    }
    page.extend(lines.into_iter().map(|(line, _)| line));
}

/// Splits a line into the series and the sample. Returns `None` for a comment.
pub(crate) fn split_line(line: &str) -> Option<(&str, &str)> {
    if line.starts_with('#') {
        return None;
    }

    let end = line.rfind('}').map(|brace| brace + 1).or_else(|| line.find(' '))?;
    Some((&line[..end], line[end..].trim_start()))
}
