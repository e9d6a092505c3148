# The failure counter depends on the number of scrapes.
# The labels of the build_info series describe the build and the machine.
defaults:
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
    - {name: apache_exporter_scrape_failures_total, field: value}
cases:
  - name: pages
    config: |
      prometheus.exporter.apache "full" {
        scrape_uri = "http://${SERVER}/full?auto"
        host_override = "site.test"
      }
      prometheus.exporter.apache "old" {
        scrape_uri = "http://${SERVER}/old?auto"
      }
      prometheus.exporter.apache "empty" {
        scrape_uri = "http://${SERVER}/empty?auto"
      }
      prometheus.exporter.apache "partial" {
        scrape_uri = "http://${SERVER}/partial?auto"
      }
      prometheus.exporter.apache "missing" {
        scrape_uri = "http://${SERVER}/missing?auto"
      }
      prometheus.exporter.apache "refused" {
        scrape_uri = "http://${HOST}:21009/"
      }
      discovery.relabel "full" {
        targets = prometheus.exporter.apache.full.targets
        rule {
          target_label = "job"
          replacement  = "full"
        }
      }
      discovery.relabel "old" {
        targets = prometheus.exporter.apache.old.targets
        rule {
          target_label = "job"
          replacement  = "old"
        }
      }
      discovery.relabel "empty" {
        targets = prometheus.exporter.apache.empty.targets
        rule {
          target_label = "job"
          replacement  = "empty"
        }
      }
      discovery.relabel "partial" {
        targets = prometheus.exporter.apache.partial.targets
        rule {
          target_label = "job"
          replacement  = "partial"
        }
      }
      discovery.relabel "missing" {
        targets = prometheus.exporter.apache.missing.targets
        rule {
          target_label = "job"
          replacement  = "missing"
        }
      }
      discovery.relabel "refused" {
        targets = prometheus.exporter.apache.refused.targets
        rule {
          target_label = "job"
          replacement  = "refused"
        }
      }
      prometheus.scrape "s" {
        targets         = array.concat(discovery.relabel.full.output, discovery.relabel.old.output, discovery.relabel.empty.output, discovery.relabel.partial.output, discovery.relabel.missing.output, discovery.relabel.refused.output)
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /full
        record: [Host]
        body: |
          localhost
          ServerVersion: Apache/2.4.58 (Unix) OpenSSL/3.0.2
          ServerMPM: event
          Server Built: Jan  2 2023 03:04:05
          ParentServerConfigGeneration: 2
          ParentServerMPMGeneration: 1
          ServerUptimeSeconds: 3600
          Load1: 0.10
          Load5: 0.25
          Load15: 1.50
          Total Accesses: 131
          Total kBytes: 138
          Total Duration: 977
          CPUUser: .07
          CPUSystem: .11
          CPUChildrenUser: .29
          CPUChildrenSystem: 1.13
          CPULoad: .00444
          Uptime: 3601
          ReqPerSec: .0363
          BusyWorkers: 3
          GracefulWorkers: 0
          IdleWorkers: 72
          Processes: 4
          Stopping: 1
          ConnsTotal: 9
          ConnsAsyncWriting: 5
          ConnsAsyncKeepAlive: 6
          ConnsAsyncClosing: 7
          Scoreboard: __SRWWKDCLGI....
          ProxyBalancer[0]Name: balancer://a
          ProxyBalancer[0]Worker[0]Name: http://b:1
          ProxyBalancer[0]Worker[0]Status: Init Ok
          ProxyBalancer[0]Worker[0]Elected: 5
          ProxyBalancer[0]Worker[0]Busy: 2
          ProxyBalancer[0]Worker[0]Sent: 12K
          ProxyBalancer[0]Worker[0]Rcvd: 34K
          ProxyBalancer[0]Worker[1]Name: http://c:1
          ProxyBalancer[0]Worker[1]Status: Init Dis
      - {path: /old, body: "BusyWorkers: 1\r\nIdleWorkers: 4\r\nScoreboard: _W?.\r\n", record: [Host]}
      - {path: /empty, body: '', record: [Host]}
      - {path: /partial, body: "ServerVersion: Apache/2.4.6\nCPUUser: 1\nConnsTotal: 2\n", record: [Host]}
  - name: invalid-number
    config: |
      prometheus.exporter.apache "invalid" {
        scrape_uri = "http://${SERVER}/invalid?auto"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.apache.invalid.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    serve:
      - {path: /invalid, body: "Total Accesses: 1\nUptime: x\nBusyWorkers: 2"}
differences:
  - summary: If a field of the Apache status page is not a number, only its metric is missing. Alloy counts a failure and omits most other metrics too.
    reason: One invalid field does not cost the valid ones.
    cases: [invalid-number]
