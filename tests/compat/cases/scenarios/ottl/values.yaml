# Converters and operators on values of every type. The body of each log record is the input.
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
  with:
    RECORDS:
      - {body: {stringValue: text}}
      - {body: {stringValue: ""}}
      - {body: {stringValue: "12"}}
      - {body: {intValue: 0}}
      - {body: {intValue: -7}}
      - {body: {intValue: "9223372036854775807"}}
      - {body: {doubleValue: 1.5}}
      - {body: {doubleValue: -0.0}}
      - {body: {doubleValue: 3.0}}
      - {body: {doubleValue: 1.0e+21}}
      - {body: {doubleValue: 1.0e-07}}
      - {body: {boolValue: true}}
      - {body: {boolValue: false}}
      - {body: {bytesValue: "YWI="}}
      - {body: {}}
      - {body: {arrayValue: {values: []}}}
      - {body: {arrayValue: {values: [{stringValue: b}, {stringValue: a}]}}}
      - {body: {arrayValue: {values: [{intValue: 2}, {doubleValue: 1.5}, {stringValue: x}, {boolValue: true}, {}]}}}
      - {body: {kvlistValue: {values: []}}}
      - body:
          kvlistValue:
            values:
              - {key: k, value: {stringValue: "<v&>"}}
              - {key: "n", value: {intValue: 1}}
              - {key: d, value: {doubleValue: 2.0}}
              - {key: l, value: {arrayValue: {values: [{intValue: 1}, {kvlistValue: {values: [{key: x, value: {bytesValue: "YWI="}}]}}]}}}
cases:
  - name: "unary-converters"
    with:
      STATEMENTS: |
        `set(attributes["Base64Decode"], Base64Decode(body))`,
        `set(attributes["Base64Encode"], Base64Encode(body))`,
        `set(attributes["Bool"], Bool(body))`,
        `set(attributes["Double"], Double(body))`,
        `set(attributes["FNV"], FNV(body))`,
        `set(attributes["Hex"], Hex(body))`,
        `set(attributes["Int"], Int(body))`,
        `set(attributes["IsBool"], IsBool(body))`,
        `set(attributes["IsDouble"], IsDouble(body))`,
        `set(attributes["IsInt"], IsInt(body))`,
        `set(attributes["IsList"], IsList(body))`,
        `set(attributes["IsMap"], IsMap(body))`,
        `set(attributes["IsString"], IsString(body))`,
        `set(attributes["IsValidLuhn"], IsValidLuhn(body))`,
        `set(attributes["Keys"], Keys(body))`,
        `set(attributes["Len"], Len(body))`,
        `set(attributes["MD5"], MD5(body))`,
        `set(attributes["Murmur3Hash"], Murmur3Hash(body))`,
        `set(attributes["Murmur3Hash128"], Murmur3Hash128(body))`,
        `set(attributes["SHA1"], SHA1(body))`,
        `set(attributes["Sort"], Sort(body))`,
        `set(attributes["String"], String(body))`,
        `set(attributes["ToCamelCase"], ToCamelCase(body))`,
        `set(attributes["ToKeyValueString"], ToKeyValueString(body))`,
        `set(attributes["ToLowerCase"], ToLowerCase(body))`,
        `set(attributes["ToSnakeCase"], ToSnakeCase(body))`,
        `set(attributes["ToUpperCase"], ToUpperCase(body))`,
        `set(attributes["Trim"], Trim(body))`,
        `set(attributes["Values"], Values(body))`,
        `set(attributes["XXH3"], XXH3(body))`,
        `set(attributes["XXH128"], XXH128(body))`,
        `set(attributes["ParseJSON"], ParseJSON(body))`,
        `set(attributes["ParseKeyValue"], ParseKeyValue(body))`,
        `set(attributes["ParseXML"], ParseXML(body))`,
        `set(attributes["ParseSimplifiedXML"], ParseSimplifiedXML(body))`,
        `set(attributes["SliceToMap"], SliceToMap(body))`,
        `set(attributes["Year"], Year(body))`,
        `set(attributes["Hours"], Hours(body))`,
        `set(attributes["body.string"], body.string)`,
        `set(attributes["Nanoseconds"], Nanoseconds(Duration(body)))`,
        `set(attributes["UnixNano"], UnixNano(Unix(1, body)))`,
  - name: "other-converters"
    with:
      STATEMENTS: |
        `set(attributes["Concat"], Concat([body, "x", body], "-"))`,
        `set(attributes["Concat#2"], Concat(["a", "b"], body))`,
        `set(attributes["Coalesce"], Coalesce([attributes["none"], body, "default"]))`,
        `set(attributes["ContainsValue"], ContainsValue(body, "a"))`,
        `set(attributes["ContainsValue#2"], ContainsValue(body, 2.0))`,
        `set(attributes["ContainsValue#3"], ContainsValue(["text", 3, 1.5, true, nil, ["b", "a"]], body))`,
        `set(attributes["Index"], Index(body, "x"))`,
        `set(attributes["Index#2"], Index(["text", 3, 1.5, true], body))`,
        `set(attributes["Index#3"], Index("a text", body))`,
        `set(attributes["IsMatch"], IsMatch(body, "^[0-9t\\[{]"))`,
        `set(attributes["HasPrefix"], HasPrefix(body, "t"))`,
        `set(attributes["HasSuffix"], HasSuffix("text", body))`,
        `set(attributes["TrimPrefix"], TrimPrefix("text", body))`,
        `set(attributes["TrimSuffix"], TrimSuffix(body, "t"))`,
        `set(attributes["Split"], Split(body, "e"))`,
        `set(attributes["Split#2"], Split("a12b", body))`,
        `set(attributes["Substring"], Substring(body, 1, 1))`,
        `set(attributes["set"], Substring("abc", body, 1)) where body != 9223372036854775807`,
        `set(attributes["ParseInt"], ParseInt(body, 16))`,
        `set(attributes["ParseInt#2"], ParseInt("11", body))`,
        `set(attributes["Decode"], Decode(body, "utf-8"))`,
        `set(attributes["IsInCIDR"], IsInCIDR(body, ["10.0.0.0/8"]))`,
        `set(attributes["ExtractPatterns"], ExtractPatterns(body, "(?P<first>.)"))`,
        `set(attributes["ExtractGrokPatterns"], ExtractGrokPatterns(body, "%{INT:n:int}", true))`,
        `set(attributes["ParseCSV"], ParseCSV(body, "a"))`,
        `set(attributes["Sort"], Sort(body, "desc"))`,
        `set(attributes["value"], [body, [body]])`,
        `set(attributes["body"], body[0])`,
        `set(attributes["body#2"], body["k"])`,
        `set(attributes["body#3"], body["l"][1]["x"])`,
        `set(attributes["body#4"], body[Len("a")])`,
        `set(attributes["body#5"], body[Concat(["k"], "")])`,
        `set(attributes["attributes"], attributes[body])`,
  - name: comparisons
    with:
      STATEMENTS: |
        `set(attributes["== string"], true) where body == "12"`,
        `set(attributes["!= string"], true) where body != "12"`,
        `set(attributes["< string"], true) where body < "12"`,
        `set(attributes["<= string"], true) where body <= "12"`,
        `set(attributes["> string"], true) where body > "12"`,
        `set(attributes[">= string"], true) where body >= "12"`,
        `set(attributes["== int"], true) where body == 3`,
        `set(attributes["!= int"], true) where body != 3`,
        `set(attributes["< int"], true) where body < 3`,
        `set(attributes["<= int"], true) where body <= 3`,
        `set(attributes["> int"], true) where body > 3`,
        `set(attributes[">= int"], true) where body >= 3`,
        `set(attributes["== double"], true) where body == 1.5`,
        `set(attributes["!= double"], true) where body != 1.5`,
        `set(attributes["< double"], true) where body < 1.5`,
        `set(attributes["<= double"], true) where body <= 1.5`,
        `set(attributes["> double"], true) where body > 1.5`,
        `set(attributes[">= double"], true) where body >= 1.5`,
        `set(attributes["== bool"], true) where body == true`,
        `set(attributes["!= bool"], true) where body != true`,
        `set(attributes["< bool"], true) where body < true`,
        `set(attributes["<= bool"], true) where body <= true`,
        `set(attributes["> bool"], true) where body > true`,
        `set(attributes[">= bool"], true) where body >= true`,
        `set(attributes["== bytes"], true) where body == 0x6162`,
        `set(attributes["!= bytes"], true) where body != 0x6162`,
        `set(attributes["< bytes"], true) where body < 0x6162`,
        `set(attributes["<= bytes"], true) where body <= 0x6162`,
        `set(attributes["> bytes"], true) where body > 0x6162`,
        `set(attributes[">= bytes"], true) where body >= 0x6162`,
        `set(attributes["== nil"], true) where body == nil`,
        `set(attributes["!= nil"], true) where body != nil`,
        `set(attributes["< nil"], true) where body < nil`,
        `set(attributes["<= nil"], true) where body <= nil`,
        `set(attributes["> nil"], true) where body > nil`,
        `set(attributes[">= nil"], true) where body >= nil`,
        `set(attributes["== list"], true) where body == ["b", "a"]`,
        `set(attributes["!= list"], true) where body != ["b", "a"]`,
        `set(attributes["< list"], true) where body < ["b", "a"]`,
        `set(attributes["<= list"], true) where body <= ["b", "a"]`,
        `set(attributes["> list"], true) where body > ["b", "a"]`,
        `set(attributes[">= list"], true) where body >= ["b", "a"]`,
        `set(attributes["== map"], true) where body == {}`,
        `set(attributes["!= map"], true) where body != {}`,
        `set(attributes["< map"], true) where body < {}`,
        `set(attributes["<= map"], true) where body <= {}`,
        `set(attributes["> map"], true) where body > {}`,
        `set(attributes[">= map"], true) where body >= {}`,
        `set(attributes["== self"], true) where body == body`,
        `set(attributes["!= self"], true) where body != body`,
        `set(attributes["< self"], true) where body < body`,
        `set(attributes["<= self"], true) where body <= body`,
        `set(attributes["> self"], true) where body > body`,
        `set(attributes[">= self"], true) where body >= body`,
        `set(attributes["== duration"], true) where body == Duration("0s")`,
        `set(attributes["!= duration"], true) where body != Duration("0s")`,
        `set(attributes["< duration"], true) where body < Duration("0s")`,
        `set(attributes["<= duration"], true) where body <= Duration("0s")`,
        `set(attributes["> duration"], true) where body > Duration("0s")`,
        `set(attributes[">= duration"], true) where body >= Duration("0s")`,
  - name: arithmetic
    with:
      STATEMENTS: |
        `set(attributes["body"], body + 1)`,
        `set(attributes["body#2"], body - 0.5)`,
        `set(attributes["body#3"], body * 2)`,
        `set(attributes["body#4"], body / 2)`,
        `set(attributes["value"], 7 / body)`,
        `set(attributes["value#2"], 1.0 / body)`,
        `set(attributes["body#5"], body + body)`,
        `set(attributes["negated"], -body)`,
        `set(attributes["value#3"], 2 + body * 3 - 1)`,
        `set(attributes["value#4"], (2 + body) * (3 - 1))`,
        `set(attributes["value#5"], 10 - body - 2)`,
        `set(attributes["Len"], Len("ab") * body)`,
  - name: literals
    with:
      STATEMENTS: |
        `set(attributes["value"], 1.)`,
        `set(attributes["value#2"], .5)`,
        `set(attributes["value#3"], 1.5e3)`,
        `set(attributes["value#4"], 1.0E-3)`,
        `set(attributes["value#5"], +3)`,
        `set(attributes["value#6"], -0.0)`,
        `set(attributes["value#7"], -9223372036854775807)`,
        `set(attributes["value#8"], 9223372036854775807 + 1)`,
        `set(attributes["value#9"], 7 / 2)`,
        `set(attributes["value#10"], -7 / 2)`,
        `set(attributes["value#11"], 7 / 2.0)`,
        `set(attributes["value#12"], 1 - -1)`,
        `set(attributes["value#13"], 1 -1)`,
        `set(attributes["value#14"], 2*-3)`,
        `set(attributes["value#15"], -(1 + 2))`,
        `set(attributes["value#16"], 100 / 10 / 5)`,
        `set(attributes["value#17"], 010)`,
        `set(attributes["value#18"], 0xDEADbeef)`,
        `set(attributes["value#19"], "a\tb\n\"c\" \\ \u00e9 \x41 \101 \U0001F600")`,
        `set(attributes["value#20"], "日本語")`,
        `set(attributes["value#21"], [])`,
        `set(attributes["value#22"], {})`,
        `set(attributes["value#23"], [1, "a", 2.5, true, nil, 0x01, [[]]])`,
        `set(attributes["value#24"], {"a": {"b": [1, {"c": nil}]}, "d": 0x01})`,
        `set(attributes["value#25"], {"a": 1, "a": 2})`,
        `set(attributes["value#26"], [{"a": 1}, {"b": 2}])`,
        `set(attributes["value#27"], [1 + 2, Len("abc"), SEVERITY_NUMBER_WARN])`,
        `set(attributes["nil"], nil)`,
        `set(attributes["Log"], Log("NaN"))`,
        `set(attributes["Log#2"], Log("0x1p3"))`,
        `set(attributes["Log#3"], Log(0))`,
        `set(attributes["Log#4"], Log(true))`,
        `set(attributes["Log#5"], Log(body))`,
        `set(attributes["Log#6"], Log(nil))`,
        `set(attributes["SEVERITY_NUMBER_UNSPECIFIED"], SEVERITY_NUMBER_UNSPECIFIED)`,
        `set(attributes["SEVERITY_NUMBER_TRACE"], SEVERITY_NUMBER_TRACE)`,
        `set(attributes["SEVERITY_NUMBER_DEBUG2"], SEVERITY_NUMBER_DEBUG2)`,
        `set(attributes["SEVERITY_NUMBER_INFO3"], SEVERITY_NUMBER_INFO3)`,
        `set(attributes["SEVERITY_NUMBER_WARN4"], SEVERITY_NUMBER_WARN4)`,
        `set(attributes["SEVERITY_NUMBER_ERROR"], SEVERITY_NUMBER_ERROR)`,
        `set(attributes["SEVERITY_NUMBER_FATAL4"], SEVERITY_NUMBER_FATAL4)`,
        `set(attributes["Split"], Split("a,b", ",")[1])`,
        `set(attributes["Split#2"], Split("a,b", ",")[2])`,
        `set(attributes["ParseJSON"], ParseJSON("{\"a\":[{\"b\":1}]}")["a"][0]["b"])`,
        `set(attributes["ParseJSON#2"], ParseJSON("{\"a\":1}")["b"])`,
        `set(attributes["Split#3"], Split(delimiter = ",", target = "a,b"))`,
        `set(attributes["ToKeyValueString"], ToKeyValueString({"b": 1, "a": 2}, sort_output = true))`,
        `set(attributes["if"], true) where true or false and false`,
        `set(attributes["if#2"], true) where (true or false) and false`,
        `set(attributes["if#3"], true) where not true or true`,
        `set(attributes["if#4"], true) where not (body == "x" and true)`,
        `set(attributes["if#5"], true) where not body == "y"`,
        `set(attributes["if#6"], true) where not IsString(body)`,
        `set(attributes["if#7"], true) where body == "x" or Len(1 / 0) == 1`,
        `set(attributes["if#8"], true) where Len(1 / 0) == 1 or body == "x"`,
        `set(attributes["if#9"], true) where Len(1 / 0) == 1 or true`,
        `set(attributes["if#10"], true) where not (body == "y" and Len(1 / 0) == 1)`,
        `set(attributes["if#11"], true) where ParseJSON("[true]")[0]`,
        `set(attributes["if#12"], true) where Len(body)`,
        `set(attributes["if#13"], true) where 1 + 1 == 2.0`,
        `set(attributes["if#14"], true) where (1 + 1) * 2 > 3`,
        `set(attributes["if#15"], true) where 9007199254740993 == 9007199254740992.0`,
        `set(attributes["if#16"], true) where [1] == [1.0]`,
        `set(attributes["if#17"], true) where {"a": 1, "b": 2} == {"b": 2, "a": 1}`,
        `set(attributes["if#18"], true) where {"a": 1} == ParseJSON("{\"a\":1}")`,
        `set(attributes["if#19"], true) where "B" < "a"`,
        `set(attributes["if#20"], true) where Duration("1m") > Duration("59s")`,
        `set(attributes["if#21"], true) where Unix(1) < Unix(1, 1)`,
        `set(attributes["if#22"], true) where Now() > Unix(1700000000)`,
        `set(attributes["if#23"], true) where IsMatch(UUID(), "^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$")`,
        `set(attributes["if#24"], true) where IsMatch(UUIDv7(), "^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$")`,
      RECORDS: [{body: {stringValue: x}}]
  - name: numbers
    with:
      STATEMENTS: |
        `set(attributes["Int"], Int(body))`,
        `set(attributes["Double"], Double(body))`,
        `set(attributes["Bool"], Bool(body))`,
        `set(attributes["String"], String(body))`,
        `set(attributes["body.string"], body.string)`,
        `set(attributes["ParseInt"], ParseInt(body, 0))`,
        `set(attributes["ParseInt#2"], ParseInt(body, 10))`,
        `set(attributes["ParseInt#3"], ParseInt(body, 16))`,
        `set(attributes["ParseInt#4"], ParseInt(body, 2))`,
        `set(attributes["ParseInt#5"], ParseInt(body, 1))`,
        `set(attributes["IsValidLuhn"], IsValidLuhn(body))`,
      RECORDS:
        - {body: {stringValue: "1"}}
        - {body: {stringValue: "+1"}}
        - {body: {stringValue: "-1"}}
        - {body: {stringValue: " 1"}}
        - {body: {stringValue: "1 "}}
        - {body: {stringValue: "1.0"}}
        - {body: {stringValue: "1."}}
        - {body: {stringValue: ".5"}}
        - {body: {stringValue: "1e3"}}
        - {body: {stringValue: "1E-2"}}
        - {body: {stringValue: "1e999"}}
        - {body: {stringValue: "-1e999"}}
        - {body: {stringValue: "1e-999"}}
        - {body: {stringValue: "0x1F"}}
        - {body: {stringValue: "0X_1f"}}
        - {body: {stringValue: "0x1p3"}}
        - {body: {stringValue: "0x1.8p1"}}
        - {body: {stringValue: "0b101"}}
        - {body: {stringValue: "0o17"}}
        - {body: {stringValue: "017"}}
        - {body: {stringValue: "08"}}
        - {body: {stringValue: "1_000"}}
        - {body: {stringValue: "1__0"}}
        - {body: {stringValue: "_1"}}
        - {body: {stringValue: "1_"}}
        - {body: {stringValue: "0_7"}}
        - {body: {stringValue: "0x"}}
        - {body: {stringValue: "0x-1"}}
        - {body: {stringValue: "0x+1"}}
        - {body: {stringValue: "-0"}}
        - {body: {stringValue: "--1"}}
        - {body: {stringValue: "Inf"}}
        - {body: {stringValue: "-inf"}}
        - {body: {stringValue: "+Infinity"}}
        - {body: {stringValue: "NaN"}}
        - {body: {stringValue: "+nan"}}
        - {body: {stringValue: infinit}}
        - {body: {stringValue: "9223372036854775807"}}
        - {body: {stringValue: "9223372036854775808"}}
        - {body: {stringValue: "-9223372036854775808"}}
        - {body: {stringValue: T}}
        - {body: {stringValue: "TRUE"}}
        - {body: {stringValue: "tRUE"}}
        - {body: {stringValue: f}}
        - {body: {stringValue: "yes"}}
        - {body: {stringValue: "79927398713"}}
        - {body: {stringValue: "7992 7398 713"}}
        - {body: {stringValue: " "}}
        - {body: {stringValue: "7992-7398-713"}}
        - {body: {stringValue: "٣"}}
        - {body: {intValue: 79927398713}}
        - {body: {doubleValue: 1.0e+19}}
        - {body: {doubleValue: -2.9}}
        - {body: {doubleValue: 123456789.125}}
        - {body: {doubleValue: 1.0e+20}}
        - {body: {doubleValue: 1.0e-06}}
        - {body: {doubleValue: 5.0e-324}}
        - {body: {doubleValue: 100000000.0}}
        - {body: {doubleValue: "NaN"}}
        - {body: {doubleValue: "Infinity"}}
  - name: format
    with:
      STATEMENTS: |
        `set(attributes["Format"], Format("%v", [body]))`,
        `set(attributes["Format#2"], Format("%s", [body]))`,
        `set(attributes["Format#3"], Format("%d", [body]))`,
        `set(attributes["Format#4"], Format("%5d|%-5d|%05d|%+d", [body, body, body, body]))`,
        `set(attributes["Format#5"], Format("%f|%.2f|%8.3f", [body, body, body]))`,
        `set(attributes["Format#6"], Format("%e|%g", [body, body]))`,
        `set(attributes["Format#7"], Format("%q", [body]))`,
        `set(attributes["Format#8"], Format("%x|%X", [body, body]))`,
        `set(attributes["Format#9"], Format("%t", [body]))`,
        `set(attributes["Format#10"], Format("%b|%o", [body, body]))`,
        `set(attributes["Format#11"], Format("%.2s|%6s|%-6s|", [body, body, body]))`,
        `set(attributes["Format#12"], Format("%[2]v %[1]v", [body, "a"]))`,
        `set(attributes["Format#13"], Format("%v %v", [body]))`,
        `set(attributes["Format#14"], Format("100%%", [body]))`,
        `set(attributes["Format#15"], Format("%", []))`,
      RECORDS:
        - {body: {stringValue: text}}
        - {body: {stringValue: "é\"\n"}}
        - {body: {doubleValue: 1.5}}
        - {body: {doubleValue: 3.0}}
        - {body: {doubleValue: 1.0e+21}}
        - {body: {doubleValue: 1234567.0}}
        - {body: {boolValue: true}}
        - {body: {}}
  - name: "format-integers"
    with:
      STATEMENTS: |
        `set(attributes["Format"], Format("%v|%d|%5d|%-5d|%05d|%+d", [body, body, body, body, body, body]))`,
        `set(attributes["Format#2"], Format("%x|%X|%#x|%b|%o|%q", [body, body, body, body, body, body]))`,
        `set(attributes["Log"], Log(body))`,
      RECORDS: [{body: {intValue: 1}}, {body: {intValue: -7}}, {body: {intValue: 2}}]
  - name: "format-type-names"
    with:
      STATEMENTS: |
        `set(attributes["Format"], Format("%T", [body]))`,
        `set(attributes["Format#2"], Format("%s", [body]))`,
        `set(attributes["Format#3"], Format("%.2f", [body]))`,
        `set(attributes["Format#4"], Format("100%%", [body]))`,
      RECORDS: [{body: {intValue: 65}}]
  - name: "format-gaps"
    with:
      STATEMENTS: |
        `set(attributes["Format"], Format("%v|%d", [0x6162, 0x6162]))`,
        `set(attributes["Format#2"], Format("%d", [Duration("1s")]))`,
        `set(attributes["Format#3"], Format("%#x", [1.5]))`,
        `set(attributes["Nanoseconds"], Nanoseconds(Duration("-2562047h47m16.854775808s")))`,
      RECORDS: [{body: {stringValue: x}}]
  - name: logarithm
    with:
      STATEMENTS: |
        `set(attributes["Log"], Log(body))`,
      RECORDS: [{body: {doubleValue: 3.0}}, {body: {stringValue: "1E-2"}}, {body: {doubleValue: 5.0e-324}}]
  - name: "nested-values"
    with:
      STATEMENTS: |
        `set(attributes["Sort"], Sort([body, 1]))`,
        `set(attributes["value"], {"k": body})`,
        `set(attributes["value#2"], {"nested": [Split("a,b", ",")]})`,
        `set(attributes["Split"], Split("a,b", ",")[Len("x")])`,
        `set(attributes["append"], body)`,
        `append(attributes["append"], {"k": 1})`,
        `set(attributes["append#2"], body)`,
        `append(attributes["append#2"], Split("x,y", ","))`,
        `set(attributes["append#3"], body)`,
        `append(attributes["append#3"], body)`,
      RECORDS:
        - {body: {arrayValue: {values: [{stringValue: b}, {stringValue: a}]}}}
        - {body: {kvlistValue: {values: [{key: k, value: {intValue: 1}}]}}}
        - {body: {stringValue: text}}
  - name: "format-other-types"
    with:
      STATEMENTS: |
        `set(attributes["Format"], Format("%v", [["a", 1, 2.5]]))`,
        `set(attributes["Format#2"], Format("%s", [Split("a,b", ",")]))`,
        `set(attributes["Format#3"], Format("%v", [Duration("90s")]))`,
        `set(attributes["Format#4"], Format("%v", [time]))`,
        `set(attributes["Format#5"], Format("%s", [trace_id]))`,
        `set(attributes["Format#6"], Format("%v", [span_id]))`,
        `set(attributes["Format#7"], Format("%c|%U", [233, 233]))`,
        `set(attributes["Format#8"], Format("%*d", [4, 1]))`,
        `set(attributes["String"], String(time))`,
        `set(attributes["String#2"], String(Duration("1s")))`,
        `set(attributes["String#3"], String(trace_id))`,
        `set(attributes["String#4"], String(Split("a,<b>", ",")))`,
        `set(attributes["String#5"], String([1, 2.0, nil, 0x6162, "é"]))`,
        `set(attributes["String#6"], String({"b": 1, "a": [0x6162]}))`,
        `set(attributes["Concat"], Concat([time, Duration("1s"), span_id], " "))`,
        `set(attributes["Hex"], Hex(trace_id))`,
        `set(attributes["Len"], Len(trace_id))`,
        `set(attributes["IsList"], IsList(Split("a", ",")))`,
        `set(attributes["IsList#2"], IsList(0x01))`,
        `set(attributes["Sort"], Sort(Split("b,a", ",")))`,
        `set(attributes["Sort#2"], Sort([true, false, true]))`,
        `set(attributes["Sort#3"], Sort(["b", 10, 9, true, 1.5]))`,
        `set(attributes["Sort#4"], Sort([3, 1.5, 2], "desc"))`,
        `set(attributes["Sort#5"], Sort(["b", nil, "a"]))`,
        `set(attributes["Index"], Index(Split("a,b", ","), "b"))`,
        `set(attributes["ContainsValue"], ContainsValue(Split("a,b", ","), "b"))`,
        `set(attributes["Len#2"], Len(Split("a,b", ",")))`,
    send:
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - body: {stringValue: x}
                      timeUnixNano: "1700000000123456000"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
differences:
  - summary: "`Format` names the type of an integer `int` in `%T` and in error text such as `%!s(int=1)`. Alloy writes `int64`."
    reason: "Only the name of a Go type differs."
    cases: ["format-type-names"]
  - summary: "The last digit of `Log` can differ from Alloy, and the result for subnormal numbers differs."
    reason: "The collector uses the system library, which is more accurate. Alloy returns -709 instead of -744 for 5e-324."
    cases: [logarithm]
  - summary: "Map literals, `append` and `Sort` accept nested lists and maps from any source, and the result of a converter can have a computed index. These statements fail in Alloy."
    reason: "The statement has its documented effect instead of none."
    cases: ["nested-values"]
