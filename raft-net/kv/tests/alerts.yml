# `promtool test rules` runs this. Each series has one sample a minute. An entry without `exp_alerts` expects no alert.
rule_files: [../deploy/alerts.yml]
tests:
  - name: an election is no outage, but two minutes without a leader are
    interval: 1m
    input_series:
      - {series: 'raft_has_leader{node="1"}', values: 1 0 1 0 0 0 1}
    alert_rule_test:
      - {alertname: RaftKvNoLeader, eval_time: 1m}
      - {alertname: RaftKvNoLeader, eval_time: 2m}
      - {alertname: RaftKvNoLeader, eval_time: 6m}
      - alertname: RaftKvNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: "critical", node: "1"}
            exp_annotations:
              summary: Node 1 knows no leader, so it serves no writes.
              runbook: docs/how-to/runbook.md#there-is-no-leader

  - name: a restart is no outage, and other jobs do not count
    interval: 1m
    input_series:
      - {series: 'up{job="raft-kv", instance="a"}', values: 1 0 1 0 0 0 1}
      - {series: 'up{job="other", instance="b"}', values: 0x6}
    alert_rule_test:
      - {alertname: RaftKvNodeDown, eval_time: 1m}
      - {alertname: RaftKvNodeDown, eval_time: 6m}
      - alertname: RaftKvNodeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: "warning", job: "raft-kv", instance: "a"}
            exp_annotations:
              summary: The node at a serves no metrics.
              runbook: docs/how-to/runbook.md#a-member-is-down

  - name: a lost member alerts through a change of the leader, and its removal ends that
    interval: 1m
    input_series:
      - {series: 'raft_is_leader{node="1"}', values: 1 1 0 0 0}
      - {series: 'raft_is_leader{node="2"}', values: 0 0 1 1 1}
      - {series: 'raft_link_up{node="1", peer="2"}', values: 1 1 0 0 0}
      - {series: 'raft_member{node="1", peer="2"}', values: 1x4}
      - {series: 'raft_link_up{node="1", peer="3"}', values: 1 0 0 0 0}
      - {series: 'raft_member{node="1", peer="3"}', values: 1 1 1 1 0}
      - {series: 'raft_link_up{node="2", peer="3"}', values: 1 1 0 0 0}
      - {series: 'raft_member{node="2", peer="3"}', values: 1 1 1 1 0}
    alert_rule_test:
      - {alertname: RaftKvMemberLost, eval_time: 1m}
      - {alertname: RaftKvMemberLost, eval_time: 4m}
      - alertname: RaftKvMemberLost
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: "warning", peer: "3"}
            exp_annotations:
              summary: The leader does not reach member 3.
              runbook: docs/how-to/runbook.md#a-member-is-down

  - name: five elections are a rolling restart, and ten are trouble
    interval: 1m
    input_series:
      - {series: 'raft_elections_total{node="1"}', values: 1x20 2+1x4 6x20 7+1x9 16x20}
    alert_rule_test:
      - {alertname: RaftKvFrequentElections, eval_time: 26m}
      - {alertname: RaftKvFrequentElections, eval_time: 75m}
      - alertname: RaftKvFrequentElections
        eval_time: 56m
        exp_alerts:
          - exp_labels: {severity: "warning"}
            exp_annotations:
              summary: The leader has changed more than six times in 15 minutes.
              runbook: docs/how-to/runbook.md#the-leader-changes-often

  - name: syncs of 100 ms alert, and an idle disk does not
    interval: 1m
    input_series:
      - {series: 'raft_disk_sync_seconds_count{node="1"}', values: 0+100x30 3000x10}
      - {series: 'raft_disk_sync_seconds_sum{node="1"}', values: 0+0.1x10 11+10x19 201x10}
    alert_rule_test:
      - {alertname: RaftKvSlowDisk, eval_time: 10m}
      - {alertname: RaftKvSlowDisk, eval_time: 40m}
      - alertname: RaftKvSlowDisk
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: "warning", node: "1"}
            exp_annotations:
              summary: A sync takes more than 50 ms on average at node 1.
              runbook: docs/how-to/runbook.md#a-disk-is-slow

  - name: a full disk alerts until it has space
    interval: 1m
    input_series:
      - {series: 'raft_disk_low{node="1"}', values: 0 1 1 1 0}
    alert_rule_test:
      - {alertname: RaftKvDiskFull, eval_time: 0m}
      - {alertname: RaftKvDiskFull, eval_time: 4m}
      - alertname: RaftKvDiskFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: "critical", node: "1"}
            exp_annotations:
              summary: The disk of node 1 is below its reserve, so the node refuses writes.
              runbook: docs/how-to/runbook.md#a-disk-is-full

  - name: damage that was repaired between two scrapes alerts for an hour
    interval: 1m
    input_series:
      - {series: 'raft_disk_damaged_files_total{node="1"}', values: 0x5 1x80}
      - {series: 'raft_abstaining{node="1"}', values: 0x86}
    alert_rule_test:
      - {alertname: RaftKvDamage, eval_time: 5m}
      - {alertname: RaftKvDamage, eval_time: 70m}
      - alertname: RaftKvDamage
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: "critical", node: "1"}
            exp_annotations:
              summary: Node 1 has found damaged data on its disk.
              runbook: docs/how-to/runbook.md#a-disk-is-damaged

  - name: a node that is not repaired alerts for longer
    interval: 1m
    input_series:
      - {series: 'raft_disk_damaged_files_total{node="1"}', values: 1x90}
      - {series: 'raft_abstaining{node="1"}', values: 1x80 0x9}
    alert_rule_test:
      - {alertname: RaftKvDamage, eval_time: 85m}
      - alertname: RaftKvDamage
        eval_time: 80m
        exp_alerts:
          - exp_labels: {severity: "critical", node: "1"}
            exp_annotations:
              summary: Node 1 has found damaged data on its disk.
              runbook: docs/how-to/runbook.md#a-disk-is-damaged

  - name: damage at a start alerts although the previous process had the same count
    interval: 1m
    input_series:
      - {series: 'raft_disk_damaged_files_total{node="1"}', values: 1x200}
      - {series: 'raft_kv_start_time_seconds{node="1"}', values: 0x99 6000x100}
    alert_rule_test:
      - {alertname: RaftKvDamage, eval_time: 95m}
      - {alertname: RaftKvDamage, eval_time: 165m}
      - alertname: RaftKvDamage
        eval_time: 105m
        exp_alerts:
          - exp_labels: {severity: "critical", node: "1"}
            exp_annotations:
              summary: Node 1 has found damaged data on its disk.
              runbook: docs/how-to/runbook.md#a-disk-is-damaged

  - name: a store alerts before it is full
    interval: 1m
    input_series:
      - {series: 'raft_kv_quota_used_bytes{node="1"}', values: 80x4 81x4}
      - {series: 'raft_kv_quota_bytes{node="1"}', values: 100x9}
    alert_rule_test:
      - {alertname: RaftKvStoreFull, eval_time: 4m}
      - alertname: RaftKvStoreFull
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: "warning", node: "1"}
            exp_annotations:
              summary: The store of node 1 has used more than 80 % of its quota.
              runbook: docs/how-to/runbook.md#the-store-is-full

  - name: broken safety alerts at once
    interval: 1m
    input_series:
      - {series: 'raft_safety_broken{node="1"}', values: 0 1 0}
    alert_rule_test:
      - {alertname: RaftKvSafetyBroken, eval_time: 0m}
      - {alertname: RaftKvSafetyBroken, eval_time: 2m}
      - alertname: RaftKvSafetyBroken
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: "critical", node: "1"}
            exp_annotations:
              summary: Node 1 has proof that a data directory was copied or rolled back, or that the nodes' states differ.
              runbook: docs/how-to/runbook.md#safety-is-broken
