# Tests of alerts.yml: promtool test rules alerts.test.yml

rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: A healthy cluster causes no alert.
    interval: 1m
    input_series:
      - { series: 'up{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_ready{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_leader{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_leader_known{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_server_last_contact_seconds{job="tidings", instance="s1", server="s2"}', values: "0.1x60" }
      - { series: 'tidings_server_lag_entries{job="tidings", instance="s1", server="s2"}', values: "3x60" }
      - { series: 'tidings_server_clock_skew_seconds{job="tidings", instance="s1", server="s2"}', values: "0.01x60" }
      - { series: 'tidings_disk_free_bytes{job="tidings", instance="s1"}', values: "50000000000x60" }
      - { series: 'tidings_state_bytes{job="tidings", instance="s1"}', values: "10x60" }
      - { series: 'tidings_state_bytes_max{job="tidings", instance="s1"}', values: "100x60" }
      - { series: 'tidings_joins_failing{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_publish_seconds_bucket{job="tidings", instance="s1", le="0.1"}', values: "0+100x60" }
      - { series: 'tidings_publish_seconds_bucket{job="tidings", instance="s1", le="1"}', values: "0+100x60" }
      - { series: 'tidings_publish_seconds_bucket{job="tidings", instance="s1", le="+Inf"}', values: "0+100x60" }
      - { series: 'tidings_certificate_expiry_seconds{job="tidings", instance="s1", certificate="http"}', values: "20000000x60" }
      - { series: 'tidings_relay_reached{job="tidings", instance="r1"}', values: "1x60" }
      - { series: 'tidings_spool_transactions{job="tidings", instance="r1"}', values: "2x60" }
      - { series: 'tidings_spool_forwarded_total{job="tidings", instance="r1"}', values: "0+100x60" }
      - { series: 'tidings_spool_bytes{job="tidings", instance="r1"}', values: "10x60" }
      - { series: 'tidings_spool_bytes_max{job="tidings", instance="r1"}', values: "100x60" }
      - { series: 'tidings_webhook_lag_seconds{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_webhook_lag_frames{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_webhook_paused{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_publish_overloaded_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_stream_damaged_total{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_history_index_failing{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_peer_connections_refused_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_peer_messages_refused_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_recorder_dropped_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_gluster_dropped_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_kubernetes_problem{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_kubernetes_gaps_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_kubernetes_refused_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_stream_gaps_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_connections_stalled_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_connections_refused_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_address_connections_refused_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_client_streams_refused_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_requests_limited_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_tls_failures_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_requests_denied_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_http_wrong_tokens_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_audit_dropped_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_spool_refused_total{job="tidings", instance="r1"}', values: "0x60" }
      - { series: 'tidings_spool_in_doubt_total{job="tidings", instance="r1"}', values: "0x60" }
      - { series: 'tidings_relay_catch_ups_total{job="tidings", instance="r1"}', values: "7x60" }
      - { series: 'tidings_webhook_given_up_total{job="tidings", instance="s1", webhook="ops"}', values: "7x60" }
      - { series: 'tidings_webhook_frames_missed_total{job="tidings", instance="s1", webhook="ops"}', values: "7x60" }
      - { series: 'tidings_counter_overflow_events_total{job="tidings", instance="s1", counter="backups"}', values: "7x60" }
      - { series: 'tidings_counter_paused{job="tidings", instance="s1", counter="backups"}', values: "0x60" }
      - { series: 'tidings_events_overflow_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_events_lag_frames{job="tidings", instance="s1"}', values: "40x60" }
      - { series: 'tidings_events_frames_missed_total{job="tidings", instance="s1"}', values: "7x60" }
      - { series: 'tidings_webhook_failing{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_webhook_disabled{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_webhook_owner_lacks_access{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_webhook_breaker_open{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_webhook_dead_events{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 40m, exp_samples: [] }

  - name: Each fault causes its alert.
    interval: 1m
    input_series:
      - { series: 'up{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_ready{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_leader{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_leader_known{job="tidings", instance="s1"}', values: "0x60" }
      - { series: 'tidings_server_last_contact_seconds{job="tidings", instance="s1", server="s2"}', values: "0+60x60" }
      - { series: 'tidings_server_lag_entries{job="tidings", instance="s1", server="s2"}', values: "200+50x60" }
      - { series: 'tidings_server_clock_skew_seconds{job="tidings", instance="s1", server="s2"}', values: "40x60" }
      - { series: 'tidings_disk_free_bytes{job="tidings", instance="s1"}', values: "100000000x60" }
      - { series: 'tidings_state_bytes{job="tidings", instance="s1"}', values: "95x60" }
      - { series: 'tidings_state_bytes_max{job="tidings", instance="s1"}', values: "100x60" }
      - { series: 'tidings_joins_failing{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_publish_seconds_bucket{job="tidings", instance="s1", le="0.1"}', values: "0+90x60" }
      - { series: 'tidings_publish_seconds_bucket{job="tidings", instance="s1", le="1"}', values: "0+100x60" }
      - { series: 'tidings_publish_seconds_bucket{job="tidings", instance="s1", le="+Inf"}', values: "0+100x60" }
      - { series: 'tidings_certificate_expiry_seconds{job="tidings", instance="s1", certificate="http"}', values: "86400x60" }
      - { series: 'tidings_relay_reached{job="tidings", instance="r1"}', values: "0x60" }
      - { series: 'tidings_spool_transactions{job="tidings", instance="r1"}', values: "2x60" }
      - { series: 'tidings_spool_forwarded_total{job="tidings", instance="r1"}', values: "7x60" }
      - { series: 'tidings_spool_bytes{job="tidings", instance="r1"}', values: "90x60" }
      - { series: 'tidings_spool_bytes_max{job="tidings", instance="r1"}', values: "100x60" }
      - { series: 'tidings_webhook_lag_seconds{job="tidings", instance="s1", webhook="ops"}', values: "0+60x60" }
      - { series: 'tidings_webhook_lag_frames{job="tidings", instance="s1", webhook="ops"}', values: "0+5x60" }
      - { series: 'tidings_webhook_paused{job="tidings", instance="s1", webhook="ops"}', values: "0x60" }
      - { series: 'tidings_publish_overloaded_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_stream_damaged_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_history_index_failing{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_peer_connections_refused_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_peer_messages_refused_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_recorder_dropped_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_gluster_dropped_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_kubernetes_problem{job="tidings", instance="s1"}', values: "1x60" }
      - { series: 'tidings_kubernetes_gaps_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_kubernetes_refused_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_stream_gaps_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_connections_stalled_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_connections_refused_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_address_connections_refused_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_client_streams_refused_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_requests_limited_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_tls_failures_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_requests_denied_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_http_wrong_tokens_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_audit_dropped_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_spool_refused_total{job="tidings", instance="r1"}', values: "0+200x60" }
      - { series: 'tidings_spool_in_doubt_total{job="tidings", instance="r1"}', values: "0+200x60" }
      - { series: 'tidings_relay_catch_ups_total{job="tidings", instance="r1"}', values: "0+200x60" }
      - { series: 'tidings_webhook_given_up_total{job="tidings", instance="s1", webhook="ops"}', values: "0+200x60" }
      - { series: 'tidings_webhook_frames_missed_total{job="tidings", instance="s1", webhook="ops"}', values: "0+200x60" }
      - { series: 'tidings_counter_overflow_events_total{job="tidings", instance="s1", counter="backups"}', values: "0+200x60" }
      - { series: 'tidings_counter_paused{job="tidings", instance="s1", counter="backups"}', values: "1x60" }
      - { series: 'tidings_events_overflow_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_events_lag_frames{job="tidings", instance="s1"}', values: "0+50000x60" }
      - { series: 'tidings_events_frames_missed_total{job="tidings", instance="s1"}', values: "0+200x60" }
      - { series: 'tidings_webhook_failing{job="tidings", instance="s1", webhook="ops"}', values: "1x60" }
      - { series: 'tidings_webhook_disabled{job="tidings", instance="s1", webhook="ops"}', values: "1x60" }
      - { series: 'tidings_webhook_owner_lacks_access{job="tidings", instance="s1", webhook="ops"}', values: "1x60" }
      - { series: 'tidings_webhook_breaker_open{job="tidings", instance="s1", webhook="ops"}', values: "1x60" }
      - { series: 'tidings_webhook_dead_events{job="tidings", instance="s1", webhook="ops"}', values: "1x60" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - { labels: '{alertname="TidingsDown"}', value: 1 }
          - { labels: '{alertname="TidingsNotReady"}', value: 1 }
          - { labels: '{alertname="TidingsNoLeader"}', value: 1 }
          - { labels: '{alertname="TidingsServerSilent"}', value: 1 }
          - { labels: '{alertname="TidingsServerLags"}', value: 1 }
          - { labels: '{alertname="TidingsClockSkew"}', value: 1 }
          - { labels: '{alertname="TidingsDiskAlmostFull"}', value: 1 }
          - { labels: '{alertname="TidingsStateAlmostFull"}', value: 1 }
          - { labels: '{alertname="TidingsJoinFails"}', value: 1 }
          - { labels: '{alertname="TidingsPublishersRejected"}', value: 1 }
          - { labels: '{alertname="TidingsPublishSlow"}', value: 1 }
          - { labels: '{alertname="TidingsHistoryDamaged"}', value: 1 }
          - { labels: '{alertname="TidingsIndexFailing"}', value: 1 }
          - { labels: '{alertname="TidingsPeersRejected"}', value: 1 }
          - { labels: '{alertname="TidingsPoolChangesLost"}', value: 1 }
          - { labels: '{alertname="TidingsGlusterEventsLost"}', value: 1 }
          - { labels: '{alertname="TidingsKubernetesNotFollowed"}', value: 1 }
          - { labels: '{alertname="TidingsKubernetesGap"}', value: 1 }
          - { labels: '{alertname="TidingsKubernetesObjectsSkipped"}', value: 1 }
          - { labels: '{alertname="TidingsSubscribersMissEvents"}', value: 1 }
          - { labels: '{alertname="TidingsClientsStall"}', value: 1 }
          - { labels: '{alertname="TidingsConnectionsRejected"}', value: 1 }
          - { labels: '{alertname="TidingsClientLimited"}', value: 1 }
          - { labels: '{alertname="TidingsCertificateExpires"}', value: 1 }
          - { labels: '{alertname="TidingsTlsHandshakesFail"}', value: 1 }
          - { labels: '{alertname="TidingsRequestsDenied"}', value: 1 }
          - { labels: '{alertname="TidingsTokensGuessed"}', value: 1 }
          - { labels: '{alertname="TidingsAuditIncomplete"}', value: 1 }
          - { labels: '{alertname="TidingsRelayDisconnected"}', value: 1 }
          - { labels: '{alertname="TidingsSpoolNotForwarded"}', value: 1 }
          - { labels: '{alertname="TidingsSpoolAlmostFull"}', value: 1 }
          - { labels: '{alertname="TidingsSpooledEventsRejected"}', value: 1 }
          - { labels: '{alertname="TidingsSpoolInDoubt"}', value: 1 }
          - { labels: '{alertname="TidingsRelayCatchUps"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookFailing"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookDisabled"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookOwnerLacksAccess"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookHostDown"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookBehind"}', value: 1 }
          - { labels: '{alertname="TidingsDeadLetters"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookGivesUp"}', value: 1 }
          - { labels: '{alertname="TidingsWebhookMissesEvents"}', value: 1 }
          - { labels: '{alertname="TidingsCounterOverflows"}', value: 1 }
          - { labels: '{alertname="TidingsCounterPaused"}', value: 1 }
          - { labels: '{alertname="TidingsEventKindsOverflow"}', value: 1 }
          - { labels: '{alertname="TidingsCountingLags"}', value: 1 }
          - { labels: '{alertname="TidingsEventsUncounted"}', value: 1 }
    alert_rule_test:
      - alertname: TidingsDiskAlmostFull
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: tidings, instance: s1, severity: critical }
            exp_annotations:
              summary: "s1 has 95.37MiB of disk left, and rejects events below store.reserve_bytes. Free space, or lower [retention] and reload."
