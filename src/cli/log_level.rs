//! `collector log-level`: shows or sets a running collector's log level without changing its configuration.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use net::{Client, ClientOptions, HttpClientConfig, read_body};
use serde::Deserialize;
use serde_json::Value;

use super::flags::go_duration;

/// The response size limit. The response is a single line.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The default port.
const DEFAULT_PORT: u16 = 12345;

#[derive(Args)]
pub struct LogLevel {
    /// Level to set; if omitted, the current level is shown
    #[arg(value_enum)]
    level: Option<Level>,
    /// How long the level applies; 0 for until the next restart
    #[arg(long = "for", value_parser = go_duration, default_value = "10m", value_name = "DURATION")]
    lasting: Duration,
    /// Address of the collector on this machine: HOST[:PORT], or the URL of its UI
    #[arg(long, env = "COLLECTOR_SERVER", default_value = "127.0.0.1:12345", value_name = "HOST:PORT|URL")]
    server: String,
}

#[derive(Clone, Copy, ValueEnum)]
enum Level {
    Error,
    Warn,
    Info,
    Debug,
    /// The level from the `logging` block
    Configured,
}

impl LogLevel {
    pub fn execute(self) -> Result<ExitCode> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let response = runtime.block_on(self.send_request())?;
        let response = LevelResponse::deserialize(&response).ok();
        let response = response.context("--server is not a collector: unexpected response")?;

        println!("{}", describe(&response.data));
        Ok(ExitCode::SUCCESS)
    }

    async fn send_request(&self) -> Result<Value> {
        let request =
            match self.level.and_then(|level| Some(level.to_possible_value()?.get_name().to_owned())) {
                None => http::Request::get(url(&self.server, "")),
                Some(level) => {
                    let duration = syntax::format_duration(self.lasting);
                    http::Request::put(url(&self.server, &format!("?level={level}&for={duration}")))
                }
            };
        let request = request.body(Bytes::new().into()).context("--server must be HOST:PORT or a URL")?;
        let options = ClientOptions { timeout: Some(REQUEST_TIMEOUT), ..ClientOptions::default() };
        let response = Client::new(&HttpClientConfig::default(), options)?.send(request).await;
        let response =
            response.map_err(|error| anyhow!("{error}; check that a collector is running at --server"))?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES).await?;
        let body: Option<Value> = serde_json::from_slice(&body).ok();
        match body {
            Some(body) if status.is_success() => Ok(body),
            Some(Value::Object(body)) if body.contains_key("error") => {
                bail!("{}", body["error"].as_str().unwrap_or_default())
            }
            _ if status == http::StatusCode::UNAUTHORIZED => {
                bail!("--server requires valid credentials: use --server http://USER:PASSWORD@HOST:PORT")
            }
            _ => bail!(
                "--server responded with {status}; it is not a collector, or it does not support changing \
                 the log level"
            ),
        }
    }
}

fn url(server: &str, query: &str) -> String {
    let base = match server {
        url if url.contains("://") => url.trim_end_matches('/').to_owned(),
        address if address.parse::<std::net::Ipv6Addr>().is_ok() => {
            format!("http://[{address}]:{DEFAULT_PORT}")
        }
        // An IPv6 address in brackets has colons of its own.
        address if address.rsplit(']').next().is_some_and(|rest| rest.contains(':')) => {
            format!("http://{address}")
        }
        host => format!("http://{host}:{DEFAULT_PORT}"),
    };
    format!("{base}/-/log-level{query}")
}

/// A successful response of `/-/log-level`.
#[derive(Deserialize)]
struct LevelResponse {
    data: CurrentLevel,
}

/// The log level of a running collector.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CurrentLevel {
    level: String,
    /// The level from the `logging` block.
    configured: String,
    /// The time until the configured level applies again, if the override expires.
    seconds_left: Option<u64>,
}

fn describe(current: &CurrentLevel) -> String {
    let CurrentLevel { level, configured, seconds_left } = current;

    match seconds_left {
        Some(seconds) => {
            let remaining = syntax::format_duration(Duration::from_secs(*seconds));
            format!("{level} for {remaining}, then {configured}")
        }
        None if level == configured => level.clone(),
        None => format!("{level} until the next restart, then {configured}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_port_is_optional() {
        for (server, base) in [
            ("localhost", "http://localhost:12345"),
            ("10.0.0.1:80", "http://10.0.0.1:80"),
            ("::1", "http://[::1]:12345"),
            ("[::1]", "http://[::1]:12345"),
            ("[::1]:80", "http://[::1]:80"),
            ("https://collector.example/ui/", "https://collector.example/ui"),
        ] {
            assert_eq!(url(server, ""), format!("{base}/-/log-level"));
        }
    }
}
