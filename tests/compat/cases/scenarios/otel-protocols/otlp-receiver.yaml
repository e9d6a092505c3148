defaults:
  with: {HTTP: ''}
  config: |
    otelcol.receiver.otlp "in" {
      http {
        endpoint = "${IN}"
        ${HTTP}
      }
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
      }
    }
cases:
  - name: all-fields
    send:
      - http: {path: /v1/traces, body: {file: traces.json}}
      - http: {path: /v1/logs, body: {file: logs.json}}
      - http: {path: /v1/metrics, body: {file: metrics.json}}
  - name: json-fields
    send:
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s1","kind":"SPAN_KIND_CLIENT"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s2","kind":99}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s3","kind":-1}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s4","kind":"client"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s5","kind":true}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s6","start_time_unix_nano":1700000000000000000}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s7","StartTimeUnixNano":"5"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s8","startTimeUnixNano":"-1"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s9","startTimeUnixNano":"18446744073709551616"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s10","startTimeUnixNano":1.5}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s11","startTimeUnixNano":""}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s12","traceId":"0102030405060708090A0B0C0D0E0F10"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s13","traceId":""}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s14","traceId":"0102"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s15","traceId":"AQIDBAUGBwgJCgsMDQ4PEA=="}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s16","spanId":"zz02030405060708"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s17","spanId":"0000000000000000"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s18","spanId":5}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s19","unknown":{"a":[1,{"b":null}]}}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s20","name":"second"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s21","name":5}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s22","name":null}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s23","status":null}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s24","status":{"code":"STATUS_CODE_OK"}}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s25","status":{"code":1},"status":{"message":"m"}}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s26","attributes":null}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s27","attributes":{}}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s28","attributes":[null]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s29","attributes":[{"key":"a"},{"value":{"intValue":1}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s30","attributes":[{"key":"a","value":{"intValue":1}}],"attributes":[{"key":"b","value":{"intValue":2}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s31","flags":"257"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s32","flags":4294967296}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s33","traceState":"\ud83d"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s34","traceState":"\ud83d\ude00"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s35","attributes":[{"key":"k","value":null}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s36","attributes":[{"key":"k","value":{"intValue":"9223372036854775807"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s37","attributes":[{"key":"k","value":{"intValue":"+5"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s38","attributes":[{"key":"k","value":{"intValue":"0x10"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s39","attributes":[{"key":"k","value":{"intValue":1.5}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s40","attributes":[{"key":"k","value":{"doubleValue":"1.5"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s41","attributes":[{"key":"k","value":{"doubleValue":"Inf"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s42","attributes":[{"key":"k","value":{"doubleValue":"x"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s43","attributes":[{"key":"k","value":{"doubleValue":-0.0}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s44","attributes":[{"key":"k","value":{"doubleValue":5e-324}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s45","attributes":[{"key":"k","value":{"doubleValue":true}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s46","attributes":[{"key":"k","value":{"boolValue":"true"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s47","attributes":[{"key":"k","value":{"bytesValue":"-_8="}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s48","attributes":[{"key":"k","value":{"bytesValue":"AQ\nID"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s49","attributes":[{"key":"k","value":{"bytesValue":"AR=="}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s50","attributes":[{"key":"k","value":{"bytesValue":""}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s51","attributes":[{"key":"k","value":{"stringValue":null}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s52","attributes":[{"key":"k","value":{"stringValue":"a","intValue":1}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s53","attributes":[{"key":"k","value":{"string_value":"a"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s54","attributes":[{"key":"k","value":{"arrayValue":null}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s55","attributes":[{"key":"k","value":{"arrayValue":{"values":[null]}}}]}]}]}]}'}
  - name: json-lenient
    send:
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s1","kind":"2"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s2","startTimeUnixNano":1.7e18}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s3","startTimeUnixNano":null}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s4","kind":null}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s5","attributes":[{"key":"k","value":{"doubleValue":1e999}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s6","attributes":[{"key":"k","value":{"intValue":1e21}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s7","attributes":[{"key":"k","value":{"intValue":9223372036854775808}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s8","attributes":[{"key":"k","value":{"intValue":"9223372036854775808"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s9","attributes":[{"key":"k","value":{"intValue":2.0}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s10","attributes":[{"key":"k","value":{"intValue":null}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s11","attributes":[{"key":"k","value":{"boolValue":null}}]}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s12","attributes":[{"key":"k","value":{"bytesValue":"AQ"}}]}]}]}]}'}
      - http: {path: /v1/traces, body: {base64: "77u/eyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6ImJ5dGUgb3JkZXIgbWFyayJ9XX1dfV19"}}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: json-documents
    send:
      - http: {path: /v1/traces, body: '', record: [content-type]}
      - http: {path: /v1/traces, body: '{}', record: [content-type]}
      - http: {path: /v1/traces, body: 'null', record: [content-type]}
      - http: {path: /v1/traces, body: '[]', record: [content-type]}
      - http: {path: /v1/traces, body: '{', record: [content-type]}
      - http: {path: /v1/traces, body: 'x', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"cut"}]}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceLogs":[{}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resource_spans":[{"scope_spans":[{"spans":[{"name":"snake"}]}]}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"instrumentationLibrarySpans":[{"spans":[{"name":"old"}]}]}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"deprecatedScopeSpans":[{"spans":[{"name":"deprecated"}]}]}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"resource":{"entityRefs":[{"type":"service","idKeys":["a"]}]},"scopeSpans":[{"spans":[{"name":"entity"}]}]}]}', record: [content-type]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"body"}]}]}]}', record: [content-type, body]}
  - name: json-trailing-data
    send:
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"trailing"}]}]}]} x'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"first"}]}]}]}{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"second"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: json-negative-count
    send:
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s1","droppedEventsCount":-1}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: protobuf
    send:
      # Valid
      - http: {path: /v1/traces, body: {base64: "CiQSIhIgKgFhChAAAQIDBAUGBwgJCgsMDQ4PMAI5AAAqNv6clxc="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Empty
      - http: {path: /v1/traces, body: {base64: ""}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Unknown fields
      - http: {path: /v1/traces, body: {base64: "Ch4SHBIaKgd1bmtub3dumAYBkgYBeIkGAQAAAAAAAAA="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Repeated scalar
      - http: {path: /v1/traces, body: {base64: "ChMSERIPKgVmaXJzdCoGc2Vjb25k"}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Short trace ID
      - http: {path: /v1/traces, body: {base64: "Cg8SDRILKgVzaG9ydAoCAQI="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Long span ID
      - http: {path: /v1/traces, body: {base64: "ChUSExIRKgRsb25nEgkAAAAAAAAAAAA="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Empty IDs
      - http: {path: /v1/traces, body: {base64: "ChESDxINKgVlbXB0eQoAEgAiAA=="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Wrong wire type
      - http: {path: /v1/traces, body: {base64: "CgwSChIIKgR3aXJlOAE="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Truncated
      - http: {path: /v1/traces, body: {base64: "CgkSBxIFKgNjdQ=="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Field number 0
      - http: {path: /v1/traces, body: {base64: "CgoSCBIGKgR6ZXJvAAA="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Split status
      - http: {path: /v1/traces, body: {base64: "ChQSEhIQKgVzcGxpdHoCGAJ6AxIBbQ=="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Invalid UTF-8
      - http: {path: /v1/traces, body: {base64: "Cg8SDRILKgR1dGY4GgNh/2I="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # The field number of scope spans before OTLP 0.15
      - http: {path: /v1/traces, body: {base64: "CgrCPgcSBSoDb2xk"}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Unknown group
      - http: {path: /v1/traces, body: {base64: "ChESDxINKgVncm91cJsGCAGcBg=="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # JSON
      - http: {path: /v1/traces, body: {base64: "eyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6Impzb24ifV19XX1dfQ=="}, record: [content-type]}
        headers: {content-type: 'application/x-protobuf'}
      # Unpacked buckets
      - http: {path: /v1/metrics, body: {base64: "CjYSNBIyCgh1bnBhY2tlZEomCiQhAwAAAAAAAAAxAQAAAAAAAAAxAgAAAAAAAAA5AAAAAAAAAAA="}}
        headers: {content-type: 'application/x-protobuf'}
      - http: {path: /v1/traces, body: {base64: "CgoSCBIGKgRib2R5"}, record: [body]}
        headers: {content-type: 'application/x-protobuf'}
  - name: requests
    send:
      - http: {method: GET, path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"GET"}]}]}]}'}
      - http: {method: PUT, path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"PUT"}]}]}]}'}
      - http: {method: DELETE, path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"DELETE"}]}]}]}'}
      - http: {path: /, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/"}]}]}]}'}
      - http: {path: /v1/trace, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/v1/trace"}]}]}]}'}
      - http: {path: /V1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/V1/traces"}]}]}]}'}
      - http: {path: '/v1/traces?a=b', body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/v1/traces?a=b"}]}]}]}'}
      - http: {path: /v1/%74races, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/v1/%74races"}]}]}]}'}
      - http: {path: /v1development/profiles, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/v1development/profiles"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"application/json; charset=utf-8"}]}]}]}'}
        headers: {content-type: 'application/json; charset=utf-8'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"Application/JSON"}]}]}]}'}
        headers: {content-type: 'Application/JSON'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"application/json;"}]}]}]}'}
        headers: {content-type: 'application/json;'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"application/jsonl"}]}]}]}'}
        headers: {content-type: 'application/jsonl'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"application/protobuf"}]}]}]}'}
        headers: {content-type: 'application/protobuf'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"text/plain"}]}]}]}'}
        headers: {content-type: 'text/plain'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":""}]}]}]}'}
        headers: {content-type: ''}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: extra-slashes
    send:
      - http: {path: /v1/traces/, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"/v1/traces/"}]}]}]}'}
      - http: {path: //v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"//v1/traces"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: encodings
    send:
      - http: {path: /v1/traces, body: {base64: "H4sIAAAAAAACA6tWKkotzi8tSk4NLkjMK1ayiq5WKk7OL0Dmwll5ibmpSlZK6VWZBUq1sWAIAOm7g8lAAAAA"}}
        headers: {content-encoding: 'gzip'}
      - http: {path: /v1/traces, body: {base64: "H4sIAAAAAAACA6tWKkotzi8tSgYAAY/dSgkAAAAfiwgAAAAAAAIDSw0uSMwrVrKKrlYqTs4vSEXiwll5ibmpSlZKuam5SalFxUq1sWAIAHOJo5g6AAAA"}}
        headers: {content-encoding: 'gzip'}
      - http: {path: /v1/traces, body: {base64: "eJyrVipKLc4vLUpODS5IzCtWsoquVipOzi9A5sJZeYm5qUpWSlU5mUlKtbFgCAD8YBdI"}}
        headers: {content-encoding: 'zlib'}
      - http: {path: /v1/traces, body: {base64: "eJyrVipKLc4vLUpODS5IzCtWsoquVipOzi9A5sJZeYm5qUpWSimpaTmJJalKtbFgCABDpRhs"}}
        headers: {content-encoding: 'deflate'}
      - http: {path: /v1/traces, body: {base64: "KLUv/SBAAQIAeyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6InpzdGQifV19XX1dfQ=="}}
        headers: {content-encoding: 'zstd'}
      - http: {path: /v1/traces, body: {base64: "QvBBeyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6InNuYXBweSJ9XX1dfV19"}}
        headers: {content-encoding: 'snappy'}
      - http: {path: /v1/traces, body: {base64: "/wYAAHNOYVBwWQFGAACVA4P0eyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6ImZyYW1lZCJ9XX1dfV19"}}
        headers: {content-encoding: 'snappy'}
      - http: {path: /v1/traces, body: {base64: "BCJNGGBAgj8AAIB7InJlc291cmNlU3BhbnMiOlt7InNjb3BlU3BhbnMiOlt7InNwYW5zIjpbeyJuYW1lIjoibHo0In1dfV19XX0AAAAA"}}
        headers: {content-encoding: 'lz4'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"blank"}]}]}]}'}
        headers: {content-encoding: ''}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"br"}]}]}]}'}
        headers: {content-encoding: 'br'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"not gzip"}]}]}]}'}
        headers: {content-encoding: 'gzip'}
      - http: {path: /v1/traces, body: {base64: "H4sIAAAAAAACA6tWKkotzi8tSk4NLkjMK1ayiq5WKk7OL0Dmwll5ibmpSlZKyaUlSrU="}}
        headers: {content-encoding: 'gzip'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"not zstd"}]}]}]}'}
        headers: {content-encoding: 'zstd'}
      - http: {path: /v1/traces, body: {base64: "H4sIAAAAAAACA5Pv5mAAASbm1WFaXrrn9HW9/Hj1PM5oh23qWhem5XdO3+HZocjKzp0rvcK8VJ/OPLnSa+vGBA4Gntk9Po5AfQAq6mJtQAAAAA=="}}
        headers: {content-encoding: 'gzip, gzip'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: encodings-lenient
    send:
      - http: {path: /v1/traces, body: {base64: "/wYAAHNOYVBwWQFPAADUJcjVeyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6Ingtc25hcHB5LWZyYW1lZCJ9XX1dfV19"}}
        headers: {content-encoding: 'x-snappy-framed'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"identity"}]}]}]}'}
        headers: {content-encoding: 'identity'}
      - http: {path: /v1/traces, body: {base64: "H4sIAAAAAAACA6tWKkotzi8tSk4NLkjMK1ayiq5WKk7OL0Dmwll5ibmpSlZKpQUFqUUKyYnFqUq1sWAIALHd9iVGAAAA"}}
        headers: {content-encoding: 'GZIP'}
      - http: {path: /v1/traces, body: {base64: "q1YqSi3OLy1KTg0uSMwrVrKKrlYqTs4vQObCWXmJualKVkpFieUKKalpOYklqUq1sWAIAA=="}}
        headers: {content-encoding: 'deflate'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: body-limit
    with:
      HTTP: |
        max_request_body_size = "100B"
    send:
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"}]}]}]}'}
      - http: {path: /v1/traces, body: {base64: "H4sIAAAAAAACA6tWKkotzi8tSk4NLkjMK1ayiq5WKk7OL0Dmwll5ibmpSlZKFaNgxAGl2lgwBAAErPfbMAIAAA=="}}
        headers: {content-encoding: 'gzip'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: cors
    with:
      HTTP: |
        cors {
          allowed_origins = ["https://*.example.com"]
          allowed_headers = ["X-Tenant", "Content-Type"]
          max_age         = 600
        }
    send:
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'content-type'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'x-tenant'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'content-type,x-tenant'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'x-other'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'DELETE'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'GET'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://example.org', access-control-request-method: 'POST'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'HTTPS://B.example.com', access-control-request-method: 'POST'}
      - http: {method: OPTIONS, path: /other, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"allowed"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"other origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://example.org'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"no origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
  - name: cors-default-headers
    with:
      HTTP: |
        cors { allowed_origins = ["https://a.example.com"] }
    send:
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'content-type'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'x-tenant'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"allowed"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"other origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://example.org'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"no origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
  - name: cors-wildcards
    with:
      HTTP: |
        cors {
          allowed_origins = ["*"]
          allowed_headers = ["*"]
        }
    send:
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'content-type'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'x-tenant'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'content-type,x-tenant'}
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'x-other'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"allowed"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"other origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://example.org'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"no origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
  - name: cors-implicit-headers
    with:
      HTTP: |
        cors {
          allowed_origins = ["https://a.example.com"]
          allowed_headers = ["X-Tenant"]
        }
    send:
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST', access-control-request-headers: 'content-encoding,content-type'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: cors-disabled
    send:
      - http: {method: OPTIONS, path: /v1/traces, record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com', access-control-request-method: 'POST'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"allowed"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://a.example.com'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"other origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
        headers: {origin: 'https://example.org'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"no origin"}]}]}]}', record: [access-control-allow-origin, access-control-allow-credentials, access-control-allow-methods, access-control-allow-headers, access-control-max-age, vary]}
  - name: missing-output
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { traces = [otelcol.exporter.otlphttp.out.input] }
      }
    send:
      - http: {path: /v1/logs, body: '{"resourceLogs":[{"scopeLogs":[{"logRecords":[{}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"last"}]}]}]}'}
  - name: arguments
    vary: [otelcol.receiver.otlp]
    vary_except: ['_timeout = "700ms"']
    with:
      HTTP: |
        traces_url_path        = "/spans"
        compression_algorithms = ["", "gzip"]
    send:
      - http: {path: /spans, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"custom"}]}]}]}'}
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"default"}]}]}]}'}
      - http: {path: /spans, body: {base64: "H4sIAAAAAAACA6tWKkotzi8tSk4NLkjMK1ayiq5WKk7OL0Dmwll5ibmpSlZK6VWZBUq1sWAIAOm7g8lAAAAA"}}
        headers: {content-encoding: 'gzip'}
      - http: {path: /spans, body: {base64: "KLUv/SBAAQIAeyJyZXNvdXJjZVNwYW5zIjpbeyJzY29wZVNwYW5zIjpbeyJzcGFucyI6W3sibmFtZSI6InpzdGQifV19XX1dfQ=="}}
        headers: {content-encoding: 'zstd'}
      - http: {path: /other, body: '{"resourceLogs":[{"scopeLogs":[{"logRecords":[{}]}]}]}'}
  - name: random
    random:
      seed: 11
      count: 150
      rules:
        start: ['<<field>>', '<<field>>,"attributes":[<<pair>>]', '"attributes":[<<pair>>],<<field>>', '"events":[{"name":<<text>>,"attributes":[<<pair>>]}]']
        field:
          - '"kind":<<kind>>'
          - '"endTimeUnixNano":<<time>>'
          - '"end_time_unix_nano":<<time>>'
          - '"traceId":"<<id>><<id>>"'
          - '"parentSpanId":"<<id>>"'
          - '"traceState":<<text>>'
          - '"status":{"code":2,"message":<<text>>}'
          - '"links":[{"spanId":"<<id>>","flags":<<count>>}]'
          - '"droppedLinksCount":<<count>>'
          - '"extra":<<value>>'
        kind: ['0', '3', '7', '"SPAN_KIND_PRODUCER"', '"SPAN_KIND_UNSPECIFIED"']
        time: ['0', '"1"', '1600000000123456789', '"1600000000123456789"', '"18446744073709551615"', '"x"']
        id: ['0000000000000001', 'FFFFFFFFFFFFFFFF', 'a1b2c3d4e5f60718', '0000000000000000', '12']
        count: ['0', '1', '"7"', '4294967295']
        text: ['""', '"a"', '"\u00e9\t"', '"日本"', '"\/\\"', '"<&>"']
        pair: ['{"key":<<text>>,"value":<<value>>}', '{"value":<<value>>,"key":"k"}']
        value:
          - '{}'
          - '{"stringValue":<<text>>}'
          - '{"intValue":<<int>>}'
          - '{"doubleValue":<<double>>}'
          - '{"boolValue":true}'
          - '{"bytesValue":"/+8="}'
          - '{"arrayValue":{"values":[<<value>>,<<value>>]}}'
          - '{"kvlistValue":{"values":[<<pair>>]}}'
        int: ['0', '-1', '"-9223372036854775808"', '9007199254740993', '"007"']
        double: ['0', '0.30000000000000004', '1E+2', '-1.7976931348623157e308', '"NaN"', '"Infinity"', '"2.5"', '123456789012345678901234567890']
    send:
      - http: {path: /v1/traces, body: '{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s${INDEX}",${RANDOM}}]}]}]}'}
differences:
  - summary: >-
      `otelcol.receiver.otlp` accepts JSON with null numbers, integral floats, integers beyond 64 bits, unpadded base64 or a byte order mark. Alloy rejects the request.
    reason: >-
      The meaning is unambiguous, and a rejection loses all items of the request.
    cases: [json-lenient]
  - summary: >-
      `otelcol.receiver.otlp` rejects data after the JSON document with 400. Alloy ignores it and responds with 200.
    reason: >-
      Alloy silently loses every document after the first.
    cases: [json-trailing-data]
  - summary: >-
      `otelcol.receiver.otlp` responds to a negative count in JSON with 400. Alloy responds with 500.
    reason: >-
      The request is invalid, and the server has not failed.
    cases: [json-negative-count]
  - summary: >-
      `otelcol.receiver.otlp` ignores leading and trailing slashes in the path. Alloy responds with 404 or a redirect.
    reason: >-
      A slash at the end of a client's endpoint setting does not cause data loss.
    cases: [extra-slashes]
  - summary: >-
      `otelcol.receiver.otlp` accepts the encodings `identity` and `x-snappy-framed`, names in upper case and raw deflate. Alloy rejects them.
    reason: >-
      The body can be decoded, and a rejection loses it.
    cases: [encodings-lenient]
  - summary: >-
      `otelcol.receiver.otlp` responds to a body above `max_request_body_size` with 413. Alloy responds with 400.
    reason: >-
      With 413, a client can split the request instead of dropping it as invalid.
    cases: [body-limit]
  - summary: >-
      CORS always allows `Accept`, `Content-Type`, `Content-Encoding` and `X-Requested-With`. In Alloy, `allowed_headers` replaces the defaults.
    reason: >-
      Browsers cannot send OTLP without `Content-Type`.
    cases: [cors-implicit-headers]
  - summary: "For a signal without an output, `otelcol.receiver.otlp` always responds with 404. Alloy responds with 400 if the request also has a
      disabled content encoding."
    reason: "Both reject the request permanently. The 404 response names the missing output, which no other encoding would fix."
    cases: ['arguments \[.* > output > traces = (omitted|\[\])\]']
