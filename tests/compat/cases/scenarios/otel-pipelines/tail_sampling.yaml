defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.processor.tail_sampling.p.input] }
    }
    otelcol.processor.tail_sampling "p" {
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
  quiet: 3
  send:
    - otlp:
        resourceSpans:
          - resource: {attributes: [{key: service.name, value: {stringValue: a}}]}
            scopeSpans:
              - spans:
                  - {name: fast, traceId: "31d4541b8e926a24f0c9b835b68cfdf3", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                  - {name: "100ms", traceId: c6ef5f24f1629c887e591530fce25edb, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000100000000"}
                  - {name: "100.9ms", traceId: a7597e716af274022566b3cb0f98feb2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000100900000"}
                  - {name: "500ms", traceId: ab6584a77ea039ca10f5d112fcb1ed4d, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000500000000"}
                  - {name: slow, traceId: "4fe9dfe784a2be25dd8aec3b403c3654", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000900000000"}
                  - {name: spread/1, traceId: c90e38bb98cea224c5dd838e61841cd3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000200000000"}
                  - {name: spread/2, traceId: c90e38bb98cea224c5dd838e61841cd3, startTimeUnixNano: "1700000000800000000", endTimeUnixNano: "1700000000810000000"}
                  - {name: backwards, traceId: "8213b28f66cd9bc02a815c12963c9485", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1699999999995000000"}
                  - {name: error/1, traceId: cb5e100e5a9a3e7f6d1fd97512215282, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", status: {code: 2}}
                  - {name: error/2, traceId: cb5e100e5a9a3e7f6d1fd97512215282, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                  - {name: error/3, traceId: cb5e100e5a9a3e7f6d1fd97512215282, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                  - {name: ok, traceId: "444bcb3a3fcf8389296c49467f27e1d6", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", status: {code: 1}, flags: 257}
                  - {name: int, traceId: fa7153f7ed1cb6c0fcf2ffb2fac21748, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", flags: 256, attributes: [{key: v, value: {intValue: 50}}]}
                  - {name: negative, traceId: "228d6a97a9838dc800e58b3c74ba7b11", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {intValue: -5}}]}
                  - {name: large, traceId: afacdb0a401ccdf6b48551bbc00e8a74, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {intValue: 500}}]}
                  - {name: double, traceId: e8cd7da078a86726031ad64f35f5a6c0, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {doubleValue: 50.0}}]}
                  - {name: text, traceId: "1cb251ec0d568de6a929b520c4aed8d1", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: "500"}}]}
                  - {name: health, traceId: "555bf8344ca0caf09b42f55e185526d8", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: "/health"}}]}
                  - {name: empty, traceId: a2e4822a98337283e39f7b60acf85ec9, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: ""}}]}
                  - {name: "true", traceId: b326b5062b2f0e69046810717534cb09, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {boolValue: true}}]}
                  - {name: "false", traceId: "68934a3e9455fa72420237eb05902327", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {boolValue: false}}]}
                  - {name: event, traceId: "4119639092e62c55ea8be348e4d9260d", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", events: [{name: exception, attributes: [{key: "n", value: {intValue: 1}}]}]}
                  - {name: state, traceId: "9ed39e2ea931586b6a985a6942ef573e", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", traceState: "a=1, vip=yes"}
                  - {name: other-state, traceId: "5999f74d2cc4b0dd4331d6bd1297cd70", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", traceState: "vip=no"}
                  - {name: invalid-state, traceId: "0ab45fa018d07529c5a949d0459db247", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", traceState: "vip=yes,Bad"}
          - resource: {attributes: [{key: v, value: {stringValue: "/health"}}]}
            schemaUrl: "https://example.com/1.0"
            scopeSpans:
              - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                schemaUrl: "https://example.com/1.0"
                spans:
                  - {name: resource-text, traceId: "435c16f92e8218796ecf4a55d7cb1506", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
          - resource: {attributes: [{key: v, value: {intValue: 50}}]}
            scopeSpans:
              - spans:
                  - {name: resource-int, traceId: "52cbed6d1055aa52faee2e1f7dabd861", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
cases:
  - name: status-flags-and-state
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "status_code"
          type = "status_code"
          status_code { status_codes = ["ERROR"] }
        }
        policy {
          name = "trace_flags"
          type = "trace_flags"
        }
        policy {
          name = "trace_state"
          type = "trace_state"
          trace_state {
            key    = "vip"
            values = ["yes"]
          }
        }
  - name: latency
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "latency"
          type = "latency"
          latency { threshold_ms = 100 }
        }
  - name: latency-range
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "latency"
          type = "latency"
          latency {
            threshold_ms       = 100
            upper_threshold_ms = 500
          }
        }
  - name: numeric-attribute
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "numeric_attribute"
          type = "numeric_attribute"
          numeric_attribute {
            key       = "v"
            min_value = 10
            max_value = 100
          }
        }
  - name: string-attribute
    vary: [otelcol.processor.tail_sampling]
    vary_except: ['decision_wait = omitted', 'num_traces = 3', 'policy > (name|type)', '> output']
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "string_attribute"
          type = "string_attribute"
          string_attribute {
            key    = "v"
            values = ["/health", "50", "^$"]
          }
        }
  - name: inverted-attributes
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "and"
          type = "and"
          and {
            and_sub_policy {
              name = "string_attribute"
              type = "string_attribute"
              string_attribute {
                key                    = "v"
                values                 = ["^/h"]
                enabled_regex_matching = true
                invert_match           = true
              }
            }
            and_sub_policy {
              name = "numeric_attribute"
              type = "numeric_attribute"
              numeric_attribute {
                key          = "v"
                min_value    = 1
                max_value    = 100
                invert_match = true
              }
            }
          }
        }
  - name: boolean-attribute
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "boolean_attribute"
          type = "boolean_attribute"
          boolean_attribute {
            key   = "v"
            value = false
          }
        }
  - name: probabilistic
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "probabilistic"
          type = "probabilistic"
          probabilistic { sampling_percentage = 40 }
        }
  - name: span-count
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "span_count"
          type = "span_count"
          span_count {
            min_spans = 2
            max_spans = 2
          }
        }
  - name: ottl-condition
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "ottl_condition"
          type = "ottl_condition"
          ottl_condition {
            error_mode = "ignore"
            span       = ["Substring(attributes[\"v\"], 0, 3) == \"/he\"", "span.name == \"fast\"", "resource.attributes[\"v\"] == 50"]
            spanevent  = ["name == \"exception\" and spanevent.attributes[\"n\"] == 1"]
          }
        }
  - name: and
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "and"
          type = "and"
          and {
            and_sub_policy {
              name = "span_count"
              type = "span_count"
              span_count { min_spans = 2 }
            }
            and_sub_policy {
              name = "string_attribute"
              type = "string_attribute"
              string_attribute {
                key          = "v"
                values       = ["x"]
                invert_match = true
              }
            }
            and_sub_policy {
              name = "latency"
              type = "latency"
              latency { threshold_ms = 500 }
            }
          }
        }
  - name: not
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "not"
          type = "not"
          not {
            not_sub_policy {
              name = "ottl_condition"
              type = "ottl_condition"
              ottl_condition {
                error_mode = "propagate"
                span       = ["Substring(attributes[\"v\"], 0, 3) == \"/he\"", "name == \"fast\""]
              }
            }
          }
        }
  - name: drop
    with:
      ARGUMENTS: |
        decision_wait         = "100ms"
        sample_on_first_match = true
        policy {
          name = "always_sample"
          type = "always_sample"
        }
        policy {
          name = "drop"
          type = "drop"
          drop {
            drop_sub_policy {
              name = "string_attribute"
              type = "string_attribute"
              string_attribute {
                key    = "v"
                values = ["/health"]
              }
            }
          }
        }
        policy {
          name = "both"
          type = "drop"
          drop {
            drop_sub_policy {
              name = "status_code"
              type = "status_code"
              status_code { status_codes = ["ERROR"] }
            }
            drop_sub_policy {
              name = "latency"
              type = "latency"
              latency { threshold_ms = 500 }
            }
          }
        }
  - name: composite
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "composite"
          type = "composite"
          composite {
            max_total_spans_per_second = 100
            policy_order               = ["latency", "removed"]
            composite_sub_policy {
              name = "status_code"
              type = "status_code"
              status_code { status_codes = ["ERROR"] }
            }
            composite_sub_policy {
              name = "latency"
              type = "latency"
              latency { threshold_ms = 500 }
            }
            composite_sub_policy {
              name = "and"
              type = "and"
              and {
                and_sub_policy {
                  name = "trace_flags"
                  type = "trace_flags"
                }
              }
            }
            rate_allocation {
              policy  = "status_code"
              percent = 2
            }
            rate_allocation {
              policy  = "latency"
              percent = 50
            }
            rate_allocation {
              policy  = "and"
              percent = 0
            }
          }
        }
  - name: rate-and-bytes-limiting
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "rate_limiting"
          type = "rate_limiting"
          rate_limiting { spans_per_second = 1 }
        }
        policy {
          name = "bytes_limiting"
          type = "bytes_limiting"
          bytes_limiting {
            bytes_per_second = 1
            burst_capacity   = 400
          }
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: many/0, traceId: "8cd283d8b7bacc277f2bae5e26ce6d1e", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                    - {name: many/1, traceId: "8cd283d8b7bacc277f2bae5e26ce6d1e", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                    - {name: many/2, traceId: "8cd283d8b7bacc277f2bae5e26ce6d1e", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                    - name: heavy/0
                      traceId: "7cfe64ea44dc3bbeb63b29ff3039a481"
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000000010000000"
                      attributes:
                        - key: v
                          value:
                            stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
                    - name: heavy/1
                      traceId: "7cfe64ea44dc3bbeb63b29ff3039a481"
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000000010000000"
                      attributes:
                        - key: v
                          value:
                            stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
                    - {name: both/0, traceId: f6cb3e816496528d4187db53bc66567f, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}]}
                    - {name: both/1, traceId: f6cb3e816496528d4187db53bc66567f, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}]}
                    - {name: both/2, traceId: f6cb3e816496528d4187db53bc66567f, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}]}
                    - {name: both/3, traceId: f6cb3e816496528d4187db53bc66567f, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}]}
  - name: late-spans-and-size
    with:
      ARGUMENTS: |
        decision_wait            = "100ms"
        maximum_trace_size_bytes = 500
        decision_cache           = {sampled_cache_size = 10, non_sampled_cache_size = 10}
        policy {
          name = "status_code"
          type = "status_code"
          status_code { status_codes = ["ERROR"] }
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: kept/1, traceId: "4d8b6084f3d167b76cac66a22a91be02", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", status: {code: 2}}
                    - {name: dropped/1, traceId: "41d368a58ee26891a6a586ddaaa604f8", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                    - name: large/0
                      traceId: afacdb0a401ccdf6b48551bbc00e8a74
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000000010000000"
                      status: {code: 2}
                      attributes:
                        - key: v
                          value:
                            stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
                    - name: large/1
                      traceId: afacdb0a401ccdf6b48551bbc00e8a74
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000000010000000"
                      status: {code: 2}
                      attributes:
                        - key: v
                          value:
                            stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
                    - name: large/2
                      traceId: afacdb0a401ccdf6b48551bbc00e8a74
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000000010000000"
                      status: {code: 2}
                      attributes:
                        - key: v
                          value:
                            stringValue: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
      - {sleep: 2.5}
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: dropped/2, traceId: "41d368a58ee26891a6a586ddaaa604f8", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
                    - {name: kept/2, traceId: "4d8b6084f3d167b76cac66a22a91be02", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000"}
  - name: boolean-attribute-inverted
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "boolean_attribute"
          type = "boolean_attribute"
          boolean_attribute {
            key          = "v"
            value        = true
            invert_match = true
          }
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: "true", traceId: b326b5062b2f0e69046810717534cb09, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {boolValue: true}}]}
                    - {name: "false", traceId: "68934a3e9455fa72420237eb05902327", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", attributes: [{key: v, value: {boolValue: false}}]}
  - name: composite-without-allocation
    with:
      ARGUMENTS: |
        decision_wait = "100ms"
        policy {
          name = "composite"
          type = "composite"
          composite {
            max_total_spans_per_second = 100
            policy_order               = ["latency", "removed"]
            composite_sub_policy {
              name = "status_code"
              type = "status_code"
              status_code { status_codes = ["ERROR"] }
            }
            composite_sub_policy {
              name = "latency"
              type = "latency"
              latency { threshold_ms = 500 }
            }
            composite_sub_policy {
              name = "and"
              type = "and"
              and {
                and_sub_policy {
                  name = "trace_flags"
                  type = "trace_flags"
                }
              }
            }
            rate_allocation {
              policy  = "latency"
              percent = 50
            }
          }
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: slow, traceId: "4fe9dfe784a2be25dd8aec3b403c3654", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000900000000"}
                    - {name: error, traceId: cb5e100e5a9a3e7f6d1fd97512215282, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000010000000", status: {code: 2}}
differences:
  - summary: "The tail sampling policy `boolean_attribute` applies `invert_match`. Alloy accepts the argument and ignores it."
    reason: "The argument works as documented, and as in the other attribute policies."
    cases: [boolean-attribute-inverted]
  - summary: "A `composite` sub-policy without a `rate_allocation` block gets an equal share of the rate. In Alloy its rate is zero, so it drops every trace that it matches."
    reason: "Traces that match a configured policy are not lost."
    cases: [composite-without-allocation]
  - summary: "The tail sampling policy `latency` does not match a trace that lasts exactly `threshold_ms`. Alloy 1.18 matches it unless `upper_threshold_ms` is set."
    reason: "The threshold has one meaning, so adjacent ranges do not overlap. Alloy 1.19 has the same rule."
    cases: [latency, composite]
