# Tests of alerts.yaml: promtool test rules deploy/prometheus/alerts.test.yaml
#
# A series has one value a minute: `0x9` is 0 for minutes 0 to 9, and `_` is a missing sample. Each
# check lists all alerts that fire at its time.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  # Host a restarts at minute 10 and keeps its number. Host b follows at minute 13, and draws a new one.
  - name: a healthy rollout is silent
    interval: 1m
    input_series:
      - series: up{job="gossip",instance="a"}
        values: 1x9 0 1x14
      - series: up{job="gossip",instance="b"}
        values: 1x12 0 1x11
      - series: gossip_datagrams_sent_total{job="gossip",instance="a",node="1"}
        values: 0+60x9 stale 0+60x14
      - series: gossip_gaps_total{job="gossip",instance="a",node="1"}
        values: 0x9 stale 0x14
      - series: gossip_gaps_total{job="gossip",instance="b",node="2"}
        values: 0x12 stale
      - series: gossip_gaps_total{job="gossip",instance="b",node="3"}
        values: _x14 0x11
      - series: gossip_live_members{job="gossip",instance="a",node="1"}
        values: 2x9 stale 1 2 1 2x11
      - series: gossip_failed_members{job="gossip",instance="a",node="1"}
        values: 0x9 stale 0x14
      - series: gossip_is_caught_up{job="gossip",instance="a",node="1"}
        values: 1x9 stale 0x1 1x12
      - series: gossip_consumer_lag_seconds{job="gossip",instance="a",node="1",consumer="billing"}
        values: 1x9 stale _ 8 1x12
      - series: gossip_senders_held{job="gossip",instance="a",node="1"}
        values: 0x9 stale 0x2 1 0x10
      - series: gossip_api_responses_total{job="gossip",instance="a",node="1",method="POST",route="/v1/lines",status="200"}
        values: 0+60x9 stale 0+60x14
      - series: gossip_api_responses_total{job="gossip",instance="a",node="1",method="POST",route="/v1/lines",status="503"}
        values: _x11 1 4x13
      - series: gossip_api_responses_total{job="gossip",instance="a",node="1",method="GET",route="/v1/members",status="401"}
        values: _x11 1x14
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[25m])
        eval_time: 25m
        exp_samples: []

  - name: a loss fires however the counter begins
    interval: 1m
    input_series:
      - series: gossip_gaps_total{job="gossip",instance="grows",node="1"}
        values: 0x9 1x10
      - series: gossip_gaps_total{job="gossip",instance="new-number",node="2"}
        values: 0x8 stale
      - series: gossip_gaps_total{job="gossip",instance="new-number",node="3"}
        values: _x10 1x10
      - series: gossip_gaps_total{job="gossip",instance="restarted",node="4"}
        values: 1x8 stale 1x10
      - series: gossip_datagrams_sent_total{job="gossip",instance="restarted",node="4"}
        values: 0+60x8 stale 0+60x10
      - series: gossip_gaps_total{job="gossip",instance="long-ago",node="5"}
        values: 1x20
      - series: gossip_datagrams_sent_total{job="gossip",instance="long-ago",node="5"}
        values: 0+60x20
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="GossipMessagesLost",instance="grows"}', value: 1 }
          - { labels: '{alertname="GossipMessagesLost",instance="new-number"}', value: 1 }
          - { labels: '{alertname="GossipMessagesLost",instance="restarted"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: a dead host is no split
    interval: 1m
    input_series:
      - series: up{job="gossip",instance="a"}
        values: 1x10
      - series: up{job="gossip",instance="b"}
        values: 1x4 0x5
      - series: gossip_live_members{job="gossip",instance="a",node="1"}
        values: 2x4 1x5
      - series: gossip_failed_members{job="gossip",instance="a",node="1"}
        values: 0x4 1x5
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="GossipHostDown",instance="b"}', value: 1 }

  - name: a dead host that is no longer a target
    interval: 1m
    input_series:
      - series: up{job="gossip",instance="a"}
        values: 1x10
      - series: up{job="gossip",instance="b"}
        values: 1x4 stale
      - series: gossip_failed_members{job="gossip",instance="a",node="1"}
        values: 0x4 1x4 0
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="GossipMemberFailed"}', value: 1 }

  - name: a split outlasts the memory of failed members
    interval: 1m
    input_series:
      - series: up{job="gossip",instance="a"}
        values: 1x15
      - series: up{job="gossip",instance="b"}
        values: 1x15
      - series: gossip_live_members{job="gossip",instance="a",node="1"}
        values: 2x4 1x10
      - series: gossip_live_members{job="gossip",instance="b",node="2"}
        values: 2x4 1x10
      - series: gossip_failed_members{job="gossip",instance="a",node="1"}
        values: 0x4 1x4 0x5
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="GossipClusterSplit",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipClusterSplit",instance="b"}', value: 1 }

  - name: a node without a member table is no split
    interval: 1m
    input_series:
      - series: up{job="gossip",instance="a"}
        values: 1x5
      - series: gossip_live_members{job="gossip",instance="a",node="1"}
        values: 0x5
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: lasting conditions fire
    interval: 1m
    input_series:
      - series: gossip_is_caught_up{job="gossip",instance="a",node="1"}
        values: 1x4 0x10
      - series: gossip_storage_failing{job="gossip",instance="a",node="1"}
        values: 0x4 1x10
      - series: gossip_partition_waits{job="gossip",instance="a",node="1"}
        values: 0x4 2x10
      - series: gossip_key_file_failing{job="gossip",instance="a",node="1"}
        values: 0x4 1x10
      - series: gossip_senders_held{job="gossip",instance="a",node="1"}
        values: 0x4 1 0 1 0 1 0 1
      - series: gossip_senders_held_for_disk{job="gossip",instance="a",node="1"}
        values: 0x4 1 0 1 0 1 0 1
      - series: gossip_unsaved_age_seconds{job="gossip",instance="b",node="2"}
        values: 1x4 9x10
      - series: gossip_commit_interval_seconds{job="gossip",instance="b",node="2"}
        values: 1x15
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="GossipNotCaughtUp",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipDiskFailing",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipPartitionWait",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipKeyFileFailing",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipSendersHeld"}', value: 1 }
          - { labels: '{alertname="GossipDiskLagging",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipDiskLagging",instance="b"}', value: 1 }

  # The followers of a and b are stuck, and the history of b is full. That of c is always a little behind.
  - name: a stuck follower fires while its messages are still there
    interval: 1m
    input_series:
      - series: gossip_follower_lag_seconds{job="gossip",instance="a"}
        values: 0+60x10
      - series: gossip_follower_lag_seconds{job="gossip",instance="b"}
        values: 0+60x10
      - series: gossip_follower_lag_seconds{job="gossip",instance="c"}
        values: 20x10
      - series: gossip_history_age_seconds{job="gossip",instance="b"}
        values: 300x10
      - series: gossip_history_bytes{job="gossip",instance="b"}
        values: 990x10
      - series: gossip_history_limit_bytes{job="gossip",instance="b"}
        values: 1000x10
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="GossipFollowerBehind",instance="b"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="GossipFollowerBehind",instance="a"}', value: 1 }
          - { labels: '{alertname="GossipFollowerBehind",instance="b"}', value: 1 }

  # Node b restarts at minute 4 with a new number, c is cut off from minute 8, and a lacks the waiting
  # messages. The worker of billing returns at minute 10. The other cluster has a healthy consumer of
  # that name, and one that is stuck.
  - name: a consumer that is behind fires once, whichever nodes report it
    interval: 1m
    input_series:
      - series: gossip_consumer_lag_seconds{job="gossip",instance="a",node="1",consumer="billing"}
        values: 0x13
      - series: gossip_consumer_lag_seconds{job="gossip",instance="b",node="2",consumer="billing"}
        values: 0+60x3 stale
      - series: gossip_consumer_lag_seconds{job="gossip",instance="b",node="4",consumer="billing"}
        values: _x5 300+60x4 0x3
      - series: gossip_consumer_lag_seconds{job="gossip",instance="c",node="3",consumer="billing"}
        values: 0+60x7 stale
      - series: gossip_consumer_lag_seconds{job="gossip",instance="a",node="1",consumer="shipping"}
        values: 20x13
      - series: gossip_consumer_lag_seconds{job="gossip-eu",instance="d",node="1",consumer="billing"}
        values: 0x13
      - series: gossip_consumer_lag_seconds{job="gossip-eu",instance="d",node="1",consumer="shipping"}
        values: 0x2 60+60x10
    promql_expr_test:
      - expr: count by (alertname, job, consumer) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname, job, consumer) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="GossipConsumerBehind",job="gossip",consumer="billing"}', value: 1 }
      - expr: count by (alertname, job, consumer) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="GossipConsumerBehind",job="gossip",consumer="billing"}', value: 1 }
          - { labels: '{alertname="GossipConsumerBehind",job="gossip-eu",consumer="shipping"}', value: 1 }
      - expr: count by (alertname, job, consumer) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="GossipConsumerBehind",job="gossip-eu",consumer="shipping"}', value: 1 }

  - name: a consumer that replays a day within a minute is silent
    interval: 1m
    input_series:
      - series: gossip_consumer_lag_seconds{job="gossip",instance="a",node="1",consumer="billing"}
        values: 0x4 86400 0x4
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[10m])
        eval_time: 10m
        exp_samples: []

  - name: a history that its disk limits fires until there is room
    interval: 1m
    input_series:
      - series: gossip_is_history_limited_by_disk{job="gossip",instance="a"}
        values: 1x7 0x5
      - series: gossip_is_history_limited_by_disk{job="gossip",instance="b"}
        values: 0x12
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="GossipHistoryShort",instance="a"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []

  - name: one refused post fires however the counter begins
    interval: 1m
    input_series:
      - series: gossip_api_responses_total{job="gossip",instance="first",node="1",method="POST",route="/v1/lines",status="401"}
        values: _x10 1x10
      - series: gossip_api_responses_total{job="gossip",instance="grows",node="2",method="POST",route="/v1/lines",status="413"}
        values: 1x9 2x10
      - series: gossip_api_responses_total{job="gossip",instance="restarted",node="3",method="POST",route="/v1/messages",status="413"}
        values: 1x8 stale 1x10
      - series: gossip_datagrams_sent_total{job="gossip",instance="restarted",node="3"}
        values: 0+60x8 stale 0+60x10
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="GossipPostsRefused",instance="first"}', value: 1 }
          - { labels: '{alertname="GossipPostsRefused",instance="grows"}', value: 1 }
          - { labels: '{alertname="GossipPostsRefused",instance="restarted"}', value: 1 }
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: posts that keep failing fire
    interval: 1m
    input_series:
      - series: gossip_api_responses_total{job="gossip",instance="a",node="1",method="POST",route="/v1/lines",status="503"}
        values: _x5 1+5x10
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="GossipPostsFailing",instance="a"}', value: 1 }

  - name: one failed scrape repeats no old event
    interval: 1m
    input_series:
      - series: up{job="gossip",instance="a"}
        values: 1x14 0 1x14
      - series: gossip_datagrams_sent_total{job="gossip",instance="a",node="1"}
        values: 0+60x14 stale 960+60x14
      - series: gossip_gaps_total{job="gossip",instance="a",node="1"}
        values: 1x14 stale 1x14
      - series: gossip_api_responses_total{job="gossip",instance="a",node="1",method="POST",route="/v1/lines",status="401"}
        values: 1x14 stale 1x14
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        eval_time: 30m
        exp_samples: []

  - name: posts without a route fire, and other requests do not
    interval: 1m
    input_series:
      - series: gossip_api_responses_total{job="gossip",instance="wrong-path",node="1",method="POST",route="other",status="404"}
        values: _x5 1+5x10
      - series: gossip_api_responses_total{job="gossip",instance="full",node="2",method="POST",route="other",status="503"}
        values: _x5 1+2x10
      - series: gossip_api_responses_total{job="gossip",instance="stray",node="3",method="other",route="other",status="404"}
        values: _x5 1+5x10
      - series: gossip_api_responses_total{job="gossip",instance="stray",node="3",method="other",route="other",status="503"}
        values: _x5 1+5x10
      - series: gossip_api_responses_total{job="gossip",instance="reader",node="4",method="POST",route="/v1/reads",status="422"}
        values: _x5 1+5x10
      - series: gossip_api_responses_total{job="gossip",instance="operator",node="5",method="POST",route="/v1/consumers/reset",status="404"}
        values: _x5 1+5x10
      - series: gossip_api_responses_total{job="gossip",instance="operator",node="5",method="POST",route="/v1/consumers/skip",status="503"}
        values: _x5 1+5x10
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="GossipPostsRefused",instance="wrong-path"}', value: 1 }
          - { labels: '{alertname="GossipPostsFailing",instance="full"}', value: 1 }
