# Every path of every context, read and written.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.processor.transform.p.input]
        metrics = [otelcol.processor.transform.p.input]
        logs    = [otelcol.processor.transform.p.input]
      }
    }
    otelcol.processor.transform "p" {
      ${ARGUMENTS}
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
      }
    }
cases:
  - name: "read-span"
    with:
      ARGUMENTS: |
        trace_statements {
          context    = "span"
          statements = [
            `set(attributes["name"], name)`,
            `set(attributes["trace_id.string"], trace_id.string)`,
            `set(attributes["span_id.string"], span_id.string)`,
            `set(attributes["parent_span_id.string"], parent_span_id.string)`,
            `set(attributes["trace_state"], trace_state)`,
            `set(attributes["trace_state#2"], trace_state["b"])`,
            `set(attributes["trace_state#3"], trace_state["none"])`,
            `set(attributes["kind"], kind)`,
            `set(attributes["kind.string"], kind.string)`,
            `set(attributes["kind.deprecated_string"], kind.deprecated_string)`,
            `set(attributes["start_time_unix_nano"], start_time_unix_nano)`,
            `set(attributes["end_time_unix_nano"], end_time_unix_nano)`,
            `set(attributes["UnixNano"], UnixNano(start_time))`,
            `set(attributes["UnixNano#2"], UnixNano(end_time))`,
            `set(attributes["Seconds"], Seconds(end_time-start_time))`,
            `set(attributes["attributes"], attributes["k"])`,
            `set(attributes["dropped_attributes_count"], dropped_attributes_count)`,
            `set(attributes["dropped_events_count"], dropped_events_count)`,
            `set(attributes["dropped_links_count"], dropped_links_count)`,
            `set(attributes["Len"], Len(events))`,
            `set(attributes["Len#2"], Len(links))`,
            `set(attributes["IsList"], IsList(events))`,
            `set(attributes["IsList#2"], IsList(links))`,
            `set(attributes["IsMap"], IsMap(attributes))`,
            `set(attributes["status.code"], status.code)`,
            `set(attributes["status.message"], status.message)`,
            `set(attributes["flags"], flags)`,
            `set(attributes["span.name"], span.name)`,
            `set(attributes["IsRootSpan"], IsRootSpan())`,
            `set(attributes["SPAN_KIND_UNSPECIFIED"], SPAN_KIND_UNSPECIFIED)`,
            `set(attributes["SPAN_KIND_INTERNAL"], SPAN_KIND_INTERNAL)`,
            `set(attributes["SPAN_KIND_SERVER"], SPAN_KIND_SERVER)`,
            `set(attributes["SPAN_KIND_CLIENT"], SPAN_KIND_CLIENT)`,
            `set(attributes["SPAN_KIND_PRODUCER"], SPAN_KIND_PRODUCER)`,
            `set(attributes["STATUS_CODE_UNSET"], STATUS_CODE_UNSET)`,
            `set(attributes["STATUS_CODE_ERROR"], STATUS_CODE_ERROR)`,
            `set(attributes["resource.attributes"], resource.attributes["host"])`,
            `set(attributes["resource.dropped_attributes_count"], resource.dropped_attributes_count)`,
            `set(attributes["resource.schema_url"], resource.schema_url)`,
            `set(attributes["scope.name"], scope.name)`,
            `set(attributes["scope.version"], scope.version)`,
            `set(attributes["scope.attributes"], scope.attributes)`,
            `set(attributes["scope.dropped_attributes_count"], scope.dropped_attributes_count)`,
            `set(attributes["scope.schema_url"], scope.schema_url)`,
            `set(attributes["instrumentation_scope.name"], instrumentation_scope.name)`,
            `set(attributes["if"], true) where parent_span_id == SpanID(0x0000000000000000)`,
            `set(attributes["if#2"], true) where span_id == 0x0102030405060708`,
            `set(attributes["if#3"], true) where trace_id == TraceID(trace_id.string)`,
            `set(attributes["if#4"], true) where parent_span_id == nil`,
            `set(attributes["if#5"], true) where status == nil`,
            `set(attributes["if#6"], true) where start_time < end_time`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeSpans:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  spans:
                    - name: full
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: k, value: {stringValue: v}}]
                      parentSpanId: "1112131415161718"
                      traceState: "a=1,b=2"
                      kind: 2
                      flags: 257
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      droppedAttributesCount: 3
                      droppedEventsCount: 4
                      droppedLinksCount: 5
                      status: {code: 2, message: failed}
                      events:
                        - {name: first, timeUnixNano: "1700000000000000000", attributes: [{key: e, value: {intValue: 1}}], droppedAttributesCount: 6}
                        - {name: second}
                      links: [{traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}]
                    - {name: empty}
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
  - name: "write-span"
    with:
      ARGUMENTS: |
        trace_statements {
          context    = "span"
          statements = [
            `set(trace_id, TraceID(0xffeeddccbbaa99887766554433221100)) where span.name == "1"`,
            `set(span_id, SpanID("ffeeddccbbaa9988")) where span.name == "1"`,
            `set(parent_span_id, SpanID(0x0000000000000000)) where span.name == "1"`,
            `set(trace_id.string, "FFEEDDCCBBAA99887766554433221100") where span.name == "2"`,
            `set(span_id.string, "ffeeddccbbaa9988") where span.name == "2"`,
            `set(parent_span_id.string, span_id.string) where span.name == "2"`,
            `set(trace_id.string, "ff") where span.name == "3"`,
            `set(span_id.string, "") where span.name == "3"`,
            `set(parent_span_id, 0x0102030405060708) where span.name == "3"`,
            `set(trace_id, span_id) where span.name == "3"`,
            `set(trace_state, "c=3") where span.name == "4"`,
            `set(kind, SPAN_KIND_CONSUMER) where span.name == "4"`,
            `set(status.code, STATUS_CODE_OK) where span.name == "4"`,
            `set(status.message, "") where span.name == "4"`,
            `set(flags, 1) where span.name == "4"`,
            `set(trace_state["b"], "new") where span.name == "5"`,
            `set(trace_state["c"], "3") where span.name == "5"`,
            `set(kind.string, "Client") where span.name == "5"`,
            `set(trace_state["Bad Key"], "x") where span.name == "6"`,
            `set(trace_state["d"], "a,b") where span.name == "6"`,
            `set(trace_state["e"], "") where span.name == "6"`,
            `set(trace_state["f"], 1) where span.name == "6"`,
            `set(trace_state, "not valid") where span.name == "7"`,
            `set(attributes["read"], trace_state["a"]) where span.name == "7"`,
            `set(trace_state["a"], "1") where span.name == "7"`,
            `set(trace_state, "a=1, b=2 ,,t@v=x y") where span.name == "8"`,
            `set(attributes["read"], trace_state["b"]) where span.name == "8"`,
            `set(trace_state["c"], "3") where span.name == "8"`,
            `set(trace_state, "a=1,a=2") where span.name == "9"`,
            `set(attributes["read"], trace_state["a"]) where span.name == "9"`,
            `set(trace_state["c"], "3") where span.name == "9"`,
            `set(kind.deprecated_string, "SPAN_KIND_PRODUCER") where span.name == "10"`,
            `set(kind.string, "client") where span.name == "10"`,
            `set(status.code, 9) where span.name == "10"`,
            `set(flags, -1) where span.name == "10"`,
            `set(kind, 17) where span.name == "11"`,
            `set(attributes["kind"], kind.string) where span.name == "11"`,
            `set(attributes["old"], kind.deprecated_string) where span.name == "11"`,
            `set(name, 1) where span.name == "11"`,
            `set(kind, "x") where span.name == "11"`,
            `set(start_time, end_time - Duration("1h")) where span.name == "12"`,
            `set(end_time_unix_nano, 5) where span.name == "12"`,
            `set(start_time_unix_nano, 1.5) where span.name == "12"`,
            `set(end_time, Unix(-1)) where span.name == "13"`,
            `set(start_time, Time("0001-01-01", "%F")) where span.name == "13"`,
            `set(dropped_attributes_count, 0) where span.name == "14"`,
            `set(dropped_events_count, -1) where span.name == "14"`,
            `set(dropped_links_count, 4294967297) where span.name == "14"`,
            `set(attributes, {"only": 1}) where span.name == "15"`,
            `set(links, events) where span.name == "15"`,
            `set(status, status) where span.name == "15"`,
            `set(attributes, "x") where span.name == "15"`,
            `set(events, []) where span.name == "16"`,
            `set(links, nil) where span.name == "16"`,
            `set(attributes, resource.attributes) where span.name == "16"`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - name: "1"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "2"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "3"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "4"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "5"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "6"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "7"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "8"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "9"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "10"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "11"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "12"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "13"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "14"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "15"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
                    - name: "16"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      traceState: "a=1,b=2"
                      parentSpanId: "1112131415161718"
                      kind: 2
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      status: {code: 2, message: m}
                      events: [{name: e}]
  - name: "self-assignment"
    with:
      ARGUMENTS: |
        trace_statements {
          context    = "span"
          statements = [
            `set(events, events)`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - {scope: {name: lib}, spans: [{name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: e}]}]}
  - name: "span-event"
    with:
      ARGUMENTS: |
        trace_statements {
          context    = "spanevent"
          statements = [
            `set(attributes["name"], name)`,
            `set(attributes["time_unix_nano"], time_unix_nano)`,
            `set(attributes["UnixMilli"], UnixMilli(time))`,
            `set(attributes["attributes"], attributes["e"])`,
            `set(attributes["dropped_attributes_count"], dropped_attributes_count)`,
            `set(attributes["event_index"], event_index)`,
            `set(attributes["spanevent.name"], spanevent.name)`,
            `set(attributes["span.name"], span.name)`,
            `set(attributes["span.attributes"], span.attributes["k"])`,
            `set(attributes["span.status.code"], span.status.code)`,
            `set(attributes["SPAN_KIND_SERVER"], SPAN_KIND_SERVER)`,
            `set(attributes["cache"], cache["seen"])`,
            `set(attributes["resource.attributes"], resource.attributes["host"])`,
            `set(attributes["resource.dropped_attributes_count"], resource.dropped_attributes_count)`,
            `set(attributes["resource.schema_url"], resource.schema_url)`,
            `set(attributes["scope.name"], scope.name)`,
            `set(attributes["scope.version"], scope.version)`,
            `set(attributes["scope.attributes"], scope.attributes)`,
            `set(attributes["scope.dropped_attributes_count"], scope.dropped_attributes_count)`,
            `set(attributes["scope.schema_url"], scope.schema_url)`,
            `set(attributes["instrumentation_scope.name"], instrumentation_scope.name)`,
            `set(cache["seen"], true)`,
            `set(name, Concat([span.name, name], "."))`,
            `set(time, span.end_time) where event_index == 1`,
            `set(time_unix_nano, 7) where event_index == 0`,
            `set(dropped_attributes_count, 1)`,
            `append(span.attributes["events"], name)`,
            `set(span.attributes["count"], Len(span.events))`,
            `set(resource.attributes["last"], name)`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeSpans:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  spans:
                    - name: full
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: k, value: {stringValue: v}}]
                      parentSpanId: "1112131415161718"
                      traceState: "a=1,b=2"
                      kind: 2
                      flags: 257
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000001500000000"
                      droppedAttributesCount: 3
                      droppedEventsCount: 4
                      droppedLinksCount: 5
                      status: {code: 2, message: failed}
                      events:
                        - {name: first, timeUnixNano: "1700000000000000000", attributes: [{key: e, value: {intValue: 1}}], droppedAttributesCount: 6}
                        - {name: second}
                      links: [{traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}]
                    - {name: none, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
  - name: "read-log"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(attributes["time_unix_nano"], time_unix_nano)`,
            `set(attributes["observed_time_unix_nano"], observed_time_unix_nano)`,
            `set(attributes["UnixNano"], UnixNano(time))`,
            `set(attributes["Year"], Year(observed_time))`,
            `set(attributes["severity_number"], severity_number)`,
            `set(attributes["severity_text"], severity_text)`,
            `set(attributes["body"], body)`,
            `set(attributes["body.string"], body.string)`,
            `set(attributes["attributes"], attributes["k"])`,
            `set(attributes["dropped_attributes_count"], dropped_attributes_count)`,
            `set(attributes["flags"], flags)`,
            `set(attributes["trace_id.string"], trace_id.string)`,
            `set(attributes["span_id.string"], span_id.string)`,
            `set(attributes["event_name"], event_name)`,
            `set(attributes["log.body"], log.body)`,
            `set(attributes["resource.attributes"], resource.attributes["host"])`,
            `set(attributes["resource.dropped_attributes_count"], resource.dropped_attributes_count)`,
            `set(attributes["resource.schema_url"], resource.schema_url)`,
            `set(attributes["scope.name"], scope.name)`,
            `set(attributes["scope.version"], scope.version)`,
            `set(attributes["scope.attributes"], scope.attributes)`,
            `set(attributes["scope.dropped_attributes_count"], scope.dropped_attributes_count)`,
            `set(attributes["scope.schema_url"], scope.schema_url)`,
            `set(attributes["instrumentation_scope.name"], instrumentation_scope.name)`,
          ]
        }
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeLogs:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  logRecords:
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: event
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - {}
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
  - name: "write-log"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(time, observed_time + Duration("1s")) where event_name == "1"`,
            `set(observed_time_unix_nano, 1) where event_name == "1"`,
            `set(severity_number, SEVERITY_NUMBER_FATAL2) where event_name == "1"`,
            `set(severity_text, "") where event_name == "1"`,
            `set(time_unix_nano, 0) where event_name == "2"`,
            `set(observed_time, time) where event_name == "2"`,
            `set(flags, -1) where event_name == "2"`,
            `set(dropped_attributes_count, 9) where event_name == "2"`,
            `set(severity_number, 99) where event_name == "2"`,
            `set(trace_id, TraceID("ffeeddccbbaa99887766554433221100")) where event_name == "3"`,
            `set(span_id.string, "0000000000000000") where event_name == "3"`,
            `set(severity_text, 1) where event_name == "3"`,
            `set(body, {"a": [1]}) where event_name == "4"`,
            `set(body["a"][0], "x") where event_name == "4"`,
            `set(body["b"]["c"], 1.5) where event_name == "4"`,
            `set(body[0], 1) where event_name == "4"`,
            `set(body, [1, {"a": 2}]) where event_name == "5"`,
            `set(body[1]["a"], 3) where event_name == "5"`,
            `set(body[2], 1) where event_name == "5"`,
            `set(attributes["text"], body.string) where event_name == "5"`,
            `set(body["a"], 1) where event_name == "6"`,
            `set(body.string, 1) where event_name == "6"`,
            `set(body, nil) where event_name == "6"`,
            `set(body, time) where event_name == "6"`,
            `set(body, 0x6162) where event_name == "7"`,
            `set(attributes["text"], body.string) where event_name == "7"`,
            `set(body, {"a": 1}) where event_name == "8"`,
            `set(body.string, "text") where event_name == "8"`,
            `set(body, attributes) where event_name == "9"`,
            `set(attributes, {}) where event_name == "9"`,
            `set(cache["a"]["b"], 1) where event_name == "10"`,
            `merge_maps(cache, {"c": [2]}, "upsert") where event_name == "10"`,
            `append(cache["c"], 3) where event_name == "10"`,
            `set(attributes["cache"], cache) where event_name == "10"`,
            `set(attributes["cache"], cache) where event_name == "11"`,
            `set(cache, {"x": 1, "y": 2}) where event_name == "11"`,
            `delete_key(cache, "x") where event_name == "11"`,
            `set(cache, 1) where event_name == "11"`,
            `set(body, cache) where event_name == "11"`,
            `set(body, ParseJSON("{\"a\":{\"b\":1},\"c\":2}")) where event_name == "12"`,
            `flatten(body) where event_name == "12"`,
            `delete_key(body, "c") where event_name == "12"`,
            `merge_maps(attributes, body, "insert") where event_name == "12"`,
            `replace_pattern(severity_text, "N", "n") where event_name == "13"`,
            `replace_match(body, "l*", "x") where event_name == "13"`,
            `append(body, "y") where event_name == "13"`,
            `replace_pattern(trace_id.string, "^01", "ff") where event_name == "13"`,
          ]
        }
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs:
                - scope: {name: lib}
                  logRecords:
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "1"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "2"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "3"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "4"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "5"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "6"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "7"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "8"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "9"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "10"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "11"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "12"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
                    - body: {stringValue: line}
                      timeUnixNano: "1700000000000000000"
                      observedTimeUnixNano: "1700000001500000000"
                      severityNumber: 9
                      severityText: INFO
                      flags: 1
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      eventName: "13"
                      droppedAttributesCount: 3
                      attributes: [{key: k, value: {stringValue: v}}]
  - name: "read-datapoint"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "datapoint"
          statements = [
            `set(attributes["start_time_unix_nano"], start_time_unix_nano)`,
            `set(attributes["time_unix_nano"], time_unix_nano)`,
            `set(attributes["UnixNano"], UnixNano(start_time))`,
            `set(attributes["UnixNano#2"], UnixNano(time))`,
            `set(attributes["value_double"], value_double)`,
            `set(attributes["value_int"], value_int)`,
            `set(attributes["Len"], Len(exemplars))`,
            `set(attributes["flags"], flags)`,
            `set(attributes["count"], count)`,
            `set(attributes["sum"], sum)`,
            `set(attributes["bucket_counts"], bucket_counts)`,
            `set(attributes["explicit_bounds"], explicit_bounds)`,
            `set(attributes["Len#2"], Len(bucket_counts))`,
            `set(attributes["IsList"], IsList(bucket_counts))`,
            `set(attributes["IsList#2"], IsList(explicit_bounds))`,
            `set(attributes["scale"], scale)`,
            `set(attributes["zero_count"], zero_count)`,
            `set(attributes["positive.offset"], positive.offset)`,
            `set(attributes["positive.bucket_counts"], positive.bucket_counts)`,
            `set(attributes["negative.offset"], negative.offset)`,
            `set(attributes["negative.bucket_counts"], negative.bucket_counts)`,
            `set(attributes["Len#3"], Len(quantile_values))`,
            `set(attributes["metric.name"], metric.name)`,
            `set(attributes["metric.description"], metric.description)`,
            `set(attributes["metric.unit"], metric.unit)`,
            `set(attributes["metric.type"], metric.type)`,
            `set(attributes["metric.aggregation_temporality"], metric.aggregation_temporality)`,
            `set(attributes["metric.is_monotonic"], metric.is_monotonic)`,
            `set(attributes["metric.metadata"], metric.metadata)`,
            `set(attributes["Len#4"], Len(metric.data_points))`,
            `set(attributes["datapoint.attributes"], datapoint.attributes["k"])`,
            `set(attributes["FLAG_NONE"], FLAG_NONE)`,
            `set(attributes["FLAG_NO_RECORDED_VALUE"], FLAG_NO_RECORDED_VALUE)`,
            `set(attributes["METRIC_DATA_TYPE_SUMMARY"], METRIC_DATA_TYPE_SUMMARY)`,
            `set(attributes["AGGREGATION_TEMPORALITY_DELTA"], AGGREGATION_TEMPORALITY_DELTA)`,
            `set(attributes["scope.name"], scope.name)`,
            `set(attributes["resource.schema_url"], resource.schema_url)`,
            `set(attributes["if"], true) where positive == nil`,
            `set(attributes["if#2"], true) where exemplars == nil`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeMetrics:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  metrics:
                    - name: gauge
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: exponential
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: summary
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
  - name: "write-datapoint"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "datapoint"
          statements = [
            `set(value_double, Double(value_int) / 2) where metric.name == "sum"`,
            `set(value_int, Int(value_double)) where metric.name == "gauge"`,
            `set(value_double, 1) where metric.name == "gauge"`,
            `set(start_time, time - Duration("1m"))`,
            `set(time_unix_nano, time_unix_nano + 1)`,
            `set(flags, FLAG_NO_RECORDED_VALUE) where metric.name == "sum"`,
            `set(count, 20)`,
            `set(sum, 1.25)`,
            `set(scale, -2)`,
            `set(zero_count, 3)`,
            `set(positive.offset, -4)`,
            `set(negative, positive)`,
            `set(exemplars, exemplars)`,
            `set(quantile_values, quantile_values)`,
            `set(attributes["bounds"], "set") where metric.name == "histogram"`,
            `set(explicit_bounds, [1.0, 3.0]) where attributes["k"] == "a"`,
            `set(bucket_counts, [5, 5, 10]) where attributes["k"] == "a"`,
            `set(positive.bucket_counts, [9])`,
            `set(bucket_counts, bucket_counts)`,
            `set(metric.description, Concat([metric.description, attributes["k"]], "+"))`,
            `set(metric.aggregation_temporality, AGGREGATION_TEMPORALITY_DELTA)`,
            `set(metric.is_monotonic, false)`,
            `set(metric.metadata["new"], 1)`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: exponential
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: summary
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
  - name: metric
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `set(metadata["name"], name)`,
            `set(metadata["description"], description)`,
            `set(metadata["unit"], unit)`,
            `set(metadata["type"], type)`,
            `set(metadata["aggregation_temporality"], aggregation_temporality)`,
            `set(metadata["is_monotonic"], is_monotonic)`,
            `set(metadata["Len"], Len(data_points))`,
            `set(metadata["metadata"], metadata["m"])`,
            `set(metadata["metric.name"], metric.name)`,
            `set(metadata["METRIC_DATA_TYPE_NONE"], METRIC_DATA_TYPE_NONE)`,
            `set(metadata["METRIC_DATA_TYPE_GAUGE"], METRIC_DATA_TYPE_GAUGE)`,
            `set(metadata["METRIC_DATA_TYPE_SUM"], METRIC_DATA_TYPE_SUM)`,
            `set(metadata["METRIC_DATA_TYPE_HISTOGRAM"], METRIC_DATA_TYPE_HISTOGRAM)`,
            `set(metadata["METRIC_DATA_TYPE_EXPONENTIAL_HISTOGRAM"], METRIC_DATA_TYPE_EXPONENTIAL_HISTOGRAM)`,
            `set(metadata["AGGREGATION_TEMPORALITY_UNSPECIFIED"], AGGREGATION_TEMPORALITY_UNSPECIFIED)`,
            `set(metadata["AGGREGATION_TEMPORALITY_CUMULATIVE"], AGGREGATION_TEMPORALITY_CUMULATIVE)`,
            `set(metadata["scope.name"], scope.name)`,
            `set(name, ToUpperCase(name))`,
            `set(description, "")`,
            `set(unit, "ms")`,
            `set(type, METRIC_DATA_TYPE_SUM)`,
            `set(aggregation_temporality, AGGREGATION_TEMPORALITY_DELTA)`,
            `set(is_monotonic, false)`,
            `set(data_points, data_points)`,
            `delete_key(metadata, "m")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: exponential
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: summary
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
  - name: "resource-and-scope"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "resource"
          statements = [
            `set(attributes["attributes"], attributes["host"])`,
            `set(attributes["dropped_attributes_count"], dropped_attributes_count)`,
            `set(attributes["schema_url"], schema_url)`,
            `set(attributes["resource.schema_url"], resource.schema_url)`,
            `set(schema_url, "resource/2")`,
            `set(dropped_attributes_count, 7)`,
            `set(cache["a"], 1)`,
            `set(attributes["cache"], cache)`,
          ]
        }
        log_statements {
          context    = "scope"
          statements = [
            `set(attributes["name"], name)`,
            `set(attributes["version"], version)`,
            `set(attributes["dropped_attributes_count"], dropped_attributes_count)`,
            `set(attributes["schema_url"], schema_url)`,
            `set(attributes["resource.schema_url"], resource.schema_url)`,
            `set(attributes["cache"], cache)`,
            `set(name, "new")`,
            `set(version, "")`,
            `set(schema_url, "scope/2")`,
            `set(dropped_attributes_count, 8)`,
            `set(resource.attributes["scope"], name)`,
          ]
        }
        trace_statements {
          context    = "resource"
          statements = [
            `keep_keys(attributes, [])`,
          ]
        }
        trace_statements {
          context    = "scope"
          statements = [
            `set(attributes, {"a": 1})`,
          ]
        }
        metric_statements {
          context    = "resource"
          statements = [
            `set(attributes["a"], 1)`,
          ]
        }
        metric_statements {
          context    = "scope"
          statements = [
            `set(name, resource.attributes["host"])`,
          ]
        }
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeLogs:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  logRecords: [{body: {stringValue: full}}]
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: empty}}]}]}]}}
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeSpans:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  spans: [{name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}]
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}], droppedAttributesCount: 1}
              scopeMetrics:
                - scope: {name: lib, version: "1.0", attributes: [{key: s, value: {intValue: 1}}], droppedAttributesCount: 2}
                  metrics:
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                  schemaUrl: "scope/1"
              schemaUrl: "resource/1"
  - name: "shared-resource"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(attributes["before"], resource.attributes["last"])`,
            `set(resource.attributes["last"], body)`,
            `append(scope.attributes["seen"], body)`,
            `set(resource.schema_url, body)`,
          ]
        }
        log_statements {
          context    = "log"
          statements = [
            `set(attributes["after"], resource.attributes["last"])`,
          ]
        }
    send:
      - otlp:
          resourceLogs:
            - {scopeLogs: [{logRecords: [{body: {stringValue: a}}, {body: {stringValue: b}}]}, {logRecords: [{body: {stringValue: c}}]}]}
            - {scopeLogs: [{logRecords: [{body: {stringValue: d}}]}]}
  - name: request
    config: |
      otelcol.receiver.otlp "in" {
        http {
          endpoint         = "${IN}"
          include_metadata = true
        }
        output {
          traces  = [otelcol.processor.transform.p.input]
          metrics = [otelcol.processor.transform.p.input]
          logs    = [otelcol.processor.transform.p.input]
        }
      }
      otelcol.processor.transform "p" {
        ${ARGUMENTS}
        output {
          traces  = [otelcol.exporter.otlphttp.out.input]
          metrics = [otelcol.exporter.otlphttp.out.input]
          logs    = [otelcol.exporter.otlphttp.out.input]
        }
      }
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(attributes["otelcol.client.metadata"], otelcol.client.metadata["x-tenant"])`,
            `set(attributes["otelcol.client.metadata#2"], otelcol.client.metadata["X-Tenant"][0])`,
            `set(attributes["otelcol.client.metadata#3"], otelcol.client.metadata["none"])`,
            `set(attributes["otelcol.client.metadata#4"], otelcol.client.metadata["x-tenant"][1])`,
            `set(attributes["otelcol.client.auth.attributes"], otelcol.client.auth.attributes)`,
            `set(attributes["otelcol.client.auth.attributes#2"], otelcol.client.auth.attributes["subject"])`,
            `set(attributes["otelcol.grpc.metadata"], otelcol.grpc.metadata)`,
            `set(attributes["otelcol.grpc.metadata#2"], otelcol.grpc.metadata["x-tenant"])`,
            `set(attributes["IsString"], IsString(otelcol.client.addr))`,
            `set(attributes["IsMap"], IsMap(otelcol.client.metadata))`,
          ]
        }
    send:
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}, headers: {"x-tenant": one}}
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: b}}]}]}]}}
differences:
  - summary: "`set(events, events)` keeps the events of a span. Alloy deletes them."
    reason: "No data is lost."
    cases: ["self-assignment"]
  - summary: "Transform statements can use `event_index`. In Alloy, such statements have no effect."
    reason: "The path works as documented."
    cases: [span-event]
  - summary: "Bucket counts are a list for `IsList` and can be copied to an attribute. In Alloy, `IsList` is false and the attribute has no value."
    reason: "The attribute keeps the counts."
    cases: [read-datapoint]
depend_on_time_zone: [write-span]
