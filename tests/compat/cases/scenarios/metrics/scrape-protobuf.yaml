# The bodies are length-delimited io.prometheus.client.MetricFamily messages.
cases:
  - name: valid
    config: |
      prometheus.scrape "native" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/simple", instance = "simple"},
          {__address__ = "${SERVER}", __metrics_path__ = "/classic", instance = "classic"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/both", instance = "both"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_native", instance = "empty_native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
      prometheus.scrape "classic_too" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/simple", instance = "simple"},
          {__address__ = "${SERVER}", __metrics_path__ = "/classic", instance = "classic"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/both", instance = "both"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_native", instance = "empty_native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        scrape_classic_histograms = true
      }
      prometheus.scrape "default" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/simple", instance = "simple"},
          {__address__ = "${SERVER}", __metrics_path__ = "/classic", instance = "classic"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/both", instance = "both"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_native", instance = "empty_native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
      prometheus.scrape "convert" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/simple", instance = "simple"},
          {__address__ = "${SERVER}", __metrics_path__ = "/classic", instance = "classic"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/both", instance = "both"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_native", instance = "empty_native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        convert_classic_histograms_to_nhcb = true
      }
      prometheus.remote_write "out" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          send_native_histograms = true
          protobuf_message = "io.prometheus.write.v2.Request"
          queue_config { batch_send_deadline = "100ms" }
        }
      }
    serve:
      - path: /simple
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: XwoHY190b3RhbBIFSGVscC4YACI3CgYKAWISATIKBgoBYRIBMRolCQAAAAAAAAhAEhoKBwoCaWQSAXgRAAAAAAAA8D8aBgiAoPj6BSISCgUKAWESABoJCQAAAAAAABBAEgoBZxgBIgsSCQkAAAAAAADwPxIKAXUYAyILKgkJAAAAAAAAAMBKCgFzGAIiNSIzCAIRAAAAAAAACEAaEgkAAAAAAADgPxEAAAAAAADwPxoSCQAAAAAAAPA/EQAAAAAAAABAIgwKBgoBYRIBMSICCAA=}
      - path: /classic
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: 2gEKAWgYBCJQOk4IBBEAAAAAAAAeQBonCAERmpmZmZmZuT8aGgoHCgJpZBIBMRGamZmZmZmpPxoGCICg+PoFGgsIAxEAAAAAAADwPxoLCAMRAAAAAICELkEiZwoICgFhEgNpbmY6WwgEEQAAAAAAAB5AGicIARGamZmZmZm5PxoaCgcKAmlkEgExEZqZmZmZmak/GgYIgKD4+gUaCwgDEQAAAAAAAPA/GgsIAxEAAAAAgIQuQRoLCAQRAAAAAAAA8H8iGAoJCgFhEgRub25lOgsIAREAAAAAAADwPw==}
      - path: /native
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: lAEKAW4YBCKMATqJAQgMEQAAAAAAgDJAKAYx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAKCARoKBwoCaWQSAWIRAAAAAAAAAEAaBgiCoPj6BYIBGgoHCgJpZBIBYREAAAAAAADwPxoGCIGg+PoFggEYCg0KAmlkEgdubyB0aW1lEQAAAAAAAAhA}
      - path: /both
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: lwEKAW4YBCJDOkEIDBEAAAAAAIAyQCgGMfyp8dJNYlA/OAJKBAgBEAFQAmIECAAQAmIECA4QAmgCaARoAWgCGgsIBREAAAAAAADwPyJLCgYKAWESATE6QQgMEQAAAAAAgDJAKAAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAIaCwgFEQAAAAAAAPA/EgoBZxgBIgsSCQkAAAAAAADwPw==}
      - path: /float
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: RwoBbhgEIkA6PiEAAAAAAAASQBEAAAAAAADwPygDMQAAAAAAAAAAQQAAAAAAAOA/YgQIBRACcQAAAAAAAPg/cQAAAAAAAARA}
      - path: /gauge
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: PQoBbhgFIjY6NAgMEQAAAAAAgDJAKBAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAJYCgJnaBgFIlA6TggEEQAAAAAAAB5AGicIARGamZmZmZm5PxoaCgcKAmlkEgExEZqZmZmZmak/GgYIgKD4+gUaCwgDEQAAAAAAAPA/GgsIAxEAAAAAgIQuQQ==}
      - path: /empty_native
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EwoBbhgEIgw6CggAKAZiBAgAEAA=}
      - path: /empty
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: ''}
  - name: mixed-family
    config: |
      prometheus.scrape "native" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/mixed", instance = "mixed"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
      prometheus.scrape "classic_too" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/mixed", instance = "mixed"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        scrape_classic_histograms = true
      }
    serve:
      - path: /mixed
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: 7wEKAW4YBCJDOkEIDBEAAAAAAIAyQCgGMfyp8dJNYlA/OAJKBAgBEAFQAmIECAAQAmIECA4QAmgCaARoAWgCGgsIBREAAAAAAADwPyJeCgwKAWESB2NsYXNzaWM6TggEEQAAAAAAAB5AGicIARGamZmZmZm5PxoaCgcKAmlkEgExEZqZmZmZmak/GgYIgKD4+gUaCwgDEQAAAAAAAPA/GgsIAxEAAAAAgIQuQSJDCgsKAWESBm5hdGl2ZTo0CAwRAAAAAACAMkAoADH8qfHSTWJQPzgCSgQIARABUAJiBAgAEAJiBAgOEAJoAmgEaAFoAhIKAWcYASILEgkJAAAAAAAA8D8=}
  - name: reserved-schema
    config: |
      prometheus.scrape "no_limit" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/high", instance = "high"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
      prometheus.scrape "limit" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/high", instance = "high"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        native_histogram_bucket_limit = 3
      }
    serve:
      - path: /high
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: PQoBbhgEIjY6NAgMEQAAAAAAgDJAKBQx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAI=}
  - name: resolution
    config: |
      prometheus.scrape "limit_3" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        native_histogram_bucket_limit = 3
      }
      prometheus.scrape "limit_1" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        native_histogram_bucket_limit = 1
      }
      prometheus.scrape "factor_1_1" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        native_histogram_min_bucket_factor = 1.1
      }
      prometheus.scrape "factor_4" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        native_histogram_min_bucket_factor = 4
      }
      prometheus.scrape "factor_huge" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float", instance = "float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gauge", instance = "gauge"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
        native_histogram_min_bucket_factor = 1000000
      }
    serve:
      - path: /native
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: lAEKAW4YBCKMATqJAQgMEQAAAAAAgDJAKAYx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAKCARoKBwoCaWQSAWIRAAAAAAAAAEAaBgiCoPj6BYIBGgoHCgJpZBIBYREAAAAAAADwPxoGCIGg+PoFggEYCg0KAmlkEgdubyB0aW1lEQAAAAAAAAhA}
      - path: /float
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: RwoBbhgEIkA6PiEAAAAAAAASQBEAAAAAAADwPygDMQAAAAAAAAAAQQAAAAAAAOA/YgQIBRACcQAAAAAAAPg/cQAAAAAAAARA}
      - path: /gauge
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: PQoBbhgFIjY6NAgMEQAAAAAAgDJAKBAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAJYCgJnaBgFIlA6TggEEQAAAAAAAB5AGicIARGamZmZmZm5PxoaCgcKAmlkEgExEZqZmZmZmak/GgYIgKD4+gUaCwgDEQAAAAAAAPA/GgsIAxEAAAAAgIQuQQ==}
  - name: malformed
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/truncated", instance = "truncated"},
          {__address__ = "${SERVER}", __metrics_path__ = "/text", instance = "text"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_metrics", instance = "no_metrics"},
          {__address__ = "${SERVER}", __metrics_path__ = "/zero_length", instance = "zero_length"},
          {__address__ = "${SERVER}", __metrics_path__ = "/wrong_value", instance = "wrong_value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unknown_type", instance = "unknown_type"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_help", instance = "bad_help"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_value", instance = "bad_value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_name", instance = "no_name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unit", instance = "unit"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unknown_field", instance = "unknown_field"},
          {__address__ = "${SERVER}", __metrics_path__ = "/old", instance = "old"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
    serve:
      - path: /truncated
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPxIKAXgYASILEgkJAAAAAAA=}
      - path: /text
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: YSAxCg==}
      - path: /no_metrics
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: BQoBeBgBEgoBZxgBIgsSCQkAAAAAAADwPw==}
      - path: /zero_length
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: ABIKAWcYASILEgkJAAAAAAAA8D8=}
      - path: /wrong_value
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBeBgAIgsSCQkAAAAAAAAUQA==}
      - path: /unknown_type
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPxIKAXgYCSILEgkJAAAAAAAAFEA=}
      - path: /bad_help
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPxUKAXgSAf8YASILEgkJAAAAAAAA8D8=}
      - path: /bad_value
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPxoKAXgYASITCgYKAWESAf8SCQkAAAAAAADwPw==}
      - path: /no_name
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPxEKABgBIgsSCQkAAAAAAADwPw==}
      - path: /unit
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: GwoBeBgBIgsSCQkAAAAAAADwPyoHc2Vjb25kcw==}
      - path: /unknown_field
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: FQoBeBgBIg4SCQkAAAAAAADwP/ABAQ==}
      - path: /old
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPxkKAXgYASISEgkJAAAAAAAA8D8wgIC6u8gu}
  - name: invalid-histograms
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/count", instance = "count"},
          {__address__ = "${SERVER}", __metrics_path__ = "/spans", instance = "spans"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
    serve:
      - path: /count
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPz8KAW4YBCI4OjYIDBEAAAAAAIAyQCgGMfyp8dJNYlA/OAJKBAgBEAFQAmIECAAQAmIECA4QAmgCaARoAWgCCAM=}
      - path: /spans
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwP0MKAW4YBCI8OjoIDBEAAAAAAIAyQCgGMfyp8dJNYlA/OAJKBAgBEAFQAmIECAAQAmIECA4QAmgCaARoAWgCYgQIAhAD}
differences:
  - summary: In a family with both native and classic histograms, each histogram keeps its own form. Alloy can omit one, or ingest a
      native one as classic.
    reason: No histogram is lost.
    cases: [mixed-family]
  - summary: A native histogram with a schema above 8 is reduced to fit `native_histogram_bucket_limit`. Alloy fails the scrape.
    reason: The data of the target is kept, and the limit still applies.
    cases: [reserved-schema]
  - summary: A native histogram whose count contradicts its buckets is dropped. Alloy fails the whole scrape.
    reason: One invalid series does not discard the other data of the target.
    cases: [invalid-histograms]
