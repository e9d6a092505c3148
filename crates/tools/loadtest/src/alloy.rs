//! Generates the Alloy configuration of the nodes under test: HTTP discovery, clustered scraping and remote
//! write. Clustering requires the same configuration on all nodes.

use std::fmt;
use std::time::Duration;

/// A pipeline from service discovery to a receiver. `Display` renders it as a configuration file.
#[derive(Clone, Debug)]
pub struct Pipeline {
    /// The HTTP service discovery URL.
    pub sd_url: String,
    /// The remote write URL.
    pub write_url: String,
    /// The scrape interval. The timeout is the same, capped at 10 s.
    pub interval: Duration,
    /// The discovery refresh interval.
    pub refresh: Duration,
    /// The `job` label.
    pub job: String,
    /// Whether the nodes share the targets.
    pub clustering: bool,
    /// The value of `batch_send_deadline`. `None` keeps the default.
    pub batch_deadline: Option<Duration>,
    /// The number of metric relabel rules. All are evaluated, but they change few labels.
    pub relabel_rules: usize,
    /// Additional receivers of the scrape component.
    pub extra_receivers: Vec<&'static str>,
    /// Additional blocks, appended verbatim.
    pub extra_blocks: String,
}

impl Pipeline {
    /// Creates a clustered pipeline with default settings.
    #[must_use]
    pub fn new(sd_url: String, write_url: String, interval: Duration) -> Self {
        Self {
            sd_url,
            write_url,
            interval,
            refresh: Duration::from_secs(5),
            job: "probe".to_owned(),
            clustering: true,
            batch_deadline: None,
            relabel_rules: 0,
            extra_receivers: Vec::new(),
            extra_blocks: String::new(),
        }
    }
}

impl Pipeline {
    /// Writes a realistic mix of rules that drop, copy and rewrite.
    fn relabel(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.relabel_rules == 0 {
            return Ok(());
        }
        writeln!(
            f,
            "\nprometheus.relabel \"probe\" {{\n\tforward_to = [prometheus.remote_write.probe.receiver]"
        )?;
        for number in 0..self.relabel_rules {
            let rule = match number % 4 {
                0 => "source_labels = [\"__name__\"]\n\t\tregex = \"go_gc_.*|never_there\"\n\t\taction = \"drop\"".to_owned(),
                1 => format!("source_labels = [\"instance\"]\n\t\ttarget_label = \"host{number}\""),
                2 => "regex = \"unwanted_.*\"\n\t\taction = \"labeldrop\"".to_owned(),
                _ => "source_labels = [\"job\", \"device\"]\n\t\tregex = \"probe;(veth|nvme)(.*)\"\n\t\ttarget_label = \"kind\"\n\t\treplacement = \"$1\"".to_owned(),
            };
            writeln!(f, "\n\trule {{\n\t\t{rule}\n\t}}")?;
        }
        writeln!(f, "}}")
    }
}

impl fmt::Display for Pipeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |d: Duration| format!("\"{}ms\"", d.as_millis());
        writeln!(f, "discovery.http \"probe\" {{\n\turl              = {:?}", self.sd_url)?;
        writeln!(f, "\trefresh_interval = {}\n}}\n", ms(self.refresh))?;
        writeln!(f, "prometheus.scrape \"probe\" {{\n\ttargets         = discovery.http.probe.targets")?;
        let next = if self.relabel_rules > 0 { "relabel" } else { "remote_write" };
        let extra: String = self.extra_receivers.iter().flat_map(|receiver| [", ", *receiver]).collect();
        writeln!(
            f,
            "\tforward_to      = [prometheus.{next}.probe.receiver{extra}]\n\tjob_name        = {:?}",
            self.job
        )?;
        writeln!(f, "\tscrape_interval = {}", ms(self.interval))?;
        writeln!(f, "\tscrape_timeout  = {}", ms(self.interval.min(Duration::from_secs(10))))?;
        if self.clustering {
            writeln!(f, "\n\tclustering {{\n\t\tenabled = true\n\t}}")?;
        }
        writeln!(f, "}}")?;
        self.relabel(f)?;
        writeln!(f, "\nprometheus.remote_write \"probe\" {{")?;
        writeln!(f, "\tendpoint {{\n\t\turl = {:?}", self.write_url)?;
        if let Some(deadline) = self.batch_deadline {
            writeln!(f, "\n\t\tqueue_config {{\n\t\t\tbatch_send_deadline = {}\n\t\t}}", ms(deadline))?;
        }
        writeln!(f, "\t}}\n}}")?;
        if self.extra_blocks.is_empty() { Ok(()) } else { writeln!(f, "\n{}", self.extra_blocks) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pipeline_renders_as_configuration() {
        let mut pipeline = Pipeline::new(
            "http://127.0.0.1:1/sd".to_owned(),
            "http://127.0.0.1:2/api/v1/write".to_owned(),
            Duration::from_secs(15),
        );
        pipeline.batch_deadline = Some(Duration::from_secs(1));
        let expected = r#"discovery.http "probe" {
	url              = "http://127.0.0.1:1/sd"
	refresh_interval = "5000ms"
}

prometheus.scrape "probe" {
	targets         = discovery.http.probe.targets
	forward_to      = [prometheus.remote_write.probe.receiver]
	job_name        = "probe"
	scrape_interval = "15000ms"
	scrape_timeout  = "10000ms"

	clustering {
		enabled = true
	}
}

prometheus.remote_write "probe" {
	endpoint {
		url = "http://127.0.0.1:2/api/v1/write"

		queue_config {
			batch_send_deadline = "1000ms"
		}
	}
}
"#;
        assert_eq!(pipeline.to_string(), expected);
        let with_rules = Pipeline { relabel_rules: 8, ..pipeline.clone() }.to_string();
        assert_eq!(with_rules.matches("rule {").count(), 8, "{with_rules}");
        assert!(with_rules.contains("forward_to      = [prometheus.relabel.probe.receiver]"), "{with_rules}");
        let standalone = Pipeline {
            clustering: false,
            batch_deadline: None,
            extra_blocks: "logging {}".to_owned(),
            ..pipeline
        }
        .to_string();
        assert!(
            !standalone.contains("clustering")
                && !standalone.contains("queue_config")
                && standalone.ends_with("}\n\nlogging {}\n"),
            "{standalone}"
        );
    }
}
