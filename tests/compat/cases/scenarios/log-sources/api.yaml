defaults:
  config: |
    loki.source.api "in" {
      http {
        listen_address = "${HOST}"
        listen_port    = 21001
      }
      forward_to = [loki.write.out.receiver]
      use_incoming_timestamp = true
    }
cases:
  - name: json
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","plain"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000",""]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","esc \" \\ \n \u00e9 \ud83d\ude00 \u0000"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","metadata",{"t":"1","e":"","k.8":"é"}]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","no metadata",{}]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","repeated metadata",{"t":"1","t":"2"}]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","fourth element",{"t":"1"},7]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"n":1.50,"t":true,"z":null},"values":[["1700000000000000000","types"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b","e":""},"values":[["1700000000000000000","empty value"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b","__x":"y","__name__":"n","__tenant_id__":"t"},"values":[["1700000000000000000","internal"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"\" \\ \n é \u0001"},"values":[["1700000000000000000","quoting"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"1","a":"2"},"values":[["1700000000000000000","repeated label"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["0","zero"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["-1500000000","negative"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000","seconds"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"values":[null,["1700000000000000000","order"]],"stream":{"a":"b"},"x":1}],"y":2}'}
      - http: {path: /loki/api/v1/push, body: '{}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":null}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":null},{"stream":{"a":"b"}}]}'}
      - http:
          path: /loki/api/v1/push
          body: "{\"streams\":[{\"stream\":{\"a\":\"b\"},\"values\":[[\"1700000000000000000\",\"trailing newline\"]]}]}\n"
      - http: {path: /api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","short path"]]}]}'}
      - http: {path: '/loki/api/v1/push?a=b', body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","query"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","charset"]]}]}'}
        headers: {content-type: Application/JSON; charset=utf-8}
      - http: {path: /loki/api/v1/push, body: '{"Streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","capitals"]]}]}'}
      - http: {path: /loki/api/v1/push, body: 'null'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: json-rejected
    send:
      - http: {path: /loki/api/v1/push, body: ''}
      - http: {path: /loki/api/v1/push, body: '{'}
      - http: {path: /loki/api/v1/push, body: '[]'}
      - http: {path: /loki/api/v1/push, body: text}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[[1700000000,"number"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1.5","fraction"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["2023-01-01T00:00:00Z","date"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["","empty"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["99999999999999999999","overflow"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","metadata number",{"a":1}]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","metadata list",[]]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","metadata null",null]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000",7]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":[],"values":[["1700000000000000000","list"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":null,"values":[["1700000000000000000","null"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a.b":"c"},"values":[["1700000000000000000","dot"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"1a":"c"},"values":[["1700000000000000000","digit"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"":"c"},"values":[["1700000000000000000","unnamed"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a-b":"c"},"values":[["1700000000000000000","bad stream"]]},{"stream":{"a":"b"},"values":[["1700000000000000000","good
            stream"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","before bad time"]]},{"stream":{"a":"b"},"values":[["x","bad
            time"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","form"]]}]}'}
        headers: {content-type: application/x-www-form-urlencoded}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","text"]]}]}'}
        headers: {content-type: text/plain}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
      - http:
          path: /ready
          method: GET
          record: [body]
      - http: {path: /ready}
      - http: {path: /loki/api/v1/push, method: GET}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","put"]]}]}', method: PUT}
      - http: {path: /loki/api/v1/raw, method: GET}
      - http: {path: /loki/api/v1/push/, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","slash"]]}]}'}
      - http: {path: /api/prom/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","old"]]}]}'}
      - http: {path: /, method: GET}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: json-repaired
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","half \ud83d"]]}]}'}
      - http:
          path: /loki/api/v1/push
          body: "\uFEFF{\"streams\":[{\"stream\":{\"a\":\"b\"},\"values\":[[\"1700000000000000000\",\"byte-order mark\"]]}]}"
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["+1700000000000000000","plus"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
      - http:
          path: /loki/api/v1/push
          body: {base64: eJyrViouKUpNzC1WsoquhrKVrKqVEpWslJKUanWUyhJzSlNBstFKhuYG6EBJR6kqJzNJKTa2NrYWAI6iFlQ=}
        headers: {content-encoding: deflate}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","identity"]]}]}'}
        headers: {content-encoding: identity}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: silently-dropped
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{},"values":[["1700000000000000000","no labels"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"values":[["1700000000000000000","no stream"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"entries":[{"ts":"2023-01-01T00:00:00Z","line":"legacy"}]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
      - http:
          path: /loki/api/v1/push
          body: "{\"streams\":[{\"stream\":{\"a\":\"b\"},\"values\":[[\"1700000000000000000\",\"first\"]]}]}\n{\"streams\":[{\"stream\":{\"a\":\"b\"},\"\
            values\":[[\"1700000000000000000\",\"second\"]]}]}"
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: protobuf
    send:
      - http:
          path: /loki/api/v1/push
          body: {base64: HvQdAAocCgd7YT0iYiJ9EhEKCAiA4s+qBhAFEgVwbGFpbg==}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: H/QeAAodCgd7YT0iYiJ9EhIKCAiA4s+qBhAFEgZoZWFkZXI=}
        headers: {content-type: application/x-protobuf, content-encoding: snappy}
      - http:
          path: /loki/api/v1/push
          body: {base64: MPQvAAouCgd7YT0iYiJ9EiMKCAiA4s+qBhAFEghtZXRhZGF0YRoGCgF6EgExGgUKAWESAA==}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: LfQsAAorChUgeyBiID0gJzInICxhPWAxYCwgfSASEgoICIDiz6oGEAUSBnF1b3Rlcw==}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: KPQnAAomChJ1cHthPSJcdTAwZTlceDQxIn0SEAoICIDiz6oGEAUSBG5hbWU=}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: JvQlAAokCgl7ImEiPSJiIn0SFwoICIDiz6oGEAUSC3F1b3RlZCBuYW1l}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: H/QeAAodCgV7YT1ifRIUCggIgOLPqgYQBRIIdW5xdW90ZWQ=}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: IfQgAAofCgh7YT1+ImIifRITCggIgOLPqgYQBRIHbWF0Y2hlcg==}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: IPQfAAoeCgVhPSJiIhIVCggIgOLPqgYQBRIJbm8gYnJhY2Vz}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: CiMKB3thPSJiIn0SGAoICIDiz6oGEAUSDHVuY29tcHJlc3NlZA==}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body: {base64: I/QiAAohCgd7YT0iYiJ9EhYKCAiA4s+qBhAFEgpvdGhlciB0eXBl}
        headers: {content-type: application/octet-stream}
      - http:
          path: /loki/api/v1/push
          body: {base64: AvQBAAp/}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body:
            gzip: {base64: HfQcAAobCgd7YT0iYiJ9EhAKCAiA4s+qBhAFEgRnemlw}
        headers: {content-type: application/x-protobuf, content-encoding: gzip}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
      - http:
          path: /loki/api/v1/push
          body: {gzip: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","gzip"]]}]}'}
        headers: {content-encoding: gzip}
      - http:
          path: /loki/api/v1/push
          body: {base64: q1YqLilKTcwtVrKKroaylayqlRKVrJSSlGp1lMoSc0pTQbLRSobmBuhASUcpJTUtJ7EkVSk2tja2FgA=}
        headers: {content-encoding: deflate}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","snappy"]]}]}'}
        headers: {content-encoding: snappy}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","not gzip"]]}]}'}
        headers: {content-encoding: gzip}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","brotli"]]}]}'}
        headers: {content-encoding: br}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: invalid-tenants
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant a|b"]]}]}'}
        headers: {x-scope-orgid: a|b}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant a b"]]}]}'}
        headers: {x-scope-orgid: a b}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant a/b"]]}]}'}
        headers: {x-scope-orgid: a/b}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant ttttttttt"]]}]}'}
        headers: {x-scope-orgid: ttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttttt}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: raw
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.write.out.receiver]
        labels = {job = "raw", __hidden = "x"}
      }
    send:
      - http:
          path: /loki/api/v1/raw
          body: "one\ntwo\n"
      - http:
          path: /loki/api/v1/raw
          body: "crlf\r\n\r\n\n  padded  \nmany\r\r\nin\rside\nunterminated"
      - http: {path: /loki/api/v1/raw, body: ''}
      - http: {path: /loki/api/v1/raw, body: '{"a":1}'}
      - http:
          path: /loki/api/v1/raw
          body: " \n"
      - http: {path: /api/v1/raw, body: short path}
      - http: {path: /api/v1/raw, body: tenant}
        headers: {x-scope-orgid: t}
      - http: {path: /api/v1/raw, body: invalid tenant}
        headers: {x-scope-orgid: a b}
  - name: relabeling
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.write.out.receiver]
        labels = {job = "fixed", cleared = ""}
        relabel_rules = loki.relabel.rules.rules
      }
      loki.relabel "rules" {
        forward_to = []
        rule {
          action        = "drop"
          source_labels = ["level"]
          regex         = "debug"
        }
        rule {
          source_labels = ["__meta", "job", "__tenant_id__"]
          target_label  = "joined"
        }
      }
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"job":"pushed","cleared":"x","__meta":"m"},"values":[["1700000000000000000","override"]]}]}'}
        headers: {x-scope-orgid: t}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"level":"debug"},"values":[["1700000000000000000","dropped"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{},"values":[["1700000000000000000","no labels"]]}]}'}
      - http: {path: /api/v1/raw, body: raw}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: size-limit
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.write.out.receiver]
        max_send_message_size = "100B"
      }
    send:
      - http:
          path: /loki/api/v1/push
          body: {base64: HvQdAAocCgd7YT0iYiJ9EhEKCAiA4s+qBhAFEgVzbWFsbA==}
        headers: {content-type: application/x-protobuf}
      - http:
          path: /loki/api/v1/push
          body:
            base64: '5AH04wAK4QEKB3thPSJiIn0S1QEKCAiA4s+qBhAFEsgBcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHA='
        headers: {content-type: application/x-protobuf}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","jjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjjj"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
  - name: arguments
    vary: [loki.source.api]
    vary_except: ['conn_limit = 3']
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.write.out.receiver]
        labels = {job = "api"}
      }
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","text",{"t":"1"}]]}]}'}
        headers: {x-scope-orgid: t}
  - name: echo
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.echo.e.receiver, loki.write.out.receiver]
        use_incoming_timestamp = true
      }
      loki.echo "e" { }
    send:
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","text",{"t":"1"}]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","last"]]}]}'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant a"]]}]}'}
        headers: {x-scope-orgid: a}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant A-b_c.1!*''()"]]}]}'}
        headers: {x-scope-orgid: A-b_c.1!*'()}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant "]]}]}'}
        headers: {x-scope-orgid: ''}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant a|a"]]}]}'}
        headers: {x-scope-orgid: a|a}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b"},"values":[["1700000000000000000","tenant a:sub"]]}]}'}
        headers: {x-scope-orgid: 'a:sub'}
      - http: {path: /loki/api/v1/push, body: '{"streams":[{"stream":{"a":"b","__tenant_id__":"label"},"values":[["1700000000000000000","label and header"]]}]}'}
        headers: {x-scope-orgid: header}
differences:
  - summary: '`loki.source.api` accepts JSON with a byte-order mark, a lone surrogate or a `+` before the timestamp, as well as zlib and `identity` content
      encodings. Alloy responds with 400.'
    reason: These requests are unambiguous, and clients do not retry after 400.
    cases: [json-repaired]
  - summary: '`loki.source.api` forwards the other entries of a JSON request in which an entry or a stream is malformed, and responds with 400. Alloy
      rejects them all.'
    reason: Clients do not retry after 400, so the valid entries would be lost.
    cases: [json-rejected]
  - summary: '`loki.source.api` responds with 400 to a stream without labels, to the legacy `entries` format and to data after the JSON document. Alloy
      responds with 204 and discards those lines.'
    reason: The client can detect the loss.
    cases: [silently-dropped]
  - summary: '`loki.source.api` rejects a push with an invalid `X-Scope-OrgID` with 400. Alloy accepts the lines without a tenant.'
    reason: The lines would otherwise be written to another tenant.
    cases: [invalid-tenants]
  - summary: '`max_send_message_size` applies to all formats, and an oversized request gets 413. Alloy limits only protobuf and responds with 400.'
    reason: The limit bounds memory usage, and 413 lets a client retry with smaller requests.
    cases: [size-limit]
