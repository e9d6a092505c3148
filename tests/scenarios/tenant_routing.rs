//! Tenant routing in `prometheus.remote_write`, with a throttled tenant and a restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::WriteRequest;
use testkit::server::{Server, build_response};

use crate::support::push_collector::{PushCollector, series, write_request};
use crate::support::{TIMEOUT, free_port, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn throttled_tenant_delays_no_other_and_keeps_its_backlog_across_a_restart() {
    let is_throttled = Arc::new(AtomicBool::new(true));
    let stored: Arc<Mutex<Vec<String>>> = Arc::default();
    let (throttle, store) = (is_throttled.clone(), stored.clone());
    let receiver = Server::start(move |request| {
        let tenant = request.headers()["x-scope-orgid"].to_str().unwrap();
        if tenant == "0" && throttle.load(SeqCst) {
            return build_response(429, "slow down");
        }
        let decompressed = snap::raw::Decoder::new().decompress_vec(request.body()).unwrap();
        for received in WriteRequest::decode(&decompressed[..]).unwrap().timeseries {
            let values: Vec<&str> = received.labels.iter().map(|label| label.value.as_str()).collect();
            store.lock().push(format!("{tenant}: {}", values.join(",")));
        }
        build_response(204, "")
    })
    .await;
    let (port, url) = (free_port(), receiver.url("/write"));
    let config = format!(
        r#"
prometheus.receive_http "in" {{
  http {{
    listen_address = "127.0.0.1"
    listen_port    = {port}
  }}
  forward_to = [prometheus.remote_write.out.receiver]
}}
prometheus.remote_write "out" {{
  endpoint {{
    url = "{url}"
    queue_config {{ batch_send_deadline = "100ms" }}
    tenant {{
      label      = "number"
      default    = "shared"
      drop_label = true
    }}
  }}
}}
"#
    );
    let mut collector = PushCollector::start(&config).await;
    for (name, expected) in [("first", 1), ("second", 2)] {
        collector.push(port, "/api/v1/metrics/write", &[], write_request(series(name, 2))).await;
        wait_until("the other tenant is served", TIMEOUT, || async { stored.lock().len() >= expected }).await;
    }
    collector.terminate().await;

    is_throttled.store(false, SeqCst);
    collector.restart().await;
    wait_until("the backlog is delivered", TIMEOUT, || async { stored.lock().len() >= 4 }).await;
    collector.terminate().await;
    let mut stored = stored.lock().clone();
    stored.sort();
    assert_eq!(stored, ["0: first", "0: second", "1: first", "1: second"]);
}
