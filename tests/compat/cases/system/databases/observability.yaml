# The log lines and metrics of `database_observability.*`. Values that differ between runs are removed.
defaults:
  quiet: 12
  config: |
    ${COMPONENTS}

    loki.process "stable" {
      forward_to = [loki.write.out.receiver]

      stage.label_drop {
        values = ["server_id"]
      }
      stage.drop {
        expression = "AlloyVersion"
      }
      stage.replace {
        expression = ` (?:pid|client|queryid|thread_id|event_id|end_event_id|\w+_time|\w+_time_ms|max_\w+)="([^"]+)"`
        replace    = "N"
      }
      stage.match {
        selector = `{op="explain_plan_output"}`

        stage.regex {
          expression = `explain_plan_output="(?P<plan>[^"]+)"`
        }
        stage.template {
          source   = "plan"
          template = "{{ b64dec .Value }}"
        }
        stage.output {
          source = "plan"
        }
        stage.replace {
          expression = `"(?:generatedAt|queryIdentifier)":"([^"]+)"`
          replace    = "N"
        }
      }
    }

    prometheus.scrape "metrics" {
      targets         = ${TARGETS}
      scrape_interval = "2s"
      scrape_timeout  = "2s"
      forward_to      = [prometheus.relabel.stable.receiver]
    }

    prometheus.relabel "stable" {
      forward_to = [prometheus.remote_write.out.receiver]

      rule {
        action        = "keep"
        source_labels = ["__name__"]
        regex         = "database_observability_.*|pg_up|mysql_up"
      }
      rule {
        source_labels = ["server_id"]
        regex         = "[0-9a-f]{64}"
        target_label  = "server_id"
        replacement   = "hash"
      }
    }
cases:
  - name: mysql
    server: mysql workload
    with:
      TARGETS: database_observability.mysql.details.targets
      COMPONENTS: |
        database_observability.mysql "details" {
          data_source_name   = "admin:secret@tcp(${HOST}:21002)/"
          forward_to         = [loki.process.stable.receiver]
          exclude_schemas    = ["reports"]
          disable_collectors = ["explain_plans", "schema_details"]
          enable_collectors  = ["locks"]

          query_samples {
            collect_interval = "4s"
          }
          cloud_provider {
            aws {
              arn = "arn:aws:rds:eu-west-1:123456789012:db:shop"
            }
          }
        }

        // Its EXPLAIN statements run in a schema that the first component excludes.
        database_observability.mysql "plans" {
          data_source_name   = "admin:secret@tcp(${HOST}:21002)/"
          forward_to         = [loki.process.stable.receiver]
          exclude_schemas    = ["shop"]
          disable_collectors = ["query_details", "query_samples"]
        }

  - name: postgres
    server: postgres workload
    with:
      TARGETS: database_observability.postgres.all.targets
      COMPONENTS: |
        database_observability.postgres "all" {
          data_source_name   = "postgresql://admin:secret@${HOST}:21002/shop?sslmode=disable"
          forward_to         = [loki.process.stable.receiver]
          exclude_users      = ["postgres"]
          exclude_databases  = ["billing"]
          disable_collectors = ["query_details"]
        }

        // Alloy validates table names only if `schema_details` happens to finish first, so it is off here.
        database_observability.postgres "details" {
          data_source_name   = "postgresql://admin:secret@${HOST}:21002/shop?sslmode=disable"
          forward_to         = [loki.process.stable.receiver]
          exclude_users      = ["postgres"]
          exclude_databases  = ["billing"]
          disable_collectors = ["explain_plans", "query_samples", "schema_details"]
        }
