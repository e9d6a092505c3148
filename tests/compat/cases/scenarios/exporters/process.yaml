# The labels of the build_info series describe the build and the machine.
defaults:
  files:
    proc/stat: "btime 1600000000\n"
    proc/10/stat: "10 (web (main)) S 1 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 2 0 510 40960 10 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/10/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t10 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/10/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/10/wchan: do_wait
    proc/10/cmdline: {base64: L3Vzci9iaW4vd2ViAC0tc2l0ZT1zaG9wAA==}
    proc/10/cgroup: "0::/system.slice/10.service\n"
    proc/10/limits: "Limit                     Soft Limit           Hard Limit           Units\nMax open files            1024                 4096                 files"
    proc/10/smaps_rollup: |-
      00400000-7fff0000 ---p 00000000 00:00 0 [rollup]
      Pss: 10 kB
      SwapPss: 3 kB
    proc/10/fd/0: ''
    proc/10/fd/1: ''
    proc/10/task/10/stat: "10 (web (main)) S 1 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 2 0 510 40960 10 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/10/task/10/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t10 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/10/task/10/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/10/task/10/wchan: do_wait
    proc/10/task/10/cmdline: ''
    proc/10/task/11/stat: "11 (worker) R 1 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 2 0 510 40960 10 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/10/task/11/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t10 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/10/task/11/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/10/task/11/wchan: '0'
    proc/10/task/11/cmdline: ''
    proc/20/stat: "20 (helper) D 10 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 1 0 520 81920 20 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/20/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t20 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/20/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/20/wchan: '0'
    proc/20/cmdline: {base64: aGVscGVyAA==}
    proc/20/cgroup: "0::/system.slice/20.service\n"
    proc/20/limits: "Limit                     Soft Limit           Hard Limit           Units\nMax open files            1024                 4096                 files"
    proc/20/smaps_rollup: |-
      00400000-7fff0000 ---p 00000000 00:00 0 [rollup]
      Pss: 20 kB
      SwapPss: 3 kB
    proc/20/fd/0: ''
    proc/20/fd/1: ''
    proc/20/task/20/stat: "20 (helper) D 10 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 1 0 520 81920 20 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/20/task/20/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t20 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/20/task/20/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/20/task/20/wchan: '0'
    proc/20/task/20/cmdline: ''
    proc/30/stat: "30 (db) Z 1 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 1 0 530 122880 30 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/30/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t30 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/30/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/30/wchan: '0'
    proc/30/cmdline: {base64: L29wdC9kYgAtcAA1AA==}
    proc/30/cgroup: "0::/system.slice/30.service\n"
    proc/30/limits: "Limit                     Soft Limit           Hard Limit           Units\nMax open files            1024                 4096                 files"
    proc/30/smaps_rollup: |-
      00400000-7fff0000 ---p 00000000 00:00 0 [rollup]
      Pss: 30 kB
      SwapPss: 3 kB
    proc/30/fd/0: ''
    proc/30/fd/1: ''
    proc/30/task/30/stat: "30 (db) Z 1 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 1 0 530 122880 30 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/30/task/30/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t30 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/30/task/30/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/30/task/30/wchan: '0'
    proc/30/task/30/cmdline: ''
    proc/40/stat: "40 (kthread) I 0 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 1 0 540 163840 40 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/40/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t40 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/40/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/40/wchan: '0'
    proc/40/cmdline: {base64: ''}
    proc/40/cgroup: "0::/system.slice/40.service\n"
    proc/40/limits: "Limit                     Soft Limit           Hard Limit           Units\nMax open files            1024                 4096                 files"
    proc/40/smaps_rollup: |-
      00400000-7fff0000 ---p 00000000 00:00 0 [rollup]
      Pss: 40 kB
      SwapPss: 3 kB
    proc/40/fd/0: ''
    proc/40/fd/1: ''
    proc/40/task/40/stat: "40 (kthread) I 0 1 1 0 -1 4194560 11 12 13 14 150 250 17 18 20 0 1 0 540 163840 40 18446744073709551615 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
    proc/40/task/40/status: "Uid:\t0\t0\t0\t0\nVmSwap:\t40 kB\nvoluntary_ctxt_switches:\t5\nnonvoluntary_ctxt_switches:\t6"
    proc/40/task/40/io: |
      rchar: 1
      wchar: 2
      syscr: 3
      syscw: 4
      read_bytes: 5
      write_bytes: 6
      cancelled_write_bytes: 7
    proc/40/task/40/wchan: '0'
    proc/40/task/40/cmdline: ''
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
cases:
  - name: groups
    config: |
      prometheus.exporter.process "templates" {
        procfs_path = "${DIR}/proc"
        matcher {
          name = "{{.Comm}}:{{.Matches.site}}:{{.ExeFull}}:{{.Username}}:{{.PID}}:{{.Cgroups}}"
          cmdline = ["--site=(?P<site>\\w+)"]
        }
        matcher {
          exe = ["/usr/db"]
          name = "wrong-path"
        }
        matcher {
          exe = ["db"]
        }
        matcher {
          comm = ["kthread"]
          name = "{{.ExeBase}} {{.StartTime}}"
        }
      }
      prometheus.exporter.process "untracked" {
        procfs_path = "${DIR}/proc"
        track_children = false
        track_threads = false
        gather_smaps = false
        recheck_on_scrape = true
        matcher {
          comm = ["web (main)", "db"]
          exe = ["/usr/bin/web"]
        }
      }
      discovery.relabel "templates" {
        targets = prometheus.exporter.process.templates.targets
        rule {
          target_label = "job"
          replacement  = "templates"
        }
      }
      discovery.relabel "untracked" {
        targets = prometheus.exporter.process.untracked.targets
        rule {
          target_label = "job"
          replacement  = "untracked"
        }
      }
      prometheus.scrape "s" {
        targets         = array.concat(discovery.relabel.templates.output, discovery.relabel.untracked.output)
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
