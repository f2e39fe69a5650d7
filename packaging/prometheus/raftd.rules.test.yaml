# Cases for `promtool test rules`. Each has series that must fire an alert, and similar ones that must not. A value lasts a minute.
rule_files: [raftd.rules.yaml]
tests:
  - name: a job with another name is noticed
    interval: 1m
    input_series:
      - { series: 'up{job="nodes", instance="a"}', values: 1x20 }
    promql_expr_test:
      - expr: &firing count by (alertname, job, cluster, instance, peer) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="RaftNotScraped"}', value: 1 }]

  - name: a restart and an election fire nothing
    interval: 1m
    input_series:
      - { series: 'up{job="raftd", instance="a"}', values: 1 0 0 1x5 }
      - { series: 'up{job="raftd", instance="b"}', values: 1x8 }
      - { series: 'raft_writable{job="raftd", instance="b"}', values: 1 1 0 1x5 }
      - { series: 'raft_leader_changes_total{job="raftd", instance="b"}', values: 1 2 3 4x5 }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m, exp_samples: [] }
      - { expr: *firing, eval_time: 8m, exp_samples: [] }

  - name: a leader that cannot be scraped is down, but still leads
    interval: 1m
    input_series:
      - { series: 'up{job="raftd", instance="a"}', values: 0x5 }
      - { series: 'up{job="raftd", instance="b"}', values: 1x5 }
      - { series: 'raft_writable{job="raftd", instance="b"}', values: 1x5 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="RaftNodeDown", job="raftd", instance="a"}', value: 1 }]

  - name: a healthy cluster hides neither one without a leader nor one that is down
    interval: 1m
    input_series:
      - { series: 'raft_writable{job="raftd-healthy", instance="a"}', values: 1x5 }
      - { series: 'raft_writable{job="raftd-healthy", instance="cut-off"}', values: 0x5 }
      - { series: 'up{job="raftd-healthy", instance="a"}', values: 1x5 }
      - { series: 'raft_writable{job="raftd-split", instance="b"}', values: 0x5 }
      - { series: 'up{job="raftd-down", instance="c"}', values: 0x5 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - { labels: '{alertname="RaftNotWritable", job="raftd-split"}', value: 1 }
          - { labels: '{alertname="RaftClusterDown", job="raftd-down"}', value: 1 }
    alert_rule_test:
      - alertname: RaftNotWritable
        eval_time: 1m
        exp_alerts:
          - exp_labels: { job: raftd-split, severity: critical }
            exp_annotations:
              summary: raftd-split accepts no writes
              description: raftctl status says why, and what helps. Delete no data directory.

  - name: a healthy cluster neither hides another one in the same process, nor is compared with it
    interval: 1m
    input_series:
      - { series: 'up{job="raftd", instance="a"}', values: 1x20 }
      - { series: 'raft_writable{job="raftd", instance="a", cluster="healthy"}', values: 1x20 }
      - { series: 'raft_members{job="raftd", instance="a", cluster="healthy", kind="voter"}', values: 3x20 }
      - { series: 'raft_can_lose{job="raftd", instance="a", cluster="healthy"}', values: 1x20 }
      - { series: 'raft_commit_index{job="raftd", instance="a", cluster="healthy"}', values: 900x20 }
      - { series: 'raft_writable{job="raftd", instance="a", cluster="down"}', values: 0x20 }
      - { series: 'raft_writable{job="raftd", instance="a", cluster="reduced"}', values: 1x20 }
      - { series: 'raft_members{job="raftd", instance="a", cluster="reduced", kind="voter"}', values: 3x20 }
      - { series: 'raft_can_lose{job="raftd", instance="a", cluster="reduced"}', values: 0x20 }
      - { series: 'raft_commit_index{job="raftd", instance="a", cluster="reduced"}', values: 7x20 }
      - { series: 'raft_archived_index{job="raftd", instance="a", cluster="reduced"}', values: 7x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="RaftNotWritable", job="raftd", cluster="down"}', value: 1 }
          - { labels: '{alertname="RaftToleranceReduced", job="raftd", cluster="reduced"}', value: 1 }
    alert_rule_test:
      - alertname: RaftNotWritable
        eval_time: 1m
        exp_alerts:
          - exp_labels: { job: raftd, cluster: down, severity: critical }
            exp_annotations:
              summary: raftd (down) accepts no writes
              description: raftctl status says why, and what helps. Delete no data directory.

  - name: a namesake fires once for its cluster, and one that is gone at once does not
    interval: 1m
    input_series:
      - { series: 'up{job="raftd", instance="a"}', values: 1x5 }
      - { series: 'raft_namesakes{job="raftd", instance="a"}', values: 1x5 }
      - { series: 'raft_namesakes{job="raftd", instance="b"}', values: 2x5 }
      - { series: 'raft_namesakes{job="raftd", instance="c"}', values: 0x5 }
      - { series: 'raft_namesakes{job="raftd-other", instance="d"}', values: 0 0 1 0x2 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="RaftSplitBrain", job="raftd"}', value: 1 }]

  - name: the leader changes again and again
    interval: 1m
    input_series:
      - &up { series: 'up{job="raftd", instance="a"}', values: 1x60 }
      - { series: 'raft_leader_changes_total{job="raftd", instance="a"}', values: 0+1x12 }
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="RaftLeaderChanges", job="raftd"}', value: 1 }

  - name: a crash loop fires although every scrape succeeds, but neither two restarts nor another program do
    interval: 1m
    input_series:
      - *up
      - { series: 'process_start_time_seconds{job="raftd", instance="a"}', values: 1x9 600x9 1200x9 1800x9 }
      - { series: 'process_start_time_seconds{job="raftd", instance="b"}', values: 1x9 600x9 1200x19 }
      - { series: 'process_start_time_seconds{job="other", instance="c"}', values: 0+60x39 }
    promql_expr_test:
      - expr: *firing
        eval_time: 35m
        exp_samples: [{ labels: '{alertname="RaftNodeRestarts", job="raftd", instance="a"}', value: 1 }]

  - name: a cluster tolerates fewer failures than its voters should, whatever its learners
    interval: 1m
    input_series:
      - *up
      - { series: 'raft_members{job="raftd-1", instance="a", kind="voter"}', values: 1x20 }
      - { series: 'raft_writable{job="raftd-1", instance="a"}', values: 1x20 }
      - { series: 'raft_can_lose{job="raftd-1", instance="a"}', values: 0x20 }
      - { series: 'raft_members{job="raftd-2", instance="a", kind="voter"}', values: 2x20 }
      - { series: 'raft_writable{job="raftd-2", instance="a"}', values: 1x20 }
      - { series: 'raft_can_lose{job="raftd-2", instance="a"}', values: 0x20 }
      - { series: 'raft_members{job="raftd-4", instance="a", kind="voter"}', values: 4x20 }
      - { series: 'raft_writable{job="raftd-4", instance="a"}', values: 1x20 }
      - { series: 'raft_can_lose{job="raftd-4", instance="a"}', values: 1x20 }
      - { series: 'raft_members{job="raftd-5", instance="a", kind="voter"}', values: 5x20 }
      - { series: 'raft_writable{job="raftd-5", instance="a"}', values: 1x20 }
      - { series: 'raft_can_lose{job="raftd-5", instance="a"}', values: 1x20 }
      - { series: 'raft_members{job="raftd-4", instance="a", kind="learner"}', values: 5x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="RaftToleranceReduced", job="raftd-2"}', value: 1 }
          - { labels: '{alertname="RaftToleranceReduced", job="raftd-5"}', value: 1 }

  - name: node a has every fault of a single node, and the learner b has none
    interval: 1m
    input_series:
      - *up
      - { series: 'raft_serves{job="raftd", instance="a"}', values: 0x20 }
      - { series: 'raft_serves{job="raftd", instance="b"}', values: 1x20 }
      - { series: 'raft_disk_full{job="raftd", instance="a"}', values: 1x20 }
      - { series: 'raft_disk_full{job="raftd", instance="b"}', values: 0x20 }
      - { series: 'raft_storage_commit_seconds_bucket{job="raftd", instance="a", le="0.1"}', values: 0+95x20 }
      - { series: 'raft_storage_commit_seconds_bucket{job="raftd", instance="a", le="1"}', values: 0+100x20 }
      - { series: 'raft_storage_commit_seconds_bucket{job="raftd", instance="a", le="+Inf"}', values: 0+100x20 }
      - { series: 'raft_storage_commit_seconds_bucket{job="raftd", instance="b", le="0.1"}', values: 0+999x20 }
      - { series: 'raft_storage_commit_seconds_bucket{job="raftd", instance="b", le="1"}', values: 0+1000x20 }
      - { series: 'raft_storage_commit_seconds_bucket{job="raftd", instance="b", le="+Inf"}', values: 0+1000x20 }
      - { series: 'raft_snapshots_failed_total{job="raftd", instance="a"}', values: 0+1x20 }
      - { series: 'raft_snapshots_failed_total{job="raftd", instance="b"}', values: 0 1x19 }
      - { series: 'raft_halted_before_index{job="raftd", instance="a"}', values: 57x20 }
      - { series: 'raft_halted_before_index{job="raftd", instance="b"}', values: 0x20 }
      - { series: 'raft_state_diverged{job="raftd", instance="a"}', values: 1x20 }
      - { series: 'raft_state_diverged{job="raftd", instance="b"}', values: 0x20 }
      - { series: 'raft_certificate_expiry_seconds{job="raftd", instance="a"}', values: 1200000x20 }
      - { series: 'raft_certificate_expiry_seconds{job="raftd", instance="b"}', values: 1300000x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RaftNodeNotServing", job="raftd", instance="a"}', value: 1 }
          - { labels: '{alertname="RaftDiskFull", job="raftd", instance="a"}', value: 1 }
          - { labels: '{alertname="RaftDiskSlow", job="raftd", instance="a"}', value: 1 }
          - { labels: '{alertname="RaftSnapshotsFail", job="raftd", instance="a"}', value: 1 }
          - { labels: '{alertname="RaftMachineHalted", job="raftd", instance="a"}', value: 1 }
          - { labels: '{alertname="RaftStateDiverged", job="raftd", instance="a"}', value: 1 }
          - { labels: '{alertname="RaftCertificateExpires", job="raftd", instance="a"}', value: 1 }

  - name: a problem fires once for its cluster, and a notice does not
    interval: 1m
    input_series:
      - *up
      - { series: 'raft_problems{job="raftd", instance="a", source="stateMachine", severity="critical"}', values: 1x12 }
      - { series: 'raft_problems{job="raftd", instance="b", source="stateMachine", severity="critical"}', values: 1x12 }
      - { series: 'raft_problems{job="raftd", instance="a", source="memory", severity="warning"}', values: 1x12 }
      - { series: 'raft_problems{job="raftd", instance="a", source="gateway", severity="warning"}', values: 0x12 }
      - { series: 'raft_problems{job="raftd", instance="a", source="gateway", severity="notice"}', values: 1x12 }
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="RaftCriticalProblem", job="raftd"}', value: 1 }
          - { labels: '{alertname="RaftProblem", job="raftd"}', value: 1 }

  - name: an archive that has ended fires, also after its leader is gone; one that follows a new leader or has all entries does not
    interval: 1m
    input_series:
      - *up
      - { series: 'raft_commit_index{job="raftd-frozen", instance="a"}', values: 0+10x20 }
      - { series: 'raft_archived_index{job="raftd-frozen", instance="a"}', values: 0 10 20x18 }
      - { series: 'raft_commit_index{job="raftd-gone", instance="b"}', values: 0+10x20 }
      - { series: 'raft_archived_index{job="raftd-gone", instance="a"}', values: 0 10 20 stale }
      - { series: 'raft_commit_index{job="raftd-follows", instance="b"}', values: 0+10x20 }
      - { series: 'raft_archived_index{job="raftd-follows", instance="a"}', values: 0 10 20x18 }
      - { series: 'raft_archived_index{job="raftd-follows", instance="b"}', values: _x3 25+10x17 }
      - { series: 'raft_commit_index{job="raftd-quiet", instance="a"}', values: 7x20 }
      - { series: 'raft_archived_index{job="raftd-quiet", instance="a"}', values: 7x20 }
      - { series: 'raft_commit_index{job="raftd-without", instance="a"}', values: 0+10x20 }
      - { series: 'raft_archiver_failing{job="raftd-follows", instance="b"}', values: 0 1 1 0x17 }
      - { series: 'raft_archiver_failing{job="raftd-quiet", instance="a"}', values: 0x9 1x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 7m, exp_samples: [] }
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="RaftArchiveBehind", job="raftd-frozen"}', value: 1 }
          - { labels: '{alertname="RaftArchiveBehind", job="raftd-gone"}', value: 1 }
          - { labels: '{alertname="RaftArchiverFailing", job="raftd-quiet"}', value: 1 }
