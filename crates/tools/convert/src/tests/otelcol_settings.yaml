# The settings of the OpenTelemetry Collector's components that `convert` supports, from the `mapstructure` tags
# of their configuration structs (https://github.com/open-telemetry/opentelemetry-collector-contrib).
# `base` is a valid configuration, a dot in `settings` separates nested keys, and `values` lists enumerations.
# `rejected_values` are those that the component does not support.
- section: connectors
  type: count
  settings: >-
    spans spanevents metrics datapoints logs profiles
- section: connectors
  type: routing
  base: {table: [{condition: 'true', pipelines: [traces/next]}]}
  settings: >-
    error_mode default_pipelines table
  values:
    error_mode: [ignore, silent, propagate]
- section: connectors
  type: servicegraph
  settings: >-
    metrics_exporter latency_histogram_buckets dimensions store.max_items store.ttl cache_loop
    store_expiration_loop virtual_node_peer_attributes metrics_flush_interval
- section: connectors
  type: signaltometrics
  base: {spans: [{name: a, sum: {value: "1"}}]}
  settings: >-
    spans datapoints logs profiles error_mode
- section: connectors
  type: spanmetrics
  settings: >-
    dimensions calls_dimensions exclude_dimensions dimensions_cache_size resource_metrics_cache_size
    resource_metrics_key_attributes aggregation_temporality histogram.disable histogram.unit
    histogram.exponential.max_size histogram.explicit.buckets histogram.dimensions metrics_flush_interval
    metrics_expiration series_expiration metric_timestamp_cache_size namespace exemplars.enabled
    exemplars.max_per_data_point events.enabled events.dimensions include_instrumentation_scope
    aggregation_cardinality_limit add_resource_attributes enable_metrics_sampling_method
  values:
    aggregation_temporality: [AGGREGATION_TEMPORALITY_CUMULATIVE, AGGREGATION_TEMPORALITY_DELTA]
    histogram.unit: [ms, s]
- section: exporters
  type: awss3
  base: {s3uploader: {s3_bucket: a}}
  settings: >-
    retry_on_failure.enabled retry_on_failure.initial_interval retry_on_failure.max_elapsed_time
    retry_on_failure.max_interval retry_on_failure.multiplier retry_on_failure.randomization_factor
    sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size sending_queue.block_on_overflow
    sending_queue.storage sending_queue.num_consumers sending_queue.batch.flush_timeout
    sending_queue.batch.sizer sending_queue.batch.min_size sending_queue.batch.max_size
    sending_queue.batch.partition timeout s3uploader.access_key s3uploader.secret_key s3uploader.region
    s3uploader.s3_bucket s3uploader.s3_base_prefix s3uploader.s3_prefix s3uploader.s3_partition_format
    s3uploader.s3_partition_timezone s3uploader.file_prefix s3uploader.endpoint s3uploader.role_arn
    s3uploader.s3_force_path_style s3uploader.disable_ssl s3uploader.acl s3uploader.storage_class
    s3uploader.compression s3uploader.retry_mode s3uploader.retry_max_attempts s3uploader.retry_max_backoff
    s3uploader.unique_key_func_name marshaler encoding encoding_file_extension resource_attrs_to_s3.s3_bucket
    resource_attrs_to_s3.s3_prefix
- section: exporters
  type: debug
  settings: >-
    verbosity sampling_initial sampling_thereafter use_internal_logger output_paths
    sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size sending_queue.block_on_overflow
    sending_queue.storage sending_queue.num_consumers sending_queue.batch.flush_timeout
    sending_queue.batch.sizer sending_queue.batch.min_size sending_queue.batch.max_size
    sending_queue.batch.partition
  values:
    verbosity: [basic, normal, detailed]
- section: exporters
  type: file
  base: {path: /a}
  settings: >-
    path append rotation.max_megabytes rotation.max_days rotation.max_backups rotation.localtime format
    encoding compression compression_params.level flush_interval group_by.enabled group_by.resource_attribute
    group_by.max_open_files create_directory directory_permissions
  values:
    format: [json, proto]
    compression: [zstd]
- section: exporters
  type: kafka
  settings: >-
    timeout sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size
    sending_queue.block_on_overflow sending_queue.storage sending_queue.num_consumers
    sending_queue.batch.flush_timeout sending_queue.batch.sizer sending_queue.batch.min_size
    sending_queue.batch.max_size sending_queue.batch.partition retry_on_failure.enabled
    retry_on_failure.initial_interval retry_on_failure.max_elapsed_time retry_on_failure.max_interval
    retry_on_failure.multiplier retry_on_failure.randomization_factor brokers protocol_version client_id
    auth.sasl.username auth.sasl.password auth.sasl.mechanism auth.sasl.aws_msk
    auth.sasl.oauthbearer_token_source auth.kerberos.service_name auth.kerberos.realm auth.kerberos.use_keytab
    auth.kerberos.username auth.kerberos.password auth.kerberos.config_file auth.kerberos.keytab_file
    auth.kerberos.disable_fast_negotiation tls metadata.full metadata.refresh_interval metadata.retry.max
    metadata.retry.backoff rack_id use_leader_epoch conn_idle_timeout dial_timeout producer.max_message_bytes
    producer.max_broker_write_bytes producer.required_acks producer.compression
    producer.compression_params.level producer.flush_max_messages producer.max_inflight_requests_per_broker
    producer.allow_auto_topic_creation producer.linger logs.topic logs.topic_from_metadata_key
    logs.message_key_from_metadata_key logs.encoding metrics.topic metrics.topic_from_metadata_key
    metrics.message_key_from_metadata_key metrics.encoding traces.topic traces.topic_from_metadata_key
    traces.message_key_from_metadata_key traces.encoding profiles.topic profiles.topic_from_metadata_key
    profiles.message_key_from_metadata_key profiles.encoding include_metadata_keys record_headers
    signal_header topic_from_attribute partition_traces_by_id partition_metrics_by_resource_attributes
    partition_logs_by_resource_attributes partition_logs_by_trace_id record_partitioner.sticky_key.hasher
    record_partitioner.round_robin record_partitioner.least_backup record_partitioner.extension
  values:
    producer.compression: [none, gzip, snappy, lz4, zstd]
- section: exporters
  type: loadbalancing
  base: {resolver: {static: {hostnames: [a]}}, protocol: {otlp: {}}}
  settings: >-
    protocol.otlp.timeout protocol.otlp.tls.insecure resolver.static.hostnames resolver.dns.hostname
    resolver.dns.port
- section: exporters
  type: loki
  base: {endpoint: "http://a"}
  settings: >-
    endpoint proxy_url tls read_buffer_size write_buffer_size timeout headers auth.authenticator compression
    compression_params.level max_idle_conns max_idle_conns_per_host max_conns_per_host idle_conn_timeout
    disable_keep_alives http2_read_idle_timeout http2_ping_timeout cookies force_attempt_http2 middlewares
    sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size sending_queue.block_on_overflow
    sending_queue.storage sending_queue.num_consumers sending_queue.batch.flush_timeout
    sending_queue.batch.sizer sending_queue.batch.min_size sending_queue.batch.max_size
    sending_queue.batch.partition retry_on_failure.enabled retry_on_failure.initial_interval
    retry_on_failure.max_elapsed_time retry_on_failure.max_interval retry_on_failure.multiplier
    retry_on_failure.randomization_factor default_labels_enabled
- section: exporters
  type: otlp
  base: {endpoint: "a:1"}
  settings: >-
    timeout sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size
    sending_queue.block_on_overflow sending_queue.storage sending_queue.num_consumers
    sending_queue.batch.flush_timeout sending_queue.batch.sizer sending_queue.batch.min_size
    sending_queue.batch.max_size sending_queue.batch.partition retry_on_failure.enabled
    retry_on_failure.initial_interval retry_on_failure.max_elapsed_time retry_on_failure.max_interval
    retry_on_failure.multiplier retry_on_failure.randomization_factor endpoint compression keepalive.time
    keepalive.timeout keepalive.permit_without_stream read_buffer_size write_buffer_size wait_for_ready
    headers user_agent balancer_name authority auth.authenticator middlewares tls.ca_file tls.ca_pem
    tls.cert_file tls.cert_pem tls.cipher_suites tls.curve_preferences tls.include_insecure_cipher_suites
    tls.include_system_ca_certs_pool tls.key_file tls.key_pem tls.max_version tls.min_version
    tls.reload_interval tls.tpm.auth tls.tpm.enabled tls.tpm.owner_auth tls.tpm.path tls.insecure
    tls.insecure_skip_verify tls.server_name_override
  values:
    compression: [gzip, snappy, zstd, none]
    tls.min_version: ["1.0", "1.1", "1.2", "1.3"]
    tls.max_version: ["1.2", "1.3"]
    sending_queue.sizer: [requests, items, bytes]
    balancer_name: [round_robin, pick_first]
  rejected_values:
    tls.max_version: ["1.0", "1.1"]
- section: exporters
  type: otlphttp
  base: {endpoint: "http://a"}
  settings: >-
    endpoint proxy_url tls read_buffer_size write_buffer_size timeout headers auth.authenticator compression
    compression_params.level max_idle_conns max_idle_conns_per_host max_conns_per_host idle_conn_timeout
    disable_keep_alives http2_read_idle_timeout http2_ping_timeout cookies force_attempt_http2 middlewares
    sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size sending_queue.block_on_overflow
    sending_queue.storage sending_queue.num_consumers sending_queue.batch.flush_timeout
    sending_queue.batch.sizer sending_queue.batch.min_size sending_queue.batch.max_size
    sending_queue.batch.partition retry_on_failure.enabled retry_on_failure.initial_interval
    retry_on_failure.max_elapsed_time retry_on_failure.max_interval retry_on_failure.multiplier
    retry_on_failure.randomization_factor traces_endpoint metrics_endpoint logs_endpoint profiles_endpoint
    encoding
  values:
    compression: [gzip, zlib, deflate, snappy, zstd, none]
    encoding: [proto, json]
  rejected_values:
    compression: [lz4]
- section: exporters
  type: prometheus
  base: {endpoint: "localhost:1", tls: {cert_file: /a, key_file: /b}}
  settings: >-
    endpoint transport dialer.timeout cors.allowed_origins cors.allowed_headers cors.exposed_headers
    cors.max_age auth.authenticator auth.request_params max_request_body_size include_metadata
    response_headers compression_algorithms read_timeout read_header_timeout write_timeout idle_timeout
    middlewares keep_alives_enabled sending_queue.wait_for_result sending_queue.sizer sending_queue.queue_size
    sending_queue.block_on_overflow sending_queue.storage sending_queue.num_consumers
    sending_queue.batch.flush_timeout sending_queue.batch.sizer sending_queue.batch.min_size
    sending_queue.batch.max_size sending_queue.batch.partition namespace const_labels send_timestamps
    metric_expiration resource_to_telemetry_conversion.included resource_to_telemetry_conversion.excluded
    resource_to_telemetry_conversion.enabled resource_to_telemetry_conversion.exclude_service_attributes
    resource_constant_labels.included resource_constant_labels.excluded resource_constant_labels.enabled
    resource_constant_labels.exclude_service_attributes enable_open_metrics without_scope_info
    add_metric_suffixes translation_strategy tls.ca_file tls.ca_pem tls.cert_file tls.cert_pem
    tls.cipher_suites tls.curve_preferences tls.include_insecure_cipher_suites
    tls.include_system_ca_certs_pool tls.key_file tls.key_pem tls.max_version tls.min_version
    tls.reload_interval tls.tpm.auth tls.tpm.enabled tls.tpm.owner_auth tls.tpm.path tls.client_ca_file
    tls.client_ca_file_reload
  values:
    translation_strategy: [UnderscoreEscapingWithSuffixes, UnderscoreEscapingWithoutSuffixes, NoUTF8EscapingWithSuffixes, NoTranslation]
    tls.min_version: ["1.0", "1.1", "1.2", "1.3"]
- section: exporters
  type: prometheusremotewrite
  base: {endpoint: "http://a"}
  settings: >-
    timeout retry_on_failure.enabled retry_on_failure.initial_interval retry_on_failure.max_elapsed_time
    retry_on_failure.max_interval retry_on_failure.multiplier retry_on_failure.randomization_factor namespace
    remote_write_queue.enabled remote_write_queue.queue_size remote_write_queue.num_consumers external_labels
    endpoint proxy_url read_buffer_size write_buffer_size timeout headers auth.authenticator compression
    compression_params.level max_idle_conns max_idle_conns_per_host max_conns_per_host idle_conn_timeout
    disable_keep_alives http2_read_idle_timeout http2_ping_timeout cookies force_attempt_http2 middlewares
    http.timeout max_batch_size_bytes max_batch_request_parallelism resource_to_telemetry_conversion.included
    resource_to_telemetry_conversion.excluded resource_to_telemetry_conversion.enabled
    resource_to_telemetry_conversion.exclude_service_attributes resource_constant_labels.included
    resource_constant_labels.excluded resource_constant_labels.enabled
    resource_constant_labels.exclude_service_attributes wal.directory wal.buffer_size wal.truncate_frequency
    wal.lag_record_frequency target_info.enabled disable_scope_info add_metric_suffixes translation_strategy
    send_metadata protobuf_message include_metadata_keys convert_explicit_histograms_to_nhcb
    keep_classic_histograms tls.ca_file tls.ca_pem tls.cert_file tls.cert_pem tls.cipher_suites
    tls.curve_preferences tls.include_insecure_cipher_suites tls.include_system_ca_certs_pool tls.key_file
    tls.key_pem tls.max_version tls.min_version tls.reload_interval tls.tpm.auth tls.tpm.enabled
    tls.tpm.owner_auth tls.tpm.path tls.insecure tls.insecure_skip_verify tls.server_name_override
  values:
    translation_strategy: [UnderscoreEscapingWithSuffixes, UnderscoreEscapingWithoutSuffixes, NoUTF8EscapingWithSuffixes, NoTranslation]
    tls.min_version: ["1.0", "1.1", "1.2", "1.3"]
    compression: [snappy]
    protobuf_message: [prometheus.WriteRequest, io.prometheus.write.v2.Request]
- section: exporters
  type: syslog
  base: {endpoint: a}
  settings: >-
    endpoint port network protocol enable_octet_counting tls sending_queue.wait_for_result sending_queue.sizer
    sending_queue.queue_size sending_queue.block_on_overflow sending_queue.storage sending_queue.num_consumers
    sending_queue.batch.flush_timeout sending_queue.batch.sizer sending_queue.batch.min_size
    sending_queue.batch.max_size sending_queue.batch.partition retry_on_failure.enabled
    retry_on_failure.initial_interval retry_on_failure.max_elapsed_time retry_on_failure.max_interval
    retry_on_failure.multiplier retry_on_failure.randomization_factor timeout
- section: extensions
  type: basicauth
  base: {client_auth: {username: a, password: b}}
  settings: >-
    htpasswd.file htpasswd.inline htpasswd.secret_provider.id htpasswd.secret_provider.username_key
    htpasswd.secret_provider.password_key client_auth.username client_auth.username_file client_auth.password
    client_auth.password_file client_auth.secret_provider.id client_auth.secret_provider.username_key
    client_auth.secret_provider.password_key
- section: extensions
  type: bearertokenauth
  base: {token: a}
  settings: >-
    header scheme token tokens filename retry_on_failure wait_for_token_file
- section: extensions
  type: file_storage
  settings: >-
    directory timeout max_size compaction.on_start compaction.on_rebound compaction.directory
    compaction.rebound_needed_threshold_mib compaction.rebound_trigger_threshold_mib
    compaction.max_transaction_size compaction.check_interval compaction.cleanup_on_start fsync
    create_directory directory_permissions recreate
- section: extensions
  type: headers_setter
  base: {headers: [{key: a, value: b}]}
  settings: >-
    headers additional_auth
- section: extensions
  type: health_check
  settings: >-
    endpoint transport dialer.timeout tls cors.allowed_origins cors.allowed_headers cors.exposed_headers
    cors.max_age auth.authenticator auth.request_params max_request_body_size include_metadata
    response_headers compression_algorithms read_timeout read_header_timeout write_timeout idle_timeout
    middlewares keep_alives_enabled path response_body.healthy response_body.unhealthy
    check_collector_pipeline.enabled check_collector_pipeline.interval
    check_collector_pipeline.exporter_failure_threshold use_v2 component_health.include_permanent_errors
    component_health.include_recoverable_errors component_health.recovery_duration http grpc
- section: extensions
  type: jaegerremotesampling
  base: {source: {file: /a}}
  settings: >-
    http.endpoint grpc.endpoint source.remote source.file source.reload_interval
- section: extensions
  type: oauth2client
  base: {client_id: a, client_secret: b, token_url: "http://a"}
  settings: >-
    client_id client_secret endpoint_params token_url scopes tls timeout
- section: extensions
  type: sigv4auth
  base: {region: a}
  settings: >-
    region service assume_role.arn assume_role.session_name assume_role.sts_region
    assume_role.web_identity_token_file assume_role.external_id
- section: processors
  type: attributes
  base: {actions: [{key: a, action: delete}]}
  settings: >-
    include.match_type include.regexp.cacheenabled include.regexp.cachemaxnumentries include.services
    include.span_names include.log_bodies include.log_severity_texts include.log_severity_number.min
    include.log_severity_number.match_undefined include.metric_names include.attributes include.resources
    include.libraries include.span_kinds exclude.match_type exclude.regexp.cacheenabled
    exclude.regexp.cachemaxnumentries exclude.services exclude.span_names exclude.log_bodies
    exclude.log_severity_texts exclude.log_severity_number.min exclude.log_severity_number.match_undefined
    exclude.metric_names exclude.attributes exclude.resources exclude.libraries exclude.span_kinds actions
- section: processors
  type: batch
  settings: >-
    timeout send_batch_size send_batch_max_size metadata_keys metadata_cardinality_limit
- section: processors
  type: cumulativetodelta
  settings: >-
    max_staleness initial_value include.match_type include.regexp.cacheenabled
    include.regexp.cachemaxnumentries include.metrics include.metric_types exclude.match_type
    exclude.regexp.cacheenabled exclude.regexp.cachemaxnumentries exclude.metrics exclude.metric_types
  values:
    initial_value: [auto, keep, drop]
- section: processors
  type: deltatocumulative
  settings: >-
    max_stale max_streams
- section: processors
  type: filter
  settings: >-
    error_mode spans.include.match_type spans.include.regexp spans.include.services spans.include.span_names
    spans.include.log_bodies spans.include.log_severity_texts spans.include.log_severity_number
    spans.include.metric_names spans.include.attributes spans.include.resources spans.include.libraries
    spans.include.span_kinds spans.exclude.match_type spans.exclude.regexp spans.exclude.services
    spans.exclude.span_names spans.exclude.log_bodies spans.exclude.log_severity_texts
    spans.exclude.log_severity_number spans.exclude.metric_names spans.exclude.attributes
    spans.exclude.resources spans.exclude.libraries spans.exclude.span_kinds metrics.include.match_type
    metrics.include.regexp metrics.include.metric_names metrics.include.expressions
    metrics.include.resource_attributes metrics.exclude.match_type metrics.exclude.regexp
    metrics.exclude.metric_names metrics.exclude.expressions metrics.exclude.resource_attributes
    metrics.regexp.cacheenabled metrics.regexp.cachemaxnumentries metrics.resource metrics.metric
    metrics.datapoint logs.include.match_type logs.include.resource_attributes logs.include.record_attributes
    logs.include.severity_texts logs.include.severity_number logs.include.bodies logs.exclude.match_type
    logs.exclude.resource_attributes logs.exclude.record_attributes logs.exclude.severity_texts
    logs.exclude.severity_number logs.exclude.bodies logs.resource logs.log_record traces.resource traces.span
    traces.spanevent profiles.resource profiles.profile metric_conditions log_conditions trace_conditions
    profile_conditions
  values:
    error_mode: [ignore, silent, propagate]
- section: processors
  type: groupbyattrs
  settings: >-
    keys
- section: processors
  type: k8sattributes
  settings: >-
    auth_type passthrough extract.metadata extract.annotations extract.labels extract.otel_annotations
    extract.deployment_name_from_replicaset filter.node filter.node_from_env_var filter.namespace
    filter.fields filter.labels pod_association exclude.pods wait_for_metadata wait_for_metadata_timeout
    watch_sync_period pod_delete_grace_period
- section: processors
  type: memory_limiter
  base: {check_interval: 1s, limit_mib: 100}
  settings: >-
    check_interval min_gc_interval_when_soft_limited min_gc_interval_when_hard_limited
    max_gc_interval_when_soft_limited max_gc_interval_when_hard_limited limit_mib spike_limit_mib
    limit_percentage spike_limit_percentage
- section: processors
  type: metricstarttime
  settings: >-
    strategy gc_interval start_time_metric_regex
  values:
    strategy: [true_reset_point, subtract_initial_point, start_time_metric]
- section: processors
  type: probabilistic_sampler
  base: {from_attribute: a}
  settings: >-
    sampling_percentage hash_seed mode fail_closed sampling_precision attribute_source from_attribute
    sampling_priority
  values:
    mode: [hash_seed, equalizing, proportional]
    attribute_source: [traceID, record]
- section: processors
  type: redaction
  settings: >-
    allow_all_keys allowed_keys blocked_key_patterns hash_function hmac_key ignored_keys ignored_key_patterns
    redact_all_types blocked_values allowed_values db_sanitizer.sql.enabled db_sanitizer.sql.attributes
    db_sanitizer.redis.enabled db_sanitizer.redis.attributes db_sanitizer.valkey.enabled
    db_sanitizer.valkey.attributes db_sanitizer.memcached.enabled db_sanitizer.memcached.attributes
    db_sanitizer.mongo.enabled db_sanitizer.mongo.attributes db_sanitizer.opensearch.enabled
    db_sanitizer.opensearch.attributes db_sanitizer.es.enabled db_sanitizer.es.attributes
    db_sanitizer.sanitize_span_name summary url_sanitizer.enabled url_sanitizer.attributes
    url_sanitizer.sanitize_span_name masking_string
  values:
    summary: [debug, info, silent]
- section: processors
  type: resource
  base: {attributes: [{key: a, action: delete}]}
  settings: >-
    attributes
- section: processors
  type: resourcedetection
  base: {detectors: [env]}
  settings: >-
    detectors override timeout attributes ec2 ecs eks elasticbeanstalk lambda azure aks consul docker gcp
    heroku hetzner system openshift oraclecloud k8snode kubeadm akamai scaleway vultr
- section: processors
  type: span
  base: {name: {from_attributes: [a]}}
  settings: >-
    include.match_type include.regexp.cacheenabled include.regexp.cachemaxnumentries include.services
    include.span_names include.log_bodies include.log_severity_texts include.log_severity_number.min
    include.log_severity_number.match_undefined include.metric_names include.attributes include.resources
    include.libraries include.span_kinds exclude.match_type exclude.regexp.cacheenabled
    exclude.regexp.cachemaxnumentries exclude.services exclude.span_names exclude.log_bodies
    exclude.log_severity_texts exclude.log_severity_number.min exclude.log_severity_number.match_undefined
    exclude.metric_names exclude.attributes exclude.resources exclude.libraries exclude.span_kinds
    name.from_attributes name.separator name.to_attributes.rules name.to_attributes.break_after_match
    name.to_attributes.keep_original_name status.code status.description
- section: processors
  type: tail_sampling
  base: {policies: [{name: a, type: always_sample}]}
  settings: >-
    decision_wait decision_wait_after_root_received num_traces block_on_overflow expected_new_traces_per_sec
    policies decision_cache.sampled_cache_size decision_cache.non_sampled_cache_size tail_storage
    sample_on_first_match sampling_strategy drop_pending_traces_on_shutdown maximum_trace_size_bytes
    num_shards
  values:
    sampling_strategy: [trace-complete, span-ingest]
- section: processors
  type: transform
  settings: >-
    error_mode trace_statements metric_statements log_statements profile_statements flatten.log
  values:
    error_mode: [ignore, silent, propagate]
- section: receivers
  type: filelog
  base: {include: [/a]}
  settings: >-
    attributes resource id type output include exclude exclude_older_than ordering_criteria.regex
    ordering_criteria.top_n ordering_criteria.sort_by ordering_criteria.group_by include_file_name
    include_file_path include_file_name_resolved include_file_path_resolved include_file_owner_name
    include_file_owner_group_name include_file_permissions poll_interval max_concurrent_files max_batches
    start_at fingerprint_size initial_buffer_size max_log_size max_log_size_behavior encoding
    multiline.line_start_pattern multiline.line_end_pattern multiline.omit_pattern
    preserve_leading_whitespaces preserve_trailing_whitespaces force_flush_period header.pattern
    header.metadata_operators delete_after_read include_file_record_number include_file_record_offset
    compression polls_to_archive acquire_fs_lock file_cache_advise on_truncate skip_unmodified_files operators
    storage retry_on_failure.enabled retry_on_failure.initial_interval retry_on_failure.max_interval
    retry_on_failure.max_elapsed_time
  values:
    start_at: [beginning, end]
- section: receivers
  type: filestats
  base: {include: /a}
  settings: >-
    include collection_interval initial_delay timeout metrics resource_attributes
- section: receivers
  type: fluentforward
  base: {endpoint: "localhost:1"}
  settings: >-
    endpoint
- section: receivers
  type: influxdb
  settings: >-
    endpoint transport dialer.timeout tls cors.allowed_origins cors.allowed_headers cors.exposed_headers
    cors.max_age auth.authenticator auth.request_params max_request_body_size include_metadata
    response_headers compression_algorithms read_timeout read_header_timeout write_timeout idle_timeout
    middlewares keep_alives_enabled
- section: receivers
  type: jaeger
  base: {protocols: {grpc: {}}}
  settings: >-
    protocols.grpc.endpoint protocols.grpc.transport protocols.grpc.dialer protocols.grpc.tls
    protocols.grpc.max_recv_msg_size_mib protocols.grpc.max_concurrent_streams protocols.grpc.read_buffer_size
    protocols.grpc.write_buffer_size protocols.grpc.keepalive protocols.grpc.auth
    protocols.grpc.include_metadata protocols.grpc.middlewares protocols.thrift_http.endpoint
    protocols.thrift_http.transport protocols.thrift_http.dialer protocols.thrift_http.tls
    protocols.thrift_http.cors protocols.thrift_http.auth protocols.thrift_http.max_request_body_size
    protocols.thrift_http.include_metadata protocols.thrift_http.response_headers
    protocols.thrift_http.compression_algorithms protocols.thrift_http.read_timeout
    protocols.thrift_http.read_header_timeout protocols.thrift_http.write_timeout
    protocols.thrift_http.idle_timeout protocols.thrift_http.middlewares
    protocols.thrift_http.keep_alives_enabled protocols.thrift_binary.endpoint
    protocols.thrift_binary.queue_size protocols.thrift_binary.max_packet_size protocols.thrift_binary.workers
    protocols.thrift_binary.socket_buffer_size protocols.thrift_compact.endpoint
    protocols.thrift_compact.queue_size protocols.thrift_compact.max_packet_size
    protocols.thrift_compact.workers protocols.thrift_compact.socket_buffer_size remote_sampling.host_endpoint
    remote_sampling.strategy_file remote_sampling.strategy_file_reload_interval remote_sampling.endpoint
    remote_sampling.compression remote_sampling.tls remote_sampling.keepalive.time
    remote_sampling.keepalive.timeout remote_sampling.keepalive.permit_without_stream
    remote_sampling.read_buffer_size remote_sampling.write_buffer_size remote_sampling.wait_for_ready
    remote_sampling.headers remote_sampling.user_agent remote_sampling.balancer_name remote_sampling.authority
    remote_sampling.auth.authenticator remote_sampling.middlewares
- section: receivers
  type: kafka
  settings: >-
    brokers protocol_version client_id auth.sasl.username auth.sasl.password auth.sasl.mechanism
    auth.sasl.aws_msk auth.sasl.oauthbearer_token_source auth.kerberos.service_name auth.kerberos.realm
    auth.kerberos.use_keytab auth.kerberos.username auth.kerberos.password auth.kerberos.config_file
    auth.kerberos.keytab_file auth.kerberos.disable_fast_negotiation tls metadata.full
    metadata.refresh_interval metadata.retry.max metadata.retry.backoff rack_id use_leader_epoch
    conn_idle_timeout dial_timeout session_timeout heartbeat_interval group_id initial_offset
    autocommit.enable autocommit.interval min_fetch_size max_fetch_size max_fetch_wait
    max_partition_fetch_size max_decompress_batch_bytes group_rebalance_strategies group_instance_id
    logs.topics logs.encoding logs.exclude_topics metrics.topics metrics.encoding metrics.exclude_topics
    traces.topics traces.encoding traces.exclude_topics profiles.topics profiles.encoding
    profiles.exclude_topics message_marking.after message_marking.on_error message_marking.on_permanent_error
    partition_processing.independent partition_processing.max_buffered_batches
    partition_processing.max_prefetch.batches partition_processing.max_prefetch.bytes
    partition_processing.max_in_flight.records partition_processing.max_in_flight.bytes
    partition_processing.max_in_flight.window header_extraction.extract_headers header_extraction.headers
    error_backoff.enabled error_backoff.initial_interval error_backoff.max_elapsed_time
    error_backoff.max_interval error_backoff.multiplier error_backoff.randomization_factor
    telemetry.metrics.kafka_receiver_records_delay
  values:
    initial_offset: [latest, earliest]
- section: receivers
  type: nginx
  base: {endpoint: "http://a"}
  settings: >-
    endpoint collection_interval initial_delay timeout tls headers metrics
- section: receivers
  type: otlp
  base: {protocols: {grpc: {}}}
  settings: >-
    protocols.grpc.endpoint protocols.grpc.transport protocols.grpc.dialer protocols.grpc.tls
    protocols.grpc.max_recv_msg_size_mib protocols.grpc.max_concurrent_streams protocols.grpc.read_buffer_size
    protocols.grpc.write_buffer_size protocols.grpc.keepalive protocols.grpc.auth
    protocols.grpc.include_metadata protocols.grpc.middlewares protocols.http.endpoint
    protocols.http.transport protocols.http.dialer protocols.http.tls protocols.http.cors protocols.http.auth
    protocols.http.max_request_body_size protocols.http.include_metadata protocols.http.response_headers
    protocols.http.compression_algorithms protocols.http.read_timeout protocols.http.read_header_timeout
    protocols.http.write_timeout protocols.http.idle_timeout protocols.http.middlewares
    protocols.http.keep_alives_enabled protocols.http.traces_url_path protocols.http.metrics_url_path
    protocols.http.logs_url_path
- section: receivers
  type: prometheus
  settings: >-
    config trim_metric_suffixes target_allocator.endpoint target_allocator.proxy_url target_allocator.tls
    target_allocator.read_buffer_size target_allocator.write_buffer_size target_allocator.timeout
    target_allocator.headers target_allocator.auth.authenticator target_allocator.compression
    target_allocator.compression_params.level target_allocator.max_idle_conns
    target_allocator.max_idle_conns_per_host target_allocator.max_conns_per_host
    target_allocator.idle_conn_timeout target_allocator.disable_keep_alives
    target_allocator.http2_read_idle_timeout target_allocator.http2_ping_timeout target_allocator.cookies
    target_allocator.force_attempt_http2 target_allocator.middlewares target_allocator.interval
    target_allocator.collector_id target_allocator.http_sd_config target_allocator.http_scrape_config
    api_server.enabled api_server.max_connections api_server.server_config.endpoint
    api_server.server_config.transport api_server.server_config.dialer api_server.server_config.tls
    api_server.server_config.cors api_server.server_config.auth api_server.server_config.max_request_body_size
    api_server.server_config.include_metadata api_server.server_config.response_headers
    api_server.server_config.compression_algorithms api_server.server_config.read_timeout
    api_server.server_config.read_header_timeout api_server.server_config.write_timeout
    api_server.server_config.idle_timeout api_server.server_config.middlewares
    api_server.server_config.keep_alives_enabled scrape_on_shutdown discovery_reload_on_startup
    initial_scrape_offset
- section: receivers
  type: syslog
  base: {tcp: {listen_address: "localhost:1"}}
  settings: >-
    attributes resource id type output protocol location enable_octet_counting allow_skip_pri_header
    non_transparent_framing_trailer max_octets tcp.max_log_size tcp.listen_address tcp.tls tcp.add_attributes
    tcp.one_log_per_packet tcp.encoding tcp.multiline.line_start_pattern tcp.multiline.line_end_pattern
    tcp.multiline.omit_pattern tcp.preserve_leading_whitespaces tcp.preserve_trailing_whitespaces
    tcp.auth.authenticator tcp.max_connections tcp.connection_idle_timeout udp.listen_address
    udp.one_log_per_packet udp.add_attributes udp.resolve_names udp.encoding udp.multiline.line_start_pattern
    udp.multiline.line_end_pattern udp.multiline.omit_pattern udp.preserve_leading_whitespaces
    udp.preserve_trailing_whitespaces udp.async.readers udp.async.processors udp.async.max_queue_length
    on_error operators storage retry_on_failure.enabled retry_on_failure.initial_interval
    retry_on_failure.max_interval retry_on_failure.max_elapsed_time
  values:
    protocol: [rfc3164, rfc5424]
- section: receivers
  type: tcplog
  base: {listen_address: "localhost:1"}
  settings: >-
    attributes resource id type output max_log_size listen_address tls add_attributes one_log_per_packet
    encoding multiline.line_start_pattern multiline.line_end_pattern multiline.omit_pattern
    preserve_leading_whitespaces preserve_trailing_whitespaces auth.authenticator max_connections
    connection_idle_timeout operators storage retry_on_failure.enabled retry_on_failure.initial_interval
    retry_on_failure.max_interval retry_on_failure.max_elapsed_time
- section: receivers
  type: zipkin
  settings: >-
    endpoint transport dialer.timeout cors.allowed_origins cors.allowed_headers cors.exposed_headers
    cors.max_age auth.authenticator auth.request_params max_request_body_size include_metadata
    response_headers compression_algorithms read_timeout read_header_timeout write_timeout idle_timeout
    middlewares keep_alives_enabled parse_string_tags tls.ca_file tls.ca_pem tls.cert_file tls.cert_pem
    tls.cipher_suites tls.curve_preferences tls.include_insecure_cipher_suites
    tls.include_system_ca_certs_pool tls.key_file tls.key_pem tls.max_version tls.min_version
    tls.reload_interval tls.tpm.auth tls.tpm.enabled tls.tpm.owner_auth tls.tpm.path tls.client_ca_file
    tls.client_ca_file_reload
