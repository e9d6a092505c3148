//! The HTTP server that a case's agent scrapes or queries. It writes responses itself, so that a case can
//! send malformed ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use compare::Record;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::case::{Data, Route};

const NOT_FOUND: &[u8] = b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// The routes, each with its response and the number of requests that it has served.
pub struct Mock {
    routes: Mutex<Vec<(Route, Vec<u8>, usize)>>,
    /// The requests that routes recorded. Repeated requests count once, because agents poll.
    pub requests: Mutex<BTreeSet<Record>>,
}

struct Request {
    method: String,
    target: String,
    headers: Vec<(String, String)>,
    head: String,
    body: String,
}

impl Mock {
    pub fn new(routes: &[Route], bytes: impl Fn(&Data) -> Result<Vec<u8>>) -> Result<Arc<Self>> {
        let routes = routes.iter().map(|route| Ok((route.clone(), response(route, &bytes)?, 0)));
        Ok(Arc::new(Self { routes: Mutex::new(routes.collect::<Result<_>>()?), requests: Mutex::default() }))
    }

    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        process_kit::http::accept(listener, compare::transport::ACCEPT_LIMITS, move |mut stream| {
            let mock = Arc::clone(&self);
            async move {
                // An agent that is killed or sends an invalid request gets no response.
                if let Ok(request) = read_request(&mut stream).await {
                    let _ = stream.write_all(&mock.respond(&request)).await;
                }
            }
        })
        .await;
    }

    fn respond(&self, request: &Request) -> Vec<u8> {
        let path = request.target.split('?').next().unwrap_or_default();
        let mut routes = self.routes.lock();
        let Some((route, response, served)) = routes.iter_mut().find(|(route, _, served)| {
            route.path == path
                && route.times.is_none_or(|times| *served < times)
                && route
                    .contains
                    .iter()
                    .all(|text| request.head.contains(text) || request.body.contains(text))
        }) else {
            return NOT_FOUND.to_vec();
        };
        *served += 1;
        if let Some(names) = &route.record {
            let mut record = Record::new("request", format!("{} {}", request.method, request.target));
            for name in names {
                let values = request.headers.iter().filter(|(other, _)| other.eq_ignore_ascii_case(name));
                let values: Vec<_> = values.map(|(_, value)| value.as_str()).collect();
                record =
                    record.with(name, if name == "body" { request.body.clone() } else { values.join(", ") });
            }
            self.requests.lock().insert(record);
        }
        response.clone()
    }
}

fn response(route: &Route, bytes: impl Fn(&Data) -> Result<Vec<u8>>) -> Result<Vec<u8>> {
    if let Some(raw) = &route.raw {
        return bytes(raw);
    }
    let body = route.body.as_ref().map(bytes).transpose()?.unwrap_or_default();
    let status = http::StatusCode::from_u16(route.status.unwrap_or(200))?;
    let headers: String = route.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let head =
        format!("HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\nConnection: close\r\n\r\n", body.len());
    Ok([head.into_bytes(), body].concat())
}

async fn read_request(stream: &mut TcpStream) -> Result<Request> {
    let mut buffer = Vec::new();
    loop {
        ensure!(stream.read_buf(&mut buffer).await? > 0, "the connection was closed");
        let mut headers = [httparse::EMPTY_HEADER; 128];
        let mut parsed = httparse::Request::new(&mut headers);
        let httparse::Status::Complete(head_length) = parsed.parse(&buffer)? else { continue };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let headers: Vec<_> = parsed.headers.iter().map(|it| (it.name.to_owned(), text(it.value))).collect();
        let header = |name: &str| headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        let (head, body) = buffer.split_at(head_length);
        let is_complete = match header("content-length") {
            Some((_, length)) => body.len() >= length.parse()?,
            None => header("transfer-encoding").is_none() || body.ends_with(b"0\r\n\r\n"),
        };
        if is_complete {
            let (method, target) =
                parsed.method.zip(parsed.path).context("the request line is incomplete")?;
            return Ok(Request {
                method: method.into(),
                target: target.into(),
                headers,
                head: text(head),
                body: text(body),
            });
        }
    }
}
