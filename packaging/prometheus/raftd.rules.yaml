# Alerts for Prometheus. The name of a job must begin with "raftd". Scrape each cluster in a job of its own, unless its series
# have the label "cluster", as those do that a program publishes through swift-metrics.
# After a change: promtool test rules raftd.rules.test.yaml
groups:
  - name: raftd
    rules:
      - alert: RaftNotScraped
        expr: absent(up{job=~"raftd.*"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus has no job for raftd, so no other alert can fire"
          description: Give the job a name that begins with raftd, and check its targets.

      - alert: RaftClusterDown
        expr: max by (job, cluster) (up{job=~"raftd.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} answers"
          description: Check the hosts, the network, and the certificate of Prometheus.

      - alert: RaftNodeDown
        expr: up{job=~"raftd.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Start it, or read its log. The cluster can lose one voter less.

      # A node that is back before the next scrape never looks down. An upgrade and its rollback are two restarts.
      - alert: RaftNodeRestarts
        expr: changes(process_start_time_seconds{job=~"raftd.*"}[1h]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times within an hour"
          description: Read the end of each run in its log, and look for a lack of memory in the kernel's log.

      # Asks all nodes, so it is silent if only the leader cannot be scraped.
      - alert: RaftNotWritable
        expr: max by (job, cluster) (raft_writable) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} accepts no writes"
          description: raftctl status says why, and what helps. Delete no data directory.

      - alert: RaftSplitBrain
        expr: max by (job, cluster) (raft_namesakes) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Split brain: a node has the cluster name of {{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }}, but another identity"
          description: raftctl status names the node. See the section Split brain of the guide Quorum problems.

      # A restart of three nodes, one after another, changes the leader up to three times.
      - alert: RaftLeaderChanges
        expr: max by (job, cluster) (increase(raft_leader_changes_total[30m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} changes often"
          description: Look for slow disks, hosts or links in the logs, or raise raft.election.

      # Learners and spares do not count. Two voters tolerate no failure, and are usually what is left of three.
      - alert: RaftToleranceReduced
        expr: >-
          max by (job, cluster) (raft_can_lose)
          < clamp_min(floor(((max by (job, cluster) (raft_members{kind="voter"} and ignoring (kind) raft_writable == 1) > 1) - 1) / 2), 1)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} can lose only {{ $value }} members"
          description: Restart no further node. raftctl status names the voter or the link that does not work.

      - alert: RaftNodeNotServing
        expr: raft_serves == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} does not serve"
          description: raftctl status says why.

      - alert: RaftDiskFull
        expr: raft_disk_full == 1 or raft_disk_low == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} is full, or low on space"
          description: Free some space, or enlarge the disk. Delete nothing in the data directory.

      - alert: RaftDiskSlow
        expr: histogram_quantile(0.99, rate(raft_storage_commit_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Writes to the disk of {{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} take more than 100 ms"
          description: Check the disk, and what else uses it.

      - alert: RaftSnapshotsFail
        expr: increase(raft_snapshots_failed_total[1h]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} cannot take or receive snapshots"
          description: Its log says why. Check the space on its disk.

      - alert: RaftMachineHalted
        expr: raft_halted_before_index > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The state machine of {{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} has halted"
          description: raftctl status has the reason. See the guide Troubleshooting.

      - alert: RaftStateDiverged
        expr: raft_state_diverged == 1
        labels: { severity: critical }
        annotations:
          summary: "The state of {{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} has diverged from that of other members"
          description: Run raftctl verify, and see the section Diverged states of the guide Data problems.

      # Only a node that the archiver has reported to has the metric, until it restarts. Then its last value counts for a week.
      - alert: RaftArchiveBehind
        expr: >-
          (max by (job, cluster) (raft_archived_index) or max by (job, cluster) (max_over_time(raft_archived_index[1w])))
          < max by (job, cluster) (raft_commit_index offset 5m)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The archive of {{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} lacks writes that are five minutes old"
          description: Check that raftctl archive runs, what it reports, and the free space on its disk.

      - alert: RaftArchiverFailing
        expr: max by (job, cluster) (raft_archiver_failing) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The archiver of {{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} cannot take full backups, or keeps stopping"
          description: raftctl status has the reason.

      - alert: RaftCertificateExpires
        expr: raft_certificate_expiry_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }}{{ with $labels.cluster }} ({{ . }}){{ end }} expires within 14 days"
          description: Renew it. The node loads the new file by itself.

      # Without the label instance, because all members report a problem of their state, such as a full store.
      - alert: RaftCriticalProblem
        expr: max by (job, cluster, source) (raft_problems{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Calls to {{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} fail because of a problem ({{ $labels.source }})"
          description: The store may be full. raftctl status names the problem, and what helps.

      - alert: RaftProblem
        expr: max by (job, cluster, source) (raft_problems{severity="warning"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }}{{ with $labels.cluster }} ({{ . }}){{ end }} reports a problem ({{ $labels.source }})"
          description: The store, a gateway or the memory may be near its limit. raftctl status names the problem, and what helps.
