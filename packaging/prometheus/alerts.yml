# Alerts for Serf agents. Add this file to `rule_files`, and scrape /metrics of every agent as the job `serf`.
#
# What all agents see, such as a failed member, is aggregated by job and fires once. So give each cluster a job
# of its own, with a name that begins with `serf`.
groups:
  - name: serf-cluster
    rules:
      - alert: SerfNoAgents
        # Without targets, every other alert resolves. With several clusters, repeat this rule for each job.
        expr: absent(up{job=~"serf.*"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus knows no Serf agent
          description: No other alert can fire. Check the job's name and the agents in http_sd_configs.
      - alert: SerfClusterSplit
        # Prometheus reaches more agents than one of them lists as alive. That stays true after the sides have
        # forgotten each other. Agents that are starting or stopping do not count.
        # Prometheus keeps the samples of one that has left for two more scrapes, so recent leaves are added.
        expr: >-
          min by (job) (serf_members_alive unless serf_ready == 0)
          and min by (job) (
            (
              serf_members_alive + (serf_member_left_total - serf_member_left_total offset 3m >= 0 or serf_member_left_total)
              or serf_members_alive
            ) unless serf_ready == 0
          )
          < count by (job) (count by (job, instance) (serf_members_alive and serf_members_alive offset 1m unless serf_ready == 0))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The cluster is split, and its smallest part has {{ $value }} members
          description: Run `serf reachability -explain` to find the sides. Check the network, seeds and keys between them.
      - alert: SerfMajorityLost
        # This needs the metrics of only one side.
        expr: count by (job) (serf_health_reason{reason="minority"} == 1 or serf_health_warning{warning="even-split"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} agents have lost half of their cluster or more"
          description: They are cut off, or the others have failed. Run `serf reachability -explain` on one of them.
      - alert: SerfBriefSplit
        # A split of seconds can fall between two scrapes, but the returns are counted. Each restart explains one.
        expr: >-
          max by (job) (serf_flaps_total - min_over_time(serf_flaps_total[10m]))
          - sum by (job) (changes(serf_start_time_seconds[15m])) >= 2
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Running members were marked as failed {{ $value }} times in 10 minutes, and have returned
          description: Run `serf why` for the members and the times. Check the network between them.
      - alert: SerfPartialPartition
        # An agent knows only the paths that it has used lately, so the window bridges gaps.
        expr: >-
          count by (job) (count by (job, instance) (
            max_over_time(serf_health_warning{warning=~"no-tcp|partial-partition"}[1m]) == 1
          ))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents cannot reach some live members directly"
          description: Serf keeps working, but other traffic between these hosts may not. Run `serf reachability -explain`.
      - alert: SerfNetworkLossy
        # A bad link between groups spreads its losses over many members, so none of them stays lossy.
        # The share of probes does not depend on the cluster's size. `for` outlasts the window, so a crash is no alert.
        expr: >-
          sum by (job) (
            rate(serf_failed_probes_total[2m])
            + rate(serf_probes_saved_by_helpers_total[2m])
            + rate(serf_probes_saved_by_stream_total[2m])
          ) / sum by (job) (rate(serf_probes_total[2m])) > 0.03
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of all probes get no direct answer in time"
          description: Run `serf reachability -explain`. If no path is broken, check the links between zones for loss and delay.
      - alert: SerfMemberLossy
        expr: count by (job, member) (max_over_time(serf_member_lossy[1m]) or max_over_time(serf_member_slow[1m]))
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} keeps missing probes
          description: It loses packets or stalls. Check its link and its load.
      - alert: SerfMemberFailed
        # A majority must agree, because an agent that is cut off sees all others fail.
        # It is a majority of all agents: above 1,024 members, not every live one has a series.
        expr: >-
          count by (job, member) (serf_member_up == 0)
          > on (job) group_left () count by (job) (count without (member) (serf_member_up)) / 2
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} has failed
          description: Run `serf why {{ $labels.member }}`. If it is gone for good, run `serf force-leave`.
      - alert: SerfMemberFlapping
        expr: max by (job, member) (serf_member_flapping) == 1
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} keeps failing and returning
          description: Discovery excludes it until it is stable. Check its load and its network.
      - alert: SerfServiceDown
        # A service whose members have all left has no instances, and is no outage.
        # If the target has a label `service`, as with a ServiceMonitor, Prometheus renames ours.
        expr: >-
          quantile by (job, service) (0.5, label_replace(
            serf_service_instances_up and serf_service_instances > 0, "service", "$1", "exported_service", "(.+)"
          )) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Service {{ $labels.service }} has no usable instance
          description: Run `serf service -detailed` for the reasons.
      - alert: SerfKeyOld
        expr: max by (job) (serf_key_used_ratio) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The gossip key is near the end of its safe lifetime
          description: Run `serf keys -rotate`, and enable serf-rotate-key.timer on one host.
      - alert: SerfClusterStateNearLimit
        expr: max by (job, scope) (serf_state_bytes{scope!="local"} / serf_state_limit_bytes) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The key-value state ({{ $labels.scope }}) is above 80 % of its limit
          description: Writes will be refused or dropped. Delete keys with `serf state -delete`.
      - alert: SerfMixedVersions
        expr: count by (job) (count by (job, version) (serf_members_by_version{version!="unknown"})) > 1
        for: 1d
        labels: { severity: info }
        annotations:
          summary: The members have run different versions for a day
          description: Run `serf members -versions` to find those that the upgrade has missed.

  - name: serf-agent
    rules:
      - alert: SerfAgentDown
        # An agent that has left can miss two scrapes of one minute until discovery drops it, and Prometheus keeps
        # that result for two more. `for` would take this for an outage, so three scrapes must have failed.
        expr: >-
          up{job=~"serf.*"} == 0 and up offset 2m == 0
          and count_over_time(up{job=~"serf.*"}[15m]) - sum_over_time(up{job=~"serf.*"}[15m]) >= 3
          unless max_over_time(up{job=~"serf.*"}[2m]) == 1
        labels: { severity: critical }
        annotations:
          summary: Agent {{ $labels.instance }} does not answer
          description: Its host runs no handlers and gets no updates. Check the service and its log.
      - alert: SerfAgentRestarting
        expr: changes(serf_start_time_seconds[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: Agent {{ $labels.instance }} has restarted three times or more in 15 minutes
          description: Its log has the cause.
      - alert: SerfAgentNotReady
        expr: serf_ready == 0 unless ignoring (reason) serf_health_reason{reason="leaving"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Agent {{ $labels.instance }} is not ready
          description: /readyz has the reason. Usually no seed is reachable.
      - alert: SerfAgentCutOff
        expr: serf_health_reason{reason=~"alone|cannot-decrypt|cut-off"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Agent {{ $labels.instance }} is cut off from its cluster ({{ $labels.reason }})
          description: Check its seeds, its firewall and its gossip key.
      - alert: SerfAgentDegraded
        expr: serf_health_reason{reason!~"alone|cannot-decrypt|cut-off|leaving|minority"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Agent {{ $labels.instance }} is degraded ({{ $labels.reason }})
          description: /healthz has the details.
      - alert: SerfAgentNeedsAttention
        # The omitted warnings have alerts of their own.
        expr: serf_health_warning{warning!~"even-split|handler-failed|lossy-members|lossy-network|no-tcp|old-key|partial-partition|slow-members|template|unstable-members"} == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Agent {{ $labels.instance }} needs attention ({{ $labels.warning }})
          description: /healthz has the details.
      - alert: SerfHandlerFailed
        # The gauge lasts until a run succeeds. The counter shows a failure between two scrapes.
        expr: serf_handler_failing == 1 or increase(serf_handler_failures_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Handler {{ $labels.script }} has failed on {{ $labels.instance }}
          description: The agent's log has its output.
      - alert: SerfTemplateFailing
        expr: serf_template_failing == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.destination }} on {{ $labels.instance }} is out of date"
          description: Its template cannot be rendered, validated or applied. The agent's log has the cause.
      - alert: SerfLocalStateNearLimit
        expr: serf_state_bytes{scope="local"} / serf_state_limit_bytes > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The key-value state of {{ $labels.instance }} is above 80 % of its limit
          description: Delete keys, or raise state_size_limit on all members.
      - alert: SerfDnsFailing
        expr: rate(serf_dns_queries_total{code="SERVFAIL"}[5m]) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: Agent {{ $labels.instance }} answers DNS queries with SERVFAIL
          description: It has not caught up with its cluster.
      - alert: SerfCheckSlow
        expr: rate(serf_service_check_seconds_sum[5m]) / rate(serf_service_check_seconds_count[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The checks of {{ $labels.id }} on {{ $labels.instance }} take over a second
          description: The default timeout is two seconds, so the instance may soon be marked as down.
