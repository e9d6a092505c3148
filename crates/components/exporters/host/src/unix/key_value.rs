//! Parses files with one name and value per line.
//!
//! These files have hundreds of lines in a stable order, so the metric name is computed once per line
//! position.

/// A cache by line position: the name including its separator, and the metric name if it is exposed.
#[derive(Default)]
pub struct KeyValueParser(Vec<(String, Option<String>)>);

impl KeyValueParser {
    /// Returns each exposed metric name with the rest of its line. `metric` is called with the name and value
    /// of each line that is not cached.
    pub fn read<'a>(
        &'a mut self,
        text: &'a str,
        metric: &mut dyn FnMut(&str, &str) -> Option<String>,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let mut exposed = Vec::new();
        let mut start = 0;
        for (line_index, end) in memchr::memchr_iter(b'\n', text.as_bytes()).enumerate() {
            let line = &text.as_bytes()[start..end];
            if !self.0.get(line_index).is_some_and(|(name, _)| line.starts_with(name.as_bytes())) {
                self.0.truncate(line_index);
                let line = &text[start..end];
                self.0.push(match line.split_once([':', ' ', '\t']) {
                    Some((name, value)) => (line[..=name.len()].to_owned(), metric(name, value)),
                    None => ("\n".to_owned(), None),
                });
            }
            if let (name, Some(_)) = &self.0[line_index] {
                exposed.push((line_index, &text[start + name.len()..end]));
            }
            start = end + 1;
        }
        exposed.into_iter().filter_map(|(line_index, value)| Some((self.0[line_index].1.as_deref()?, value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_line_gets_its_own_metric_name() {
        let mut parser = KeyValueParser::default();
        let mut read = |text| {
            let mut metric = |name: &str, _: &str| (name != "hidden").then(|| name.to_uppercase());
            parser.read(text, &mut metric).map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>()
        };
        assert_eq!(read("a 1\nhidden 2\n\nb:3\n"), ["A=1", "B=3"]);
        assert_eq!(read("ab 4\na 5\nhidden 6\n"), ["AB=4", "A=5"]);
    }
}
