# Prometheus alerts for gossip clusters. List this file under `rule_files`.
# Setting up: docs/operate/deployment.md#turn-on-the-alerts
# Runbook:    docs/operate/troubleshooting.md#alerts
#
# Scrape the --metrics port of every node, at least every 30 s, with one job per cluster. The name of
# each job must begin with `gossip`.
groups:
  - name: gossip
    rules:
      # A host that was away counts its gap within seconds of its start, before the first scrape, so
      # `increase` alone misses it. The second line is for a counter that is new, and the third for
      # one that has the same value as before a restart. A plain `offset` would take every counter for
      # new five minutes after one failed scrape, which marks the series as stale.
      - alert: GossipMessagesLost
        expr: |
          increase(gossip_gaps_total[5m]) > 0
            or (gossip_gaps_total > 0 unless last_over_time(gossip_gaps_total[5m] offset 5m))
            or (gossip_gaps_total > 0 and resets(gossip_datagrams_sent_total[5m]) > 0)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} or one of its followers has lost messages"

      - alert: GossipHostDown
        expr: up{job=~"gossip.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      # Service discovery may remove a dead host, which then has no `up`. The other members list it
      # as failed for five minutes.
      - alert: GossipMemberFailed
        expr: max by (job) (gossip_failed_members) > 0 unless on (job) up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "A member of {{ $labels.job }} has crashed or is unreachable"

      # The gauge is 0 on a node without a member table.
      - alert: GossipClusterSplit
        expr: (gossip_live_members > 0) < on (job) group_left count by (job) (up == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees fewer members than are running"

      - alert: GossipNotCaughtUp
        expr: gossip_is_caught_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is cut off, or still fetching messages"

      - alert: GossipDiskFailing
        expr: gossip_storage_failing > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory, and refuses messages"

      # A node holds its senders and releases them in turn, so this takes a fraction of the time.
      - alert: GossipDiskLagging
        expr: |
          avg_over_time(gossip_senders_held_for_disk[2m]) >= 0.25
            or gossip_unsaved_age_seconds - gossip_commit_interval_seconds > 5
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slower than the stream"

      - alert: GossipHistoryShort
        expr: gossip_is_history_limited_by_disk == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} keeps its history below --history-bytes-max"

      # The second line is for a history that is full after a few minutes.
      - alert: GossipFollowerBehind
        expr: |
          gossip_follower_lag_seconds > 300
            or (gossip_follower_lag_seconds > gossip_history_age_seconds / 2
              and gossip_history_bytes > gossip_history_limit_bytes * 0.9)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A follower of {{ $labels.instance }} is stuck or too slow"

      # Every node reports every consumer, with or without workers, unless the node is cut off. This
      # takes the highest lag, because a node that lacks the waiting messages reports too little.
      - alert: GossipConsumerBehind
        expr: max by (job, consumer) (gossip_consumer_lag_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The consumer {{ $labels.consumer }} of {{ $labels.job }} has no worker, or one that is stuck or too slow"

      - alert: GossipPartitionWait
        expr: gossip_partition_waits > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds back messages while it waits for absent members"

      - alert: GossipSendersHeld
        expr: max by (job) (avg_over_time(gossip_senders_held[2m])) >= 0.25
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The senders of {{ $labels.job }} wait for a slow node"

      # Most log shippers drop a batch after one 4xx. A series begins with its first response, so the
      # three lines are those of GossipMessagesLost. A post to a wrong path has the route `other`.
      # Reads and changes to consumers send no message, so their refusal loses none.
      - alert: GossipPostsRefused
        expr: |
          increase(gossip_api_responses_total{method="POST", route!~"/v1/(reads|consumers.*)", status=~"4.."}[5m]) > 0
            or (gossip_api_responses_total{method="POST", route!~"/v1/(reads|consumers.*)", status=~"4.."}
              unless last_over_time(gossip_api_responses_total[5m] offset 5m))
            or (gossip_api_responses_total{method="POST", route!~"/v1/(reads|consumers.*)", status=~"4.."}
              and ignoring (method, route, status) resets(gossip_datagrams_sent_total[5m]) > 0)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} answered a post with {{ $labels.status }} (route: {{ $labels.route }})"

      # Clients repeat a post after a 5xx, and a stopping node gives a few.
      - alert: GossipPostsFailing
        expr: |
          sum without (method, route, status) (
            increase(gossip_api_responses_total{method="POST", route!~"/v1/(reads|consumers.*)", status=~"5.."}[2m])
          ) > 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps failing to send what is posted"

      - alert: GossipKeyFileFailing
        expr: gossip_key_file_failing > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reload its key file, and would not start again"
