# Prometheus alert rules for raft-kv. Each alert names its section of docs/how-to/runbook.md.
#
# Scrape every node in a job named raft-kv, and load this file:
#
#     rule_files: [alerts.yml]
#     scrape_configs:
#       - job_name: raft-kv
#         authorization: {credentials_file: /etc/prometheus/raft-kv-token}
#         static_configs:
#           - targets: [10.0.0.1:8001, 10.0.0.2:8001, 10.0.0.3:8001]
#
# With several clusters, give the targets of each one a label of their own, such as `cluster`.
groups:
  - name: raft-kv
    rules:
      - alert: RaftKvNoLeader
        expr: raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} knows no leader, so it serves no writes.
          runbook: docs/how-to/runbook.md#there-is-no-leader

      # A node that has lost its data directory serves no metrics, so it is down too.
      - alert: RaftKvNodeDown
        expr: up{job="raft-kv"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The node at {{ $labels.instance }} serves no metrics.
          runbook: docs/how-to/runbook.md#a-member-is-down

      # Only the leader talks to every member. Links need feature level 3, so raise the level after an upgrade from 0.1.1.
      - alert: RaftKvMemberLost
        expr: count without (instance, node) (raft_link_up == 0 and raft_member == 1 and ignoring (peer) raft_is_leader == 1)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The leader does not reach member {{ $labels.peer }}.
          runbook: docs/how-to/runbook.md#a-member-is-down

      # A rolling restart of five nodes stays below this limit.
      - alert: RaftKvFrequentElections
        expr: max without (instance, node) (increase(raft_elections_total[15m])) > 6
        labels: {severity: warning}
        annotations:
          summary: The leader has changed more than six times in 15 minutes.
          runbook: docs/how-to/runbook.md#the-leader-changes-often

      # The default election timeout fits syncs of up to 70 ms.
      - alert: RaftKvSlowDisk
        expr: rate(raft_disk_sync_seconds_sum[5m]) / rate(raft_disk_sync_seconds_count[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A sync takes more than 50 ms on average at node {{ $labels.node }}.
          runbook: docs/how-to/runbook.md#a-disk-is-slow

      - alert: RaftKvDiskFull
        expr: raft_disk_low == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of node {{ $labels.node }} is below its reserve, so the node refuses writes.
          runbook: docs/how-to/runbook.md#a-disk-is-full

      - alert: RaftKvStoreFull
        expr: raft_kv_quota_used_bytes / raft_kv_quota_bytes > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The store of node {{ $labels.node }} has used more than 80 % of its quota.
          runbook: docs/how-to/runbook.md#the-store-is-full

      # The peers may repair the damage within a second, so the counter keeps this alert up for an hour.
      # Damage that is found at startup is counted before the first scrape, so it may not show as an increase.
      - alert: RaftKvDamage
        expr: >
          increase(raft_disk_damaged_files_total[1h]) > 0
          or (raft_disk_damaged_files_total > 0 and time() - raft_kv_start_time_seconds < 3600)
          or raft_abstaining == 1
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has found damaged data on its disk.
          runbook: docs/how-to/runbook.md#a-disk-is-damaged

      - alert: RaftKvSafetyBroken
        expr: raft_safety_broken == 1
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has proof that a data directory was copied or rolled back, or that the nodes' states differ.
          runbook: docs/how-to/runbook.md#safety-is-broken
