# The settings of Prometheus 3.16, each with a value other than its default, from the `yaml` tags in
# https://github.com/prometheus/prometheus/blob/main/config/config.go. A dot separates nested keys.
- parents: [""]
  settings:
    runtime: {gogc: 50}
    alerting: {alertmanagers: []}
    rule_files: [/a.yml]
    scrape_config_files: [/missing/*.yml]
    storage: {tsdb: {}}
    tracing: {endpoint: a}
    remote_read: [{url: "http://m"}]
    otlp: {promote_resource_attributes: [a]}
- parents: [global.]
  settings:
    evaluation_interval: 5s
    rule_query_offset: 5s
    query_log_file: /a
    query_max_series: 5
    query_max_samples_read: 5
    query_max_duration: 5s
    external_labels: {a: b}
- parents: [global., scrape_configs.0.]
  settings:
    scrape_interval: 5s
    scrape_timeout: 5s
    scrape_protocols: [PrometheusProto]
    scrape_failure_log_file: /a
    body_size_limit: 5MB
    sample_limit: 5
    target_limit: 5
    label_limit: 5
    label_name_length_limit: 5
    label_value_length_limit: 5
    keep_dropped_targets: 5
    metric_name_validation_scheme: legacy
    metric_name_escaping_scheme: dots
    scrape_native_histograms: true
    convert_classic_histograms_to_nhcb: true
    always_scrape_classic_histograms: true
    extra_scrape_metrics: true
- parents: [scrape_configs.0.]
  settings:
    job_name: b
    honor_labels: true
    honor_timestamps: false
    track_timestamps_staleness: true
    params: {a: [b]}
    fallback_scrape_protocol: OpenMetricsText1.0.0
    metrics_path: /a
    scheme: https
    enable_compression: false
    native_histogram_bucket_limit: 5
    native_histogram_min_bucket_factor: 1.5
    static_configs: [{targets: [a], labels: {a: b}}]
    relabel_configs: [{target_label: a, replacement: b}]
    metric_relabel_configs: [{target_label: a.b, replacement: b}]
    nomad_sd_configs: [{server: "http://a"}]
    enable_http2: false
- parents: [remote_write.0.]
  settings:
    url: http://n
    remote_timeout: 5s
    headers: {a: b}
    write_relabel_configs: [{target_label: a, replacement: b}]
    name: a
    send_exemplars: true
    send_native_histograms: false
    round_robin_dns: true
    protobuf_message: io.prometheus.write.v2.Request
    failed_request_logging: true
    convert_nhcb_to_classic: true
    enable_http2: true
    queue_config.capacity: 5000
    queue_config.max_shards: 5
    queue_config.min_shards: 5
    queue_config.max_samples_per_send: 5
    queue_config.batch_send_deadline: 1s
    queue_config.min_backoff: 1s
    queue_config.max_backoff: 1s
    queue_config.retry_on_http_429: false
    queue_config.sample_age_limit: 5m
    metadata_config.send: false
    metadata_config.send_interval: 5s
    metadata_config.max_samples_per_send: 5
    sigv4: {region: a, access_key: b, secret_key: c, role_arn: d, external_id: e, use_fips_sts_endpoint: true}
    azuread: {cloud: AzureChina, managed_identity: {client_id: 00000000-0000-0000-0000-000000000000}}
    azuread.managed_identity: {}
    azuread.sdk: {}
    azuread.oauth: {client_id: &id 00000000-0000-0000-0000-00000000000a, tenant_id: a, client_secret: b}
    azuread.workload_identity: {client_id: *id, tenant_id: *id, token_file_path: /a}
    azuread.certificate:
      {client_id: *id, tenant_id: a, certificate_path: /a, certificate_key_path: /b, send_certificate_chain: true}
    google_iam.credentials_file: /a
- parents: [remote_write.0.]
  settings:
    sigv4: {profile: a, role_arn: b, session_name: cc, tags: {d: e}, service_name: f}
    azuread: {scope: a, sdk: {tenant_id: b}}
- parents: [scrape_configs.0., remote_write.0.]
  settings:
    oauth2:
      client_id: a
      token_url: http://t
      grant_type: urn:ietf:params:oauth:grant-type:jwt-bearer
      client_certificate_key_file: /a
      client_certificate_key_id: b
      signature_algorithm: RS512
      iss: c
      audience: d
      claims: {e: [1, f]}
      tls_config: {server_name: "*.a.b", max_version: TLS12}
      proxy_url: http://p
      no_proxy: a
      proxy_connect_header: {a: [b]}
- parents: [scrape_configs.0., remote_write.0.]
  settings:
    basic_auth: {username: a, password: b}
    basic_auth.username_file: /a
    basic_auth.username_ref: a
    basic_auth.password_file: /a
    basic_auth.password_ref: a
    authorization: {type: Token, credentials: a}
    authorization.credentials_file: /a
    authorization.credentials_ref: a
    oauth2:
      client_id: a
      client_secret_file: /a
      token_url: http://t
      scopes: [a]
      endpoint_params: {a: b}
      proxy_url: http://p
    bearer_token: a
    bearer_token_file: /a
    follow_redirects: false
    proxy_url: http://p
    proxy_from_environment: true
    http_headers.a.values: [b]
    http_headers.a.secrets: [b]
    http_headers.a.files: [/a]
    tls_config: {ca_file: /a, cert_file: /b, key_file: /c, server_name: a, insecure_skip_verify: true}
    tls_config.ca_ref: a
    tls_config.cert_ref: a
    tls_config.key_ref: a
    tls_config.min_version: TLS13
    tls_config.max_version: TLS13
