//! Output that grows with the fleet. The commands often share the memory limit of a node's container.

use std::io::Write as _;

use anyhow::Result;
use serde_json::Value;

use super::client::format_json;
use super::watch::Watch;

/// Longer output is printed while the response arrives.
const MAX_BUFFERED_BYTES: usize = 1 << 20;

/// The part of a command's output that has not been printed.
#[derive(Default)]
pub(super) struct Printout<'a> {
    text: String,
    watch: Option<&'a Watch>,
}

impl<'a> Printout<'a> {
    pub(super) fn new(watch: &'a Watch) -> Self {
        Self { text: String::new(), watch: Some(watch) }
    }

    pub(super) fn push(&mut self, text: &str) -> Result<()> {
        self.text.push_str(text);

        if self.text.len() > MAX_BUFFERED_BYTES {
            let prefix = self.watch.map_or("", Watch::take_prefix);
            write!(std::io::stdout(), "{prefix}{}", std::mem::take(&mut self.text))?;
        }
        Ok(())
    }

    /// Appends the element at `index` of a JSON array whose bracket is open, on lines with this `indent`.
    pub(super) fn push_element(&mut self, index: usize, element: &Value, indent: &str) -> Result<()> {
        let separator = if index == 0 { "\n" } else { ",\n" };
        let text = [separator, format_json(element)?.trim_end()].concat();

        self.push(&text.replace('\n', &format!("\n{indent}")))
    }

    /// Returns the text that is left to print.
    pub(super) fn finish(self) -> String {
        self.text
    }
}
