defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { metrics = [otelcol.exporter.prometheus.p.input] }
    }
    otelcol.exporter.prometheus "p" {
      ${ARGUMENTS}
      forward_to = [prometheus.remote_write.out.receiver]
    }
  quiet: 3
  with:
    NAMES:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: service.name, value: {stringValue: s}}]}
              scopeMetrics:
                - metrics:
                    - {name: u0.g, unit: "", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u0.c, unit: "", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u1.g, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u1.c, unit: "1", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u2.g, unit: s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u2.c, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u3.g, unit: ms, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u3.c, unit: ms, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u4.g, unit: us, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u4.c, unit: us, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u5.g, unit: ns, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u5.c, unit: ns, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u6.g, unit: min, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u6.c, unit: min, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u7.g, unit: h, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u7.c, unit: h, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u8.g, unit: d, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u8.c, unit: d, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u9.g, unit: By, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u9.c, unit: By, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u10.g, unit: KiBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u10.c, unit: KiBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u11.g, unit: MiBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u11.c, unit: MiBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u12.g, unit: GiBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u12.c, unit: GiBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u13.g, unit: TiBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u13.c, unit: TiBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u14.g, unit: KBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u14.c, unit: KBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u15.g, unit: MBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u15.c, unit: MBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u16.g, unit: GBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u16.c, unit: GBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u17.g, unit: TBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u17.c, unit: TBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u18.g, unit: kBy, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u18.c, unit: kBy, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u19.g, unit: m, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u19.c, unit: m, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u20.g, unit: V, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u20.c, unit: V, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u21.g, unit: A, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u21.c, unit: A, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u22.g, unit: J, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u22.c, unit: J, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u23.g, unit: W, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u23.c, unit: W, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u24.g, unit: g, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u24.c, unit: g, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u25.g, unit: Cel, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u25.c, unit: Cel, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u26.g, unit: Hz, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u26.c, unit: Hz, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u27.g, unit: "%", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u27.c, unit: "%", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u28.g, unit: "{request}", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u28.c, unit: "{request}", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u29.g, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u29.c, unit: By/s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u30.g, unit: "1/s", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u30.c, unit: "1/s", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u31.g, unit: "{x}/s", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u31.c, unit: "{x}/s", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u32.g, unit: "By/{x}", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u32.c, unit: "By/{x}", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u33.g, unit: m/m, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u33.c, unit: m/m, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u34.g, unit: m/h, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u34.c, unit: m/h, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u35.g, unit: "1/d", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u35.c, unit: "1/d", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u36.g, unit: x/w, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u36.c, unit: x/w, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u37.g, unit: x/mo, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u37.c, unit: x/mo, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u38.g, unit: x/y, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u38.c, unit: x/y, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u39.g, unit: "/s", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u39.c, unit: "/s", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u40.g, unit: a/b/c, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u40.c, unit: a/b/c, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u41.g, unit: " s ", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u41.c, unit: " s ", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u42.g, unit: "my unit", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u42.c, unit: "my unit", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u43.g, unit: a.b, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u43.c, unit: a.b, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u44.g, unit: s2, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u44.c, unit: s2, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u45.g, unit: "°C", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u45.c, unit: "°C", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u46.g, unit: "µs", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u46.c, unit: "µs", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u47.g, unit: "m²", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u47.c, unit: "m²", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u48.g, unit: seconds, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u48.c, unit: seconds, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u49.g, unit: total, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u49.c, unit: total, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u50.g, unit: "B{x}", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u50.c, unit: "B{x}", sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u51.g, unit: _, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: u51.c, unit: _, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: http.server.duration, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "0g"}}]}]}}
                    - {name: http.server.duration, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "0c"}}]}]}}
                    - {name: http.server.duration, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "0r"}}]}]}}
                    - {name: a..b, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "1g"}}]}]}}
                    - {name: a..b, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "1c"}}]}]}}
                    - {name: a..b, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "1r"}}]}]}}
                    - {name: a__b, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "2g"}}]}]}}
                    - {name: a__b, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "2c"}}]}]}}
                    - {name: a__b, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "2r"}}]}]}}
                    - {name: _lead, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "3g"}}]}]}}
                    - {name: _lead, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "3c"}}]}]}}
                    - {name: _lead, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "3r"}}]}]}}
                    - {name: trail_, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "4g"}}]}]}}
                    - {name: trail_, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "4c"}}]}]}}
                    - {name: trail_, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "4r"}}]}]}}
                    - {name: "2xx", unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "5g"}}]}]}}
                    - {name: "2xx", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "5c"}}]}]}}
                    - {name: "2xx", unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "5r"}}]}]}}
                    - {name: "a:b", unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "6g"}}]}]}}
                    - {name: "a:b", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "6c"}}]}]}}
                    - {name: "a:b", unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "6r"}}]}]}}
                    - {name: "a-b c", unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "7g"}}]}]}}
                    - {name: "a-b c", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "7c"}}]}]}}
                    - {name: "a-b c", unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "7r"}}]}]}}
                    - {name: "é.ü", unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "8g"}}]}]}}
                    - {name: "é.ü", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "8c"}}]}]}}
                    - {name: "é.ü", unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "8r"}}]}]}}
                    - {name: "x²", unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "9g"}}]}]}}
                    - {name: "x²", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "9c"}}]}]}}
                    - {name: "x²", unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "9r"}}]}]}}
                    - {name: "٣x", unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "10g"}}]}]}}
                    - {name: "٣x", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "10c"}}]}]}}
                    - {name: "٣x", unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "10r"}}]}]}}
                    - {name: requests_total, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "11g"}}]}]}}
                    - {name: requests_total, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "11c"}}]}]}}
                    - {name: requests_total, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "11r"}}]}]}}
                    - {name: total.requests, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "12g"}}]}]}}
                    - {name: total.requests, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "12c"}}]}]}}
                    - {name: total.requests, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "12r"}}]}]}}
                    - {name: a.seconds, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "13g"}}]}]}}
                    - {name: a.seconds, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "13c"}}]}]}}
                    - {name: a.seconds, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "13r"}}]}]}}
                    - {name: seconds.a, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "14g"}}]}]}}
                    - {name: seconds.a, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "14c"}}]}]}}
                    - {name: seconds.a, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "14r"}}]}]}}
                    - {name: a.ratio.b, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "15g"}}]}]}}
                    - {name: a.ratio.b, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "15c"}}]}]}}
                    - {name: a.ratio.b, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "15r"}}]}]}}
                    - {name: bytes.per.second, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "16g"}}]}]}}
                    - {name: bytes.per.second, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "16c"}}]}]}}
                    - {name: bytes.per.second, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "16r"}}]}]}}
                    - {name: UPPER.Case, unit: "1", gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "17g"}}]}]}}
                    - {name: UPPER.Case, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "17c"}}]}]}}
                    - {name: UPPER.Case, unit: By/s, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {stringValue: "17r"}}]}]}}
cases:
  - name: names-and-units
    with: {ARGUMENTS: ""}
    send: "${NAMES}"
  - name: names-without-suffixes
    with:
      ARGUMENTS: |
        add_metric_suffixes = false
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: service.name, value: {stringValue: s}}]}
              scopeMetrics:
                - metrics:
                    - {name: http.server.duration, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 0}}]}]}}
                    - {name: a..b, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 1}}]}]}}
                    - {name: a__b, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 2}}]}]}}
                    - {name: _lead, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 3}}]}]}}
                    - {name: trail_, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 4}}]}]}}
                    - {name: "2xx", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 5}}]}]}}
                    - {name: "a:b", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 6}}]}]}}
                    - {name: "a-b c", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 7}}]}]}}
                    - {name: "é.ü", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 8}}]}]}}
                    - {name: "x²", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 9}}]}]}}
                    - {name: "٣x", unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 10}}]}]}}
                    - {name: requests_total, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 11}}]}]}}
                    - {name: total.requests, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 12}}]}]}}
                    - {name: a.seconds, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 13}}]}]}}
                    - {name: seconds.a, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 14}}]}]}}
                    - {name: a.ratio.b, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 15}}]}]}}
                    - {name: bytes.per.second, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 16}}]}]}}
                    - {name: UPPER.Case, unit: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: case, value: {intValue: 17}}]}]}}
  - name: types
    vary: [otelcol.exporter.prometheus]
    vary_except: ['700ms']
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - resource:
                attributes:
                  - {key: service.name, value: {stringValue: shop}}
                  - {key: service.namespace, value: {stringValue: ns}}
                  - {key: service.instance.id, value: {stringValue: i1}}
                  - {key: host.name, value: {stringValue: h}}
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                  metrics:
                    - {name: gauge, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asDouble: 1.5, attributes: [{key: host.name, value: {stringValue: point}}]}]}}
                    - name: counter
                      unit: s
                      description: d
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "${NOW-5}", timeUnixNano: "${NOW}", asInt: 2, exemplars: [{timeUnixNano: "${NOW}", asDouble: 1.5, traceId: "6008647277c4454cecd97d33c069f0ca", spanId: "0102030405060708"}]}
                    - {name: updown, sum: {aggregationTemporality: 2, isMonotonic: false, dataPoints: [{timeUnixNano: "${NOW}", asInt: -2, exemplars: [{timeUnixNano: "${NOW}", asDouble: 1.5, traceId: "6008647277c4454cecd97d33c069f0ca", spanId: "0102030405060708"}]}]}}
                    - {name: delta, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - name: histogram
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - timeUnixNano: "${NOW}"
                            count: 3
                            sum: 7.5
                            bucketCounts: [1, 0, 2]
                            explicitBounds: [0.5, 1]
                            exemplars:
                              - {timeUnixNano: "${NOW}", asDouble: 0.25, traceId: "70da82175ec8a195a3d8b0fa8f69681d", spanId: "0102030405060708"}
                              - {timeUnixNano: "${NOW}", asDouble: 3.5, traceId: "804066a6a5042090a2a0b25c55f38e72", spanId: "0102030405060708"}
                    - {name: delta.histogram, histogram: {aggregationTemporality: 1, dataPoints: [{timeUnixNano: "${NOW}", count: 1, sum: 1, bucketCounts: [1], explicitBounds: []}]}}
                    - name: exponential
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {timeUnixNano: "${NOW}", count: 7, sum: 5, scale: 1, zeroCount: 1, positive: {offset: -1, bucketCounts: [1, 0, 2]}, negative: {offset: 2, bucketCounts: [3]}, exemplars: [{timeUnixNano: "${NOW}", asDouble: 1.5, traceId: "6008647277c4454cecd97d33c069f0ca", spanId: "0102030405060708"}]}
                    - {name: summary, summary: {dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}]}}
  - name: values
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - resource:
                attributes:
                  - {key: service.name, value: {stringValue: shop}}
                  - {key: service.namespace, value: {stringValue: ns}}
                  - {key: service.instance.id, value: {stringValue: i1}}
                  - {key: host.name, value: {stringValue: h}}
              scopeMetrics:
                - metrics:
                    - name: special
                      gauge:
                        dataPoints:
                          - {timeUnixNano: "${NOW}", asDouble: "NaN", attributes: [{key: v, value: {stringValue: "NaN"}}]}
                          - {timeUnixNano: "${NOW}", asDouble: "Infinity", attributes: [{key: v, value: {stringValue: "Infinity"}}]}
                          - {timeUnixNano: "${NOW}", asDouble: "-Infinity", attributes: [{key: v, value: {stringValue: "-Infinity"}}]}
                          - {timeUnixNano: "${NOW}", attributes: [{key: v, value: {stringValue: None}}]}
                          - {timeUnixNano: "${NOW}", asInt: "9223372036854775807"}
                    - {name: stale, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, flags: 1}]}}
                    - {name: order, gauge: {dataPoints: [{timeUnixNano: "${NOW+1}", asInt: 1}, {timeUnixNano: "${NOW}", asInt: 2}]}}
                    - {name: unspecified, sum: {aggregationTemporality: 0, isMonotonic: true, dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}
                    - {name: no.sum, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 3, bucketCounts: [1, 2], explicitBounds: [1]}]}}
                    - {name: no.buckets, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 1, bucketCounts: [], explicitBounds: []}]}}
                    - {name: bounds, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 5, sum: 1, bucketCounts: [1, 1, 1, 1, 1], explicitBounds: [-1.5, 1e-07, 1, 1e+21]}]}}
                    - {name: unsorted, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 7, sum: 1, bucketCounts: [1, 2, 4], explicitBounds: [5, 1]}]}}
                    - {name: short, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 1, sum: 1, bucketCounts: [1], explicitBounds: [1, 2]}]}}
                    - {name: stale.histogram, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 1, bucketCounts: [1, 2], explicitBounds: [1], flags: 1}]}}
                    - {name: stale.summary, summary: {dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}], flags: 1}]}}
                    - {name: fine, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 20, sum: 5, scale: 11, positive: {offset: -9, bucketCounts: [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1]}}]}}
                    - {name: coarse, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 1, sum: 5, scale: -5, positive: {offset: 0, bucketCounts: [1]}}]}}
                    - {name: empty, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 0, sum: 0, scale: 0}]}}
                    - {name: gaps, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 5, sum: 5, scale: 0, zeroCount: 2, positive: {offset: 3, bucketCounts: [1, 0, 0, 0, 0, 2]}}]}}
                    - {name: stale.exponential, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 1, sum: 5, scale: 0, positive: {offset: 0, bucketCounts: [1]}, flags: 1}]}}
  - name: labels
    with:
      ARGUMENTS: |
        include_scope_info = true
    send:
      - otlp:
          resourceMetrics:
            - resource:
                attributes:
                  - {key: service.name, value: {stringValue: shop}}
                  - {key: service.namespace, value: {stringValue: ns}}
                  - {key: service.instance.id, value: {stringValue: i1}}
                  - {key: host.name, value: {stringValue: h}}
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                  metrics:
                    - name: keys
                      gauge:
                        dataPoints:
                          - timeUnixNano: "${NOW}"
                            asInt: 1
                            attributes:
                              - {key: a.b, value: {intValue: 1}}
                              - {key: a_b, value: {intValue: 2}}
                              - {key: "1st", value: {intValue: 1}}
                              - {key: _x, value: {intValue: 1}}
                              - {key: __y, value: {intValue: 1}}
                              - {key: "é", value: {intValue: 1}}
                              - {key: "m²", value: {intValue: 1}}
                              - {key: empty, value: {stringValue: ""}}
                    - name: values
                      gauge:
                        dataPoints:
                          - timeUnixNano: "${NOW}"
                            asInt: 1
                            attributes:
                              - {key: d, value: {doubleValue: 1.5}}
                              - {key: big, value: {doubleValue: 1e+21}}
                              - {key: b, value: {boolValue: true}}
                              - {key: l, value: {arrayValue: {values: [{intValue: 1}, {stringValue: a}]}}}
                              - {key: m, value: {kvlistValue: {values: [{key: k, value: {intValue: 1}}]}}}
                              - {key: bytes, value: {bytesValue: "AQ=="}}
                              - {key: none, value: {}}
                    - {name: override, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1, attributes: [{key: job, value: {stringValue: own}}, {key: instance, value: {stringValue: ""}}]}]}}
            - {scopeMetrics: [{metrics: [{name: no.resource, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}]}]}
            - resource: {attributes: [{key: service.name, value: {stringValue: s}}, {key: service.namespace, value: {stringValue: ""}}]}
              scopeMetrics: [{metrics: [{name: empty.namespace, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}]}]
            - resource: {attributes: [{key: service.namespace, value: {stringValue: ns}}, {key: x, value: {intValue: 1}}]}
              scopeMetrics: [{metrics: [{name: only.namespace, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}]}]
            - resource:
                attributes:
                  - {key: service.name, value: {intValue: 7}}
                  - {key: job, value: {stringValue: attribute}}
                  - {key: instance, value: {stringValue: attribute}}
              scopeMetrics: [{metrics: [{name: job.attribute, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}]}]
            - resource:
                attributes:
                  - {key: service.name, value: {stringValue: shop}}
                  - {key: service.namespace, value: {stringValue: ns}}
                  - {key: service.instance.id, value: {stringValue: i1}}
                  - {key: host.name, value: {stringValue: h}}
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 2}}]}
                  metrics: [{name: second.scope, gauge: {dataPoints: [{timeUnixNano: "${NOW}", asInt: 1}]}}]
  - name: zero-threshold
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - resource:
                attributes:
                  - {key: service.name, value: {stringValue: shop}}
                  - {key: service.namespace, value: {stringValue: ns}}
                  - {key: service.instance.id, value: {stringValue: i1}}
                  - {key: host.name, value: {stringValue: h}}
              scopeMetrics:
                - metrics:
                    - {name: e, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 5, scale: 0, zeroCount: 2, positive: {offset: 3, bucketCounts: [1]}, zeroThreshold: 0.5}]}}
  - name: exemplar-buckets
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - resource:
                attributes:
                  - {key: service.name, value: {stringValue: shop}}
                  - {key: service.namespace, value: {stringValue: ns}}
                  - {key: service.instance.id, value: {stringValue: i1}}
                  - {key: host.name, value: {stringValue: h}}
              scopeMetrics:
                - metrics:
                    - {name: h, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 9, bucketCounts: [1, 1, 1], explicitBounds: [1, 5], exemplars: [{timeUnixNano: "${NOW}", asDouble: 5.0, traceId: "336669dbe720233ed5577ddf81b653d3", spanId: "0102030405060708"}]}]}}
                    - {name: int, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "${NOW}", count: 3, sum: 9, bucketCounts: [1, 1, 1], explicitBounds: [1, 5], exemplars: [{timeUnixNano: "${NOW}", asInt: 3, traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3, spanId: "0102030405060708"}]}]}}
differences:
  - summary: "An explicit `include_scope_labels = true` in `otelcol.exporter.prometheus` adds the scope labels. Alloy accepts the argument and ignores it."
    reason: "The argument works as documented. Without it, the series are the same as in Alloy."
    cases: ['types \[.* > include_scope_labels = true\]']
  - summary: "`otelcol.exporter.prometheus` attaches an exemplar to the bucket that counts its value. Alloy attaches a value that equals a bound to the next bucket, and an integer to the bucket that contains zero."
    reason: "Bucket bounds are inclusive, and the exemplar belongs to the bucket that it was counted in."
    cases: [exemplar-buckets]
  - summary: "`otelcol.exporter.prometheus` keeps the zero threshold of an exponential histogram. Alloy always writes 1e-128."
    reason: "Quantiles that fall into the zero bucket depend on its width."
    cases: [zero-threshold]
  - summary: "Remote write 1.0 cannot carry histograms with custom buckets. The collector drops their exemplars too, and Alloy sends the exemplars
      alone."
    reason: "The exemplars refer to a series that the backend does not have."
    cases: ['types \[.* > convert_classic_histograms_to_nhcb = true\]']
  - summary: "`otelcol.exporter.prometheus` adds up deltas. Alloy drops them."
    reason: "Several SDKs and connectors send only deltas."
    cases: [types, 'types \[.* > (add_metric_suffixes|honor_metadata|include_scope_info|include_target_info|keep_identifying_resource_attributes|resource_to_telemetry_conversion) = .*\]']
