defaults:
  config: |
    loki.source.api "in" {
      http {
        listen_address = "${HOST}"
        listen_port    = 21001
      }
      use_incoming_timestamp = true
      forward_to             = [loki.process.p.receiver]
    }
    loki.process "p" {
      forward_to = [loki.write.out.receiver]
      ${STAGES}
    }
  send:
    - logs: '${LINES}'
cases:
  - name: paths
    with:
      STAGES: |
        stage.json {
          expressions = {
            e000 = "o.k",
            e001 = "o.k.x",
            e002 = `"a.b"`,
            e003 = `"a-b"`,
            e004 = `"\u006f".k`,
            e005 = "nums[0]",
            e006 = "nums[-1]",
            e007 = "nums[9]",
            e008 = "nums[-9]",
            e009 = "nums[1:]",
            e010 = "nums[:-1]",
            e011 = "nums[::-1]",
            e012 = "nums[::2]",
            e013 = "nums[5:1:-1]",
            e014 = "nums[::0]",
            e015 = "csv[1:3]",
            e016 = "csv[::-1]",
            e017 = "o[0]",
            e018 = "nums.k",
            e019 = "people[*].name",
            e020 = "people[].tags[]",
            e021 = "people[*].tags[0]",
            e022 = "people[*].tags | [0]",
            e023 = "people[*].missing",
            e024 = "mixed[]",
            e025 = "mixed[][]",
            e026 = "mixed[*]",
            e027 = "o.*",
            e028 = "o[*]",
            e029 = "nums.*",
            e030 = "sort(p.*.to_string(@))",
            e031 = "people[0:2].name",
            e032 = "people[*].[name, age]",
            e033 = "people[*].{t: tags}",
            e034 = "[i, nil, e]",
            e035 = `{"b c": o}`,
            e036 = "to_string({a: i, b: o})",
            e037 = "nil.[a]",
            e038 = "nil.{a: b}",
            e039 = "missing.[a]",
            e040 = "people[?age > `25`].name",
            e041 = "people[?tags].name",
            e042 = "people[?!tags].name",
            e043 = "people[?name == 'a' || age == `30`] | length(@)",
            e044 = "people[?age == `30`].tags[]",
            e045 = "people[?age == $.people[1].age].name",
            e046 = "o[?k]",
            e047 = "nums[?@ >= `2.5`]",
            e048 = "strs[?@ > 'a']",
            e049 = "@.i",
            e050 = "$.i",
            e051 = "(o).k",
            e052 = "o | k",
            e053 = "`{\"a\": [1, 2.0]}`",
            e054 = "`\"x\"`",
            e055 = `'it\'s'`,
            e056 = `'a\b'`,
            e057 = `'a\\b'`,
            e058 = "`null`",
            e059 = "let $x = i in nums[*].[@, $x]",
            e060 = "let $a = i, $b = n in $a + $b",
            e061 = "let $x = i in let $x = z in $x",
            e062 = "$undefined",
          }
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"n":-2.5,"i":7,"z":0,"s":"  Héllo wörld  ","e":"","t":true,"f":false,"nil":null,"nums":[3,1,2.5],"strs":["b","a","C"],"mixed":[1,"a",null,[2,[3]],{"k":1}],"none":[],"o":{"k":"v"},"p":{"k":"w","x":1},"people":[{"name":"b","age":30,"tags":["x","y"],"team":"r"},{"name":"a","age":25,"tags":[],"team":"s"},{"name":"c","age":30,"team":"r"}],"pairs":[["a",1],["b",2]],"csv":"a,b,,c","a.b":1,"a-b":2}'
        - '{}'
  - name: operators
    with:
      STAGES: |
        stage.json {
          expressions = {
            e000 = "i == `7`",
            e001 = "i == `7.0`",
            e002 = "i != '7'",
            e003 = "o == `{\"k\":\"v\"}`",
            e004 = "nums == `[3,1,2.5]`",
            e005 = "nil == missing",
            e006 = "i < `8`",
            e007 = "i <= `7`",
            e008 = "i > n",
            e009 = "i >= s",
            e010 = "'a' < 'b'",
            e011 = "nil < i",
            e012 = "e || 'd'",
            e013 = "z || 'd'",
            e014 = "none || 'd'",
            e015 = "`{}` || 'd'",
            e016 = "f || nil",
            e017 = "t && i",
            e018 = "e && i",
            e019 = "none && i",
            e020 = "!z",
            e021 = "!e",
            e022 = "!o.k",
            e023 = "!(t && f)",
            e024 = "t || f && f",
            e025 = "i + n",
            e026 = "i - n",
            e027 = "i * n",
            e028 = "i × n",
            e029 = "i / `2`",
            e030 = "i ÷ `2`",
            e031 = "i % `4`",
            e032 = "n % `2`",
            e033 = "i % n",
            e034 = "i // `2`",
            e035 = "n // `2`",
            e036 = "i // n",
            e037 = "-i",
            e038 = "+i",
            e039 = "-s",
            e040 = "−i",
            e041 = "i + s",
            e042 = "i + nil",
            e043 = "`1` + `2` * `3`",
            e044 = "(`1` + `2`) * `3`",
            e045 = "`8` - `2` - `1`",
            e046 = "`0.1` + `0.2`",
            e047 = "[i / `2`, i * `1e20`, i / `1e8`]",
            e048 = "i + `1` > `7`",
            e049 = "-z",
            e050 = "nums[*] | [0] + `1`",
          }
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"n":-2.5,"i":7,"z":0,"s":"  Héllo wörld  ","e":"","t":true,"f":false,"nil":null,"nums":[3,1,2.5],"strs":["b","a","C"],"mixed":[1,"a",null,[2,[3]],{"k":1}],"none":[],"o":{"k":"v"},"p":{"k":"w","x":1},"people":[{"name":"b","age":30,"tags":["x","y"],"team":"r"},{"name":"a","age":25,"tags":[],"team":"s"},{"name":"c","age":30,"team":"r"}],"pairs":[["a",1],["b",2]],"csv":"a,b,,c","a.b":1,"a-b":2}'
        - '{}'
  - name: division-by-zero
    with:
      STAGES: |
        stage.json { expressions = {e000 = "i / z", e001 = "z / z", e002 = "i % z", e003 = "i // z"} }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"n":-2.5,"i":7,"z":0,"s":"  Héllo wörld  ","e":"","t":true,"f":false,"nil":null,"nums":[3,1,2.5],"strs":["b","a","C"],"mixed":[1,"a",null,[2,[3]],{"k":1}],"none":[],"o":{"k":"v"},"p":{"k":"w","x":1},"people":[{"name":"b","age":30,"tags":["x","y"],"team":"r"},{"name":"a","age":25,"tags":[],"team":"s"},{"name":"c","age":30,"team":"r"}],"pairs":[["a",1],["b",2]],"csv":"a,b,,c","a.b":1,"a-b":2}'
        - '{}'
  - name: functions
    with:
      STAGES: |
        stage.json {
          expressions = {
            e000 = "abs(n)",
            e001 = "abs(s)",
            e002 = "avg(nums)",
            e003 = "avg(strs)",
            e004 = "ceil(n)",
            e005 = "floor(n)",
            e006 = "ceil(`-0.5`)",
            e007 = "contains(s, 'é')",
            e008 = "contains(nums, `1`)",
            e009 = "contains(s, i)",
            e010 = "contains(strs, 'c')",
            e011 = "ends_with(csv, ',c')",
            e012 = "starts_with(csv, '')",
            e013 = "starts_with(i, 'a')",
            e014 = "find_first(csv, ',')",
            e015 = "find_first(csv, ',', `2`)",
            e016 = "find_first(csv, ',', `2`, `3`)",
            e017 = "find_first(csv, 'z')",
            e018 = "find_first(csv, '')",
            e019 = "find_first(s, 'w')",
            e020 = "find_last(csv, ',')",
            e021 = "find_last(csv, ',', `0`, `4`)",
            e022 = "find_last(s, 'l')",
            e023 = "to_string(from_items(pairs))",
            e024 = "from_items(nums)",
            e025 = "from_items(none)",
            e026 = "to_string(group_by(people, &team))",
            e027 = "group_by(people, &age)",
            e028 = "group_by(none, &a)",
            e029 = "items(o)",
            e030 = "keys(o)",
            e031 = "sort(keys(p))",
            e032 = "values(o)",
            e033 = "keys(nums)",
            e034 = "join('-', strs)",
            e035 = "join('-', nums)",
            e036 = "join('-', none)",
            e037 = "length(s)",
            e038 = "length(o)",
            e039 = "length(mixed)",
            e040 = "length(i)",
            e041 = "lower(s)",
            e042 = "upper(s)",
            e043 = "upper('ß')",
            e044 = "map(&tags, people)",
            e045 = "map(&a, none)",
            e046 = "max(nums)",
            e047 = "max(strs)",
            e048 = "max(none)",
            e049 = "max(mixed)",
            e050 = "min(nums)",
            e051 = "min(strs)",
            e052 = "min(none)",
            e053 = "max_by(people, &age).name",
            e054 = "min_by(people, &age).name",
            e055 = "max_by(people, &name).name",
            e056 = "min_by(people, &tags)",
            e057 = "max_by(none, &a)",
            e058 = "to_string(merge(o, p))",
            e059 = "merge(o)",
            e060 = "to_string(merge(p, o, `{}`))",
            e061 = "not_null(nil, missing, e, i)",
            e062 = "not_null(nil)",
            e063 = "pad_left(csv, `9`)",
            e064 = "pad_left(csv, `9`, '0')",
            e065 = "pad_left('é', `3`, '*')",
            e066 = "pad_right(csv, `9`, '.')",
            e067 = "pad_right(csv, `2`)",
            e068 = "pad_left(csv, `9`, 'ab')",
            e069 = "pad_left(csv, `-1`)",
            e070 = "pad_left(csv, `7.5`)",
            e071 = "replace(csv, ',', '+')",
            e072 = "replace(csv, ',', '+', `1`)",
            e073 = "replace(csv, ',', '+', `0`)",
            e074 = "replace(csv, '', '.')",
            e075 = "replace(csv, ',', '+', `-1`)",
            e076 = "reverse(s)",
            e077 = "reverse(mixed)",
            e078 = "sort(nums)",
            e079 = "sort(strs)",
            e080 = "sort(mixed)",
            e081 = "sort(none)",
            e082 = "split(csv, ',')",
            e083 = "split(csv, ',', `1`)",
            e084 = "split(csv, ',', `0`)",
            e085 = "split('héy', '')",
            e086 = "split(csv, '', `2`)",
            e087 = "split(e, ',')",
            e088 = "split(e, '')",
            e089 = "sum(nums)",
            e090 = "sum(none)",
            e091 = "sum(strs)",
            e092 = "to_array(i)",
            e093 = "to_array(nums)",
            e094 = "to_array(nil)",
            e095 = "to_number('1e3')",
            e096 = "to_number('x')",
            e097 = "to_number(' 1')",
            e098 = "to_number(t)",
            e099 = "to_number(i)",
            e100 = "to_number(nums)",
            e101 = "to_number('+.5')",
            e102 = "to_string(i)",
            e103 = "to_string(o)",
            e104 = "to_string(nil)",
            e105 = "to_string(`[\"<\", 1.0, 1e21]`)",
            e106 = "to_string(s)",
            e107 = "trim(s)",
            e108 = "trim(s, ' Hd')",
            e109 = "trim(s, '')",
            e110 = "trim_left(s)",
            e111 = "trim_right(s)",
            e112 = "trim_left(csv, 'a,')",
            e113 = "trim_right(csv, 'c,')",
            e114 = "map(&type(@), mixed)",
            e115 = "type(t)",
            e116 = "zip(nums, strs)",
            e117 = "zip(nums, pairs, strs)",
            e118 = "zip(nums, none)",
            e119 = "abs(i, i)",
            e120 = "unknown(i)",
          }
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"n":-2.5,"i":7,"z":0,"s":"  Héllo wörld  ","e":"","t":true,"f":false,"nil":null,"nums":[3,1,2.5],"strs":["b","a","C"],"mixed":[1,"a",null,[2,[3]],{"k":1}],"none":[],"o":{"k":"v"},"p":{"k":"w","x":1},"people":[{"name":"b","age":30,"tags":["x","y"],"team":"r"},{"name":"a","age":25,"tags":[],"team":"s"},{"name":"c","age":30,"team":"r"}],"pairs":[["a",1],["b",2]],"csv":"a,b,,c","a.b":1,"a-b":2}'
        - '{}'
  - name: sort-by
    with:
      STAGES: |
        stage.json {
          expressions = {
            e000 = "sort_by(people, &age)[*].name",
            e001 = "sort_by(none, &a)",
            e002 = "sort_by(mixed, &@)",
            e003 = "sort_by(strs, &@)",
            e004 = "avg(none)",
          }
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"n":-2.5,"i":7,"z":0,"s":"  Héllo wörld  ","e":"","t":true,"f":false,"nil":null,"nums":[3,1,2.5],"strs":["b","a","C"],"mixed":[1,"a",null,[2,[3]],{"k":1}],"none":[],"o":{"k":"v"},"p":{"k":"w","x":1},"people":[{"name":"b","age":30,"tags":["x","y"],"team":"r"},{"name":"a","age":25,"tags":[],"team":"s"},{"name":"c","age":30,"team":"r"}],"pairs":[["a",1],["b",2]],"csv":"a,b,,c","a.b":1,"a-b":2}'
        - '{}'
differences:
  - summary: A JMESPath division by zero yields null. Alloy yields `+Inf` or `NaN`.
    reason: JSON has no such numbers, and one of them permanently corrupts a sum in `stage.metrics`.
    cases: [division-by-zero]
