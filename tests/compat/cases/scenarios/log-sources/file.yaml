cases:
  - name: lines
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/*.log"}]
        forward_to = [loki.write.out.receiver]
        file_match { enabled = true }
      }
    send:
      - {sleep: 0.5}
      - append:
          growing.log: "tial\r"
      - {sleep: 0.5}
      - append:
          growing.log: "\nlast\n"
    files:
      growing.log: "one\npar"
      lf.log: "one\n\n  padded \t\n\e[1mé\na\0b\nsame\nsame\nunterminated"
      crlf.log: "one\r\n\r\ntwo\r\r\nin\rside\n"
      empty.log: ''
      long.log: "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\n"
      utf8-bom.log: "\uFEFFone\n\uFEFFtwo\n"
      utf16le-bom.log: {base64: //7pAKwgPdgA3iAAdABlAHgAdAANAAoAcwBlAGMAbwBuAGQACgA=}
      utf16be-bom.log: {base64: /v8A6SCs2D3eAAAgAHQAZQB4AHQADQAKAHMAZQBjAG8AbgBkAAo=}
      invalid.log: {base64: Yf9iCg==}
  - name: labels
    config: |
      loki.source.file "f" {
        targets = [
          {__path__ = "${DIR}/a.log", job = "first", __hidden = "x", empty = ""},
          {__path__ = "${DIR}/a.log", job = "first", __hidden = "y", empty = ""},
          {__path__ = "${DIR}/a.log", job = "second", __tenant_id__ = "t"},
          {__path__ = "${DIR}/a.log", job = "named", filename = "own"},
          {__path__ = "a.log", job = "relative"},
          {__path__ = "${DIR}/./a.log", job = "dot"},
          {__path__ = "${DIR}/a.log", __path_exclude__ = "${DIR}/a.log", job = "excluded"},
          {__path__ = "${DIR}/*.log", job = "glob"},
          {__path__ = "${DIR}/missing.log"},
          {__path__ = "${DIR}"},
          {job = "no path"},
        ]
        forward_to = [loki.write.out.receiver]
      }
    files:
      a.log: "text\n"
  - name: encodings
    config: |
      loki.source.file "f0" {
        targets = [{__path__ = "${DIR}/KOI8-R.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "KOI8-R"
      }
      loki.source.file "f1" {
        targets = [{__path__ = "${DIR}/IBM437.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "IBM437"
      }
      loki.source.file "f2" {
        targets = [{__path__ = "${DIR}/IBM850.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "IBM850"
      }
      loki.source.file "f3" {
        targets = [{__path__ = "${DIR}/IBM866.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "IBM866"
      }
      loki.source.file "f4" {
        targets = [{__path__ = "${DIR}/macintosh.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "macintosh"
      }
      loki.source.file "f5" {
        targets = [{__path__ = "${DIR}/ISO-8859-1.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-1"
      }
      loki.source.file "f6" {
        targets = [{__path__ = "${DIR}/ISO-8859-2.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-2"
      }
      loki.source.file "f7" {
        targets = [{__path__ = "${DIR}/ISO-8859-5.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-5"
      }
      loki.source.file "f8" {
        targets = [{__path__ = "${DIR}/ISO-8859-9.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-9"
      }
      loki.source.file "f9" {
        targets = [{__path__ = "${DIR}/ISO-8859-15.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-15"
      }
      loki.source.file "f10" {
        targets = [{__path__ = "${DIR}/windows-1251.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "windows-1251"
      }
      loki.source.file "f11" {
        targets = [{__path__ = "${DIR}/windows-1250.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "windows-1250"
      }
      loki.source.file "f12" {
        targets = [{__path__ = "${DIR}/windows-1252.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "windows-1252"
      }
      loki.source.file "f13" {
        targets = [{__path__ = "${DIR}/Shift_JIS.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "Shift_JIS"
      }
      loki.source.file "f14" {
        targets = [{__path__ = "${DIR}/EUC-JP.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "EUC-JP"
      }
      loki.source.file "f15" {
        targets = [{__path__ = "${DIR}/ISO-2022-JP.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-2022-JP"
      }
      loki.source.file "f16" {
        targets = [{__path__ = "${DIR}/GBK.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "GBK"
      }
      loki.source.file "f17" {
        targets = [{__path__ = "${DIR}/GB18030.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "GB18030"
      }
      loki.source.file "f18" {
        targets = [{__path__ = "${DIR}/Big5.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "Big5"
      }
      loki.source.file "f19" {
        targets = [{__path__ = "${DIR}/EUC-KR.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "EUC-KR"
      }
      loki.source.file "f20" {
        targets = [{__path__ = "${DIR}/UTF-16LE.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "UTF-16LE"
      }
      loki.source.file "f21" {
        targets = [{__path__ = "${DIR}/UTF-16BE.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "UTF-16BE"
      }
      loki.source.file "f22" {
        targets = [{__path__ = "${DIR}/UTF-16.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "UTF-16"
      }
      loki.source.file "f23" {
        targets = [{__path__ = "${DIR}/UTF-8.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "UTF-8"
      }
      loki.source.file "f24" {
        targets = [{__path__ = "${DIR}/latin2.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "latin2"
      }
    files:
      KOI8-R.log: {base64: gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp+goaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8NCmFzY2lpCg==}
      IBM437.log: {base64: gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp+goaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8NCmFzY2lpCg==}
      IBM850.log: {base64: gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp+goaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8NCmFzY2lpCg==}
      IBM866.log: {base64: gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp+goaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8NCmFzY2lpCg==}
      macintosh.log: {base64: gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp+goaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8NCmFzY2lpCg==}
      ISO-8859-1.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      ISO-8859-2.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      ISO-8859-5.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      ISO-8859-9.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      ISO-8859-15.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      windows-1251.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      windows-1250.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      windows-1252.log: {base64: oaKjpKWmp6ipqqusra6vsLGys7S1tre4ubq7vL2+v8DBwsPExcbHyMnKy8zNzs/Q0dLT1NXW19jZ2tvc3d7f4OHi4+Tl5ufo6err7O3u7/Dx8vP09fb3+Pn6+/z9/v8K}
      Shift_JIS.log: {base64: k/qWe4zqIHRleHQNCpPxCg==}
      EUC-JP.log: {base64: xvzL3LjsIHRleHQNCsbzCg==}
      ISO-2022-JP.log: {base64: GyRCRnxLXDhsGyhCIHRleHQNChskQkZzGyhCCg==}
      GBK.log: {base64: yNWxvtVaIHRleHQNCrb+Cg==}
      GB18030.log: {base64: yNWxvtVaIHRleHQNCrb+Cg==}
      Big5.log: {base64: pOmlu7t5IHRleHQNCqRHCg==}
      EUC-KR.log:
        base64: '7O3c4uXeIHRleHQNCuyjCg=='
      UTF-16LE.log:
        base64: '6QCsID3YAN4gAHQAZQB4AHQADQAKAHMAZQBjAG8AbgBkAAoA'
      UTF-16BE.log: {base64: AOkgrNg93gAAIAB0AGUAeAB0AA0ACgBzAGUAYwBvAG4AZAAK}
      UTF-16.log: {base64: //7pAKwgPdgA3iAAdABlAHgAdAANAAoAcwBlAGMAbwBuAGQACgA=}
      UTF-8.log: {base64: Yf9i4oIK}
      latin2.log:
        base64: '77u/bWFyayDDqQo='
  - name: encodings-c1-range
    config: |
      loki.source.file "f0" {
        targets = [{__path__ = "${DIR}/ISO-8859-1.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-1"
      }
      loki.source.file "f1" {
        targets = [{__path__ = "${DIR}/latin5.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "latin5"
      }
      loki.source.file "f2" {
        targets = [{__path__ = "${DIR}/US-ASCII.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "US-ASCII"
      }
      loki.source.file "f3" {
        targets = [{__path__ = "${DIR}/windows-1251.log"}]
        forward_to = [loki.write.out.receiver]
        encoding = "windows-1251"
      }
    files:
      ISO-8859-1.log: {base64: gJNxlAo=}
      latin5.log: {base64: gJNxlP0K}
      US-ASCII.log: {base64: YemACg==}
      windows-1251.log: {base64: dW5kZWZpbmVkIJgK}
  - name: misread-by-alloy
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/*.log"}]
        forward_to = [loki.write.out.receiver]
        file_match { enabled = true }
      }
    files:
      utf32le.log: {base64: //4AAG8AAABuAAAAZQAAAAoAAAB0AAAAdwAAAG8AAAAKAAAA}
      utf32be.log: {base64: AAD+/wAAAG8AAABuAAAAZQAAAAoAAAB0AAAAdwAAAG8AAAAK}
      utf16.log: {base64: //4VCgBOIAB0AGUAeAB0AAoA}
      hole.log: "\0\0\0text\n"
  - name: compression
    config: |
      loki.source.file "gz" {
        targets = [{__path__ = "${DIR}/*.gz"}]
        forward_to = [loki.write.out.receiver]
        file_match { enabled = true }
        decompression {
          enabled = true
          format  = "gz"
        }
      }
      loki.source.file "z" {
        targets = [{__path__ = "${DIR}/a.z"}]
        forward_to = [loki.write.out.receiver]
        decompression {
          enabled = true
          format  = "z"
        }
      }
      loki.source.file "bz2" {
        targets = [{__path__ = "${DIR}/a.bz2"}]
        forward_to = [loki.write.out.receiver]
        decompression {
          enabled = true
          format  = "bz2"
        }
      }
      loki.source.file "latin" {
        targets = [{__path__ = "${DIR}/latin.gzip"}]
        forward_to = [loki.write.out.receiver]
        encoding = "ISO-8859-1"
        decompression {
          enabled = true
          format  = "gz"
        }
      }
    files:
      a.gz:
        gzip: "one\r\n\ntwo\nunterminated"
      members.gz: {base64: H4sIAAAAAAACA0vLLCou4QIAKrNKxwYAAAAfiwgAAAAAAAIDK05Nzs9L4QIAfsAPBgcAAAA=}
      utf16.gz:
        gzip: {base64: //7pAKwgPdgA3iAAdABlAHgAdAANAAoAcwBlAGMAbwBuAGQACgA=}
      empty.gz: {gzip: ''}
      a.z: {base64: eJzLz0vl5eIqKc/nKs0rSS3KzcxLLElNAQBTLAfY}
      a.bz2: {base64: QlpoOTFBWSZTWebhK5wAAAfBgAASJiOWgCAAMQDQARPU0GYgFdoAxZPk3bKhYLuSKcKEhzcJXOA=}
      latin.gzip:
        gzip: {base64: Y2Fm6Qo=}
      plain.gz: "not compressed\n"
  - name: globs
    config: |
      loki.source.file "f" {
        targets = [
          {__path__ = "${DIR}/l/*.log", pattern = "l/*.log"},
          {__path__ = "${DIR}/l/**/*.log", pattern = "l/**/*.log"},
          {__path__ = "${DIR}/l/**", pattern = "l/**"},
          {__path__ = "${DIR}/l/?.log", pattern = "l/?.log"},
          {__path__ = "${DIR}/l/[a-b].log", pattern = "l/[a-b].log"},
          {__path__ = "${DIR}/l/[!a].log", pattern = "l/[!a].log"},
          {__path__ = "${DIR}/l/[^a].log", pattern = "l/[^a].log"},
          {__path__ = "${DIR}/l/{a,d/a,none}.log", pattern = "l/{a,d/a,none}.log"},
          {__path__ = "${DIR}/l/*.{log,t{x,y}t}", pattern = "l/*.{log,t{x,y}t}"},
          {__path__ = "${DIR}/l/\\[z\\].log", pattern = "l/\\[z\\].log"},
          {__path__ = "${DIR}/l/**.log", pattern = "l/**.log"},
          {__path__ = "${DIR}/l/*/*.log", pattern = "l/*/*.log"},
          {__path__ = "${DIR}/l/d/../a.log", pattern = "l/d/../a.log"},
          {__path__ = "${DIR}/l//./a.log", pattern = "l//./a.log"},
          {__path__ = "${DIR}/l/d", pattern = "l/d"},
          {__path__ = "${DIR}/l/[a.log", pattern = "l/[a.log"},
          {__path__ = "${DIR}/l/**/e/**/*", pattern = "l/**/e/**/*"},
          {__path__ = "${DIR}/l/*.log", __path_exclude__ = "${DIR}/l/{a,b}.log", pattern = "l/*.log except l/{a,b}.log"},
          {__path__ = "${DIR}/l/**/*.log", __path_exclude__ = "${DIR}/l/d/**", pattern = "l/**/*.log except l/d/**"},
          {__path__ = "${DIR}/l/**/*.log", __path_exclude__ = "${DIR}/l/*.log", pattern = "l/**/*.log except l/*.log"},
          {__path__ = "l/a.*", pattern = "relative"},
          {__path__ = "${DIR}/l/?.log", __path_exclude__ = "**/a.log", pattern = "leading stars"},
          {__path__ = "${DIR}/l/?.log", __path_exclude__ = "a.log", pattern = "bare exclude"},
        ]
        forward_to = [loki.write.out.receiver]
        file_match { enabled = true }
      }
    files:
      l/a.log: "text\n"
      l/b.log: "text\n"
      l/ab.txt: "text\n"
      l/.hidden.log: "text\n"
      l/C.LOG: "text\n"
      l/x y.log: "text\n"
      l/[z].log: "text\n"
      l/é.log: "text\n"
      l/d/a.log: "text\n"
      l/d/e/b.log: "text\n"
      l/.git/c.log: "text\n"
      l/dir.log/f.txt: "text\n"
  - name: local-file-match
    config: |
      local.file_match "m" {
        path_targets = [
          {__path__ = "${DIR}/l/*.log", pattern = "l/*.log"},
          {__path__ = "${DIR}/l/**/*.log", pattern = "l/**/*.log"},
          {__path__ = "${DIR}/l/**", pattern = "l/**"},
          {__path__ = "${DIR}/l/?.log", pattern = "l/?.log"},
          {__path__ = "${DIR}/l/[a-b].log", pattern = "l/[a-b].log"},
          {__path__ = "${DIR}/l/[!a].log", pattern = "l/[!a].log"},
          {__path__ = "${DIR}/l/[^a].log", pattern = "l/[^a].log"},
          {__path__ = "${DIR}/l/{a,d/a,none}.log", pattern = "l/{a,d/a,none}.log"},
          {__path__ = "${DIR}/l/*.{log,t{x,y}t}", pattern = "l/*.{log,t{x,y}t}"},
          {__path__ = "${DIR}/l/\\[z\\].log", pattern = "l/\\[z\\].log"},
          {__path__ = "${DIR}/l/**.log", pattern = "l/**.log"},
          {__path__ = "${DIR}/l/*/*.log", pattern = "l/*/*.log"},
          {__path__ = "${DIR}/l/d/../a.log", pattern = "l/d/../a.log"},
          {__path__ = "${DIR}/l//./a.log", pattern = "l//./a.log"},
          {__path__ = "${DIR}/l/d", pattern = "l/d"},
          {__path__ = "${DIR}/l/[a.log", pattern = "l/[a.log"},
          {__path__ = "${DIR}/l/**/e/**/*", pattern = "l/**/e/**/*"},
          {__path__ = "${DIR}/l/*.log", __path_exclude__ = "${DIR}/l/{a,b}.log", pattern = "l/*.log except l/{a,b}.log"},
          {__path__ = "${DIR}/l/**/*.log", __path_exclude__ = "${DIR}/l/d/**", pattern = "l/**/*.log except l/d/**"},
          {__path__ = "${DIR}/l/**/*.log", __path_exclude__ = "${DIR}/l/*.log", pattern = "l/**/*.log except l/*.log"},
          {__path__ = "l/a.*", pattern = "relative"},
          {__path__ = "${DIR}/l/?.log", __path_exclude__ = "**/a.log", pattern = "leading stars"},
          {__path__ = "${DIR}/l/?.log", __path_exclude__ = "a.log", pattern = "bare exclude"},
        ]
      }
      loki.source.file "f" {
        targets = local.file_match.m.targets
        forward_to = [loki.write.out.receiver]
      }
    files:
      l/a.log: "text\n"
      l/b.log: "text\n"
      l/ab.txt: "text\n"
      l/.hidden.log: "text\n"
      l/C.LOG: "text\n"
      l/x y.log: "text\n"
      l/[z].log: "text\n"
      l/é.log: "text\n"
      l/d/a.log: "text\n"
      l/d/e/b.log: "text\n"
      l/.git/c.log: "text\n"
      l/dir.log/f.txt: "text\n"
  - name: invalid-exclusion
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/*.log", __path_exclude__ = "${DIR}/[a"}, {__path__ = "${DIR}/*.txt"}]
        forward_to = [loki.write.out.receiver]
        file_match { enabled = true }
      }
    files:
      a.log: "text\n"
      b.txt: "text\n"
    send:
      - {sleep: 0.5}
  - name: new-file
    config: |
      local.file_match "m" {
        path_targets = [{__path__ = "${DIR}/m*.log"}]
        sync_period = "200ms"
      }
      loki.source.file "m" {
        targets = local.file_match.m.targets
        forward_to = [loki.write.out.receiver]
      }
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/f*.log"}]
        forward_to = [loki.write.out.receiver]
        file_match {
          enabled     = true
          sync_period = "200ms"
        }
      }
    send:
      - {sleep: 0.5}
      - append:
          m.log: "text\n"
          f.log: "text\n"
  - name: legacy-positions
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/a.log"}, {__path__ = "${DIR}/b.log"}]
        forward_to = [loki.write.out.receiver]
        legacy_positions_file = "${DIR}/positions.yaml"
      }
    files:
      a.log: "old\nnew\n"
      b.log: "text\n"
      positions.yaml: "positions:\n  ${DIR}/a.log: \"4\"\n"
  - name: arguments
    vary: [loki.source.file, local.file_match]
    vary_except: ['ignore_older_than = "700ms"', '> targets']
    config: |
      local.file_match "m" {
        path_targets = [{__path__ = "${DIR}/*.log"}]
      }
      loki.source.file "f" {
        targets = local.file_match.m.targets
        forward_to = [loki.write.out.receiver]
        file_watch { }
        file_match { }
      }
    files:
      a.log: "one\né\n"
  - name: tail-from-end-of-new-file
    config: |
      loki.source.file "f" {
        targets = [{__path__ = "${DIR}/*.log"}]
        tail_from_end = true
        forward_to = [loki.write.out.receiver]
        file_match {
          enabled     = true
          sync_period = "2s"
        }
      }
    files:
      old.log: "before the start\n"
    send:
      - {sleep: 1}
      - append:
          new.log: "first line of a new file\n"
      - {sleep: 4}
      - append:
          old.log: "later line of the old file\n"
          new.log: "later line of the new file\n"
differences:
  - summary: With `tail_from_end`, `loki.source.file` reads a file that is created after the first start from its beginning. Alloy skips the lines
      that the file has when it is found.
    reason: The first lines of a new or restarted container are not lost.
    cases: [tail-from-end-of-new-file]
  - summary: '`loki.source.file` decodes ISO-8859-1, ISO-8859-9 and US-ASCII as the Windows code pages that extend them, as browsers do, and maps undefined
      bytes to control characters. Alloy yields control characters or U+FFFD.'
    reason: Such files usually come from Windows, where these bytes are quotation marks and the euro sign. No byte is lost.
    cases: [encodings-c1-range]
  - summary: '`loki.source.file` decodes UTF-32, splits UTF-16 only between characters, and removes NUL bytes at the start of a line. Alloy garbles such
      text and keeps the NUL bytes.'
    reason: The lines stay readable. Leading NUL bytes are the gap that a writer leaves after `copytruncate`.
    cases: [misread-by-alloy]
  - summary: A target with an invalid `__path_exclude__` pattern is reported and not read. Alloy ignores the pattern and reads all files.
    reason: The excluded files may contain data that must not leave the host.
    cases: [invalid-exclusion]
  - summary: "An unknown `encoding` in `loki.source.file` is an error at load time. Alloy loads it and reads no lines."
    reason: "The error names the argument, and no lines go missing unnoticed."
    cases: ['arguments \[.* > encoding = "other"\]']
