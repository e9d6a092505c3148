# Converters that parse structured text. The body of each log record is the input.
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
  - name: json
    with:
      STATEMENTS: |
        `set(attributes["ParseJSON"], ParseJSON(body))`,
      RECORDS:
        - {body: {stringValue: '{"a":1,"b":[true,null,{"c":"d"}],"e":{},"f":[]}'}}
        - {body: {stringValue: "[]"}}
        - {body: {stringValue: " {\"a\":1}\n"}}
        - {body: {stringValue: '{"a":1,"a":2}'}}
        - {body: {stringValue: '{"":1}'}}
        - {body: {stringValue: '{"big":12345678901234567890,"int":9007199254740993,"e":1E2,"z":-0}'}}
        - {body: {stringValue: '{"a":1e999}'}}
        - {body: {stringValue: '{"a":"\u00e9\ud83d\ude00\/\b"}'}}
        - {body: {stringValue: '{"a":"\ud800"}'}}
        - {body: {stringValue: '{"a":"\udc00x"}'}}
        - {body: {stringValue: '{"\ud800":1}'}}
        - {body: {stringValue: '{"a":"\x"}'}}
        - {body: {stringValue: "{\"a\":\"tab\there\"}"}}
        - {body: {stringValue: '{"a":01}'}}
        - {body: {stringValue: '{"a":1.}'}}
        - {body: {stringValue: '{"a":.5}'}}
        - {body: {stringValue: '{"a":+1}'}}
        - {body: {stringValue: '{"a":-}'}}
        - {body: {stringValue: '{"a":NaN}'}}
        - {body: {stringValue: '{"a":1,}'}}
        - {body: {stringValue: "[1,]"}}
        - {body: {stringValue: "{'a':1}"}}
        - {body: {stringValue: '{"a":1} x'}}
        - {body: {stringValue: '{"a":1}{"b":2}'}}
        - {body: {stringValue: '"text"'}}
        - {body: {stringValue: "1"}}
        - {body: {stringValue: "null"}}
        - {body: {stringValue: "true"}}
        - {body: {stringValue: ""}}
        - {body: {stringValue: "\ufeff{}"}}
        - {body: {stringValue: '{"a":"\u0000"}'}}
        - {body: {stringValue: '{"a":tru}'}}
        - {body: {stringValue: '{"a"'}}
  - name: "json-random"
    with:
      STATEMENTS: |
        `set(attributes["ParseJSON"], ParseJSON(body))`,
    random:
      seed: 1
      count: 120
      rules:
        start: ["{<<pairs>>}", "{<<pairs>>}", "[<<items>>]", "<<space>>{<<pairs>>}<<space>>"]
        pairs: ["<<pair>>", "<<pair>>,<<space>><<pair>>", "<<pair>>,<<pairs>>"]
        pair: ['"<<key>>"<<space>>:<<value>>']
        key: [a, b, a.b, "é", '\n', '\u0061']
        items: ["<<value>>", "<<value>>,<<value>>", ""]
        space: ["", "", " ", "\t", "\r\n"]
        value: ["<<number>>", "<<number>>", '"<<text>><<text>>"', '"<<text>>"', "true", "false", "null", "[<<items>>]", "{<<pair>>}", "{}"]
        number: ["0", "-1", "1.50", "2e3", "1E-2", "0.1", "123456789012345678", "1.7976931348623157e308", "4.9e-324", "0.30000000000000004"]
        text: [x, "", " ", '\"', '\\', '\t', '\u00e9', "日", '\ud83d\ude00', "<&>", "}", '\/']
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: "${RANDOM}"}}]}]}]}}]
  - name: "key-value"
    with:
      STATEMENTS: |
        `set(attributes["ParseKeyValue"], ParseKeyValue(body))`,
        `set(attributes["ParseKeyValue#2"], ParseKeyValue(body, ":", ","))`,
        `set(attributes["ParseKeyValue#3"], ParseKeyValue(body, "=>", "||"))`,
        `set(attributes["ToKeyValueString"], ToKeyValueString(ParseKeyValue(body), sort_output = true))`,
        `set(attributes["ToKeyValueString#2"], ToKeyValueString(ParseKeyValue(body), ":", ",", true))`,
      RECORDS:
        - {body: {stringValue: "a=1 b=2"}}
        - {body: {stringValue: 'a="x y" b=''p "q"'''}}
        - {body: {stringValue: "a=1  b=2 "}}
        - {body: {stringValue: "a=b=c"}}
        - {body: {stringValue: "a= =b"}}
        - {body: {stringValue: a}}
        - {body: {stringValue: "a=1 a=2"}}
        - {body: {stringValue: 'a="open'}}
        - {body: {stringValue: "a=it's"}}
        - {body: {stringValue: 'a="x\"y"'}}
        - {body: {stringValue: 'a="x\\" b=1'}}
        - {body: {stringValue: 'a=x\ y=z'}}
        - {body: {stringValue: '"k 1"=v'}}
        - {body: {stringValue: 'a=""'}}
        - {body: {stringValue: 'a: 1 , b : "x,y"'}}
        - {body: {stringValue: "a=>1||b=>2||"}}
        - {body: {stringValue: "a=1\tb=2\n"}}
        - {body: {stringValue: " "}}
        - {body: {stringValue: '""'}}
        - {body: {stringValue: "é=日本"}}
        - {body: {stringValue: 'a=" x "'}}
  - name: "key-value-random"
    with:
      STATEMENTS: |
        `set(attributes["ParseKeyValue"], ParseKeyValue(body))`,
        `set(attributes["ParseKeyValue#2"], ParseKeyValue(body, "=", ";"))`,
    random:
      seed: 2
      count: 120
      rules:
        start: ["<<pair>>", "<<pair>><<gap>><<pair>>", "<<pair>><<gap>><<start>>"]
        pair: ["<<key>>=<<value>>"]
        gap: [" ", " ", ";", "; ", "  "]
        key: [a, b, c, "é", '"k k"', ""]
        value: ["<<atom>>", "<<atom>><<atom>>", '"<<inner>><<inner>>"', "'<<inner>>'"]
        atom: ["1", x, "", "=", '\', "é", '\"', "\t", x, "y"]
        inner: ["<<atom>>", " ", ";", "'", '\\', z]
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: "${RANDOM}"}}]}]}]}}]
  - name: csv
    with:
      STATEMENTS: |
        `set(attributes["ParseCSV"], ParseCSV(body, "a,b"))`,
        `set(attributes["ParseCSV#2"], ParseCSV(body, "a,b", mode = "lazyQuotes"))`,
        `set(attributes["ParseCSV#3"], ParseCSV(body, "a,b", mode = "ignoreQuotes"))`,
        `set(attributes["ParseCSV#4"], ParseCSV(body, "a|b", ";", "|"))`,
        `set(attributes["ParseCSV#5"], ParseCSV(body, "a"))`,
        `set(attributes["ParseCSV#6"], ParseCSV(body, "a,a"))`,
        `set(attributes["ParseCSV#7"], ParseCSV(body, "a→b", "→"))`,
        `set(attributes["ParseCSV#8"], ParseCSV("1,2", body))`,
      RECORDS:
        - {body: {stringValue: "1,2"}}
        - {body: {stringValue: "1,2,3"}}
        - {body: {stringValue: ","}}
        - {body: {stringValue: '"x,y","p ""q"""'}}
        - {body: {stringValue: 'x"y,2'}}
        - {body: {stringValue: '"x"y,2'}}
        - {body: {stringValue: '"open,2'}}
        - {body: {stringValue: "1;2"}}
        - {body: {stringValue: "1→2"}}
        - {body: {stringValue: "1,2\n"}}
        - {body: {stringValue: "1,2\r\n"}}
        - {body: {stringValue: "\n1,2"}}
        - {body: {stringValue: "1,2\n3"}}
        - {body: {stringValue: "1\n2,3"}}
        - {body: {stringValue: "\"1\n2\",3"}}
        - {body: {stringValue: "\"1\r\n2\",3"}}
        - {body: {stringValue: "1,\"2\"\n"}}
        - {body: {stringValue: "1,2\r"}}
        - {body: {stringValue: "1\n\n2,3"}}
        - {body: {stringValue: "\"1\"\n\"2\",3"}}
        - {body: {stringValue: ""}}
        - {body: {stringValue: "\n"}}
        - {body: {stringValue: "#1,2"}}
  - name: "csv-random"
    with:
      STATEMENTS: |
        `set(attributes["ParseCSV"], ParseCSV(body, "a,b,c"))`,
        `set(attributes["ParseCSV#2"], ParseCSV(body, "a,b,c", mode = "lazyQuotes"))`,
    random:
      seed: 3
      count: 120
      rules:
        start: ["<<field>>,<<field>>,<<field>>"]
        field: ["<<atom>>", "<<atom>><<atom>>", '"<<inner>><<inner>>"', '"<<inner>>"']
        atom: [x, "1", "", " ", "é", "y", z, '\', "\n"]
        inner: ["<<atom>>", ",", '""', w, "\r\n"]
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: "${RANDOM}"}}]}]}]}}]
  - name: "csv-malformed"
    with:
      STATEMENTS: |
        `set(attributes["ParseCSV"], ParseCSV(body, "a"))`,
        `set(attributes["ParseCSV#2"], ParseCSV(body, "a,b", mode = "lazyQuotes"))`,
      RECORDS: [{body: {stringValue: ' 1, "2"'}}, {body: {stringValue: '1,"open'}}]
  - name: xml
    with:
      STATEMENTS: |
        `set(attributes["ParseXML"], ParseXML(body))`,
        `set(attributes["ParseSimplifiedXML"], ParseSimplifiedXML(body))`,
        `set(attributes["ConvertAttributesToElementsXML"], ConvertAttributesToElementsXML(body))`,
        `set(attributes["ConvertTextToElementsXML"], ConvertTextToElementsXML(body))`,
        `set(attributes["GetXML"], GetXML(body, "/*"))`,
      RECORDS:
        - {body: {stringValue: '<a x="1"><b>t</b><b>u</b><c/></a>'}}
        - {body: {stringValue: '<?xml version="1.0"?><!-- c --><a> text <b/> more </a>'}}
        - {body: {stringValue: "<a><![CDATA[<x>]]>&amp;&#65;&quot;</a>"}}
        - {body: {stringValue: "<a x='\"&lt;'>\n  <b>1</b>\n</a>"}}
        - {body: {stringValue: '<n:a xmlns:n="urn:n" n:x="1"><n:b>1</n:b></n:a>'}}
        - {body: {stringValue: '<a xmlns="urn:d"><b>1</b></a>'}}
        - {body: {stringValue: "<a/><b/>"}}
        - {body: {stringValue: "<a>1</a>tail"}}
        - {body: {stringValue: "<a><b></a>"}}
        - {body: {stringValue: "<a>&nbsp;</a>"}}
        - {body: {stringValue: "<a x=1/>"}}
        - {body: {stringValue: "<!DOCTYPE a><a><?pi d?>é</a>"}}
        - {body: {stringValue: text}}
        - {body: {stringValue: ""}}
  - name: xpath
    with:
      STATEMENTS: |
        `set(attributes["GetXML"], GetXML(body, "//b"))`,
        `set(attributes["GetXML#2"], GetXML(body, "/a/b[2]"))`,
        `set(attributes["GetXML#3"], GetXML(body, "/a/b[last()]/text()"))`,
        `set(attributes["GetXML#4"], GetXML(body, "//b[@id='1']"))`,
        `set(attributes["GetXML#5"], GetXML(body, "//@id"))`,
        `set(attributes["GetXML#6"], GetXML(body, "//*[contains(text(), 'w')]"))`,
        `set(attributes["GetXML#7"], GetXML(body, "//c | //d"))`,
        `set(attributes["GetXML#8"], GetXML(body, "//d/.."))`,
        `set(attributes["GetXML#9"], GetXML(body, "//b[@id > 1 and not(@x)]"))`,
        `set(attributes["GetXML#10"], GetXML(body, "//b[1]/following-sibling::*"))`,
        `set(attributes["GetXML#11"], GetXML(body, "//*[count(*) = 1]"))`,
        `set(attributes["GetXML#12"], GetXML(body, "//*[starts-with(name(), 'c')]"))`,
        `set(attributes["GetXML#13"], GetXML(body, "//comment()"))`,
        `set(attributes["GetXML#14"], GetXML(body, "/none"))`,
        `set(attributes["RemoveXML"], RemoveXML(body, "//b"))`,
        `set(attributes["RemoveXML#2"], RemoveXML(body, "//@id"))`,
        `set(attributes["RemoveXML#3"], RemoveXML(body, "//text()"))`,
        `set(attributes["RemoveXML#4"], RemoveXML(body, "//comment()"))`,
        `set(attributes["RemoveXML#5"], RemoveXML(body, "/a"))`,
        `set(attributes["InsertXML"], InsertXML(body, "//b", "<n k=\"v\">1</n>"))`,
        `set(attributes["InsertXML#2"], InsertXML(body, "/", "<n/>"))`,
        `set(attributes["InsertXML#3"], InsertXML(body, "/a", "text<n/><m/>"))`,
        `set(attributes["InsertXML#4"], InsertXML(body, "//@id", "<n/>"))`,
        `set(attributes["InsertXML#5"], InsertXML(body, "/a", "<open>"))`,
        `set(attributes["ConvertAttributesToElementsXML"], ConvertAttributesToElementsXML(body, "/a/b[1]"))`,
        `set(attributes["ConvertTextToElementsXML"], ConvertTextToElementsXML(body, "/a/c", "t"))`,
      RECORDS:
        - {body: {stringValue: '<a><b id="1">one</b><b id="2">two</b><!--note--><c>x<d/>y</c></a>'}}
        - {body: {stringValue: "<a>\n <b id=\"3\" x=\"&amp;\"><![CDATA[w]]></b>\n</a>"}}
differences:
  - summary: "In strict mode, `ParseCSV` fails on a misplaced quote. Alloy keeps the fields before it and drops the rest of the line."
    reason: "A malformed row is reported instead of truncated silently."
    cases: ["csv-malformed"]
  - summary: "In `GetXML`, `contains(text(), ...)` also matches CDATA sections. In Alloy it does not."
    reason: "XPath defines CDATA sections as text."
    cases: [xpath]
  - summary: "When `GetXML` selects both an element and its child, the element keeps the text after that child. Alloy drops the text."
    reason: "The result contains the whole element."
    cases: [xpath]
