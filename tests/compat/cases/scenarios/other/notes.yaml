# Differences that no case shows.
differences:
  # Configuration and modules
  - summary: "`import.git` omits symbolic links that leave the repository, rejects local submodules of a remote repository, does not follow redirects
      from `https` to `http`, and sends HTTP credentials only to the configured host."
    reason: "These rules prevent the disclosure of local files and credentials."
  - summary: "`import.git` skips a submodule that cannot be fetched, with a warning, unless the module depends on it. Alloy fails."
    reason: "An unrelated submodule does not block the import."
  - summary: "`import.git` rejects `git://` URLs."
    reason: "The protocol is unauthenticated and unencrypted."
  - summary: "`import.git` limits downloads to 256 MiB, and checkouts to 512 MiB, 64 directory levels and 100 submodules. `remote.http` and
      `import.http` limit responses to 1 GiB."
    reason: "The limits bound memory and disk usage."
  - summary: "A writer URL without a scheme is rejected at load time. Alloy starts and fails every request."
    reason: "The disk queue's name derives from the URL, so a reload with a mistyped URL would detach the queued data. The previous configuration
      keeps running instead."
  - summary: "`convert` omits arguments without effect that the source does not set. Alloy's converters write zero values."
    reason: "The converted configuration reports only the settings that the source contains."
  # AWS credentials
  - summary: "The standard error of an AWS `credential_process` is discarded. Alloy forwards it to its own standard error."
    reason: "It can contain secrets."
  # Databases and Kafka
  - summary: "A MongoDB arbiter that rejects the credentials is up, and the error is reported. Alloy reports it as down."
    reason: "Users are not replicated to arbiters, so a healthy arbiter can reject valid credentials."
  - summary: "The MongoDB mechanism `MONGODB-CR` is an error at load time."
    reason: "It is based on MD5, and MongoDB 4.0 removed it."
  - summary: "In a MongoDB URI, `tls=false` disables TLS regardless of its position. In Alloy, a later certificate option enables TLS again."
    reason: "The result does not depend on the order of options. The health message reports the unused TLS options."
  # Probes
  - summary: "A probe of a server that offers only TLS 1.0 or 1.1 fails, as with CBC ciphers, and a `max_version` below `TLS12` is an error."
    reason: "These versions and ciphers are obsolete, and the TLS library does not implement them."
  - summary: "After a redirect, a probe sends credentials and `http_headers` only to the target's host and its subdomains, and never from HTTPS to
      HTTP."
    reason: "A redirect cannot disclose credentials."
  - summary: "After a redirect, the `Referer` of a probe contains the host name of the previous request. In Alloy, it contains the IP address."
    reason: "Browsers send the host name."
  - summary: "A port in the `Host` header of a probe is not part of the TLS server name."
    reason: "A server name cannot contain a port."
  - summary: "`ip_protocol_fallback` also defaults to `true` in a `grpc` probe module without a `grpc` section."
    reason: "The default does not depend on the presence of the section."
  # OpenTelemetry
  - summary: "`otelcol` components never negotiate TLS 1.0, TLS 1.1 or CBC suites. A `cipher_suites` list without a supported suite requires TLS
      1.3."
    reason: "These versions and ciphers are obsolete."
  - summary: "`include_system_ca_certs_pool` in `otelcol` receivers has no effect and is reported as unsupported."
    reason: "Client certificates are verified only against `client_ca_file`, which is stricter."
  - summary: "`queue_size` in `sending_queue` has no default, and sizes in requests and bytes are estimated from the average request. Data that
      reaches a full queue because another exporter has capacity is kept up to the disk limit. Alloy defaults to 1000 and drops such data."
    reason: "Outages are buffered on disk instead of losing data."
  - summary: "A gRPC exporter without a `keepalive` block pings its connections after 60 s."
    reason: "The pings detect dead connections."
  - summary: "The `cookies` block of `otelcol.exporter.otlphttp` requires `enabled = true`. Alloy enables cookies whenever the block exists."
    reason: "The argument works as documented."
  - summary: "A receiver replaces a stale Unix socket file at startup. Alloy fails to start."
    reason: "A restart after a crash needs no manual cleanup."
  - summary: "`auth_type = \"tls\"` in `otelcol.processor.k8sattributes` uses the kubeconfig."
    reason: "The upstream library has no implementation for this value."
  - summary: "`otelcol.exporter.debug` logs a warning for `output_paths` with the internal logger. Alloy fails."
    reason: "The conflict affects only debug output, so it does not prevent startup."
  - summary: "`otelcol.exporter.prometheus` checks the order of samples per resource and scope, for up to 1,000,000 series, and a future timestamp
      blocks a series only for about `gc_frequency`. Alloy checks per label set."
    reason: "It never drops more samples than Alloy, and its memory is bounded."
  - summary: "`otelcol.exporter.prometheus` merges an explicit histogram bound of `+Inf` with the implicit one. Alloy writes the bucket twice."
    reason: "A series has one sample per timestamp, and Prometheus rejects a native histogram with this bound."
  - summary: "`otelcol.connector.spanmetrics` and `servicegraph` start each cumulative series at the previous flush, and send a zero for that time
      before its first value. Alloy's `spanmetrics` sends 0 in place of a counter's first value. Its histograms and service graphs have no zero."
    reason: "`rate()` and `histogram_quantile()` include the first interval of every series, also after a restart. The cases compare the latest values."
  - summary: "`otelcol.connector.spanmetrics` accepts a dimension that is listed twice, and writes the attribute once. Alloy rejects a repeated
      `dimension` block."
    reason: "The intent is unambiguous."
  - summary: "`otelcol.processor.cumulativetodelta` drops a histogram point if a bucket decreases while the count does not. In Alloy, the bucket
      wraps around."
    reason: "A wrapped bucket count is invalid."
  - summary: "`otelcol.processor.cumulativetodelta` ignores a lower point that is older than the latest of its series, and so does
      `metric_start_time`. Alloy treats it as a reset."
    reason: "A retry that arrives late does not repeat an increase."
  - summary: "`otelcol.receiver.prometheus` sends `up` and the `scrape_*` series under a separate copy of the target's resource. If a later statement copies a
      label of a scraped series to the resource, as k8s-monitoring does with `service_name`, Alloy changes the resource of these series too."
    reason: "`up` stays one series when a scrape fails. In Alloy, a failed scrape has no such label, so its `up` gets another resource."
  - summary: "`otelcol.receiver.loki` creates no attribute for an empty label, such as the `namespace` of a node's event. Alloy creates an empty attribute."
    reason: "An empty label is equivalent to a missing one."
  # OTTL
  - summary: "OTTL's `Time` accepts numbers without leading zeros, two-digit years, offsets with or without colons, and `%L`, `%f` or `%s` (Unix
      seconds) without a dot. Alloy fails on these at run time."
    reason: "These forms are unambiguous, so the record gets its timestamp instead of an error."
  - summary: "OTTL limits XML to 256 levels and about a million nodes, and XPath to 64 operands and 20 million node visits. Encoding declarations are
      ignored."
    reason: "The limits bound the work per record, and strings are always UTF-8."
  - summary: "`convert_exponential_histogram_to_histogram(\"random\")` spreads the remainder evenly."
    reason: "Its run time does not depend on the count."
  # Metrics
  - summary: "ServiceMonitors that refer to local files need `allow_arbitrary_file_access = true`."
    reason: "Otherwise, anyone who can create a monitor can read the collector's files. Alloy 1.19 has the same requirement."
  - summary: "`max_keepalive_time` in `prometheus.remote_write` has no default. Alloy's default is 8 hours."
    reason: "Long outages lose fewer samples."
  - summary: "`convert` and `--config.format=prometheus` omit `OpenMetricsText2.0.0` from `scrape_protocols`, with a warning. It is an error as the only
      protocol, or as the fallback."
    reason: "The format is an experimental draft. Targets use one of the other listed protocols."
  - summary: "For a container with several ports and an empty label, `loki.source.docker` can use the labels of another port's target than Alloy."
    reason: "Both use the target with the lowest fingerprint, but here an empty label is the same as a missing one. The fingerprint includes the
      container ID, so Alloy's choice also changes whenever the container is recreated. To select a port, filter the targets."
  - summary: "`discovery.docker` adds `__meta_docker_container_image` and `__meta_docker_container_image_id`."
    reason: "Prometheus 3.15 has them."
  - summary: "The `textfile` collector and `prometheus.exporter.static` accept CRLF line endings, and `textfile` also a byte-order mark. Alloy rejects
      such text."
    reason: "Windows tools write it."
  - summary: "An entry of `no_proxy` that has a slash but is not a CIDR range is an error. In the variable `NO_PROXY`, it causes a warning. Alloy ignores it."
    reason: "The proxy would receive requests that were meant to bypass it."
  # The collector's own metrics
  - summary: "There are no metrics of Alloy's write-ahead logs: `prometheus_tsdb_wal_*`, `prometheus_wal_watcher_*`, `loki_write_wal_*`,
      `loki_write_last_read_timestamp`, `prometheus_remote_write_data_replay_duration_seconds` and `prometheus_remote_write_wal_*`, except for
      `samples_appended_total` and `storage_active_series`."
    reason: "Disk queues replace these logs, and have their own [alerts](../operate/alerts.md). Samples that a backend rejects as out of order count in
      `prometheus_remote_storage_samples_failed_total`."
  - summary: "There are no `go_*`, `alloy_labelstore_*`, `alloy_fanout_mapping_store_*`, `loki_relabel_cache_*` or `pyroscope_relabel_cache_*` metrics,
      and no `alloy_prometheus_relabel_cache_ttl_evictions`."
    reason: "They describe parts of Alloy's implementation that the collector does not have."
  - summary: "There are no `otelcol_process_*` metrics."
    reason: "The `process_*` metrics describe the same process."
  # Logs
  - summary: "`loki.source.file` does not read a file again after a rename, and reads a file once if several targets with the same labels link to it.
      Alloy reads it from the start under each path."
    reason: "No line is sent twice. Lines get the new path, and among links the shortest path that is not a symbolic link."
  - summary: "Invalid UTF-8 in files, container logs and the journal becomes U+FFFD. Alloy sends the bytes unchanged."
    reason: "Loki's and OTLP's protocols define a line as a UTF-8 string, and an OTLP backend can reject the whole request. For files in another
      encoding, set `encoding`."
  - summary: "`loki.source.syslog` skips an octet-counted message above `max_message_length`. Alloy stops parsing the connection."
    reason: "Later messages on the connection are not lost."
  - summary: "`loki.source.syslog` always parses Cisco extensions."
    reason: "Such messages are parsed without additional settings."
  - summary: "`loki.source.api` does not open its `grpc` port."
    reason: "Alloy opens the port but registers no push service."
  - summary: "In templates, `until`, `untilStep` and `seq` are limited to 100,000 items, and `repeat` and the `rand*` functions to 1 MiB."
    reason: "The limits bound memory usage."
  - summary: "Templates do not enforce the types and number of arguments, and `slice` also accepts strings."
    reason: "The template yields the intended value instead of failing."
  - summary: "JMESPath limits nesting to 100 levels, the growth of `replace` and `join` to 4 MiB, and padding to 1 MiB."
    reason: "The limits bound memory usage."
  - summary: "JMESPath iterates object keys in sorted order. Alloy's order is random."
    reason: "Results are reproducible."
