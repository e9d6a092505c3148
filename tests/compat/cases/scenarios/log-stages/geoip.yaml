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
  - name: lookups
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.city.receiver, loki.process.country.receiver, loki.process.asn.receiver, loki.process.custom.receiver]
      }
      loki.process "city" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.geoip {
          db = "${DIR}/test.mmdb"
          source = "t"
          db_type = "city"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "city"} }
      }
      loki.process "country" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.geoip {
          db = "${DIR}/test.mmdb"
          source = "t"
          db_type = "country"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "country"} }
      }
      loki.process "asn" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.geoip {
          db = "${DIR}/test.mmdb"
          source = "t"
          db_type = "asn"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "asn"} }
      }
      loki.process "custom" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.geoip {
          db = "${DIR}/test.mmdb"
          source = "t"
          db_type = ""
          custom_lookups = {
            flag = "",
            name = "city.names.en",
            lat = "location.latitude",
            asn = "autonomous_system_number",
            none = "a.b",
          }
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "custom"} }
      }
    with:
      LINES:
        - '192.0.2.1'
        - '::ffff:192.0.2.1'
        - '169.0.0.1'
        - '10.0.0.1'
        - '192.0.2.01'
        - x
    files:
      test.mmdb:
        base64: AAACAAABAAFYAAASAAAAAAAAAAAAAAAAAAAAAOlEY2l0eeFFbmFtZXPhQmVuRFRvd25HY291bnRyeeJFbmFtZXPhQmVuRExhbmRIaXNvX2NvZGVCTEFJY29udGluZW504kVuYW1lc+FCZW5GRXVyb3BlRGNvZGVCRVVIbG9jYXRpb27jSGxhdGl0dWRlaD/4AAAAAAAASWxvbmdpdHVkZWgAAAAAAAAAAEl0aW1lX3pvbmVNRXVyb3BlL0JlcmxpbkZwb3N0YWzhRGNvZGVDMTIzTHN1YmRpdmlzaW9ucwIE4kVuYW1lc+FCZW5FT3V0ZXJIaXNvX2NvZGVBT+JFbmFtZXPhQmVuRUlubmVySGlzb19jb2RlQUlYYXV0b25vbW91c19zeXN0ZW1fbnVtYmVyxAAA+/RdAWF1dG9ub21vdXNfc3lzdGVtX29yZ2FuaXphdGlvbkNPcmdEZmxhZwEH40RjaXR54UVuYW1lc+FCZW5ASGxvY2F0aW9u4khsYXRpdHVkZWgAAAAAAAAAAElsb25naXR1ZGVoAAAAAAAAAABYYXV0b25vbW91c19zeXN0ZW1fbnVtYmVyxAAAAACrze9NYXhNaW5kLmNvbelbYmluYXJ5X2Zvcm1hdF9tYWpvcl92ZXJzaW9uoQJbYmluYXJ5X2Zvcm1hdF9taW5vcl92ZXJzaW9uoEtidWlsZF9lcG9jaAQCZVPxAE1kYXRhYmFzZV90eXBlRFRlc3RLZGVzY3JpcHRpb27hQmVuRFRlc3RKaXBfdmVyc2lvbqEESWxhbmd1YWdlcwEEQmVuSm5vZGVfY291bnTEAAAAAktyZWNvcmRfc2l6ZaEY
  - name: spaces-and-objects
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.geoip {
          db = "${DIR}/test.mmdb"
          source = "t"
          db_type = "asn"
          custom_lookups = {city = "city"}
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - ' 192.0.2.1'
        - '192.0.2.1'
    files:
      test.mmdb:
        base64: AAACAAABAAFYAAASAAAAAAAAAAAAAAAAAAAAAOlEY2l0eeFFbmFtZXPhQmVuRFRvd25HY291bnRyeeJFbmFtZXPhQmVuRExhbmRIaXNvX2NvZGVCTEFJY29udGluZW504kVuYW1lc+FCZW5GRXVyb3BlRGNvZGVCRVVIbG9jYXRpb27jSGxhdGl0dWRlaD/4AAAAAAAASWxvbmdpdHVkZWgAAAAAAAAAAEl0aW1lX3pvbmVNRXVyb3BlL0JlcmxpbkZwb3N0YWzhRGNvZGVDMTIzTHN1YmRpdmlzaW9ucwIE4kVuYW1lc+FCZW5FT3V0ZXJIaXNvX2NvZGVBT+JFbmFtZXPhQmVuRUlubmVySGlzb19jb2RlQUlYYXV0b25vbW91c19zeXN0ZW1fbnVtYmVyxAAA+/RdAWF1dG9ub21vdXNfc3lzdGVtX29yZ2FuaXphdGlvbkNPcmdEZmxhZwEH40RjaXR54UVuYW1lc+FCZW5ASGxvY2F0aW9u4khsYXRpdHVkZWgAAAAAAAAAAElsb25naXR1ZGVoAAAAAAAAAABYYXV0b25vbW91c19zeXN0ZW1fbnVtYmVyxAAAAACrze9NYXhNaW5kLmNvbelbYmluYXJ5X2Zvcm1hdF9tYWpvcl92ZXJzaW9uoQJbYmluYXJ5X2Zvcm1hdF9taW5vcl92ZXJzaW9uoEtidWlsZF9lcG9jaAQCZVPxAE1kYXRhYmFzZV90eXBlRFRlc3RLZGVzY3JpcHRpb27hQmVuRFRlc3RKaXBfdmVyc2lvbqEESWxhbmd1YWdlcwEEQmVuSm5vZGVfY291bnTEAAAAAktyZWNvcmRfc2l6ZaEY
differences:
  - summary: '`stage.geoip` ignores spaces around an address, and extracts an object in `custom_lookups` as JSON. Alloy yields no usable value for either.'
    reason: Addresses in `X-Forwarded-For` follow a space, and later stages can read the JSON.
    cases: [spaces-and-objects]
