# Editors. Each statement edits its own copy of the body.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { logs = [otelcol.processor.transform.p.input] }
    }
    otelcol.processor.transform "p" {
      log_statements {
        context    = "log"
        statements = [
          ${STATEMENTS}
        ]
      }
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
  send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: "${RECORDS}"}]}]}}]
cases:
  - name: maps
    with:
      STATEMENTS: |
        `set(attributes["delete_key"], body)`,
        `delete_key(attributes["delete_key"], "a")`,
        `set(attributes["delete_key#2"], body)`,
        `delete_key(attributes["delete_key#2"], "none")`,
        `set(attributes["delete_key#3"], body)`,
        `delete_key(attributes["delete_key#3"]["nested"], "x")`,
        `set(attributes["delete_key#4"], body)`,
        `delete_key(attributes["delete_key#4"], body["a"])`,
        `set(attributes["delete_matching_keys"], body)`,
        `delete_matching_keys(attributes["delete_matching_keys"], "^http\\.|nest")`,
        `set(attributes["keep_matching_keys"], body)`,
        `keep_matching_keys(attributes["keep_matching_keys"], "^http\\.")`,
        `set(attributes["keep_keys"], body)`,
        `keep_keys(attributes["keep_keys"], ["a", "b", "none"])`,
        `set(attributes["keep_keys#2"], body)`,
        `keep_keys(attributes["keep_keys#2"], [])`,
        `set(attributes["keep_keys#3"], body)`,
        `keep_keys(attributes["keep_keys#3"], ["a", body["none"]])`,
        `set(attributes["limit"], body)`,
        `limit(attributes["limit"], 2, [])`,
        `set(attributes["limit#2"], body)`,
        `limit(attributes["limit#2"], 2, ["http.method", "none"])`,
        `set(attributes["limit#3"], body)`,
        `limit(attributes["limit#3"], 2, ["b", "b"])`,
        `set(attributes["limit#4"], body)`,
        `limit(attributes["limit#4"], 0, [])`,
        `set(attributes["truncate_all"], body)`,
        `truncate_all(attributes["truncate_all"], 2)`,
        `set(attributes["truncate_all#2"], body)`,
        `truncate_all(attributes["truncate_all#2"]["nested"], 2)`,
        `set(attributes["truncate_all#3"], body)`,
        `truncate_all(attributes["truncate_all#3"], 0)`,
        `set(attributes["merge_maps"], body)`,
        `merge_maps(attributes["merge_maps"], {"a": 1, "new": {"k": nil}}, "insert")`,
        `set(attributes["merge_maps#2"], body)`,
        `merge_maps(attributes["merge_maps#2"], {"a": 1, "new": 2}, "update")`,
        `set(attributes["merge_maps#3"], body)`,
        `merge_maps(attributes["merge_maps#3"], {"a": nil, "nested": {"k": 1}}, "upsert")`,
        `set(attributes["merge_maps#4"], body)`,
        `merge_maps(attributes["merge_maps#4"], body["nested"], "upsert")`,
        `set(attributes["merge_maps#5"], body)`,
        `merge_maps(attributes["merge_maps#5"]["none"], {"a": 1}, "upsert")`,
        `set(attributes["set"], body)`,
        `set(attributes["set"]["new"]["deep"][2], 1)`,
        `set(attributes["set#2"], body)`,
        `set(attributes["set#2"]["a"]["deep"], 1)`,
        `set(attributes["set#3"], body)`,
        `set(attributes["set#3"]["nested"]["y"][1][0], "set")`,
        `set(attributes["set#4"], body)`,
        `set(attributes["set#4"]["nested"]["y"][5], "set")`,
        `set(attributes["set#5"], body)`,
        `set(attributes["set#5"][0], "set")`,
        `set(attributes["set#6"], body)`,
        `set(attributes["set#6"][body["a"]], nil)`,
        `set(attributes["replace_all_matches"], body)`,
        `replace_all_matches(attributes["replace_all_matches"], "/user/*/list/*", "/user/{id}")`,
        `set(attributes["replace_all_matches#2"], body)`,
        `replace_all_matches(attributes["replace_all_matches#2"], "*", "x")`,
        `set(attributes["replace_all_matches#3"], body)`,
        `replace_all_matches(attributes["replace_all_matches#3"], "G?T", "x", SHA1, "h-%s")`,
        `set(attributes["replace_all_patterns"], body)`,
        `replace_all_patterns(attributes["replace_all_patterns"], "value", "\\d+", "{n}")`,
        `set(attributes["replace_all_patterns#2"], body)`,
        `replace_all_patterns(attributes["replace_all_patterns#2"], "value", "/(\\d+)", "$1", MD5, "/%s")`,
        `set(attributes["replace_all_patterns#3"], body)`,
        `replace_all_patterns(attributes["replace_all_patterns#3"], "key", "^http\\.(.*)", "h_$1")`,
        `set(attributes["replace_all_patterns#4"], body)`,
        `replace_all_patterns(attributes["replace_all_patterns#4"], "key", "^[ab]$", "same")`,
        `set(attributes["replace_all_patterns#5"], body)`,
        `replace_all_patterns(attributes["replace_all_patterns#5"], "key", "^(a)$", "$1", ToUpperCase)`,
        `set(attributes["replace_all_patterns#6"], body)`,
        `replace_all_patterns(attributes["replace_all_patterns#6"], "key", "^(a)$", "$1", FNV)`,
      RECORDS:
        - body:
            kvlistValue:
              values:
                - {key: a, value: {stringValue: one}}
                - {key: b, value: {intValue: 2}}
                - {key: http.url, value: {stringValue: "/user/12/list/345"}}
                - {key: http.method, value: {stringValue: GET}}
                - key: nested
                  value:
                    kvlistValue:
                      values:
                        - {key: x, value: {stringValue: "héllo wörld"}}
                        - key: "y"
                          value:
                            arrayValue:
                              values:
                                - {intValue: 1}
                                - {arrayValue: {values: [{intValue: 2}, {intValue: 3}]}}
                                - {kvlistValue: {values: [{key: z, value: {boolValue: true}}]}}
                        - {key: e, value: {kvlistValue: {values: []}}}
                        - {key: l, value: {arrayValue: {values: []}}}
        - {body: {kvlistValue: {values: []}}}
        - {body: {stringValue: text}}
        - {body: {arrayValue: {values: [{intValue: 1}]}}}
        - {body: {}}
  - name: flatten
    with:
      STATEMENTS: |
        `set(attributes["flatten"], body)`,
        `flatten(attributes["flatten"])`,
        `set(attributes["flatten#2"], body)`,
        `flatten(attributes["flatten#2"], "p")`,
        `set(attributes["flatten#3"], body)`,
        `flatten(attributes["flatten#3"], depth = 1)`,
        `set(attributes["flatten#4"], body)`,
        `flatten(attributes["flatten#4"], depth = 2)`,
        `set(attributes["flatten#5"], body)`,
        `flatten(attributes["flatten#5"], "p", 5, true)`,
        `set(attributes["flatten#6"], body)`,
        `flatten(attributes["flatten#6"], "", 9, true)`,
      RECORDS:
        - body:
            kvlistValue:
              values:
                - key: a
                  value:
                    kvlistValue:
                      values:
                        - {key: b, value: {kvlistValue: {values: [{key: c, value: {kvlistValue: {values: [{key: d, value: {intValue: 1}}]}}}]}}}
                        - {key: e, value: {kvlistValue: {values: []}}}
                - key: l
                  value:
                    arrayValue:
                      values: [{intValue: 1}, {kvlistValue: {values: [{key: k, value: {kvlistValue: {values: [{key: m, value: {intValue: 2}}]}}}]}}]
                - {key: "n", value: {}}
                - {key: z, value: {arrayValue: {values: []}}}
        - body:
            kvlistValue:
              values:
                - {key: a.b, value: {intValue: 1}}
                - {key: a, value: {kvlistValue: {values: [{key: b, value: {intValue: 2}}, {key: "b.0", value: {intValue: 3}}]}}}
                - {key: l, value: {arrayValue: {values: [{stringValue: x}]}}}
                - {key: "l.0", value: {stringValue: "y"}}
        - {body: {kvlistValue: {values: [{key: "", value: {kvlistValue: {values: [{key: "", value: {intValue: 1}}]}}}]}}}
        - {body: {kvlistValue: {values: []}}}
        - {body: {stringValue: text}}
  - name: "flatten-nested-lists"
    with:
      STATEMENTS: |
        `set(attributes["flatten"], body)`,
        `flatten(attributes["flatten"])`,
      RECORDS:
        - body:
            kvlistValue:
              values:
                - key: a
                  value: {arrayValue: {values: [{arrayValue: {values: [{intValue: 1}, {intValue: 2}]}}, {arrayValue: {values: [{intValue: 3}]}}]}}
  - name: strings
    with:
      STATEMENTS: |
        `set(attributes["replace_pattern"], body)`,
        `replace_pattern(attributes["replace_pattern"], "\\d+", "N")`,
        `set(attributes["replace_pattern#2"], body)`,
        `replace_pattern(attributes["replace_pattern#2"], "(\\w+)=(\\w+)", "$2=$1")`,
        `set(attributes["replace_pattern#3"], body)`,
        `replace_pattern(attributes["replace_pattern#3"], "(\\w+)=(\\w+)", "$$1 $1x ${1}x $3 $ ${ $01")`,
        `set(attributes["replace_pattern#4"], body)`,
        `replace_pattern(attributes["replace_pattern#4"], "(?P<k>\\w+)=", "${k}:$k")`,
        `set(attributes["replace_pattern#5"], body)`,
        `replace_pattern(attributes["replace_pattern#5"], "", "-")`,
        `set(attributes["replace_pattern#6"], body)`,
        `replace_pattern(attributes["replace_pattern#6"], "a*", "-")`,
        `set(attributes["replace_pattern#7"], body)`,
        `replace_pattern(attributes["replace_pattern#7"], "^|$", "|")`,
        `set(attributes["replace_pattern#8"], body)`,
        `replace_pattern(attributes["replace_pattern#8"], "\\s", "\\n")`,
        `set(attributes["replace_pattern#9"], body)`,
        `replace_pattern(attributes["replace_pattern#9"], "=(\\d+)", "$1", SHA1)`,
        `set(attributes["replace_pattern#10"], body)`,
        `replace_pattern(attributes["replace_pattern#10"], "=(\\d+)", "$1", MD5, "=<%s>")`,
        `set(attributes["replace_pattern#11"], body)`,
        `replace_pattern(attributes["replace_pattern#11"], "[a-z]", "$0", ToUpperCase)`,
        `set(attributes["replace_pattern#12"], body)`,
        `replace_pattern(attributes["replace_pattern#12"], "\\d", "$0", FNV)`,
        `set(attributes["replace_pattern#13"], body)`,
        `replace_pattern(attributes["replace_pattern#13"], "\\d", "x", ToUpperCase, "%d")`,
        `set(attributes["replace_pattern#14"], body)`,
        `replace_pattern(attributes["replace_pattern#14"], "\\d", "x", ToUpperCase, "%s%%")`,
        `set(attributes["replace_pattern#15"], body)`,
        `replace_pattern(attributes["replace_pattern#15"], "\\d", "x", replacement_format = "<%s>")`,
        `set(attributes["replace_pattern#16"], body)`,
        `replace_pattern(attributes["replace_pattern#16"], "\\d", body)`,
        `set(attributes["replace_pattern#17"], body)`,
        `replace_pattern(attributes["replace_pattern#17"], body, "self")`,
        `set(attributes["replace_match"], body)`,
        `replace_match(attributes["replace_match"], "a=*", "glob")`,
        `set(attributes["replace_match#2"], body)`,
        `replace_match(attributes["replace_match#2"], "?=[0-9]*", "glob")`,
        `set(attributes["replace_match#3"], body)`,
        `replace_match(attributes["replace_match#3"], "{baac,é*}", "glob")`,
        `set(attributes["replace_match#4"], body)`,
        `replace_match(attributes["replace_match#4"], "[!a]**", "glob")`,
        `set(attributes["replace_match#5"], body)`,
        `replace_match(attributes["replace_match#5"], "", "glob")`,
        `set(attributes["replace_match#6"], body)`,
        `replace_match(attributes["replace_match#6"], "\\*", "glob")`,
        `set(attributes["replace_match#7"], body)`,
        `replace_match(attributes["replace_match#7"], "*", "$1", SHA1, "<%s>")`,
      RECORDS:
        - {body: {stringValue: "a=1 b=23 c=1"}}
        - {body: {stringValue: baac}}
        - {body: {stringValue: "é\n"}}
        - {body: {stringValue: "*"}}
        - {body: {stringValue: ""}}
        - {body: {intValue: 12}}
        - {body: {}}
        - {body: {arrayValue: {values: [{stringValue: "a=1"}]}}}
  - name: "overlapping-matches"
    with:
      STATEMENTS: |
        `set(attributes["replace_pattern"], body)`,
        `replace_pattern(attributes["replace_pattern"], "=(\\d+)", "$1", MD5, "=<%s>")`,
        `set(attributes["replace_pattern#2"], body)`,
        `replace_pattern(attributes["replace_pattern#2"], "\\d", "$0$0", ToUpperCase)`,
        `set(attributes["replace_match"], body)`,
        `replace_match(attributes["replace_match"], "?=[0-9]*", "glob")`,
      RECORDS: [{body: {stringValue: "a=1 b=12 c=1"}}, {body: {stringValue: "é=1\n"}}]
  - name: lists
    with:
      STATEMENTS: |
        `set(attributes["append"], body)`,
        `append(attributes["append"], "x")`,
        `set(attributes["append#2"], body)`,
        `append(attributes["append#2"], values = [1, 2.5, true])`,
        `set(attributes["append#3"], body)`,
        `append(attributes["append#3"], "x", ["y"])`,
        `set(attributes["append#4"], body)`,
        `append(attributes["append#4"], nil)`,
        `set(attributes["append#5"], body)`,
        `append(attributes["append#5"], 0x01)`,
        `set(attributes["append#6"], body)`,
        `append(attributes["append#6"], ["x", "y"])`,
        `set(attributes["delete_index"], body)`,
        `delete_index(attributes["delete_index"], 0)`,
        `set(attributes["delete_index#2"], body)`,
        `delete_index(attributes["delete_index#2"], 1, 3)`,
        `set(attributes["delete_index#3"], body)`,
        `delete_index(attributes["delete_index#3"], 1, 1)`,
        `set(attributes["delete_index#4"], body)`,
        `delete_index(attributes["delete_index#4"], 0, 0)`,
        `set(attributes["delete_index#5"], body)`,
        `delete_index(attributes["delete_index#5"], 2, 1)`,
        `set(attributes["delete_index#6"], body)`,
        `delete_index(attributes["delete_index#6"], -1)`,
        `set(attributes["delete_index#7"], body)`,
        `delete_index(attributes["delete_index#7"], 3)`,
        `set(attributes["delete_index#8"], body)`,
        `delete_index(attributes["delete_index#8"], 0, Len(body))`,
      RECORDS:
        - {body: {arrayValue: {values: [{stringValue: a}, {stringValue: b}, {stringValue: c}]}}}
        - {body: {arrayValue: {values: []}}}
        - {body: {arrayValue: {values: [{kvlistValue: {values: [{key: k, value: {intValue: 1}}]}}, {arrayValue: {values: [{intValue: 2}]}}]}}}
        - {body: {stringValue: text}}
        - {body: {intValue: 1}}
        - {body: {bytesValue: "YWI="}}
        - {body: {kvlistValue: {values: [{key: k, value: {intValue: 1}}]}}}
        - {body: {}}
  - name: "slice-to-map"
    with:
      STATEMENTS: |
        `set(attributes["SliceToMap"], SliceToMap(body))`,
        `set(attributes["SliceToMap#2"], SliceToMap(body, ["name"]))`,
        `set(attributes["SliceToMap#3"], SliceToMap(body, ["name"], ["v"]))`,
        `set(attributes["SliceToMap#4"], SliceToMap(body, ["v", "id"], ["name"]))`,
        `set(attributes["SliceToMap#5"], SliceToMap(body, value_path = ["v"]))`,
      RECORDS:
        - body:
            arrayValue:
              values:
                - kvlistValue:
                    values: [{key: name, value: {stringValue: a}}, {key: v, value: {kvlistValue: {values: [{key: id, value: {stringValue: x}}]}}}]
                - kvlistValue:
                    values: [{key: name, value: {stringValue: b}}, {key: v, value: {kvlistValue: {values: [{key: id, value: {stringValue: "y"}}]}}}]
        - body:
            arrayValue:
              values:
                - {kvlistValue: {values: [{key: name, value: {stringValue: a}}, {key: v, value: {intValue: 1}}]}}
                - {kvlistValue: {values: [{key: name, value: {stringValue: a}}, {key: v, value: {intValue: 2}}]}}
        - {body: {arrayValue: {values: [{kvlistValue: {values: [{key: name, value: {intValue: 1}}, {key: v, value: {intValue: 1}}]}}]}}}
        - {body: {arrayValue: {values: [{kvlistValue: {values: [{key: name, value: {stringValue: a}}]}}, {stringValue: text}]}}}
        - {body: {arrayValue: {values: [{kvlistValue: {values: [{key: name, value: {stringValue: a}}, {key: v, value: {}}]}}]}}}
        - {body: {arrayValue: {values: [{stringValue: x}, {arrayValue: {values: [{intValue: 1}]}}]}}}
        - {body: {arrayValue: {values: []}}}
  - name: "partial-characters"
    with:
      STATEMENTS: |
        `set(attributes["Substring"], Substring(body, 0, 2))`,
        `set(attributes["map"]["k"], body)`,
        `truncate_all(attributes["map"], 2, false)`,
      RECORDS: [{body: {stringValue: "héllo"}}]
  - name: "failed-set"
    with:
      STATEMENTS: |
        `set(attributes["time"], time)`,
        `set(attributes["Duration"], Duration("1s"))`,
        `set(attributes["trace_id"], trace_id)`,
        `set(attributes["value"], [time])`,
        `set(attributes["value#2"], {"k": time})`,
        `set(attributes["set"]["k"], time)`,
      RECORDS: [{body: {stringValue: x}}]
differences:
  - summary: "`flatten` separates the indexes of nested lists with a dot, as in `a.0.1`. Alloy writes `a.01`."
    reason: "Keys without the dot can collide."
    cases: ["flatten-nested-lists"]
  - summary: "With a function argument, `replace_pattern` replaces each match once. Alloy replaces every occurrence of the matched text, even inside other matches and earlier replacements."
    reason: "Alloy leaves part of a value unhashed if another match is its prefix."
    cases: ["overlapping-matches"]
  - summary: "In a glob, `?` matches any one character. Alloy can fail to match a non-ASCII character."
    reason: "The result does not depend on the encoded length of the character."
    cases: ["overlapping-matches"]
  - summary: "`Substring` and `truncate_all` omit a character that the limit would split. Alloy keeps its first bytes."
    reason: "OTLP strings must be valid UTF-8."
    cases: ["partial-characters"]
  - summary: "A `set` that fails leaves the record unchanged. Alloy leaves an attribute without a value."
    reason: "A failed statement has no partial effect."
    cases: ["failed-set"]
