//! The total of `prometheus.aggregate` on a single node continues through a reload and a restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use harness::Collector;
use loadtest::receiver::{Receiver, Recorder};
use testkit::server::{Server, build_response};
use testkit::until;

const TOTAL: &str = "requests_total:1s_without_pod_total";

fn config(target: &Server, receiver: &Receiver, max_groups: usize) -> String {
    let (address, url) = (target.address(), receiver.url());
    format!(
        r#"
prometheus.scrape "app" {{
  targets         = [{{"__address__" = "{address}"}}]
  scrape_interval = "500ms"
  scrape_timeout  = "500ms"
  forward_to      = [prometheus.aggregate.default.receiver]
}}
prometheus.aggregate "default" {{
  forward_to = [prometheus.remote_write.out.receiver]
  delay      = "1s"
  max_groups = {max_groups}
  rule {{
    match    = "requests_total"
    without  = ["pod"]
    interval = "1s"
    outputs  = ["total"]
  }}
}}
prometheus.remote_write "out" {{
  endpoint {{
    url = "{url}"
    queue_config {{
      batch_send_deadline = "100ms"
    }}
  }}
}}
"#
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn total_continues_through_reload_and_restart() {
    let counter = Arc::new(AtomicU64::new(100));
    let served = counter.clone();
    let target = Server::start(move |_| {
        let value = served.load(SeqCst);
        let body = format!("requests_total{{pod=\"a\"}} {value}\nrequests_total{{pod=\"b\"}} {value}\n");
        let mut response = build_response(200, body);
        response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
        response
    })
    .await;

    let recorder = Arc::new(Recorder::default());
    let receiver = Receiver::start(recorder.clone()).await.unwrap();
    let values = |metric| recorder.values(metric);

    let collector = Collector::with(&config(&target, &receiver, 10)).experimental().spawn();
    until("the total starts", || values(TOTAL).contains(&0.0)).await;

    counter.store(101, SeqCst);
    collector.reload(&config(&target, &receiver, 20)).await;
    until("the total includes the first increase", || values(TOTAL).contains(&2.0)).await;

    collector.stop().await;
    counter.store(111, SeqCst);
    collector.launch();
    until("the total includes the increase during the restart", || values(TOTAL).contains(&22.0)).await;
    assert!(values(TOTAL).is_sorted(), "{:?}", values(TOTAL));
    assert!(values("requests_total").is_empty() && values("up").contains(&1.0));
}
