//! Tests the features that Prometheus has and Alloy lacks.

use super::*;

fn start(arguments: Arguments) -> Scrape {
    let setup = Setup::detached("prometheus.scrape.x", Path::new("/nowhere"), Services::default());

    Scrape::build(arguments, &setup).unwrap().0
}

fn receiver() -> (MetricsReceiver, MockQueue) {
    let receiver = MetricsReceiver::new("to");
    let queue = MockQueue::default();
    receiver.fill(queue.clone());

    (receiver, queue)
}

fn has_series(queue: &MockQueue, label: &str, value: &str) -> bool {
    queue.batches().iter().any(|batch| batch.layout.iter().any(|series| series.get(label) == Some(value)))
}

#[tokio::test]
async fn metric_relabeling_precedes_the_limits_and_keeps_up() {
    let (to, queue) = receiver();
    let address = target("kept 1\nnoise{i=\"1\"} 1\nnoise{i=\"2\"} 1\n").await;
    let rule =
        "metric_relabel_config {\nsource_labels = [\"__name__\"]\nregex = \"kept\"\naction = \"keep\"\n}";

    let _scrape = start(arguments_with(&address, &to, &format!("sample_limit = 1\n{rule}")));

    wait_until(|| {
        queue.value("up") == Some(1.0)
            && queue.value("scrape_samples_scraped") == Some(3.0)
            && queue.value("scrape_samples_post_metric_relabeling") == Some(1.0)
    })
    .await;
    assert!(has_series(&queue, "__name__", "kept"));
    assert!(!has_series(&queue, "__name__", "noise"));
}

#[cfg(unix)]
#[tokio::test]
async fn targets_with_one_address_use_their_own_unix_sockets() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["first", "second"] {
        let listener = tokio::net::UnixListener::bind(directory.path().join(name)).unwrap();
        let upstream = target(format!("{name} 1\n").leak()).await;
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut server = tokio::net::TcpStream::connect(&upstream).await.unwrap();
                tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
            }
        });
    }

    let (to, queue) = receiver();
    let targets = ["first", "second", "missing"].map(|name| {
        let path = directory.path().join(name).display().to_string();
        let labels = [("__address__", "localhost"), ("__unix_socket__", &*path), ("instance", name)];
        Target(labels.into_iter().collect())
    });
    let mut arguments = arguments_with("localhost", &to, "report_failure_reason = true");
    arguments.targets = Vec::from(targets).into();

    let _scrape = start(arguments);

    wait_until(|| {
        has_series(&queue, "__name__", "first")
            && has_series(&queue, "__name__", "second")
            && has_series(&queue, "reason", "connection")
    })
    .await;
}
