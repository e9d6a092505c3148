cases:
  - name: replica-set
    server: mongodb
    quiet: 12
    files:
      series.alloy: {file: series.alloy}
    config: |
      import.file "series" {
        filename = "${DIR}/series.alloy"
      }

      prometheus.exporter.mongodb "defaults" {
        mongodb_uri = "mongodb://admin:secret@${HOST}:21002"
      }
      series.scrape "defaults" {
        config     = "defaults"
        targets    = prometheus.exporter.mongodb.defaults.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mongodb "role" {
        mongodb_uri     = "mongodb://monitor:p%40ss%C2%A0%C2%BD@${HOST}:21002/?authMechanism=SCRAM-SHA-256"
        collect_all     = false
        compatible_mode = false
        enable_fcv      = true
        enable_db_stats = true
      }
      series.scrape "role" {
        config     = "role"
        targets    = prometheus.exporter.mongodb.role.targets
        keep       = `mongodb_(fcv.*|dbstats_collections)`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mongodb "x509" {
        mongodb_uri     = "mongodb://${HOST}:21002/?authMechanism=MONGODB-X509&tls=true&tlsCAFile=${DIR}/ca.crt&tlsCertificateKeyFile=${DIR}/client.pem"
        collect_all     = false
        compatible_mode = false
        enable_fcv      = true
      }
      series.scrape "x509" {
        config     = "x509"
        targets    = prometheus.exporter.mongodb.x509.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mongodb "secondary" {
        mongodb_uri              = "mongodb://admin:secret@${HOST}:21003/?authMechanism=SCRAM-SHA-1"
        collect_all              = false
        enable_diagnostic_data   = true
        enable_replicaset_status = true
      }
      series.scrape "secondary" {
        config     = "secondary"
        targets    = prometheus.exporter.mongodb.secondary.targets
        keep       = `mongodb_(mongod_replset_.*|members_state|myState|rs_members_state|ss_repl_.*)`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mongodb "wrong_password" {
        mongodb_uri     = "mongodb://admin:wrong@${HOST}:21002"
        collect_all     = false
        compatible_mode = false
        enable_fcv      = true
      }
      series.scrape "wrong_password" {
        config     = "wrong_password"
        targets    = prometheus.exporter.mongodb.wrong_password.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.relabel "stable" {
        forward_to = [prometheus.remote_write.out.receiver]
        // The server creates its internal collections in the background.
        rule {
          action        = "drop"
          source_labels = ["database"]
          regex         = "config"
        }
        rule {
          action        = "drop"
          source_labels = ["__name__", "database"]
          regex         = "mongodb_top_.*;(admin|local)?"
        }
        // Only the values of these metrics are independent of timing and the machine. The prefix exempts them from `ignore`.
        rule {
          source_labels = ["__name__"]
          regex         = string.join([
            "mongodb_(up|fcv_.*|version_info|myState|.*MembersCount|pbm_.*|rs_cfg_(members|settings)_.*|(rs_)?members_(health|id|self|state))",
            "mongodb_(collstats_storageStats_(avgObjSize|capped|count|nindexes|size)|dbstats_views|indexstats_accesses_ops)",
            "mongodb_mongod_(replset_(my_.*|number_of_members)|storage_engine|wiredtiger_cache_max_bytes)",
            "mongodb_ss_(repl_(isWritablePrimary|secondary)|storageEngine_(persistent|readOnly)|wt_cache_maximum_bytes_configured)",
          ], "|")
          target_label = "__name__"
          replacement  = "stable:$0"
        }
      }
    ignore:
      - {field: 'labels\[cl_id\]'}
      - {name: '(mongodb|collector|scrape)_.*', field: value}
      # Series whose presence depends on the machine.
      - {name: 'mongodb_(sys|ss_(tcmalloc|extra_info_pressure|network_(listenerSocketBacklogQueueDepths|tcpFastOpen)))_.*'}
      # Series that appear after their first event.
      - {name: 'mongodb_(ss_locks_.*(WaitCount|Micros|_[RW]).*|mongod_locks_.*|ss_lockContentionMetrics_.*|ss_network_dns.*)'}
      - {name: 'mongodb_(config_.*|connPoolStats_(hosts|pools|replicaSet[sP]).*|(transportLayer|networkInterface)Stats_.*)'}
