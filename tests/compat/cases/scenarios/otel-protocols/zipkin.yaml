defaults:
  with: {ARGUMENTS: ''}
  config: |
    otelcol.receiver.zipkin "in" {
      endpoint = "${IN}"
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: v2-fields
    send:
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s1","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"kind":"SERVER","duration":7,"parentId":"1","shared":true,"debug":true}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s2","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"kind":"CLIENT","parentId":"b1b2b3b4b5b6b7b8"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s3","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"kind":"PRODUCER","parentId":"0000000000000000"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s4","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"kind":"CONSUMER","parentId":""}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s5","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"kind":"server","parentId":null}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s6","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"parentId":"xyz"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s7","localEndpoint":{"serviceName":"shop"},"timestamp":0,"duration":9}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s8","localEndpoint":{"serviceName":"shop"},"timestamp":"1"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s9","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"duration":1.5}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s10","timestamp":1700000000000000,"localEndpoint":{"serviceName":"Shop","ipv4":"10.0.0.1","port":80},"remoteEndpoint":{"serviceName":"db","ipv4":"10.0.0.2","ipv6":"2001:DB8:0::1","port":5432}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s11","timestamp":1700000000000000,"localEndpoint":{"serviceName":"","ipv4":"","ipv6":"::ffff:10.0.0.1","port":0}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s12","timestamp":1700000000000000,"localEndpoint":null}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s13","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"remoteEndpoint":{"port":70000}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s14","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"remoteEndpoint":{"ipv4":"10.0.0.2","serviceName":"db"},"tags":{"peer.service":"tag","net.peer.ip":"tag"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s15","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"a":null,"b":"1","b":"2"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s16","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"a":1}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s17","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":null,"annotations":null}]'}
      - http: {path: /api/v2/spans, body: '[]'}
      - http: {path: /api/v2/spans, body: 'null'}
      - http: {path: /api/v2/spans, body: '{}'}
      - http: {path: /api/v2/spans, body: ''}
      - http: {path: /api/v2/spans, body: '[null]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"1","id":"0"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"1","id":"2","name":"short"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"0102030405060708090A0B0C0D0E0F10","id":"2","name":"upper"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"10102030405060708090a0b0c0d0e0f10","id":"2"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"","id":"2"}]'}
      - http: {path: /api/v2/spans, body: '[{"id":"2","name":"no trace"}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"0","id":"2","name":"zero trace"}]'}
      - http: {path: /, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s18","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"}}]'}
      - http: {path: /spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s19","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"}}]'}
      - http: {method: PUT, path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s20","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"}}]'}
      - http: {path: /api/v2/spans, body: {gzip: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s21","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"}}]'}}
        headers: {content-encoding: 'gzip'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s22","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"}}]'}
        headers: {content-type: 'text/plain'}
  - name: v2-tags
    send:
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s23","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"int":"-5","plus":"+5","padded":"007","double":"1.50","exponent":"1e3","dot":".5","trailing":"5.","yes":"true","upper":"True","blank":"","nan":"NaN","list":"[1]","host.id":"12"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s24","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"error":"true"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s25","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"error":""}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s26","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"error":"timeout"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s27","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"error":"false","otel.status_code":"STATUS_CODE_OK"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s28","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.status_code":"Error","otel.status_description":"d"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s29","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.status_code":"Ok"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s30","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.status_code":"Unset","otel.status_description":"d"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s31","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.status_description":"d"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s32","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.status_code":"ERROR","error":"gone"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s33","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"span.kind":"internal"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s34","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"span.kind":"server"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s35","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"w3c.tracestate":"a=b"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s36","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.library.name":"lib","otel.library.version":"1"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s37","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.library.version":"1"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s38","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.scope.name":"lib","otel.scope.version":"1"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s39","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.scope.name":"new","otel.library.name":"old"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s40","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"service.name":"tag"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s41","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otlp.service.name.source":"faas.name"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s42","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"host.name":"v","host.custom":"v","k8s.pod.name":"v","k8s.pod.ip":"v","service.version":"v","service.tier":"v","process.pid":"v","process.step":"v","deployment.environment":"v","deployment.environment.name":"v","os.type":"v","cloud.region":"v","container.image.tag":"v","telemetry.sdk.name":"v","webengine.name":"v","opencensus.starttime":"v","opencensus.exporterversion":"v","opencensus.resourcetype":"v","device.id":"v","faas.id":"v","aws.log.group.names":"v"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s43","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otlp.link.0":"0102030405060708090a0b0c0d0e0f10|0102030405060708|a=b|{\"k\":\"a|b\",\"n\":1}|2","otlp.link.1":"short","otlp.link.2":"|||{}|0","otlp.link.4":"gap"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s44","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"kind":"SERVER","tags":{"span.kind":"internal"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s45","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"annotations":[{"timestamp":1700000000000001,"value":"plain"},{"timestamp":1700000000000001,"value":""},{"timestamp":1700000000000001,"value":"e|{\"s\":\"a|b\",\"i\":2.0,\"d\":1.5,\"b\":true}|3"},{"timestamp":1700000000000001,"value":"e|null|0"}]}]'}
  - name: v2-keeps-data
    send:
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s46","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"annotations":[{"timestamp":1700000000000001,"value":"a|b"}]}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s47","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"annotations":[{"timestamp":1700000000000001,"value":"a|b|c"}]}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s48","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"annotations":[{"timestamp":1700000000000001,"value":"e|{\"list\":[1],\"big\":9007199254740993}|0"}]}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s49","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"annotations":[{"timestamp":0,"value":"a"}]}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s50","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"duration":-5}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s51","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"remoteEndpoint":{"ipv4":"db.local"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s52","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otlp.link.0":"a|b|c|d|e"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s53","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"otel.status_code":"OK"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s54","timestamp":1700000000000000,"tags":{"host.name":"h"}}]'}
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s55","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"host.name":"h1"}},{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s56","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"host.name":"h2"}}]'}
  - name: large-integer-tag
    with: {ARGUMENTS: parse_string_tags = true}
    send:
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s57","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"id":"99999999999999999999"}}]'}
  - name: v2-protobuf
    send:
      # All fields
      - http: {path: /api/v2/spans, body: {base64: "CoYBChABAgMEBQYHCAkKCwwNDg8QGggBAgMEBQYHCCoEZnVsbDEAQB4YJAoGABIIAAAAAAAAAAkgATgFQg4KBHNob3ASBAoAAAEgUEoWCgJkYhoQAAAAAAAAAAAAAAAAAAAAAVIMCQFAHhgkCgYAEgFlWg0KBWVycm9yEgR0cnVlWgYKAWsSATU="}}
        headers: {content-type: 'application/x-protobuf'}
      # Each kind
      - http: {path: /api/v2/spans, body: {base64: "Ci4KEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgVraW5kMDEAQB4YJAoGACAACi4KEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgVraW5kMTEAQB4YJAoGACABCi4KEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgVraW5kMjEAQB4YJAoGACACCi4KEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgVraW5kMzEAQB4YJAoGACADCi4KEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgVraW5kNDEAQB4YJAoGACAECi4KEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgVraW5kNTEAQB4YJAoGACAF"}}
        headers: {content-type: 'application/x-protobuf'}
      # No timestamp
      - http: {path: /api/v2/spans, body: {base64: "CicKEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgd1bnRpbWVkOAU="}}
        headers: {content-type: 'application/x-protobuf'}
      # No span ID
      - http: {path: /api/v2/spans, body: {base64: "CiQKEAECAwQFBgcICQoLDA0ODxAaACoFbm8gaWQxAEAeGCQKBgA="}}
        headers: {content-type: 'application/x-protobuf'}
      # Truncated
      - http: {path: /api/v2/spans, body: {base64: "CioKEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgNjdXQxAEAeGCQKBg=="}}
        headers: {content-type: 'application/x-protobuf'}
      # Empty
      - http: {path: /api/v2/spans, body: {base64: ""}}
        headers: {content-type: 'application/x-protobuf'}
  - name: v2-protobuf-short-ids
    send:
      - http: {path: /api/v2/spans, body: {base64: "CigKEAECAwQFBgcICQoLDA0ODxAaAQEqCHNob3J0IGlkMQBAHhgkCgYA"}}
        headers: {content-type: 'application/x-protobuf'}
      - http: {path: /api/v2/spans, body: {base64: "CjYKEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgxzaG9ydCBwYXJlbnQxAEAeGCQKBgASAQE="}}
        headers: {content-type: 'application/x-protobuf'}
      - http: {path: /api/v2/spans, body: {base64: "CiQKCAECAwQFBgcIGggBAgMEBQYHCCoFc2hvcnQxAEAeGCQKBgA="}}
        headers: {content-type: 'application/x-protobuf'}
      - http: {path: /api/v2/spans, body: {base64: "CisKEAECAwQFBgcICQoLDA0ODxAaCAECAwQFBgcIKgRsb25nMQBAHhgkCgYA"}}
        headers: {content-type: 'application/x-protobuf'}
  - name: v1-json
    send:
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s58","parentId":"0000000000000001","annotations":[{"timestamp":1700000000000001,"value":"sr","endpoint":{"serviceName":"shop","ipv4":"10.0.0.1","port":80}},{"timestamp":1700000000000002,"value":"cache miss","endpoint":{"serviceName":"other","ipv4":"10.0.0.1","port":80}},{"timestamp":1700000000000005,"value":"ss","endpoint":{"serviceName":"shop","ipv4":"10.0.0.1","port":80}}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s59","annotations":[{"timestamp":1700000000000007,"value":"cr"},{"timestamp":1700000000000002,"value":"sr","endpoint":{"serviceName":"second","ipv4":"10.0.0.1","port":80}},{"timestamp":1700000000000009,"value":""}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s60","timestamp":1600000000000000,"duration":3,"annotations":[{"timestamp":1700000000000001,"value":"ms","endpoint":{"serviceName":"queue","ipv4":"10.0.0.1","port":80}}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s61","annotations":[null,{"timestamp":1700000000000001,"value":"mr"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s62","annotations":[{"timestamp":1700000000000001,"value":"event","endpoint":{"serviceName":"ignored","ipv4":"10.0.0.1","port":80}}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s63","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"lc","value":"worker"},{"key":"k","value":"5"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s64","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"lc","value":"worker","endpoint":{"serviceName":"host"}}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s65","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"error","value":"timeout"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s66","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"error","value":""},{"key":"otel.status_description","value":"d"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s67","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"http.status_code","value":"404"},{"key":"http.status_message","value":"missing"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s68","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"http.status_code","value":"200"},{"key":"http.status_message","value":"fine"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s69","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"otel.status_code","value":"1"},{"key":"error","value":"x"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s70","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"otel.status_code","value":"ERROR"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s71","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"census.status_code","value":"0"},{"key":"otel.status_code","value":"2"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s72","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"census.status_code","value":"5"},{"key":"census.status_description","value":"c"}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s73","duration":5}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s74","timestamp":1700000000000000,"parentId":"1"}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s75","timestamp":1700000000000000,"parentId":"0000000000000000"}]'}
      - http: {path: /api/v1/spans, body: '[]'}
      - http: {path: /api/v1/spans, body: 'null'}
      - http: {path: /api/v1/spans, body: '{}'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"1","id":"b1b2b3b4b5b6b7b8"}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"0102030405060708090a0b0c0d0e0f10","id":"b1b2b3b4b5b6b7b8","timestamp":1}]'}
      - http: {path: /zipkin/api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s76","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"k","value":"v"}]}]'}
  - name: v1-boolean-annotation
    send:
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s77","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"sa","value":true,"endpoint":{"serviceName":"db"}}]}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s78","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"k","value":"v"}]}]'}
  - name: v1-thrift
    send:
      # Annotations, endpoint, parent and 128-bit trace ID
      - http: {path: /api/v1/spans, body: {base64: "DAAAAAEKAAH//////////gsAAwAAAAZzZXJ2ZXIKAAQAAAAAAAAAAw8ABgwAAAADCgABAAYKJBgeQAELAAIAAAACc3IMAAMIAAEKAAABBgACH5ALAAMAAAAEc2hvcAsABAAAABAAAAAAAAAAAAAAAAAAAAABAAAKAAEABgokGB5AAgsAAgAAAAVldmVudAwAAwgAAQoAAAEGAAIfkAsAAwAAAARzaG9wCwAEAAAAEAAAAAAAAAAAAAAAAAAAAAEAAAoAAQAGCiQYHkADCwACAAAAAnNzDAADCAABCgAAAQYAAh+QCwADAAAABHNob3ALAAQAAAAQAAAAAAAAAAAAAAAAAAAAAQAADwAIDAAAAAAKAAUAAAAAAAAACQoADAAAAAAAAAAHAA=="}}
        headers: {content-type: 'application/x-thrift'}
      # Each type of binary annotation
      - http: {path: /api/v1/spans, body: {base64: "DAAAAAEKAAH//////////gsAAwAAAAV0eXBlcwoABAAAAAAAAAADDwAGDAAAAAAPAAgMAAAACwsAAQAAAARib29sCwACAAAAAQEIAAMAAAAAAAsAAQAAAAVieXRlcwsAAgAAAAL/AAgAAwAAAAEACwABAAAAA2kxNgsAAgAAAAIABQgAAwAAAAIACwABAAAAA2kzMgsAAgAAAAQAAAEACAADAAAAAwALAAEAAAADaTY0CwACAAAACP//////////CAADAAAABAALAAEAAAAGZG91YmxlCwACAAAACD/4AAAAAAAACAADAAAABQALAAEAAAAEdGV4dAsAAgAAAAE1CAADAAAABgALAAEAAAAFc2hvcnQLAAIAAAABAQgAAwAAAAMACwABAAAAB3Vua25vd24LAAIAAAABeAgAAwAAAAkACwABAAAAAmxjCwACAAAABndvcmtlcggAAwAAAAYACwABAAAAEGh0dHAuc3RhdHVzX2NvZGULAAIAAAACAfQIAAMAAAACAAoACgAGCiQYHkAACgALAAAAAAAAAAUA"}}
        headers: {content-type: 'application/x-thrift'}
      # No timestamp
      - http: {path: /api/v1/spans, body: {base64: "DAAAAAEKAAH//////////gsAAwAAAAd1bnRpbWVkCgAEAAAAAAAAAAMPAAYMAAAAAA8ACAwAAAAAAA=="}}
        headers: {content-type: 'application/x-thrift'}
      # Empty list
      - http: {path: /api/v1/spans, body: {base64: "DAAAAAA="}}
        headers: {content-type: 'application/x-thrift'}
      # Truncated
      - http: {path: /api/v1/spans, body: {base64: "DAAAAAEKAAH//////////gsAAwAAAANjdXQKAAQAAAAAAAAAAw8ABgwAAAAADwAIDAAAAA=="}}
        headers: {content-type: 'application/x-thrift'}
  - name: parse-string-tags
    vary: [otelcol.receiver.zipkin]
    vary_except: [_timeout, output, keep_alives, include_metadata]
    with: {ARGUMENTS: parse_string_tags = true}
    send:
      - http: {path: /api/v2/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s79","timestamp":1700000000000000,"localEndpoint":{"serviceName":"shop"},"tags":{"int":"-5","plus":"+5","padded":"007","double":"1.50","exponent":"1e3","dot":".5","trailing":"5.","yes":"true","upper":"True","blank":"","nan":"NaN","list":"[1]","host.id":"12"}}]'}
      - http: {path: /api/v1/spans, body: '[{"traceId":"a1a2a3a4a5a6a7a8","id":"b1b2b3b4b5b6b7b8","name":"s80","timestamp":1700000000000000,"duration":5,"binaryAnnotations":[{"key":"int","value":"-5"},{"key":"plus","value":"+5"},{"key":"padded","value":"007"},{"key":"double","value":"1.50"},{"key":"exponent","value":"1e3"},{"key":"dot","value":".5"},{"key":"trailing","value":"5."},{"key":"yes","value":"true"},{"key":"upper","value":"True"},{"key":"blank","value":""},{"key":"nan","value":"NaN"},{"key":"list","value":"[1]"},{"key":"host.id","value":"12"}]}]'}
  - name: random
    with: {ARGUMENTS: parse_string_tags = true}
    random:
      seed: 5
      count: 120
      rules:
        start: ['<<kind>>"localEndpoint":<<endpoint>>,<<remote>>"tags":{<<tag>>,<<tag>>,<<tag>>}']
        kind: ['', '"kind":"CLIENT",', '"kind":"SERVER","duration":12,', '"parentId":"f",', '"annotations":[{"timestamp":1,"value":<<value>>}],']
        remote: ['', '"remoteEndpoint":<<endpoint>>,']
        endpoint: ['{"serviceName":"a"}', '{"serviceName":"é","ipv4":"10.1.2.3","port":1}', '{"serviceName":"b","ipv6":"FE80::0001"}']
        tag: ['"<<key>>":<<value>>']
        key: [a, '', error, otel.status_code, otel.status_description, span.kind, w3c.tracestate, host.name, host.ip, service.name, otel.library.name, otel.library.version, peer.service, net.host.port]
        value: ['""', '"true"', '"false"', '"0"', '"-1.25"', '"1e2"', '"Ok"', '"STATUS_CODE_ERROR"', '"internal"', '"a b"']
    send:
      - http: {path: /api/v2/spans, body: '[{"traceId":"1","id":"2","name":"s${INDEX}","timestamp":1600000000000000,${RANDOM}}]'}
differences:
  - summary: >-
      `otelcol.receiver.zipkin` keeps spans with an invalid annotation, link, address or duration, keeps each span's own resource tags, and recognizes the status `OK`. Alloy rejects the request, or drops or replaces these values.
    reason: >-
      No data is lost, and no span gets the host of another span.
    cases: [v2-keeps-data]
  - summary: >-
      With `parse_string_tags`, an integer beyond 64 bits remains a string. Alloy replaces it with the largest 64-bit integer.
    reason: >-
      The value is preserved.
    cases: [large-integer-tag]
  - summary: >-
      `otelcol.receiver.zipkin` pads short IDs in protobuf, such as 64-bit trace IDs. Alloy rejects the request.
    reason: >-
      Zipkin allows 64-bit trace IDs, and Alloy accepts short IDs in JSON.
    cases: [v2-protobuf-short-ids]
  - summary: >-
      `otelcol.receiver.zipkin` accepts boolean binary annotations in v1 JSON. Alloy rejects the request.
    reason: >-
      Zipkin v1 clients send the address annotations `sa` and `ca` as booleans.
    cases: [v1-boolean-annotation]
