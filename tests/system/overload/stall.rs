//! The targets of many jobs stop responding, as in a network outage, and then all respond at once.

use std::net::SocketAddr;

use harness::overload::traffic::page;
use harness::sleep_secs;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::rig::Rig;
use super::scrapes::discover;

/// As many as a cluster with monitors has. No single job has many running scrapes.
const JOBS: usize = 100;

/// Serves a page, but only while `is_responding` is true.
async fn start_target(is_responding: watch::Receiver<bool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();

    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(respond(stream, is_responding.clone()));
        }
    });
    address
}

async fn respond(mut stream: TcpStream, mut is_responding: watch::Receiver<bool>) -> Option<()> {
    let mut request = [0; 1024];
    stream.read(&mut request).await.ok().filter(|len| *len > 0)?;

    // A scrape that times out closes its connection.
    tokio::select! {
        result = is_responding.wait_for(|is_responding| *is_responding) => drop(result.ok()?),
        _ = stream.read(&mut request) => return None,
    }

    let body = page(5, 20, 0);
    let head = format!("HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: {}\r\n", body.len());
    stream.write_all(&[head.as_bytes(), b"connection: close\r\n\r\n", &body].concat()).await.ok()
}

fn config() -> String {
    let job = |number| {
        format!(
            r#"prometheus.scrape "load_{number}" {{
                targets         = discovery.file.load.targets
                params          = {{ job = ["{number}"] }}
                scrape_interval = "10s"
                forward_to      = [prometheus.remote_write.load.receiver]
            }}
            "#
        )
    };

    let discovery = "discovery.file \"load\" { files = [sys.env(\"DIR\") + \"/targets.json\"] }\n";
    (0..JOBS).map(job).fold(discovery.to_owned(), |config, job| config + &job)
}

pub async fn stalled_targets(limit_mib: usize) {
    platform::process::raise_open_files_limit().unwrap();

    let (is_responding, receiver) = watch::channel(true);
    let target = start_target(receiver).await;
    let rig = Rig::start(limit_mib, &config()).await;

    rig.run(async {
        // The count is within the usual limit of descriptors.
        discover(rig.dir.path(), target, (60 * limit_mib).min(15_000) / JOBS);
        sleep_secs(15).await;

        is_responding.send_replace(false);
        sleep_secs(15).await;
        rig.assert_progress().await;

        is_responding.send_replace(true);
        rig.recover().await;
    })
    .await;
}
