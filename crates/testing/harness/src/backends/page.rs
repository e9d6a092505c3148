//! Reads the code blocks of the page.

use rig::reference::Destination;

use crate::repository_path;

/// A fenced code block, and the heading above it.
pub struct Block {
    /// The heading, without its `#` characters.
    pub heading: String,
    /// The content of the block.
    pub text: String,
}

/// Returns the blocks of one language, in the order of the page.
pub fn blocks(language: &str) -> Vec<Block> {
    let page = std::fs::read_to_string(repository_path("docs/guides/backends.md")).unwrap();
    let pieces: Vec<&str> = page.split("```").collect();

    let mut heading = "";
    let mut blocks = Vec::new();
    for pair in pieces.as_chunks::<2>().0 {
        let last_heading = pair[0].lines().rfind(|line| line.starts_with('#'));
        heading = last_heading.map_or(heading, |line| line.trim_start_matches(['#', ' ']));

        if let Some(text) = pair[1].strip_prefix(language) {
            blocks.push(Block { heading: heading.to_owned(), text: text.trim_start().to_owned() });
        }
    }
    blocks
}

/// Returns the text of the first block of a language under a heading.
pub fn block(language: &str, heading: &str) -> String {
    let block = blocks(language).into_iter().find(|block| block.heading == heading);

    block.unwrap_or_else(|| panic!("the page has no {language} block under {heading:?}")).text
}

/// The configuration for one backend.
pub struct Recipe(String);

impl Recipe {
    /// Reads the recipe under a heading.
    pub fn read(heading: &str) -> Self {
        Self(block("alloy", heading))
    }

    /// Returns the recipe with `url_prefix` in place of the scheme of each URL.
    pub fn destination(&self, url_prefix: &str) -> Destination {
        let text = self.0.replace("\"https://", "\"http://").replace("\"http://", &format!("\"{url_prefix}"));

        Destination {
            text,
            metrics: self.export("Metrics"),
            logs: self.export("Logs"),
            traces: self.export("Traces"),
        }
    }

    /// Returns the names of the environment variables that the recipe reads.
    pub fn variables(&self) -> impl Iterator<Item = &str> {
        self.0.split("sys.env(\"").skip(1).filter_map(|rest| rest.split('"').next())
    }

    /// Returns the export that the recipe's comment names for a signal.
    fn export(&self, signal: &str) -> Option<String> {
        let prefix = format!("// {signal}:");

        self.0.lines().find_map(|line| Some(line.strip_prefix(&prefix)?.trim().to_owned()))
    }
}
