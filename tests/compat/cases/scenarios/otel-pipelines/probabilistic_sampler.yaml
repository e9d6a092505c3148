defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces = [otelcol.processor.probabilistic_sampler.p.input]
        logs   = [otelcol.processor.probabilistic_sampler.p.input]
      }
    }
    otelcol.processor.probabilistic_sampler "p" {
      ${ARGUMENTS}
      output {
        traces = [otelcol.exporter.otlphttp.out.input]
        logs   = [otelcol.exporter.otlphttp.out.input]
      }
    }
  with:
    STATEFUL:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: t0, traceId: cfcd208495d565ef66e7dff9f98764da}
                    - {name: t1, traceId: c4ca4238a0b923820dcc509a6f75849b}
                    - {name: t2, traceId: c81e728d9d4c2f636f067f89cc14862c}
                    - {name: t3, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3}
                    - {name: t4, traceId: a87ff679a2f3e71d9181a67b7542122c}
                    - {name: t5, traceId: e4da3b7fbbce2345d7772b0674a318d5}
                    - {name: t6, traceId: "1679091c5a880faf6fb5e6087eb1b2dc"}
                    - {name: t7, traceId: "8f14e45fceea167a5a36dedd4bea2543"}
                    - {name: t8, traceId: c9f0f895fb98ab9159f51fd0297e236d}
                    - {name: t9, traceId: "45c48cce2e2d7fbdea1afc51c7c6ad26"}
                    - {name: t10, traceId: d3d9446802a44259755d38e6d163e820}
                    - {name: t11, traceId: "6512bd43d9caa6e02c990b0a82652dca"}
                    - {name: t12, traceId: c20ad4d76fe97759aa27a0c99bff6710}
                    - {name: t13, traceId: c51ce410c124a10e0db5e4b97fc2af39}
                    - {name: t14, traceId: aab3238922bcc25a6f606eb525ffdc56}
                    - {name: t15, traceId: "9bf31c7ff062936a96d3c8bd1f8f2ff3"}
                    - {name: "priority 0", traceId: "42937d0648362caae00c54316adbf083", attributes: [{key: sampling.priority, value: {intValue: 0}}]}
                    - {name: "priority 1", traceId: ec6ef230f1828039ee794566b9c58adc, attributes: [{key: sampling.priority, value: {intValue: 1}}]}
                    - {name: "priority -1", traceId: "70ff83728fb2701cbc52fac8df762bf1", attributes: [{key: sampling.priority, value: {intValue: -1}}]}
                    - {name: "priority 0.5", traceId: "35b78117f327d264afb2c68f76176c9f", attributes: [{key: sampling.priority, value: {doubleValue: 0.5}}]}
                    - {name: "priority '0'", traceId: "42937d0648362caae00c54316adbf083", attributes: [{key: sampling.priority, value: {stringValue: "0"}}]}
                    - {name: "priority '2'", traceId: "1d665b9b1467944c128a5575119d1cfd", attributes: [{key: sampling.priority, value: {stringValue: "2"}}]}
                    - {name: "priority 'x'", traceId: "21de26caa6bcfc936378c4e45d235bd9", attributes: [{key: sampling.priority, value: {stringValue: x}}]}
                    - {name: "priority True", traceId: "6bb0471544dfc7ace1af3dce34fb5098", attributes: [{key: sampling.priority, value: {boolValue: true}}]}
                    - {name: "no ID"}
                    - {name: "no ID, priority", attributes: [{key: sampling.priority, value: {intValue: 1}}]}
                    - {name: "ot=th:8", traceId: "27efe58ddcf13e333d1565e67d6f8cd5", traceState: "ot=th:8"}
                    - {name: "ot=th:8", traceId: ca192fd06f1e612e7345929f1eefdd7e, traceState: "ot=th:8"}
                    - {name: "ot=th:c;x:y,a=1", traceId: "2b3357d90b70edb1773bba13390166c1", traceState: "ot=th:c;x:y,a=1"}
                    - {name: "ot=th:c;x:y,a=1", traceId: e744f97eb579be2c86132824e8f4787e, traceState: "ot=th:c;x:y,a=1"}
                    - {name: "ot=rv:ffffffffffffff", traceId: cff850f16499e786b92cb825a79bf173, traceState: "ot=rv:ffffffffffffff"}
                    - {name: "ot=rv:ffffffffffffff", traceId: c655c94ce843d593183b01d188bb4d22, traceState: "ot=rv:ffffffffffffff"}
                    - {name: "ot=rv:00000000000001", traceId: "0d6eccf00593e4f1c6e22ee059e41264", traceState: "ot=rv:00000000000001"}
                    - {name: "ot=rv:00000000000001", traceId: "136b904ffc8dafe881d5cba2eb1f7b73", traceState: "ot=rv:00000000000001"}
                    - {name: "ot=rv:e0000000000000;th:d", traceId: "6ca83fb3f716a14a1ff7b596c9ac8f19", traceState: "ot=rv:e0000000000000;th:d"}
                    - {name: "ot=rv:e0000000000000;th:d", traceId: "36a618882f68d74cc1465b26d11e4c88", traceState: "ot=rv:e0000000000000;th:d"}
                    - {name: "ot=th:0", traceId: "046d26cbb34ae11c0d684aaf85ede636", traceState: "ot=th:0"}
                    - {name: "ot=th:0", traceId: "233d0c1d9f7d0cb96383afee5c81148b", traceState: "ot=th:0"}
                    - {name: "a=1, b=2", traceId: d18908a60b92e3ba0f4f9327d7023623, traceState: "a=1, b=2"}
                    - {name: "a=1, b=2", traceId: "2c6961c319034476d2bcf8440a8430dd", traceState: "a=1, b=2"}
                    - {name: "ot=x:y", traceId: d98801486a65c815bf380c9f877c3937, traceState: "ot=x:y"}
                    - {name: "ot=x:y", traceId: fd8004ec2f65cb089a6c384133d405d2, traceState: "ot=x:y"}
                    - {name: "Bad=1", traceId: "4e77032fd6804bba0feac5cb0daa4e68", traceState: "Bad=1"}
                    - {name: "Bad=1", traceId: "21fc81af340b9551550a316a4e63e160", traceState: "Bad=1"}
                    - {name: a, traceId: b3797f56c29e6cbe7b42bd57296461f8, traceState: a}
                    - {name: a, traceId: efabeda398caa3b767246882abc95a12, traceState: a}
                    - {name: "ot=th:zz", traceId: ba4c3cf1c1ae4cede4af5cef0ac9e5cf, traceState: "ot=th:zz"}
                    - {name: "ot=th:zz", traceId: c1b03f241a2d5a2884c2b1bfe326626d, traceState: "ot=th:zz"}
                    - {name: "ot=rv:12", traceId: "75a554ed5f451a253bf40258965d5f06", traceState: "ot=rv:12"}
                    - {name: "ot=rv:12", traceId: "84b7bb1c3c8bdb403ee0d501cd4f0691", traceState: "ot=rv:12"}
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: l0}, traceId: cfcd208495d565ef66e7dff9f98764da}
                    - {body: {stringValue: l1}, traceId: c4ca4238a0b923820dcc509a6f75849b}
                    - {body: {stringValue: l2}, traceId: c81e728d9d4c2f636f067f89cc14862c}
                    - {body: {stringValue: l3}, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3}
                    - {body: {stringValue: l4}, traceId: a87ff679a2f3e71d9181a67b7542122c}
                    - {body: {stringValue: l5}, traceId: e4da3b7fbbce2345d7772b0674a318d5}
                    - {body: {stringValue: l6}, traceId: "1679091c5a880faf6fb5e6087eb1b2dc"}
                    - {body: {stringValue: l7}, traceId: "8f14e45fceea167a5a36dedd4bea2543"}
                    - {body: {stringValue: "id 'a'"}, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "id 'b'"}, attributes: [{key: id, value: {stringValue: b}}]}
                    - {body: {stringValue: "id 'c'"}, attributes: [{key: id, value: {stringValue: c}}]}
                    - {body: {stringValue: "id 'd'"}, attributes: [{key: id, value: {stringValue: d}}]}
                    - {body: {stringValue: "id ''"}, attributes: [{key: id, value: {stringValue: ""}}]}
                    - {body: {stringValue: "id 1"}, attributes: [{key: id, value: {intValue: 1}}]}
                    - {body: {stringValue: "id 2"}, attributes: [{key: id, value: {intValue: 2}}]}
                    - {body: {stringValue: "id 1.5"}, attributes: [{key: id, value: {doubleValue: 1.5}}]}
                    - {body: {stringValue: "id b'\\x01'"}, attributes: [{key: id, value: {bytesValue: "AQ=="}}]}
                    - {body: {stringValue: "id True"}, attributes: [{key: id, value: {boolValue: true}}]}
                    - {body: {stringValue: "both 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 2"}, traceId: c81e728d9d4c2f636f067f89cc14862c, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 3"}, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "priority 0 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 0}}]}
                    - {body: {stringValue: "priority 0 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 0}}]}
                    - {body: {stringValue: "priority 1 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 1}}]}
                    - {body: {stringValue: "priority 1 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 1}}]}
                    - {body: {stringValue: "priority 100 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 100}}]}
                    - {body: {stringValue: "priority 100 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 100}}]}
                    - {body: {stringValue: "priority 150 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 150}}]}
                    - {body: {stringValue: "priority 150 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 150}}]}
                    - {body: {stringValue: "priority 99.5 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {doubleValue: 99.5}}]}
                    - {body: {stringValue: "priority 99.5 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {doubleValue: 99.5}}]}
                    - {body: {stringValue: "priority '100' 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {stringValue: "100"}}]}
                    - {body: {stringValue: "priority '100' 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {stringValue: "100"}}]}
                    - {body: {stringValue: "no ID"}}
                    - {body: {stringValue: "no ID, priority"}, attributes: [{key: p, value: {intValue: 50}}]}
                    - {body: {stringValue: "state 0 0"}, traceId: b4b147bc522828731f1a016bfa72c073, attributes: [{key: sampling.threshold, value: {stringValue: "8"}}]}
                    - {body: {stringValue: "state 0 1"}, traceId: "96a3be3cf272e017046d1b2674a52bd3", attributes: [{key: sampling.threshold, value: {stringValue: "8"}}]}
                    - {body: {stringValue: "state 1 0"}, traceId: d3d9446802a44259755d38e6d163e820, attributes: [{key: sampling.randomness, value: {stringValue: f0000000000000}}]}
                    - {body: {stringValue: "state 1 1"}, traceId: "6512bd43d9caa6e02c990b0a82652dca", attributes: [{key: sampling.randomness, value: {stringValue: f0000000000000}}]}
                    - {body: {stringValue: "state 2 0"}, traceId: "98f13708210194c475687be6106a3b84", attributes: [{key: sampling.threshold, value: {stringValue: zz}}]}
                    - {body: {stringValue: "state 2 1"}, traceId: "3c59dc048e8850243be8079a5c74d079", attributes: [{key: sampling.threshold, value: {stringValue: zz}}]}
                    - {body: {stringValue: "state 3 0"}, traceId: "34173cb38f07f89ddbebc2ac9128303f", attributes: [{key: sampling.threshold, value: {stringValue: f}}, {key: sampling.randomness, value: {stringValue: "10000000000000"}}]}
                    - {body: {stringValue: "state 3 1"}, traceId: c16a5320fa475530d9583c34fd356ef5, attributes: [{key: sampling.threshold, value: {stringValue: f}}, {key: sampling.randomness, value: {stringValue: "10000000000000"}}]}
  send: "${STATEFUL}"
cases:
  - name: hash-seed
    vary: [otelcol.processor.probabilistic_sampler]
    vary_except: ['> output']
    with:
      ARGUMENTS: |
        sampling_percentage = 50
        from_attribute      = "id"
        sampling_priority   = "p"
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: t0, traceId: cfcd208495d565ef66e7dff9f98764da}
                    - {name: t1, traceId: c4ca4238a0b923820dcc509a6f75849b}
                    - {name: t2, traceId: c81e728d9d4c2f636f067f89cc14862c}
                    - {name: t3, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3}
                    - {name: t4, traceId: a87ff679a2f3e71d9181a67b7542122c}
                    - {name: t5, traceId: e4da3b7fbbce2345d7772b0674a318d5}
                    - {name: t6, traceId: "1679091c5a880faf6fb5e6087eb1b2dc"}
                    - {name: t7, traceId: "8f14e45fceea167a5a36dedd4bea2543"}
                    - {name: t8, traceId: c9f0f895fb98ab9159f51fd0297e236d}
                    - {name: t9, traceId: "45c48cce2e2d7fbdea1afc51c7c6ad26"}
                    - {name: t10, traceId: d3d9446802a44259755d38e6d163e820}
                    - {name: t11, traceId: "6512bd43d9caa6e02c990b0a82652dca"}
                    - {name: t12, traceId: c20ad4d76fe97759aa27a0c99bff6710}
                    - {name: t13, traceId: c51ce410c124a10e0db5e4b97fc2af39}
                    - {name: t14, traceId: aab3238922bcc25a6f606eb525ffdc56}
                    - {name: t15, traceId: "9bf31c7ff062936a96d3c8bd1f8f2ff3"}
                    - {name: "priority 0", traceId: "42937d0648362caae00c54316adbf083", attributes: [{key: sampling.priority, value: {intValue: 0}}]}
                    - {name: "priority 1", traceId: ec6ef230f1828039ee794566b9c58adc, attributes: [{key: sampling.priority, value: {intValue: 1}}]}
                    - {name: "priority -1", traceId: "70ff83728fb2701cbc52fac8df762bf1", attributes: [{key: sampling.priority, value: {intValue: -1}}]}
                    - {name: "priority 0.5", traceId: "35b78117f327d264afb2c68f76176c9f", attributes: [{key: sampling.priority, value: {doubleValue: 0.5}}]}
                    - {name: "priority '0'", traceId: "42937d0648362caae00c54316adbf083", attributes: [{key: sampling.priority, value: {stringValue: "0"}}]}
                    - {name: "priority '2'", traceId: "1d665b9b1467944c128a5575119d1cfd", attributes: [{key: sampling.priority, value: {stringValue: "2"}}]}
                    - {name: "priority 'x'", traceId: "21de26caa6bcfc936378c4e45d235bd9", attributes: [{key: sampling.priority, value: {stringValue: x}}]}
                    - {name: "priority True", traceId: "6bb0471544dfc7ace1af3dce34fb5098", attributes: [{key: sampling.priority, value: {boolValue: true}}]}
                    - {name: "no ID"}
                    - {name: "no ID, priority", attributes: [{key: sampling.priority, value: {intValue: 1}}]}
                    - {name: "a=1, b=2", traceId: d18908a60b92e3ba0f4f9327d7023623, traceState: "a=1, b=2"}
                    - {name: "a=1, b=2", traceId: "2c6961c319034476d2bcf8440a8430dd", traceState: "a=1, b=2"}
                    - {name: "ot=x:y", traceId: d98801486a65c815bf380c9f877c3937, traceState: "ot=x:y"}
                    - {name: "ot=x:y", traceId: fd8004ec2f65cb089a6c384133d405d2, traceState: "ot=x:y"}
                    - {name: "Bad=1", traceId: "4e77032fd6804bba0feac5cb0daa4e68", traceState: "Bad=1"}
                    - {name: "Bad=1", traceId: "21fc81af340b9551550a316a4e63e160", traceState: "Bad=1"}
                    - {name: a, traceId: b3797f56c29e6cbe7b42bd57296461f8, traceState: a}
                    - {name: a, traceId: efabeda398caa3b767246882abc95a12, traceState: a}
                    - {name: "ot=th:zz", traceId: ba4c3cf1c1ae4cede4af5cef0ac9e5cf, traceState: "ot=th:zz"}
                    - {name: "ot=th:zz", traceId: c1b03f241a2d5a2884c2b1bfe326626d, traceState: "ot=th:zz"}
                    - {name: "ot=rv:12", traceId: "75a554ed5f451a253bf40258965d5f06", traceState: "ot=rv:12"}
                    - {name: "ot=rv:12", traceId: "84b7bb1c3c8bdb403ee0d501cd4f0691", traceState: "ot=rv:12"}
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: l0}, traceId: cfcd208495d565ef66e7dff9f98764da}
                    - {body: {stringValue: l1}, traceId: c4ca4238a0b923820dcc509a6f75849b}
                    - {body: {stringValue: l2}, traceId: c81e728d9d4c2f636f067f89cc14862c}
                    - {body: {stringValue: l3}, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3}
                    - {body: {stringValue: l4}, traceId: a87ff679a2f3e71d9181a67b7542122c}
                    - {body: {stringValue: l5}, traceId: e4da3b7fbbce2345d7772b0674a318d5}
                    - {body: {stringValue: l6}, traceId: "1679091c5a880faf6fb5e6087eb1b2dc"}
                    - {body: {stringValue: l7}, traceId: "8f14e45fceea167a5a36dedd4bea2543"}
                    - {body: {stringValue: "id 'a'"}, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "id 'b'"}, attributes: [{key: id, value: {stringValue: b}}]}
                    - {body: {stringValue: "id 'c'"}, attributes: [{key: id, value: {stringValue: c}}]}
                    - {body: {stringValue: "id 'd'"}, attributes: [{key: id, value: {stringValue: d}}]}
                    - {body: {stringValue: "id ''"}, attributes: [{key: id, value: {stringValue: ""}}]}
                    - {body: {stringValue: "id 1"}, attributes: [{key: id, value: {intValue: 1}}]}
                    - {body: {stringValue: "id 2"}, attributes: [{key: id, value: {intValue: 2}}]}
                    - {body: {stringValue: "id 1.5"}, attributes: [{key: id, value: {doubleValue: 1.5}}]}
                    - {body: {stringValue: "id b'\\x01'"}, attributes: [{key: id, value: {bytesValue: "AQ=="}}]}
                    - {body: {stringValue: "id True"}, attributes: [{key: id, value: {boolValue: true}}]}
                    - {body: {stringValue: "both 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 2"}, traceId: c81e728d9d4c2f636f067f89cc14862c, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 3"}, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "priority 0 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 0}}]}
                    - {body: {stringValue: "priority 0 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 0}}]}
                    - {body: {stringValue: "priority 1 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 1}}]}
                    - {body: {stringValue: "priority 1 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 1}}]}
                    - {body: {stringValue: "priority 100 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 100}}]}
                    - {body: {stringValue: "priority 100 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 100}}]}
                    - {body: {stringValue: "priority 150 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 150}}]}
                    - {body: {stringValue: "priority 150 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 150}}]}
                    - {body: {stringValue: "priority 99.5 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {doubleValue: 99.5}}]}
                    - {body: {stringValue: "priority 99.5 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {doubleValue: 99.5}}]}
                    - {body: {stringValue: "priority '100' 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {stringValue: "100"}}]}
                    - {body: {stringValue: "priority '100' 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {stringValue: "100"}}]}
                    - {body: {stringValue: "no ID"}}
                    - {body: {stringValue: "no ID, priority"}, attributes: [{key: p, value: {intValue: 50}}]}
  - name: hash-seed-fail-open
    with:
      ARGUMENTS: |
        sampling_percentage = 33.3
        hash_seed           = 22
        fail_closed         = false
  - name: proportional
    with:
      ARGUMENTS: |
        mode                = "proportional"
        sampling_percentage = 60
        sampling_priority   = "p"
  - name: proportional-precise
    with:
      ARGUMENTS: |
        mode                = "proportional"
        sampling_percentage = 66.6
        sampling_precision  = 14
        fail_closed         = false
  - name: equalizing
    with:
      ARGUMENTS: |
        mode                = "equalizing"
        sampling_percentage = 40
        sampling_precision  = 2
  - name: zero-percent-fail-open
    with:
      ARGUMENTS: |
        mode              = "equalizing"
        sampling_priority = "p"
        fail_closed       = false
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: t0, traceId: cfcd208495d565ef66e7dff9f98764da}
                    - {name: t1, traceId: c4ca4238a0b923820dcc509a6f75849b}
                    - {name: "priority 0", traceId: "42937d0648362caae00c54316adbf083", attributes: [{key: sampling.priority, value: {intValue: 0}}]}
                    - {name: "priority 1", traceId: ec6ef230f1828039ee794566b9c58adc, attributes: [{key: sampling.priority, value: {intValue: 1}}]}
                    - {name: "priority -1", traceId: "70ff83728fb2701cbc52fac8df762bf1", attributes: [{key: sampling.priority, value: {intValue: -1}}]}
                    - {name: "priority 0.5", traceId: "35b78117f327d264afb2c68f76176c9f", attributes: [{key: sampling.priority, value: {doubleValue: 0.5}}]}
                    - {name: "priority '0'", traceId: "42937d0648362caae00c54316adbf083", attributes: [{key: sampling.priority, value: {stringValue: "0"}}]}
                    - {name: "priority '2'", traceId: "1d665b9b1467944c128a5575119d1cfd", attributes: [{key: sampling.priority, value: {stringValue: "2"}}]}
                    - {name: "priority 'x'", traceId: "21de26caa6bcfc936378c4e45d235bd9", attributes: [{key: sampling.priority, value: {stringValue: x}}]}
                    - {name: "priority True", traceId: "6bb0471544dfc7ace1af3dce34fb5098", attributes: [{key: sampling.priority, value: {boolValue: true}}]}
                    - {name: "no ID"}
                    - {name: "no ID, priority", attributes: [{key: sampling.priority, value: {intValue: 1}}]}
                    - {name: "ot=th:8", traceId: "27efe58ddcf13e333d1565e67d6f8cd5", traceState: "ot=th:8"}
                    - {name: "ot=th:8", traceId: ca192fd06f1e612e7345929f1eefdd7e, traceState: "ot=th:8"}
                    - {name: "ot=th:c;x:y,a=1", traceId: "2b3357d90b70edb1773bba13390166c1", traceState: "ot=th:c;x:y,a=1"}
                    - {name: "ot=th:c;x:y,a=1", traceId: e744f97eb579be2c86132824e8f4787e, traceState: "ot=th:c;x:y,a=1"}
                    - {name: "ot=rv:ffffffffffffff", traceId: cff850f16499e786b92cb825a79bf173, traceState: "ot=rv:ffffffffffffff"}
                    - {name: "ot=rv:ffffffffffffff", traceId: c655c94ce843d593183b01d188bb4d22, traceState: "ot=rv:ffffffffffffff"}
                    - {name: "ot=rv:00000000000001", traceId: "0d6eccf00593e4f1c6e22ee059e41264", traceState: "ot=rv:00000000000001"}
                    - {name: "ot=rv:00000000000001", traceId: "136b904ffc8dafe881d5cba2eb1f7b73", traceState: "ot=rv:00000000000001"}
                    - {name: "ot=rv:e0000000000000;th:d", traceId: "6ca83fb3f716a14a1ff7b596c9ac8f19", traceState: "ot=rv:e0000000000000;th:d"}
                    - {name: "ot=rv:e0000000000000;th:d", traceId: "36a618882f68d74cc1465b26d11e4c88", traceState: "ot=rv:e0000000000000;th:d"}
                    - {name: "ot=th:0", traceId: "046d26cbb34ae11c0d684aaf85ede636", traceState: "ot=th:0"}
                    - {name: "ot=th:0", traceId: "233d0c1d9f7d0cb96383afee5c81148b", traceState: "ot=th:0"}
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: l0}, traceId: cfcd208495d565ef66e7dff9f98764da}
                    - {body: {stringValue: l1}, traceId: c4ca4238a0b923820dcc509a6f75849b}
                    - {body: {stringValue: l2}, traceId: c81e728d9d4c2f636f067f89cc14862c}
                    - {body: {stringValue: l3}, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3}
                    - {body: {stringValue: l4}, traceId: a87ff679a2f3e71d9181a67b7542122c}
                    - {body: {stringValue: l5}, traceId: e4da3b7fbbce2345d7772b0674a318d5}
                    - {body: {stringValue: l6}, traceId: "1679091c5a880faf6fb5e6087eb1b2dc"}
                    - {body: {stringValue: l7}, traceId: "8f14e45fceea167a5a36dedd4bea2543"}
                    - {body: {stringValue: "id 'a'"}, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "id 'b'"}, attributes: [{key: id, value: {stringValue: b}}]}
                    - {body: {stringValue: "id 'c'"}, attributes: [{key: id, value: {stringValue: c}}]}
                    - {body: {stringValue: "id 'd'"}, attributes: [{key: id, value: {stringValue: d}}]}
                    - {body: {stringValue: "id ''"}, attributes: [{key: id, value: {stringValue: ""}}]}
                    - {body: {stringValue: "id 1"}, attributes: [{key: id, value: {intValue: 1}}]}
                    - {body: {stringValue: "id 2"}, attributes: [{key: id, value: {intValue: 2}}]}
                    - {body: {stringValue: "id 1.5"}, attributes: [{key: id, value: {doubleValue: 1.5}}]}
                    - {body: {stringValue: "id b'\\x01'"}, attributes: [{key: id, value: {bytesValue: "AQ=="}}]}
                    - {body: {stringValue: "id True"}, attributes: [{key: id, value: {boolValue: true}}]}
                    - {body: {stringValue: "both 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 2"}, traceId: c81e728d9d4c2f636f067f89cc14862c, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "both 3"}, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3, attributes: [{key: id, value: {stringValue: a}}]}
                    - {body: {stringValue: "priority 0 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 0}}]}
                    - {body: {stringValue: "priority 0 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 0}}]}
                    - {body: {stringValue: "priority 1 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 1}}]}
                    - {body: {stringValue: "priority 1 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 1}}]}
                    - {body: {stringValue: "priority 100 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 100}}]}
                    - {body: {stringValue: "priority 100 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 100}}]}
                    - {body: {stringValue: "priority 150 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {intValue: 150}}]}
                    - {body: {stringValue: "priority 150 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {intValue: 150}}]}
                    - {body: {stringValue: "priority 99.5 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {doubleValue: 99.5}}]}
                    - {body: {stringValue: "priority 99.5 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {doubleValue: 99.5}}]}
                    - {body: {stringValue: "priority '100' 0"}, traceId: cfcd208495d565ef66e7dff9f98764da, attributes: [{key: p, value: {stringValue: "100"}}]}
                    - {body: {stringValue: "priority '100' 1"}, traceId: c4ca4238a0b923820dcc509a6f75849b, attributes: [{key: p, value: {stringValue: "100"}}]}
                    - {body: {stringValue: "no ID"}}
                    - {body: {stringValue: "no ID, priority"}, attributes: [{key: p, value: {intValue: 50}}]}
  - name: zero-percent-invalid-state
    with:
      ARGUMENTS: |
        fail_closed = false
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: "Bad=1", traceId: "4e77032fd6804bba0feac5cb0daa4e68", traceState: "Bad=1"}
                    - {name: a, traceId: b3797f56c29e6cbe7b42bd57296461f8, traceState: a}
                    - {name: "ot=th:zz", traceId: ba4c3cf1c1ae4cede4af5cef0ac9e5cf, traceState: "ot=th:zz"}
                    - {name: "ot=rv:12", traceId: "75a554ed5f451a253bf40258965d5f06", traceState: "ot=rv:12"}
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: "state 0 0"}, traceId: b4b147bc522828731f1a016bfa72c073, attributes: [{key: sampling.threshold, value: {stringValue: "8"}}]}
                    - {body: {stringValue: "state 0 1"}, traceId: "96a3be3cf272e017046d1b2674a52bd3", attributes: [{key: sampling.threshold, value: {stringValue: "8"}}]}
                    - {body: {stringValue: "state 1 0"}, traceId: d3d9446802a44259755d38e6d163e820, attributes: [{key: sampling.randomness, value: {stringValue: f0000000000000}}]}
                    - {body: {stringValue: "state 1 1"}, traceId: "6512bd43d9caa6e02c990b0a82652dca", attributes: [{key: sampling.randomness, value: {stringValue: f0000000000000}}]}
                    - {body: {stringValue: "state 2 0"}, traceId: "98f13708210194c475687be6106a3b84", attributes: [{key: sampling.threshold, value: {stringValue: zz}}]}
                    - {body: {stringValue: "state 2 1"}, traceId: "3c59dc048e8850243be8079a5c74d079", attributes: [{key: sampling.threshold, value: {stringValue: zz}}]}
                    - {body: {stringValue: "state 3 0"}, traceId: "34173cb38f07f89ddbebc2ac9128303f", attributes: [{key: sampling.threshold, value: {stringValue: f}}, {key: sampling.randomness, value: {stringValue: "10000000000000"}}]}
                    - {body: {stringValue: "state 3 1"}, traceId: c16a5320fa475530d9583c34fd356ef5, attributes: [{key: sampling.threshold, value: {stringValue: f}}, {key: sampling.randomness, value: {stringValue: "10000000000000"}}]}
  - name: above-100-percent
    with:
      ARGUMENTS: |
        mode                = "proportional"
        sampling_percentage = 150
  - name: hash-seed-after-sampling
    with:
      ARGUMENTS: |
        sampling_percentage = 100
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: "ot=th:8", traceId: "27efe58ddcf13e333d1565e67d6f8cd5", traceState: "ot=th:8"}
                    - {name: "ot=th:8", traceId: ca192fd06f1e612e7345929f1eefdd7e, traceState: "ot=th:8"}
                    - {name: t0, traceId: cfcd208495d565ef66e7dff9f98764da}
differences:
  - summary: "In `hash_seed` mode with `fail_closed`, `otelcol.processor.probabilistic_sampler` samples items that carry the state of an earlier sampler at the configured percentage. Alloy drops all of them."
    reason: "A second sampling tier does not lose all data."
    cases: [hash-seed-after-sampling]
  - summary: "At 0% without `fail_closed`, `otelcol.processor.probabilistic_sampler` forwards an item with an invalid sampling state unchanged. Alloy replaces that state with a threshold of 0."
    reason: "The original trace state is not lost, and the behavior is the same as at other percentages."
    cases: [zero-percent-invalid-state]
  - summary: "`otelcol.processor.probabilistic_sampler` hashes `from_attribute` for log records without a trace ID in every mode. Alloy does so only in `hash_seed` mode, and otherwise drops these records."
    reason: "The records are sampled at the configured percentage instead of being lost."
    cases: ['hash-seed \[.* > mode = "(equalizing|proportional)"\]']
