# HTTPS_PROXY is a closed port, so that no request can reach AWS. Request counters depend on the number of scrapes.
# The labels of the build_info series describe the build and the machine.
defaults:
  server: aws
  env: {AWS_ENDPOINT_URL: 'http://${IN}', AWS_ACCESS_KEY_ID: tests, AWS_SECRET_ACCESS_KEY: sesame, AWS_EC2_METADATA_DISABLED: 'true', HTTPS_PROXY: 'http://${HOST}:21009'}
  quiet: 4
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
    - {name: yace_.*, field: value}
cases:
  - name: discovery
    config: |
      prometheus.exporter.cloudwatch "e" {
        sts_region = "eu-west-1"
        fips_disabled = true
        discovery_exported_tags = {"AWS/SQS" = ["cost-center", "Missing"]}
        discovery {
          regions = ["eu-west-1"]
          type = "AWS/SQS"
          search_tags = {Stage = "^li"}
          custom_tags = {TeamName = "tea"}
          metric {
            name = "NumberOfMessagesSent"
            statistics = ["Sum", "p99.9"]
            period = "1m"
            length = "1h"
          }
          metric {
            name = "SentMessageSize"
            statistics = ["Average"]
            period = "1m"
            nil_to_zero = false
            length = "5m"
          }
        }
        discovery {
          regions = ["eu-west-1"]
          type = "AWS/EC2"
          role {
            role_arn = "arn:aws:iam::444455556666:role/r"
          }
          metric {
            name = "CPUUtilization"
            statistics = ["Maximum"]
            period = "1m"
            length = "5m"
          }
        }
        discovery {
          regions = ["eu-west-1"]
          type = "AWS/ApplicationELB"
          metric {
            name = "HTTPCode_ELB_5XX_Count"
            statistics = ["Sum"]
            period = "1m"
            length = "5m"
          }
        }
        discovery {
          regions = ["eu-west-1"]
          type = "AWS/Lambda"
          metric {
            name = "Errors"
            statistics = ["Sum"]
            period = "1m"
            length = "5m"
          }
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.cloudwatch.e.targets
        scrape_interval = "3s"
        scrape_timeout  = "3s"
        forward_to      = [prometheus.relabel.r.receiver]
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        // The case instance-label covers this label.
        rule {
          regex  = "instance"
          action = "labeldrop"
        }
      }
  - name: instance-label
    config: |
      prometheus.exporter.cloudwatch "e" {
        sts_region = "eu-west-1"
        fips_disabled = true
        custom_namespace "cups" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          metric {
            name = "Brewed"
            statistics = ["Sum"]
            period = "1m"
            length = "10m"
          }
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.cloudwatch.e.targets
        scrape_interval = "3s"
        scrape_timeout  = "3s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: default-length
    config: |
      prometheus.exporter.cloudwatch "e" {
        sts_region = "eu-west-1"
        fips_disabled = true
        custom_namespace "cups" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          metric {
            name = "Brewed"
            statistics = ["Sum"]
            period = "1m"
          }
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.cloudwatch.e.targets
        scrape_interval = "3s"
        scrape_timeout  = "3s"
        forward_to      = [prometheus.relabel.r.receiver]
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        // The case instance-label covers this label.
        rule {
          regex  = "instance"
          action = "labeldrop"
        }
      }
  - name: static-requests
    config: |
      prometheus.exporter.cloudwatch "e" {
        sts_region = "eu-west-1"
        fips_disabled = true
        static "black" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          dimensions = {TeaKind = "black"}
          metric {
            name = "Poured"
            statistics = ["Sum"]
            period = "1m"
            length = "5m"
          }
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.cloudwatch.e.targets
        scrape_interval = "3s"
        scrape_timeout  = "3s"
        forward_to      = [prometheus.relabel.r.receiver]
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        // The case instance-label covers this label.
        rule {
          regex  = "instance"
          action = "labeldrop"
        }
      }
  - name: static-and-custom
    config: |
      prometheus.exporter.cloudwatch "e" {
        sts_region = "eu-west-1"
        fips_disabled = true
        static "green" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          dimensions = {TeaKind = "green", Branch = "east"}
          custom_tags = {team = "tea"}
          metric {
            name = "CupsSold.Total"
            statistics = ["Maximum", "SampleCount", "Average", "Sum"]
            period = "1m"
            length = "10m"
          }
          metric {
            name = "Latency 95%"
            statistics = ["p95", "Minimum"]
            period = "1m"
            length = "5m"
          }
        }
        static "idle" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          dimensions = {TeaKind = "idle"}
          metric {
            name = "Spilled"
            statistics = ["Sum"]
            period = "1m"
            length = "5m"
          }
          metric {
            name = "Lost"
            statistics = ["Sum"]
            period = "1m"
            nil_to_zero = false
            length = "5m"
          }
        }
        custom_namespace "cups" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          length = "20m"
          metric {
            name = "Brewed"
            statistics = ["Sum", "Minimum"]
            period = "1m"
          }
        }
        custom_namespace "active" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          recently_active_only = true
          dimension_name_requirements = ["TeaKind"]
          metric {
            name = "Poured"
            statistics = ["Sum"]
            period = "1m"
            length = "5m"
          }
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.cloudwatch.e.targets
        scrape_interval = "3s"
        scrape_timeout  = "3s"
        forward_to      = [prometheus.relabel.r.receiver]
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        // The case instance-label covers this label.
        rule {
          regex  = "instance"
          action = "labeldrop"
        }
        // The case static-requests covers these series.
        rule {
          source_labels = ["__name__"]
          regex         = "yace_cloudwatch_requests_total|scrape_samples_.*"
          action        = "drop"
        }
      }
  - name: decoupled-snake-case
    config: |
      prometheus.exporter.cloudwatch "e" {
        sts_region = "eu-west-1"
        fips_disabled = true
        labels_snake_case = true
        decoupled_scraping {
          enabled = true
          scrape_interval = "1h"
        }
        discovery_exported_tags = {"AWS/SQS" = ["cost-center", "Missing"]}
        discovery {
          regions = ["eu-west-1"]
          type = "AWS/SQS"
          search_tags = {Stage = "^li"}
          custom_tags = {TeamName = "tea"}
          metric {
            name = "NumberOfMessagesSent"
            statistics = ["Sum", "p99.9"]
            period = "1m"
            length = "1h"
          }
          metric {
            name = "SentMessageSize"
            statistics = ["Average"]
            period = "1m"
            nil_to_zero = false
            length = "5m"
          }
        }
        static "green" {
          regions = ["eu-west-1"]
          namespace = "Shop/Tea-Room"
          dimensions = {TeaKind = "green", Branch = "east"}
          custom_tags = {team = "tea"}
          metric {
            name = "CupsSold.Total"
            statistics = ["Maximum", "SampleCount", "Average", "Sum"]
            period = "1m"
            length = "10m"
          }
          metric {
            name = "Latency 95%"
            statistics = ["p95", "Minimum"]
            period = "1m"
            length = "5m"
          }
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.cloudwatch.e.targets
        scrape_interval = "3s"
        scrape_timeout  = "3s"
        forward_to      = [prometheus.relabel.r.receiver]
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        // The case instance-label covers this label.
        rule {
          regex  = "instance"
          action = "labeldrop"
        }
        // The case static-requests covers these series.
        rule {
          source_labels = ["__name__"]
          regex         = "yace_cloudwatch_requests_total|scrape_samples_.*"
          action        = "drop"
        }
      }
differences:
  - summary: The `instance` label of the CloudWatch exporter is a different hash of the arguments than in Alloy.
    reason: Changing the hash would rename the series of existing installations. Relabel `instance` to keep Alloy's value.
    cases: [instance-label]
  - summary: The `length` of a CloudWatch metric defaults to at least 5 minutes. In Alloy it defaults to `period`.
    reason: CloudWatch publishes most values several minutes late, so a shorter window is often empty and is exported as 0.
    cases: [default-length]
  - summary: Static CloudWatch jobs call `GetMetricData`, which `yace_cloudwatch_requests_total` shows. Alloy calls `GetMetricStatistics`.
    reason: One request covers up to 500 series instead of one metric, and all jobs need the same permission.
    cases: [static-requests]
