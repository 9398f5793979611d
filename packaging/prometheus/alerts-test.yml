# promtool test rules packaging/prometheus/alerts-test.yml
#
# Each test lists all alerts that fire at a time.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  # A failed member is one alert. The view of a single agent that is cut off is none.
  - interval: 1m
    input_series:
      - &target { series: 'up{job="serf", instance="z"}', values: 1x400 }
      - { series: 'serf_member_up{job="serf", instance="a", member="db"}', values: 0x9 }
      - { series: 'serf_member_up{job="serf", instance="b", member="db"}', values: 0x9 }
      - { series: 'serf_member_up{job="serf", instance="c", member="db"}', values: 0x9 }
      - { series: 'serf_member_up{job="serf", instance="a", member="web"}', values: 0x9 }
      - { series: 'serf_member_up{job="serf", instance="b", member="web"}', values: 1x9 }
      - { series: 'serf_member_up{job="serf", instance="c", member="web"}', values: 1x9 }
      - { series: 'serf_member_flapping{job="serf", instance="a", member="x"}', values: _x5 1x4 }
    promql_expr_test:
      - expr: &firing count by (alertname, member, service, reason, warning, script) (ALERTS{alertstate="firing"})
        eval_time: 1m
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="SerfMemberFailed", member="db"}', value: 1 }
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="SerfMemberFailed", member="db"}', value: 1 }
          - { labels: '{alertname="SerfMemberFlapping", member="x"}', value: 1 }

  # A service without a usable instance is an outage, unless all of its members have left.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_service_instances{job="serf", instance="a", service="db"}', values: 2x9 }
      - { series: 'serf_service_instances_up{job="serf", instance="a", service="db"}', values: 2 0x8 }
      - { series: 'serf_service_instances{job="serf", instance="a", service="batch"}', values: 0x9 }
      - { series: 'serf_service_instances_up{job="serf", instance="a", service="batch"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="SerfServiceDown", service="db"}', value: 1 }

  # One restart is no alert, and other jobs are ignored.
  - interval: 1m
    input_series:
      - *target
      - { series: 'up{job="serf", instance="a"}', values: 1 0 1 1 0x5 }
      - { series: 'up{job="web", instance="x"}', values: 0x9 }
      - { series: 'serf_start_time_seconds{job="serf", instance="b"}', values: 1 1 2 2 2 3 4x3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="SerfAgentDown"}', value: 1 }
          - { labels: '{alertname="SerfAgentRestarting"}', value: 1 }

  # Conditions of health must last. Each has exactly one alert, and a leave has none.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_ready{job="serf", instance="a"}', values: 0x9 }
      - { series: 'serf_health_reason{job="serf", instance="a", reason="alone"}', values: 1x9 }
      - { series: 'serf_health_reason{job="serf", instance="a", reason="slow"}', values: 1x9 }
      - { series: 'serf_health_reason{job="serf", instance="b", reason="leaving"}', values: 1x9 }
      - { series: 'serf_ready{job="serf", instance="b"}', values: 0x9 }
      - { series: 'serf_health_warning{job="serf", instance="a", warning="store"}', values: 1x9 }
      - { series: 'serf_health_warning{job="serf", instance="a", warning="template"}', values: 1x9 }
      - { series: 'serf_template_failing{job="serf", instance="a", destination="/etc/hosts"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="SerfAgentNotReady"}', value: 1 }
          - { labels: '{alertname="SerfAgentCutOff", reason="alone"}', value: 1 }
          - { labels: '{alertname="SerfAgentDegraded", reason="slow"}', value: 1 }
          - { labels: '{alertname="SerfAgentNeedsAttention", warning="store"}', value: 1 }
          - { labels: '{alertname="SerfTemplateFailing"}', value: 1 }

  # A failed run is seen even if the next one succeeds before a scrape, and stays visible while none does.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_handler_failing{job="serf", instance="a", script="flaky"}', values: 0x30 }
      - { series: 'serf_handler_failures_total{job="serf", instance="a", script="flaky"}', values: 0 0 1x28 }
      - { series: 'serf_handler_failing{job="serf", instance="a", script="deploy"}', values: 0 0 1x28 }
      - { series: 'serf_handler_failures_total{job="serf", instance="a", script="deploy"}', values: 0 0 1x28 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="SerfHandlerFailed", script="flaky"}', value: 1 }
          - { labels: '{alertname="SerfHandlerFailed", script="deploy"}', value: 1 }
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SerfHandlerFailed", script="deploy"}', value: 1 }

  # Limits are reported before they are reached.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_key_used_ratio{job="serf", instance="a"}', values: 0.7x4 0.9x20 }
      - { series: 'serf_state_bytes{job="serf", instance="a", scope="local"}', values: 70x4 90x20 }
      - { series: 'serf_state_limit_bytes{job="serf", instance="a", scope="local"}', values: 100x25 }
      - { series: 'serf_state_bytes{job="serf", instance="a", scope="cluster"}', values: 70x4 90x20 }
      - { series: 'serf_state_limit_bytes{job="serf", instance="a", scope="cluster"}', values: 100x25 }
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="SerfKeyOld"}', value: 1 }
          - { labels: '{alertname="SerfLocalStateNearLimit"}', value: 1 }
          - { labels: '{alertname="SerfClusterStateNearLimit"}', value: 1 }

  # SERVFAIL during a start, and a quick check, are no alerts.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_dns_queries_total{job="serf", instance="a", code="SERVFAIL"}', values: 0 9x30 }
      - { series: 'serf_dns_queries_total{job="serf", instance="b", code="SERVFAIL"}', values: 0+9x30 }
      - { series: 'serf_service_check_seconds_sum{job="serf", instance="a", id="web"}', values: 0+1x30 }
      - { series: 'serf_service_check_seconds_count{job="serf", instance="a", id="web"}', values: 0+12x30 }
      - { series: 'serf_service_check_seconds_sum{job="serf", instance="a", id="db"}', values: 0+18x30 }
      - { series: 'serf_service_check_seconds_count{job="serf", instance="a", id="db"}', values: 0+12x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="SerfDnsFailing"}', value: 1 }
          - { labels: '{alertname="SerfCheckSlow"}', value: 1 }

  # An upgrade may take a day.
  - interval: 4m
    input_series:
      - *target
      - { series: 'serf_members_by_version{job="serf", instance="a", version="0.1.3"}', values: 1x400 }
      - { series: 'serf_members_by_version{job="serf", instance="a", version="0.1.4"}', values: 9x400 }
    promql_expr_test:
      - expr: *firing
        eval_time: 23h
      - expr: *firing
        eval_time: 25h
        exp_samples:
          - { labels: '{alertname="SerfMixedVersions"}', value: 1 }

  # An even split is an alert for as long as it lasts, also if no member is listed as failed.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_members_alive{job="serf", instance="a"}', values: 4 2x59 4x5 }
      - { series: 'serf_members_alive{job="serf", instance="b"}', values: 4 2x59 4x5 }
      - { series: 'serf_members_alive{job="serf", instance="c"}', values: 4 2x59 4x5 }
      - { series: 'serf_members_alive{job="serf", instance="d"}', values: 4 2x59 4x5 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="SerfClusterSplit"}', value: 1 }
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="SerfClusterSplit"}', value: 1 }
      - expr: *firing
        eval_time: 61m

  # One side is enough to report it.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_health_warning{job="serf", instance="a", warning="even-split"}', values: 1x9 }
      - { series: 'serf_health_reason{job="serf", instance="b", reason="minority"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - { labels: '{alertname="SerfMajorityLost"}', value: 1 }

  # An orderly scale-down is no alert.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_members_alive{job="serf", instance="a"}', values: 4 3 2x7 }
      - { series: 'serf_members_alive{job="serf", instance="b"}', values: 4 3 2x7 }
      - { series: 'serf_members_alive{job="serf", instance="c"}', values: 4 3 3 stale }
      - { series: 'serf_members_alive{job="serf", instance="d"}', values: 4 4 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 9m

  # One agent is no majority, even if no other has a series for the member.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_member_up{job="serf", instance="a", member="z"}', values: 0x9 }
      - { series: 'serf_member_up{job="serf", instance="b", member="a"}', values: 1x9 }
      - { series: 'serf_member_up{job="serf", instance="c", member="a"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m

  # A target's label `service` does not merge the services.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_service_instances{job="serf", instance="a", service="serf", exported_service="db"}', values: 2x9 }
      - { series: 'serf_service_instances_up{job="serf", instance="a", service="serf", exported_service="db"}', values: 0x9 }
      - { series: 'serf_service_instances{job="serf", instance="a", service="serf", exported_service="web"}', values: 2x9 }
      - { series: 'serf_service_instances_up{job="serf", instance="a", service="serf", exported_service="web"}', values: 2x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="SerfServiceDown", service="db"}', value: 1 }

  # The lack of targets is an alert.
  - interval: 1m
    input_series:
      - { series: 'up{job="web"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="SerfNoAgents"}', value: 1 }

  # A partition that relays cover is one alert, whichever agents notice it.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_health_warning{job="serf", instance="a", warning="partial-partition"}', values: 1x4 0x4 }
      - { series: 'serf_health_warning{job="serf", instance="b", warning="partial-partition"}', values: 0x4 1x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="SerfPartialPartition"}', value: 1 }

  # A firewall that drops only TCP and a member that loses packets are one alert each, despite short gaps.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_health_warning{job="serf", instance="a", warning="no-tcp"}', values: 1x9 }
      - { series: 'serf_health_warning{job="serf", instance="a", warning="unstable-members"}', values: 1x9 }
      - { series: 'serf_member_lossy{job="serf", instance="a", member="db"}', values: 1x3 stale 1x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="SerfPartialPartition"}', value: 1 }
          - { labels: '{alertname="SerfMemberLossy", member="db"}', value: 1 }

  # A congested link is an alert without gaps, although no member is lossy. It ends with the congestion.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_probes_total{job="serf", instance="a"}', values: 0+100x30 }
      - { series: 'serf_failed_probes_total{job="serf", instance="a"}', values: 0+5x20 100x9 }
      - { series: 'serf_probes_saved_by_helpers_total{job="serf", instance="a"}', values: 0+14x20 280x9 }
      - { series: 'serf_probes_saved_by_stream_total{job="serf", instance="a"}', values: 0+1x20 20x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
      - expr: &minutes sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SerfNetworkLossy"}', value: 17 }
      - expr: *firing
        eval_time: 22m

  # A little loss is no alert, nor are the probes that fail after a crash.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_probes_total{job="serf", instance="a"}', values: 0+100x15 }
      - { series: 'serf_failed_probes_total{job="serf", instance="a"}', values: 0x5 30x9 }
      - { series: 'serf_probes_saved_by_helpers_total{job="serf", instance="a"}', values: 0+2x15 }
      - { series: 'serf_probes_saved_by_stream_total{job="serf", instance="a"}', values: 0x15 }
    promql_expr_test:
      - expr: *minutes
        eval_time: 15m

  # An agent that has left is not down while Prometheus keeps its last failed scrapes.
  - interval: 1m
    input_series:
      - *target
      - { series: 'up{job="serf", instance="a"}', values: 1 1 0 _ _ stale }
      - { series: 'up{job="serf", instance="b"}', values: 1 1 0 0 _ _ stale }
    promql_expr_test:
      - expr: *minutes
        eval_time: 9m

  # One that stays a target is down after two minutes and from then on, also if it has never answered.
  - interval: 1m
    input_series:
      - *target
      - { series: 'up{job="serf", instance="a"}', values: 1 1 0x30 }
      - { series: 'up{job="serf", instance="b"}', values: _ _ 0x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
      - expr: *minutes
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="SerfAgentDown"}', value: 54 }

  # A gradual scale-down is no split while Prometheus keeps the samples of those that have left.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_members_alive{job="serf", instance="a"}', values: 4 4 3 2 1x5 }
      - { series: 'serf_member_left_total{job="serf", instance="a"}', values: _ _ 1 2 3x5 }
      - { series: 'serf_members_alive{job="serf", instance="b"}', values: 4 4 _ _ stale }
      - { series: 'serf_members_alive{job="serf", instance="c"}', values: 4 4 3 _ _ stale }
      - { series: 'serf_member_left_total{job="serf", instance="c"}', values: _ _ 1 _ _ stale }
      - { series: 'serf_members_alive{job="serf", instance="d"}', values: 4 4 3 2 _ _ stale }
      - { series: 'serf_member_left_total{job="serf", instance="d"}', values: _ _ 1 2 _ _ stale }
    promql_expr_test:
      - expr: *minutes
        eval_time: 9m

  # Earlier leaves do not hide a split.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_members_alive{job="serf", instance="a"}', values: 2x4 1x5 }
      - { series: 'serf_member_left_total{job="serf", instance="a"}', values: 9x10 }
      - { series: 'serf_members_alive{job="serf", instance="b"}', values: 2x4 1x5 }
      - { series: 'serf_member_left_total{job="serf", instance="b"}', values: 9x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - { labels: '{alertname="SerfClusterSplit"}', value: 1 }

  # A split between two scrapes is reported afterwards. The later returns of two restarted agents are not.
  - interval: 1m
    input_series:
      - *target
      - { series: 'serf_flaps_total{job="serf", instance="a"}', values: 0 2x18 4x20 }
      - { series: 'serf_start_time_seconds{job="serf", instance="b"}', values: 1x20 2x19 }
      - { series: 'serf_start_time_seconds{job="serf", instance="c"}', values: 1x20 2x19 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="SerfBriefSplit"}', value: 1 }
      - expr: count_over_time(ALERTS{alertstate="firing"}[28m])
        eval_time: 40m
