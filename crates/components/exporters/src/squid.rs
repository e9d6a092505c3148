//! `prometheus.exporter.squid`: metrics from the cache manager of a Squid proxy.
//!
//! Metric names match squid-exporter 1.13, which Alloy 1.18 embeds
//! (<https://github.com/boynux/squid-exporter>).

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use http::Request;
use net::{BasicAuth, Client, ClientOptions, HttpClientConfig};
use syntax::{Block, Secret};

/// Exposes the metrics of a Squid proxy as a scrape target. Squid must allow this machine to access its cache
/// manager.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Address of the proxy, as `HOST:PORT`.
    #[syntax(required)]
    pub address: String,
    /// Username for the cache manager. Used only if `password` is set too.
    pub username: String,
    /// Password for the cache manager.
    pub password: Secret,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let port = self.address.rsplit_once(':').filter(|(host, _)| !host.is_empty() && !host.contains('/'));
        match port.map(|(_, port)| port.parse::<u16>()) {
            Some(Ok(_)) => Ok(()),
            _ => Err("address must have a host and port, such as squid:3128".to_owned()),
        }
    }
}

/// The `prometheus.exporter.squid` component.
pub struct Squid {
    arguments: Arguments,
    client: Client,
}

impl Exporter for Squid {
    const NAME: &'static str = "prometheus.exporter.squid";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let Arguments { username, password, .. } = arguments;
        let basic_auth = (!username.is_empty() && !password.is_empty()).then(|| BasicAuth {
            username: username.clone(),
            password: password.clone(),
            ..BasicAuth::default()
        });
        let config = HttpClientConfig { basic_auth, ..HttpClientConfig::default() };
        let client = Client::new(&config, ClientOptions::default()).map_err(net::classified)?;
        Ok(Self { arguments: arguments.clone(), client })
    }

    fn instance(&self, _: &Setup) -> String {
        self.arguments.address.clone()
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let counters = self.fetch_page("counters", scrape).await;
        if let Err(error) = &counters {
            out.report_error(error.kind.error(format!("failed to query the Squid cache manager: {error}")));
        }
        let host = self.arguments.address.rsplit_once(':').map_or("", |(host, _)| host);
        let is_up = f64::from(u8::from(counters.is_ok()));
        out.gauge("squid_up", "Whether the cache manager responded.").add(&[("host", host)], is_up);
        if let Ok(page) = counters {
            write_counters(&page, out);
            write_service_times(&self.fetch_page("service_times", scrape).await.unwrap_or_default(), out);
            write_info(&self.fetch_page("info", scrape).await.unwrap_or_default(), out);
        }
        component::exporter::build_info("squid", out);
        Ok(())
    }
}

impl Squid {
    async fn fetch_page(&self, name: &str, scrape: &Scrape) -> Result<String, ClassifiedError> {
        let url = format!("http://{}/squid-internal-mgr/{name}", self.arguments.address);
        let request = Request::get(url).body(Default::default()).map_err(|error| error.to_string())?;
        let response =
            self.client.fetch(request, crate::time_remaining(scrape)).await.map_err(net::classified)?;
        Ok(String::from_utf8_lossy(&response.body).into_owned())
    }
}

/// The section, name and metric suffix of each counter.
const COUNTERS: &[(&str, &str, &str)] = &[
    ("client_http", "requests", "total"),
    ("client_http", "hits", "total"),
    ("client_http", "errors", "total"),
    ("client_http", "kbytes_in", "kbytes_total"),
    ("client_http", "kbytes_out", "kbytes_total"),
    ("client_http", "hit_kbytes_out", "bytes_total"),
    ("swap", "ins", "total"),
    ("swap", "outs", "total"),
    ("swap", "files_cleaned", "total"),
];
const SERVERS: [&str; 4] = ["server.http", "server.all", "server.ftp", "server.other"];
const SERVER_COUNTERS: [(&str, &str); 4] = [
    ("requests", "total"),
    ("errors", "total"),
    ("kbytes_in", "kbytes_total"),
    ("kbytes_out", "kbytes_total"),
];

/// Further lines of a page are ignored, because each line can add a metric family, and families are searched
/// linearly. Squid sends about 100 lines.
const MAX_LINES: usize = 2000;

/// Converts lines such as `client_http.requests = 12`.
fn write_counters(page: &str, out: &mut Families) {
    let server_counters = SERVERS
        .iter()
        .flat_map(|section| SERVER_COUNTERS.iter().map(|(name, suffix)| (*section, *name, *suffix)));
    for (section, name, suffix) in COUNTERS.iter().copied().chain(server_counters) {
        let field = format!("{section}.{name}");
        let value = page.lines().find_map(|line| {
            let (key, value) = line.split_once('=')?;
            if key.trim() == field { first_number(value) } else { None }
        });
        if let Some(value) = value {
            let metric = format!("squid_{}_{name}_{suffix}", section.replace('.', "_"));
            out.counter(metric, format!("Counter {field} of the cache manager.")).add_unlabeled(value);
        }
    }
}

/// Converts lines such as `HTTP Requests (All): 5% 0.00000 0.00000`, and continuation lines such as `10%
/// 0.00000 0.00000`.
fn write_service_times(page: &str, out: &mut Families) {
    const KINDS: [&str; 5] = ["HTTP_Requests_All", "Cache_Misses", "Cache_Hits", "Near_Hits", "DNS_Lookups"];
    let mut kind = String::new();
    for line in page.lines().take(MAX_LINES).filter(|line| !line.ends_with(':')) {
        let values = match line.split_once(':') {
            Some((name, values)) => {
                kind = name.trim().replace(' ', "_").replace(['(', ')'], "");
                values
            }
            None => line,
        };
        let Some((percentile, values)) = values.trim().split_once('%') else { continue };
        if KINDS.contains(&&*kind)
            && let Some(seconds) = first_number(values)
        {
            let help = "Service time percentile over the last five minutes, in seconds.";
            out.gauge(format!("squid_{kind}_{percentile}"), help).add_unlabeled(seconds);
        }
    }
}

/// Converts lines such as `Number of clients accessing cache: 1` and, at the end of the page, `54
/// StoreEntries`.
fn write_info(page: &str, out: &mut Families) {
    let mut service: Vec<(&'static str, String)> = Vec::new();
    let mut add = |name: &str, value: Option<f64>| {
        if let Some(value) = value {
            let name = name.replace('%', "pct");
            let help = format!("{} in the cache manager's info.", name.replace('_', " "));
            out.get_or_create(format!("squid_info_{name}"), help, Kind::Gauge).add_unlabeled(value);
        }
    };
    let mut section = "";
    for line in page.lines().take(MAX_LINES) {
        if line.ends_with(':') {
            section = line;
            continue;
        }
        // `write_service_times` exposes these in more detail.
        if section.starts_with("Median Service Times") {
            continue;
        }
        let Some((name, value)) = line.split_once(':') else {
            let line = line.trim();
            if let Some((value, name)) = line.split_once(' ') {
                add(&name.trim().replace([' ', '-'], "_"), first_number(value));
            }
            continue;
        };
        let (name, value) = (name.trim().replace(' ', "_").replace(['(', ')', ',', '/'], ""), value.trim());
        match &*name {
            "Squid_Object_Cache" => {
                let version = value.split(' ').nth(1).unwrap_or_default();
                service.push(("Squid_Object_Cache_Version", version.to_owned()));
            }
            "Build_Info" => service.push(("Build_Info", value.to_owned())),
            "Service_Name" => service.push(("Service_Name", value.to_owned())),
            "Start_Time" | "Current_Time" => {}
            _ => match value.strip_prefix("5min:").and_then(|rest| rest.split_once("60min:")) {
                Some((last_5min, last_60min)) => {
                    add(&format!("{name}_5min"), first_number(last_5min));
                    add(&format!("{name}_60min"), first_number(last_60min));
                }
                None => add(&name, first_number(value)),
            },
        }
    }
    let labels: Vec<(&'static str, &str)> = service.iter().map(|(name, value)| (*name, &**value)).collect();
    out.gauge("squid_info_service", "Squid version and build information as labels. The value is always 1.")
        .add(&labels, 1.0);
}

/// Parses the leading number of a string such as `12.5%, …`.
fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.trim_end_matches([',', '%']).parse().ok()
}

/// Converts a page in each format, for fuzzing.
#[doc(hidden)]
pub fn fuzz(page: &str) {
    let mut out = Families::default();
    write_counters(page, &mut out);
    write_service_times(page, &mut out);
    write_info(page, &mut out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_metric_families_is_bounded() {
        let lines: Vec<String> =
            (0..2 * MAX_LINES).map(|number| format!("Cache Hits: {number}% 1")).collect();
        let mut out = Families::default();
        write_service_times(&lines.join("\n"), &mut out);
        assert_eq!(out.0.len(), MAX_LINES);
    }
}
