# Prometheus alert rules about the events of your cluster. Copy and adapt them. They need these counters:
#
#     tidings counter add failed-allocations --namespace '*' --topic Allocation --severity error --once-per key
#     tidings counter add backups --topic Backup --filter 'Type == "Done"'
#
# Prometheus's token must be allowed to read these events; see docs/guides/counters.md.
# Every server counts all events, so the rules take the maximum of the servers, not their sum.
# event-alerts.test.yml tests the rules: promtool test rules event-alerts.test.yml

groups:
  - name: tidings-events
    rules:
      # increase() extrapolates, so it would make 5.1 of exactly 5. This difference never exceeds the real number.
      - alert: AllocationsFailing
        expr: >-
          max by (job) (
            tidings_counter_events_total{counter="failed-allocations"}
            - min_over_time(tidings_counter_events_total{counter="failed-allocations"}[10m])
          ) > 5
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} allocations failed in 10 minutes. `tidings history Allocation --namespace '*' --severity error --since 10m` shows why."

      # The time is 0 if there never was a backup, so the alert fires then too.
      - alert: BackupMissing
        expr: time() - max by (job) (tidings_counter_last_event_timestamp_seconds{counter="backups"}) > 25 * 3600
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No backup has finished for 25 hours. `tidings history Backup --limit 5` shows the last events."

      # Without their counters, the rules above stay silent.
      - alert: CounterMissing
        expr: >-
          absent(tidings_counter_events_total{counter="failed-allocations"})
          or absent(tidings_counter_events_total{counter="backups"})
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "No server exports the counter {{ $labels.counter }}. Check `tidings counter list`, and that Prometheus's token may read the counter's events."
