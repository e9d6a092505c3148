//! The matrices of sources and writers, which wait through outages and slow links in real time.

use conformance::{UnacknowledgedWriter, Writer};

use super::matrix_suite;

#[test]
fn source_matrix() {
    net::restrict_to_loopback(); // Keeps a source that ignores its mock from contacting a cloud API.

    let result = conformance::with_mock_certificate("registry::tests::system::source_matrix", || {
        let failures = matrix_suite().check_sources();
        assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
    });
    result.unwrap_or_else(|output| panic!("{output}"));
}

fn check_delivery(writer: Writer) {
    let failures = matrix_suite().check_delivery(writer);
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));

    std::thread::scope(|scope| {
        scope.spawn(|| matrix_suite().check_idle_health(writer).unwrap());
        scope.spawn(|| matrix_suite().check_held_data(writer).unwrap());
        matrix_suite().check_slow_link(writer).unwrap();
    });
}

#[test]
fn receiver_matrix_file() {
    matrix_suite().check_outage(UnacknowledgedWriter::File).unwrap();
    matrix_suite().check_idle_file_health().unwrap();
}

#[test]
fn receiver_matrix_syslog() {
    matrix_suite().check_outage(UnacknowledgedWriter::Syslog).unwrap();
    matrix_suite().check_idle_syslog_health().unwrap();
    matrix_suite().check_syslog_slow_link().unwrap();
}

#[test]
fn receiver_matrix_remote_write() {
    check_delivery(Writer::RemoteWrite);
}

#[test]
fn receiver_matrix_loki() {
    check_delivery(Writer::Loki);
}

#[test]
fn receiver_matrix_otlp_http_logs() {
    check_delivery(Writer::OtlpHttpLogs);
}

#[test]
fn receiver_matrix_otlp_http_metrics() {
    check_delivery(Writer::OtlpHttpMetrics);
}

#[test]
fn receiver_matrix_load_balancing() {
    check_delivery(Writer::LoadBalancing);
}

#[test]
fn receiver_matrix_otlp_grpc_traces() {
    check_delivery(Writer::OtlpGrpcTraces);
}

#[test]
fn receiver_matrix_kafka() {
    check_delivery(Writer::KafkaLogs);
}

#[test]
fn receiver_matrix_pyroscope() {
    check_delivery(Writer::Pyroscope);
}

/// The exporter has no arguments for credentials, so the test runs again in a process whose environment
/// has them. Otherwise the exporter would use the machine's credentials or its metadata service.
#[test]
fn receiver_matrix_s3() {
    const KEY: &str = "receiver-matrix";
    if std::env::var("AWS_ACCESS_KEY_ID").is_ok_and(|key| key == KEY) {
        check_delivery(Writer::S3Logs);
        return;
    }
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .arg("receiver_matrix_s3")
        .env_clear()
        .env("AWS_ACCESS_KEY_ID", KEY)
        .env("AWS_SECRET_ACCESS_KEY", KEY)
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}
