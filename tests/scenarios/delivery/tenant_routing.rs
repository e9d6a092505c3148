//! Tenant routing in `prometheus.remote_write`, with a throttled tenant and a restart.

use std::sync::Arc;

use harness::telemetry::{series, write_request};
use harness::{Collector, TIMEOUT, free_port, wait_until};
use loadtest::receiver::{Receiver, RecordedSeries, Recorder};

#[tokio::test(flavor = "multi_thread")]
async fn throttled_tenant_delays_no_other_and_keeps_its_backlog_across_a_restart() {
    let recorder = Arc::new(Recorder::default());
    let receiver = Receiver::start(recorder.clone()).await.unwrap();
    receiver.faults().throttle(Some("0"));

    let (port, url) = (free_port(), receiver.url());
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
    let collector = Collector::with(&config).experimental().start().await;
    for (name, expected) in [("first", 1), ("second", 2)] {
        collector.push(port, "/api/v1/metrics/write", &[], write_request(series(name, 2))).await;
        wait_until("the other tenant is served", TIMEOUT, || async { recorder.series().len() >= expected })
            .await;
    }
    collector.stop_cleanly().await;

    receiver.faults().heal();
    collector.restart().await;
    wait_until("the backlog is delivered", TIMEOUT, || async { recorder.series().len() >= 4 }).await;
    collector.stop_cleanly().await;

    let describe = |recorded: &RecordedSeries| {
        let values: Vec<&str> = recorded.series.labels.iter().map(|label| label.value.as_str()).collect();
        format!("{}: {}", recorded.tenant, values.join(","))
    };
    let mut stored: Vec<String> = recorder.series().iter().map(describe).collect();
    stored.sort();
    assert_eq!(stored, ["0: first", "0: second", "1: first", "1: second"]);
}
