defaults:
  files:
    in.log: "line\n"
  quiet: 1
cases:
  - name: declare
    config: |
      declare "outer" {
        argument "required" { }
        argument "default" {
          optional = true
          default = {a = [1]}
          comment = "text"
        }
        argument "unset" { optional = true }
        declare "shadowed" {
          export "value" { value = "inner" }
        }
        shadowed "s" { }
        later "l" { }
        export "all" { value = [argument.required.value, argument.default.value, argument.unset.value] }
        export "scopes" { value = [shadowed.s.value, later.l.value] }
      }
      declare "shadowed" {
        export "value" { value = "outer" }
      }
      declare "later" {
        export "value" { value = "later" }
      }
      outer "a" { required = 1 }
      outer "b" {
        required = outer.a.all
        default = null
        unset = "set"
      }
      shadowed "s" { }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          a = encoding.to_json({v = outer.a.all}),
          b = encoding.to_json({v = outer.b.all}),
          scopes = encoding.to_json({v = outer.a.scopes}),
          top = encoding.to_json({v = shadowed.s.value}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: import
    config: |
      import.file "single" { filename = "${DIR}/single.alloy" }
      import.file "directory" { filename = "modules" }
      import.string "text" { content = `declare "m" { export "value" { value = "string" } }` }
      import.http "web" {
        url = "http://${SERVER}/module"
        method = "POST"
        headers = {"X-Custom" = "1"}
        body = "request"
      }
      single.m "a" { }
      directory.one "a" { }
      directory.two "a" { }
      text.m "a" { }
      web.m "a" { }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          single = encoding.to_json({v = single.m.a.value}),
          one = encoding.to_json({v = directory.one.a.value}),
          two = encoding.to_json({v = directory.two.a.value}),
          text = encoding.to_json({v = text.m.a.value}),
          web = encoding.to_json({v = web.m.a.value}),
          path = encoding.to_json({v = module_path}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      single.alloy: |
        import.file "nested" { filename = file.path_join(module_path, "lib/nested.alloy") }
        declare "m" {
          nested.m "n" { }
          export "value" { value = [module_path, nested.m.n.value] }
        }
      lib/nested.alloy: |
        declare "m" {
          export "value" { value = module_path }
        }
      modules/one.alloy: |
        declare "one" {
          export "value" { value = module_path }
        }
      modules/two.alloy: |
        declare "two" {
          one "o" { }
          export "value" { value = "two " + one.o.value }
        }
      modules/other.txt: not a module
      modules/sub/one.alloy: |
        declare "one" {
          export "value" { value = "nested" }
        }
    serve:
      - path: /module
        body: |
          declare "m" {
            export "value" { value = ["http", module_path] }
          }
        record: [X-Custom, body]
  - name: foreach
    config: |
      foreach "values" {
        collection = ["a", "a", 1, 2.5, true, {k = "v"}, [1]]
        var = "item"
        template {
          loki.source.file "f" {
            targets = [{__path__ = "${DIR}/in.log", item = encoding.to_json({v = item})}]
            forward_to = [loki.write.out.receiver]
          }
        }
      }
      foreach "empty" {
        collection = []
        var = "item"
        template {
          loki.source.file "f" {
            targets = [{__path__ = "${DIR}/in.log", item = "never"}]
            forward_to = [loki.write.out.receiver]
          }
        }
      }
      foreach "outer" {
        collection = [["x", "y"], ["z"]]
        var = "item"
        template {
          foreach "inner" {
            collection = item
            var = "item"
            template {
              loki.source.file "f" {
                targets = [{__path__ = "${DIR}/in.log", nested = item}]
                forward_to = [loki.write.out.receiver]
              }
            }
          }
        }
      }
      declare "m" {
        export "value" { value = "declared" }
      }
      foreach "module" {
        collection = ["m"]
        var = "item"
        template {
          m "a" { }
          loki.source.file "f" {
            targets = [{__path__ = "${DIR}/in.log", module = m.a.value + item}]
            forward_to = [loki.write.out.receiver]
          }
        }
      }
  - name: foreach-component-ids
    config: |
      foreach "values" {
        collection = ["a", "a", "b.c/d é", 1, 2.5, true, {k = "v"}, [1]]
        var = "item"
        template {
          prometheus.scrape "s" {
            targets = [{__address__ = "${SERVER}"}]
            scrape_interval = "1s"
            scrape_timeout = "950ms"
            forward_to = [prometheus.remote_write.out.receiver]
          }
        }
      }
      foreach "ids" {
        collection = [{k = "x-1"}, {k = 2}, {other = "y"}]
        var = "item"
        id = "k"
        template {
          prometheus.scrape "s" {
            targets = [{__address__ = "${SERVER}"}]
            scrape_interval = "1s"
            scrape_timeout = "950ms"
            forward_to = [prometheus.remote_write.out.receiver]
          }
        }
      }
      foreach "hashed" {
        collection = ["a"]
        var = "item"
        hash_string_id = true
        template {
          prometheus.scrape "s" {
            targets = [{__address__ = "${SERVER}"}]
            scrape_interval = "1s"
            scrape_timeout = "950ms"
            forward_to = [prometheus.remote_write.out.receiver]
          }
        }
      }
    quiet: 2
  - name: local-file
    config: |
      local.file "plain" {
        filename = "${DIR}/text"
      }
      local.file "empty" {
        filename = "empty"
      }
      local.file "secret" {
        filename = "${DIR}/text"
        is_secret = true
      }
      local.file "poll" {
        filename = "${DIR}/text"
        detector = "poll"
      }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          plain = encoding.to_json({v = local.file.plain.content + ""}),
          empty = encoding.to_json({v = coalesce(local.file.empty.content, "fallback")}),
          secret = encoding.to_json({v = convert.nonsensitive(local.file.secret.content)}),
          joined = encoding.to_json({v = convert.nonsensitive("a" + local.file.secret.content)}),
          equal = encoding.to_json({v = [local.file.poll.content == local.file.plain.content, local.file.plain.content == "x", local.file.secret.content == local.file.plain.content]}),
          upper = encoding.to_json({v = string.to_upper(local.file.plain.content)}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      text: " é\r\nb\n\n"
      empty: ''
  - name: byte-order-mark
    config: |
      local.file "f" { filename = "${DIR}/text" }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          text = encoding.to_json({v = local.file.f.content + ""}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      text: "\uFEFFa"
  - name: local-file-change
    config: |
      local.file "notify" { filename = "${DIR}/a" }
      local.file "poll" {
        filename = "${DIR}/b"
        detector = "poll"
        poll_frequency = "200ms"
      }
      loki.source.file "a" {
        targets = [{__path__ = string.trim_space(local.file.notify.content), source = "notify"}]
        forward_to = [loki.write.out.receiver]
      }
      loki.source.file "b" {
        targets = [{__path__ = string.trim_space(local.file.poll.content), source = "poll"}]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      a: ${DIR}/in
      b: ${DIR}/in
    send:
      - {sleep: 1}
      - append: {a: .log, b: .log}
    quiet: 3
  - name: remote-http
    config: |
      remote.http "plain" {
        url = "http://${SERVER}/plain"
      }
      remote.http "post" {
        url = "http://${SERVER}/post"
        method = "PUT"
        body = "é"
        headers = {"X-Custom" = "1", "Content-Type" = "text/x"}
        client {
          bearer_token = "t"
        }
      }
      remote.http "secret" {
        url = "http://${SERVER}/secret"
        is_secret = true
      }
      remote.http "moved" {
        url = "http://${SERVER}/moved"
      }
      remote.http "gzip" {
        url = "http://${SERVER}/gzip"
      }
      remote.http "empty" {
        url = "http://${SERVER}/empty"
      }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          plain = encoding.to_json({v = remote.http.plain.content + ""}),
          post = encoding.to_json({v = remote.http.post.content + ""}),
          moved = encoding.to_json({v = remote.http.moved.content + ""}),
          gzip = encoding.to_json({v = remote.http.gzip.content + ""}),
          empty = encoding.to_json({v = remote.http.empty.content + ""}),
          secret = encoding.to_json({v = convert.nonsensitive(remote.http.secret.content)}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    serve:
      - path: /plain
        body: " \n é\nb \n"
        record: [Authorization, Content-Type, X-Custom, body]
      - path: /post
        body: stored
        record: [Authorization, Content-Type, X-Custom, body]
      - path: /secret
        body: "s\n"
      - path: /moved
        status: 302
        headers: {Location: /secret}
      - path: /gzip
        contains:
          - "gzip\r\n"
        headers: {Content-Encoding: gzip}
        body: {gzip: text}
      - {path: /gzip, body: text}
      - {path: /empty}
  - name: content-as-target-label
    config: |
      local.file "f" { filename = "${DIR}/text" }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log", text = local.file.f.content}]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      text: a
differences:
  - summary: '`local.file` removes a leading byte order mark. Alloy keeps it.'
    reason: The invisible character would corrupt tokens and URLs in files that Windows tools have saved.
    cases: [byte-order-mark]
  - summary: The `content` of `local.file` can be the value of a target label. Alloy sets the label to `{false <content>}`.
    reason: Alloy's value is an internal representation.
    cases: [content-as-target-label]
