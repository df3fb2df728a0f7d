# Tests of event-alerts.yml: promtool test rules event-alerts.test.yml

rule_files: [event-alerts.yml]
evaluation_interval: 1m

tests:
  - name: Six failures in ten minutes cause one alert with their number, until they are ten minutes old.
    interval: 1m
    input_series:
      - { series: 'tidings_counter_events_total{job="tidings", instance="s1", counter="failed-allocations"}', values: "0x20 2 4 6x20" }
      - { series: 'tidings_counter_events_total{job="tidings", instance="s2", counter="failed-allocations"}', values: "70x20 72 74 76x20" }
      # This server restarts in between.
      - { series: 'tidings_counter_events_total{job="tidings", instance="s3", counter="failed-allocations"}', values: "9x20 11 stale 1x20" }
    alert_rule_test:
      - { alertname: AllocationsFailing, eval_time: 22m, exp_alerts: [] }
      - alertname: AllocationsFailing
        eval_time: 24m
        exp_alerts:
          - exp_labels: { job: tidings, severity: critical }
            exp_annotations:
              summary: "6 allocations failed in 10 minutes. `tidings history Allocation --namespace '*' --severity error --since 10m` shows why."
      - { alertname: AllocationsFailing, eval_time: 32m, exp_alerts: [] }

  - name: Five failures on three servers, slow failures, a restart and a server that returns cause no alert.
    interval: 1m
    input_series:
      - { series: 'tidings_counter_events_total{job="five", instance="s1", counter="failed-allocations"}', values: "10x20 15x40" }
      - { series: 'tidings_counter_events_total{job="five", instance="s2", counter="failed-allocations"}', values: "10x20 15x40" }
      - { series: 'tidings_counter_events_total{job="five", instance="s3", counter="failed-allocations"}', values: "10x20 15x40" }
      - { series: 'tidings_counter_events_total{job="slow", instance="s1", counter="failed-allocations"}', values: "0x10 4x11 8x11 12x11 16x13" }
      - { series: 'tidings_counter_events_total{job="restart", instance="s1", counter="failed-allocations"}', values: "900x20 stale 0x38" }
      # A server leaves its counts out while it is cut off.
      - { series: 'tidings_counter_events_total{job="cut-off", instance="s1", counter="failed-allocations"}', values: "3x10 stale _x30 14x18" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertname="AllocationsFailing"}[1h])', eval_time: 60m, exp_samples: [] }

  - name: A backup that is 25 hours old causes one alert, until the next backup.
    interval: 5m
    input_series:
      - { series: 'tidings_counter_last_event_timestamp_seconds{job="tidings", instance="s1", counter="backups"}', values: "3600x330 99000x10" }
      # This server is cut off, and has not seen the last backup.
      - { series: 'tidings_counter_last_event_timestamp_seconds{job="tidings", instance="s2", counter="backups"}', values: "60x340" }
    alert_rule_test:
      - { alertname: BackupMissing, eval_time: 26h, exp_alerts: [] }
      - alertname: BackupMissing
        eval_time: 26h5m
        exp_alerts: &backup_missing
          - exp_labels: { job: tidings, severity: critical }
            exp_annotations:
              summary: "No backup has finished for 25 hours. `tidings history Backup --limit 5` shows the last events."
      - { alertname: BackupMissing, eval_time: 28h, exp_alerts: [] }

  # The clock of these tests starts in 1970, so the series begins after 25 hours.
  - name: A backup that never happened causes the alert as soon as the counter exists.
    interval: 5m
    input_series:
      - { series: 'tidings_counter_last_event_timestamp_seconds{job="tidings", instance="s1", counter="backups"}', values: "_x312 0x5" }
    alert_rule_test:
      - { alertname: BackupMissing, eval_time: 26h3m, exp_alerts: *backup_missing }

  - name: A counter that no server exports causes an alert.
    interval: 1m
    input_series:
      - { series: 'tidings_counter_events_total{job="tidings", instance="s1", counter="failed-allocations"}', values: "0x20" }
    alert_rule_test:
      - alertname: CounterMissing
        eval_time: 15m
        exp_alerts:
          - exp_labels: { counter: backups, severity: warning }
            exp_annotations:
              summary: "No server exports the counter backups. Check `tidings counter list`, and that Prometheus's token may read the counter's events."
