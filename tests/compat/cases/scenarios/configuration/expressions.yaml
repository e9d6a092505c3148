# Each expression becomes a label, encoded as JSON so that its type is visible.
defaults:
  files:
    in.log: "line\n"
  quiet: 1
cases:
  - name: operators
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = [1 + 2 * 3, (1 + 2) * 3, 10 - 2 - 3, 2 ^ 3 ^ 2, -2 ^ 2, 2 * -3, - -1, 100 / 10 / 5]}),
          e02 = encoding.to_json({v = [7 / 2, -7 / 2, 7 / 2.0, 7 % 3, -7 % 3, 7 % -3, 7.5 % 2, -7.5 % 2]}),
          e03 = encoding.to_json({v = [2 ^ 0, 0 ^ 0, 2 ^ 62, 2.0 ^ -1, 4 ^ 0.5, 1 ^ 1000]}),
          e04 = encoding.to_json({v = [0.1 + 0.2, 1e3, 1.5e-7, 1e21, 1e20, 1., 3.0, 1E+2, 007, 010]}),
          e05 = encoding.to_json({v = [9223372036854775807, 18446744073709551615, -9223372036854775807 - 1, 9007199254740993]}),
          e06 = encoding.to_json({v = [1 == 1.0, 1 != 2, 1 < 1.5, 2 >= 2, 9007199254740993 == 9007199254740992.0]}),
          e07 = encoding.to_json({v = ["a" < "b", "a" < "B", "é" > "z", "" <= "", "10" < "9", "a" + "b" == "ab"]}),
          e08 = encoding.to_json({v = [true && false, true || false && false, !true == false, !(1 > 2), 1 < 2 == true]}),
          e09 = encoding.to_json({v = [null == null, null == 0, "" == null, 1 == "1", true == 1, [] == {}, [] == null]}),
          e10 = encoding.to_json({v = [[1, [2]] == [1.0, [2]], [1] == [1, 2], {a = 1, b = 2} == {b = 2, a = 1}, {a = null} == {}, {a = null} == {b = null}]}),
          e11 = encoding.to_json({v = [[1, 2][1], {a = {b = [3]}}.a.b[0], {"x y" = 1}["x y"], {a = 1}["missing"], [[1], [2]][1][0]]}),
          e12 = encoding.to_json({v = "\a\b\f\n\r\t\v\\\" \x41 \101 \u00e9 \U0001F600 \xc3\xa9"}),
          e13 = encoding.to_json({v = `raw \n "text"`}),
          e14 = encoding.to_json({v = "<>&\u2028\u007f/"}),
          e15 = encoding.to_json({v = {b = 1, a = {}, "é" = [], B = null}}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: overflow
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = 9223372036854775807 + 1}),
          e02 = encoding.to_json({v = -9223372036854775807 - 2}),
          e03 = encoding.to_json({v = 4611686018427387904 * 4}),
          e04 = encoding.to_json({v = 2 ^ 63}),
          e05 = encoding.to_json({v = 2 ^ 64}),
          e06 = encoding.to_json({v = 18446744073709551615 + 1}),
          e07 = encoding.to_json({v = 18446744073709551615 - 1}),
          e08 = encoding.to_json({v = 18446744073709551615 / 2}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: mixed-sign-comparison
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = -1 < 18446744073709551615}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: decoded-base64
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = encoding.from_base64("YQ==")}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: json-float-precision
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = encoding.from_json("123456789012345678901")}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: lone-surrogates
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = encoding.from_json(`["\ud83d", "\ude00\ud83d\ud83d\ude00", "\\ud83d"]`)}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: strings
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = [string.join(["a", "b"], ", "), string.join([], "x"), string.join([""], "x"), string.join([1, 2.5], "-")]}),
          e02 = encoding.to_json({v = [string.replace("aaa", "aa", "b"), string.replace("aé", "", "-"), string.replace("", "", "x"), string.replace("a.b", ".", "$0")]}),
          e03 = encoding.to_json({v = [string.split("a,b,", ","), string.split("aé😀", ""), string.split("", ","), string.split("", ""), string.split("aaa", "aa")]}),
          e04 = encoding.to_json({v = [string.to_lower("ÀİΣΑΣẞǅ"), string.to_upper("àßŉǆıﬁᾳ")]}),
          e05 = encoding.to_json({v = [string.trim("xyaxy", "yx"), string.trim("éaé", "é"), string.trim(" a ", ""), string.trim("a-c", "a-c")]}),
          e06 = encoding.to_json({v = [string.trim_prefix("aab", "a"), string.trim_suffix("abb", "b"), string.trim_prefix("a", ""), string.trim_suffix("a", "ba")]}),
          e07 = encoding.to_json({v = string.trim_space("\t\n\v\f\r \u0085\u00a0\u2003a b\u200b\ufeff\u3000")}),
          e08 = encoding.to_json({v = [string.to_upper(1), string.to_lower(1e21), string.trim(100, 0), string.to_lower(0.000001), string.to_lower(1.0)]}),
          e09 = encoding.to_json({v = [file.path_join(), file.path_join("", ""), file.path_join("a", "", "b/"), file.path_join("/a", "/b", "../../.."), file.path_join("a", "../../b", "."), file.path_join("//a//b"), file.path_join(".")]}),
          e10 = encoding.to_json({v = [sys.env("SET"), sys.env("UNSET"), sys.env(""), sys.env("EMPTY"), sys.env("A=B")]}),
          e11 = encoding.to_json({v = [constants.os, constants.hostname != "", constants.arch != ""]}),
          e12 = encoding.to_json({v = [env("SET"), concat([1], [2]), json_decode("1"), yaml_decode("a"), trim_space(base64_decode("YQ==")), format("%d", 1), join(["a"], ""), nonsensitive("a")]}),
          e13 = encoding.to_json({v = [replace("a", "a", "b"), split("a b", " "), to_lower("A"), to_upper("a"), trim("a", "a"), trim_prefix("ab", "a"), trim_suffix("ab", "b"), trim_space(" a")]}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    env: {SET: välue, EMPTY: ''}
  - name: format
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = string.format("%d|%5d|%-5d|%05d|%+d|% d|%.3d|%x|%X|%#x|%o|%#o|%O|%b|%c|%q|%U|%#U", 1, 2, 3, -4, 5, 6, 7, 255, -255, 255, 8, 8, 8, 5, 233, 233, 233, 233)}),
          e02 = encoding.to_json({v = string.format("%f|%.2f|%8.3f|%e|%E|%g|%G|%.3g|%#g|%+.0f|%08.2f|%x|%b", 1.5, 2.675, -3.14159, 12345.678, 0.00001, 1e21, 1e-7, 1234.5, 1.0, 2.5, -1.5, 1.5, 1.5)}),
          e03 = encoding.to_json({v = string.format("%s|%5s|%-5s|%.2s|%q|%+q|%#q|%x|% X|%05s", "a", "é", "b", "éàü", "a\"\n\u00a0é", "é😀", "a", "é", "ab", "a")}),
          e04 = encoding.to_json({v = string.format("%v|%v|%v|%v|%v|%v|%v|%v|%v", 1, 1.0, 1e6, 1e21, 100000.5, true, null, [1, "a", [null]], {b = 1, a = {c = "d"}})}),
          e05 = encoding.to_json({v = string.format("%t|%5t|%%|%5%|%[1]t|%[3]*d|%-*d|%.*f", true, false, 4, 7, 3, 1, 1, 2.55)}),
          e06 = encoding.to_json({v = string.format("%d|%s|%f|%t|%z|%d|%s", "a", 1, 1, 1, 1, 1.5, null)}),
          e07 = encoding.to_json({v = [string.format("%d"), string.format("a", 1, "b"), string.format("%"), string.format("%!"), string.format("%[9]d", 1), string.format("%[x]d", 1), string.format("%.d", 0)]}),
          e08 = encoding.to_json({v = string.format("%T|%T|%T|%T|%T|%T|%T|%T", 1, 1.5, "a", true, null, [], {}, 18446744073709551615)}),
          e09 = encoding.to_json({v = string.format("%#v|%#v|%#v|%#v|%+v|%d|%s|%q|%5v", "a", 1.0, [1, "a"], {a = 1}, {a = 1}, [1, 2], ["a", 1], ["a"], [1, 2])}),
          e10 = encoding.to_json({v = string.format("%d|%v", encoding.from_json("1"), encoding.from_json("1000000"))}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: collections
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = [array.concat(), array.concat([]), array.concat([1], [], [[2]], ["a", null])]}),
          e02 = encoding.to_json({v = [coalesce(), coalesce(null), coalesce("", "a"), coalesce(0, 0.0, 1), coalesce(false, true), coalesce([], {}, [0]), coalesce("", 0), coalesce(null, []), coalesce(" ", "a")]}),
          e03 = encoding.to_json({v = array.combine_maps([{k = "1", a = "x"}, {k = "2", a = "y"}, {a = "z"}], [{k = "1", a = "new", b = "1"}, {k = "1", b = "2"}, {k = "3"}, {b = "no key"}], ["k"])}),
          e04 = encoding.to_json({v = array.combine_maps([{k = 1, l = "a"}, {k = 1.0, l = "b"}, {k = "1", l = "a"}], [{k = 1, l = "a", v = true}, {k = 1, l = "b", v = false}], ["k", "l"])}),
          e05 = encoding.to_json({v = array.combine_maps([{k = "1"}, {k = "2"}], [{k = "1", b = "1"}], ["k"], true)}),
          e06 = encoding.to_json({v = array.combine_maps([{k = null}, {k = true}], [{k = null, v = 2}, {k = true, v = 3}], ["k"])}),
          e07 = encoding.to_json({v = [array.combine_maps([], [{k = 1}], ["k"]), array.combine_maps([{k = 1}], [], ["k"]), array.combine_maps([{k = 1}], [], ["k"], true)]}),
          e08 = encoding.to_json({v = array.group_by([{k = "a", v = 1}, {v = 2}, {k = "a", v = 3}], "k", true)}),
          e09 = encoding.to_json({v = array.group_by([{v = 1}, {k = "", v = 2}], "k", false)}),
          e10 = encoding.to_json({v = array.group_by([], "k", false)}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: encodings
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = [encoding.to_base64(""), encoding.to_base64("é?>>~"), encoding.to_URLbase64("é?>>~"), string.join([encoding.from_base64("w6k/Pj5+"), encoding.from_URLbase64("w6k_Pj5-"), encoding.from_base64("YW\nJj\r\n"), encoding.from_base64("YR==")], " ")]}),
          e02 = encoding.to_json({v = [encoding.url_encode("a b+é/?&=~*'()!-_.:@$,"), encoding.url_decode("a+b%20%c3%A9%2B/")]}),
          e03 = encoding.to_json({v = encoding.from_json(`{"a": [1, 1.0, -0, 1e2, 9007199254740993, 1e-7], "b": null, "b": true, "": "\ud83d\ude00\/"}`)}),
          e04 = encoding.to_json({v = [encoding.from_json(" null "), encoding.from_json("7") / 2, encoding.from_json("[]"), encoding.from_json("{}")]}),
          e05 = encoding.to_json({v = encoding.from_yaml("[1, 1.0, 0x1f, 0o17, 017, 0b11, 1_000, 1e3, +1, .5, 08, 1:30, 18446744073709551615, 18446744073709551616]")}),
          e06 = encoding.to_json({v = encoding.from_yaml("[yes, No, on, y, true, True, TRUE, tRUE, ~, null, Null, '', \"1\", !!str 1, !!float 1, !!int \"2\", !!binary YQ==]")}),
          e07 = encoding.to_json({v = encoding.from_yaml("base: &b {a: 1, b: 2}\nmerged:\n  <<: *b\n  b: 3\nalias: *b\nempty:\n")}),
          e08 = encoding.to_json({v = encoding.from_yaml("literal: |\n  a\n  b\nfolded: >-\n  a\n  b\n\n  c\nplain: a\n  b # comment\n")}),
          e09 = encoding.to_json({v = [encoding.from_yaml(""), encoding.from_yaml("# comment"), encoding.from_yaml("a: 1\n---\nb: 2"), encoding.from_yaml("7") / 2]}),
          e10 = encoding.to_json({v = encoding.from_yaml("[2020-01-02, 2020-01-02T03:04:05.5+01:00, \"2020-01-02\"]")}),
        }]
        forward_to = [loki.write.out.receiver]
      }
  - name: json-path
    config: |
      local.file "json" { filename = "${DIR}/data.json" }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = json_path(local.file.json.content, `$.name`)}),
          e02 = encoding.to_json({v = json_path(local.file.json.content, `name`)}),
          e03 = encoding.to_json({v = json_path(local.file.json.content, `.name`)}),
          e04 = encoding.to_json({v = json_path(local.file.json.content, `$.missing`)}),
          e05 = encoding.to_json({v = json_path(local.file.json.content, `$`)}),
          e06 = encoding.to_json({v = json_path(local.file.json.content, `$.items[0].id`)}),
          e07 = encoding.to_json({v = json_path(local.file.json.content, `$.items[-1].id`)}),
          e08 = encoding.to_json({v = json_path(local.file.json.content, `$.items[9]`)}),
          e09 = encoding.to_json({v = json_path(local.file.json.content, `$.items[*].id`)}),
          e10 = encoding.to_json({v = json_path(local.file.json.content, `$.items[0,2].id`)}),
          e11 = encoding.to_json({v = json_path(local.file.json.content, `$.items[1:].id`)}),
          e12 = encoding.to_json({v = json_path(local.file.json.content, `$.items[:-1].id`)}),
          e13 = encoding.to_json({v = json_path(local.file.json.content, `$.items[::2].id`)}),
          e14 = encoding.to_json({v = json_path(local.file.json.content, `$.items[2:0:-1].id`)}),
          e15 = encoding.to_json({v = json_path(local.file.json.content, `$['a.b']`)}),
          e16 = encoding.to_json({v = json_path(local.file.json.content, `$["name"]`)}),
          e17 = encoding.to_json({v = json_path(local.file.json.content, `$['name','none']`)}),
          e18 = encoding.to_json({v = json_path(local.file.json.content, `$.items..id`)}),
          e19 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id > 1)].id`)}),
          e20 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag == 'x' || @.id == 3)].id`)}),
          e21 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag)].id`)}),
          e22 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag != 'x')].id`)}),
          e23 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag =~ /^y/)].id`)}),
          e24 = encoding.to_json({v = json_path(local.file.json.content, `$.numbers`)}),
          e25 = encoding.to_json({v = json_path(local.file.json.content, `$.numbers.*`)}),
          e26 = encoding.to_json({v = json_path(local.file.json.content, `$.none`)}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      data.json: '{"name": "n", "a.b": 1, "none": null, "numbers": [1.0, 2.5, 9007199254740993, 1e2], "items": [{"id": 1, "tag": "x"},
        {"id": 2, "tag": "yz"}, {"id": 3}]}'
  - name: json-path-operators
    config: |
      local.file "json" { filename = "${DIR}/data.json" }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/in.log",
          e01 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id in [1,3])].id`)}),
          e02 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag in ['x', 'y'])].id`)}),
          e03 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id * 2 == 4)].id`)}),
          e04 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id + 1 > 2 * 1.5)].id`)}),
          e05 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id - 1 == 1)].id`)}),
          e06 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id / 2 == 1)].id`)}),
          e07 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag has true)].id`)}),
          e08 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag exists false)].id`)}),
          e09 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag empty false)].id`)}),
          e10 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag == Nothing)].id`)}),
          e11 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(length(@.tag) == 2)].id`)}),
          e12 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(match(@.tag, 'y.'))].id`)}),
          e13 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(search(@.tag, 'z'))].id`)}),
          e14 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(!(@.id == 2))].id`)}),
          e15 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.tag + 'a' == 'xa')].id`)}),
          e16 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id == $.numbers[0])].id`)}),
          e17 = encoding.to_json({v = json_path(local.file.json.content, `$.items[?(@.id >= 2 && @.tag <= 'z')].id`)}),
        }]
        forward_to = [loki.write.out.receiver]
      }
    files:
      in.log: "line\n"
      data.json: '{"name": "n", "a.b": 1, "none": null, "numbers": [1.0, 2.5, 9007199254740993, 1e2], "items": [{"id": 1, "tag": "x"},
        {"id": 2, "tag": "yz"}, {"id": 3}]}'
differences:
  - summary: A negative integer is less than an integer above 2^63. In Alloy, the comparison is false.
    reason: The result is mathematically correct.
    cases: [mixed-sign-comparison]
  - summary: '`encoding.to_json` encodes the result of `encoding.from_base64` as a string. Alloy encodes it as a list of byte values.'
    reason: The result is used as a string everywhere else.
    cases: [decoded-base64]
