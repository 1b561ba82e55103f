# promtool test rules alerts_test.yml: each alert fires when it should, and not before or otherwise.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a relay that is gone for longer than a restart takes
    interval: 1m
    input_series:
      - { series: 'waybill_relay_ready{instance="a"}', values: 1x10 _x20 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillRelayMissing }
      - { eval_time: 17m, alertname: WaybillRelayMissing }
      - eval_time: 22m
        alertname: WaybillRelayMissing
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No relay reports"
              action: "Start one, or look why Prometheus does not reach it. Events are kept meanwhile."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillrelaymissing

  - name: stores without a listed relay, where an unlisted one delivers, nothing is owed, or only retention goes on
    interval: 1m
    input_series:
      - { series: 'waybill_relays_running{job="routed"}', values: 0x30 }
      - { series: 'waybill_events{job="routed",status="pending"}', values: 9x30 }
      - { series: 'waybill_events{job="routed",status="succeeded"}', values: 0+1x30 }
      - { series: 'waybill_archived_events{job="routed"}', values: 0x30 }
      - { series: 'waybill_events_purged_total{job="routed"}', values: 0x30 }
      - { series: 'waybill_relays_running{job="subscribed"}', values: 0x30 }
      - { series: 'waybill_subscription_deliveries{job="subscribed",state="waiting"}', values: 9x30 }
      - { series: 'waybill_subscription_finished_total{job="subscribed",outcome="delivered"}', values: 0+1x30 }
      - { series: 'waybill_relays_running{job="scheduled"}', values: 0x30 }
      - { series: 'waybill_events{job="scheduled",status="pending"}', values: 9x30 }
      - { series: 'waybill_scheduled_events{job="scheduled"}', values: 9x30 }
      - { series: 'waybill_subscription_scheduled_deliveries{job="scheduled"}', values: 9x30 }
      - { series: 'waybill_backlog_events{job="scheduled"}', values: 0x30 }
      - { series: 'waybill_relays_running{job="stuck"}', values: 0x30 }
      - { series: 'waybill_events{job="stuck",status="pending"}', values: 0x10 9x20 }
      - { series: 'waybill_events{job="stuck",status="succeeded"}', values: 90-1x30 }
      - { series: 'waybill_archived_events{job="stuck"}', values: 0x30 }
      - { series: 'waybill_events_purged_total{job="stuck"}', values: 0+1x30 }
    alert_rule_test:
      - { eval_time: 19m, alertname: WaybillRelayMissing }
      - eval_time: 22m
        alertname: WaybillRelayMissing
        exp_alerts:
          - exp_labels: { severity: critical, job: stuck }
            exp_annotations:
              summary: "No relay reports"
              action: "Start one, or look why Prometheus does not reach it. Events are kept meanwhile."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillrelaymissing

  - name: a relay that can't do its work
    interval: 1m
    input_series:
      - { series: 'waybill_relay_ready{instance="a"}', values: 1x10 0x20 }
      - { series: 'waybill_relay_ready{instance="b"}', values: 1x30 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillRelayNotReady }
      - { eval_time: 12m, alertname: WaybillRelayNotReady }
      - eval_time: 14m
        alertname: WaybillRelayNotReady
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "a does not deliver"
              action: "Its /readyz and its log say why."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillrelaynotready

  - name: a store that does not answer
    interval: 1m
    input_series:
      - { series: 'waybill_store_up{instance="a"}', values: 1x10 0x20 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillStoreAway }
      - { eval_time: 12m, alertname: WaybillStoreAway }
      - eval_time: 14m
        alertname: WaybillStoreAway
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "The store does not answer a"
              action: "Look after the database; `waybill doctor` says more."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillstoreaway

  - name: an open breaker, seen by one relay of two
    interval: 1m
    input_series:
      - { series: 'waybill_destination_up{instance="a",route="hook"}', values: 1x10 0x3 1x7 0x20 }
      - { series: 'waybill_destination_up{instance="b",route="hook"}', values: 1x50 }
    alert_rule_test:
      - { eval_time: 13m, alertname: WaybillDestinationDown }
      - { eval_time: 22m, alertname: WaybillDestinationDown }
      - eval_time: 28m
        alertname: WaybillDestinationDown
        exp_alerts:
          - exp_labels: { severity: warning, route: hook }
            exp_annotations:
              summary: "hook is down"
              action: "Look after the destination; `waybill stats` has its last error."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldestinationdown

  - name: a destination that fails every event, and then goes down
    interval: 1m
    input_series:
      - { series: 'waybill_destination_failing{instance="a",route="hook"}', values: 0x5 1x30 }
      - { series: 'waybill_destination_up{instance="a",route="hook"}', values: 1x20 0x15 }
    alert_rule_test:
      - { eval_time: 9m, alertname: WaybillDestinationFailing }
      - eval_time: 15m
        alertname: WaybillDestinationFailing
        exp_alerts:
          - exp_labels: { severity: warning, route: hook }
            exp_annotations:
              summary: "hook answers, but takes no events"
              action: "Look after the destination before the events run out of attempts; `waybill stats` has its last error."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldestinationfailing
      - { eval_time: 25m, alertname: WaybillDestinationFailing }

  - name: a route and a subscription that stay down, and come back
    interval: 1m
    input_series:
      - { series: 'waybill_destination_auto_paused{instance="a",route="hook"}', values: 0x10 1x10 0x10 }
      - { series: 'waybill_destination_auto_paused{instance="b",route="hook"}', values: 0x30 }
      - { series: 'waybill_subscription_auto_paused{instance="a",subscription="billing"}', values: 0x10 1x10 0x10 }
    alert_rule_test:
      - eval_time: 12m
        alertname: WaybillRouteStaysDown
        exp_alerts:
          - exp_labels: { severity: critical, route: hook }
            exp_annotations:
              summary: "hook is paused, because it stays down"
              action: "Look after the destination; it resumes by itself. `waybill stats` has its last error."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillroutestaysdown
      - eval_time: 12m
        alertname: WaybillSubscriptionStaysDown
        exp_alerts:
          - exp_labels: { severity: warning, subscription: billing }
            exp_annotations:
              summary: "The subscription billing is paused, because it stays down"
              action: "Tell the receiver's owner; it resumes by itself. `waybill stats` has its last error."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsubscriptionstaysdown
      - { eval_time: 25m, alertname: WaybillRouteStaysDown }
      - { eval_time: 25m, alertname: WaybillSubscriptionStaysDown }

  - name: a table that an ORM has altered
    interval: 1m
    input_series:
      - { series: 'waybill_table_findings{instance="a",level="warning"}', values: 1x30 }
      - { series: 'waybill_table_findings{instance="a",level="error"}', values: 0x10 2x20 }
    alert_rule_test:
      - { eval_time: 14m, alertname: WaybillTableAltered }
      - eval_time: 17m
        alertname: WaybillTableAltered
        exp_alerts:
          - exp_labels: { severity: critical, level: error }
            exp_annotations:
              summary: "Events are held up, because their table was altered or its disk is read-only"
              action: "`waybill doctor` names the change; `waybill init` mends it."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilltablealtered

  - name: retention that catches up, and then stops
    interval: 1m
    input_series:
      - { series: 'waybill_retention_overdue{instance="a"}', values: 1x30 0x10 1x80 }
    alert_rule_test:
      - { eval_time: 90m, alertname: WaybillRetentionOverdue }
      - eval_time: 110m
        alertname: WaybillRetentionOverdue
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Old events are not purged or archived, so their table grows"
              action: "`waybill check` names the last error of maintenance."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillretentionoverdue

  - name: a backlog that stays, told by two relays
    interval: 1m
    input_series:
      - { series: 'waybill_backlog_events{instance="a"}', values: 0x10 50000x5 0x10 50000x30 }
      - { series: 'waybill_backlog_events{instance="b"}', values: 0x10 50000x5 0x10 50000x30 }
    alert_rule_test:
      - { eval_time: 15m, alertname: WaybillBacklogHigh }
      - { eval_time: 33m, alertname: WaybillBacklogHigh }
      - eval_time: 38m
        alertname: WaybillBacklogHigh
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "50000 events wait"
              action: "Look for a slow or failing destination, then add --workers."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbackloghigh

  - name: a subscription whose backlog is high, growing and old
    interval: 1m
    input_series:
      - { series: 'waybill_subscription_deliveries{instance="a",subscription="b",state="waiting"}', values: 6000+45x70 }
      - { series: 'waybill_subscription_deliveries{instance="a",subscription="b",state="retrying"}', values: 6000+45x70 }
      - { series: 'waybill_subscription_backlog_age_seconds{instance="a",subscription="b"}', values: 9000+60x70 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",subscription="b"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="WaybillBacklogHigh"}', value: 1 }
          - { labels: '{alertname="WaybillBacklogGrowing"}', value: 1 }
          - { labels: '{alertname="WaybillEventsStuck"}', value: 1 }

  - name: a backlog that grows by two events a second
    interval: 1m
    input_series:
      - { series: 'waybill_backlog_events{instance="a"}', values: 0x60 0+120x90 }
    alert_rule_test:
      - { eval_time: 60m, alertname: WaybillBacklogGrowing }
      - { eval_time: 80m, alertname: WaybillBacklogGrowing }
      - eval_time: 130m
        alertname: WaybillBacklogGrowing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The backlog grows by 2 events a second"
              action: "Look for a slow or failing destination, then add --workers."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbackloggrowing

  - name: an event that is older than all its retries take
    interval: 1m
    input_series:
      - { series: 'waybill_backlog_age_seconds{instance="a"}', values: 9300x60 0x60 0+60x300 }
    alert_rule_test:
      - { eval_time: 60m, alertname: WaybillEventsStuck }
      - { eval_time: 300m, alertname: WaybillEventsStuck }
      - eval_time: 310m
        alertname: WaybillEventsStuck
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The oldest event has waited for 3h 8m 0s"
              action: "`waybill show EVENT_NO` says what happens to it next."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsstuck

  - name: figures that are no longer renewed
    interval: 1m
    input_series:
      - { series: 'waybill_store_counted_timestamp_seconds{instance="a"}', values: 0+60x30 1800x30 }
      - { series: 'waybill_store_up{instance="a"}', values: 1x61 }
    alert_rule_test:
      - { eval_time: 50m, alertname: WaybillFiguresStale }
      - eval_time: 55m
        alertname: WaybillFiguresStale
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: "The statistics of a are 25m 0s old"
              action: "Look for a lock or a hanging statement in the database."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillfiguresstale

  - name: events that stay blocked
    interval: 1m
    input_series:
      - { series: 'waybill_held_up_events{instance="a",reason="blocked"}', values: 9x6 0x3 253x30 }
    alert_rule_test:
      - { eval_time: 20m, alertname: WaybillEventsBlocked }
      - eval_time: 30m
        alertname: WaybillEventsBlocked
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "253 events wait behind one of their aggregate"
              action: "`waybill stats` names the event that is in the way."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsblocked

  - name: one dead event
    interval: 1m
    input_series:
      - { series: 'waybill_dead_events{instance="a"}', values: 0x10 1x10 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillDeadEvents }
      - eval_time: 13m
        alertname: WaybillDeadEvents
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "1 events are dead"
              action: "`waybill list --status dead` shows them; `waybill retry` or `waybill cancel` ends it."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldeadevents

  - name: events that no route takes
    interval: 1m
    input_series:
      - { series: 'waybill_unroutable_events{instance="a"}', values: 0x10 7x5 0x5 7x30 }
    alert_rule_test:
      - { eval_time: 15m, alertname: WaybillEventsUnroutable }
      - { eval_time: 28m, alertname: WaybillEventsUnroutable }
      - eval_time: 33m
        alertname: WaybillEventsUnroutable
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "No route takes 7 events"
              action: "Add a --to for their topic, or cancel them."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsunroutable

  - name: a log that some reader pins
    interval: 1m
    input_series:
      - { series: 'waybill_store_wal_bytes{instance="a"}', values: 8000000x20 536870912x30 }
    alert_rule_test:
      - { eval_time: 20m, alertname: WaybillLogGrows }
      - { eval_time: 28m, alertname: WaybillLogGrows }
      - eval_time: 33m
        alertname: WaybillLogGrows
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The write-ahead log has 512MiB"
              action: "Some program keeps a read transaction open; end it."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillloggrows

  - name: a bounded buffer with 900 events of 1000, dead ones included; delivered ones do not count
    interval: 1m
    input_series:
      - { series: 'waybill_events{instance="a",status="pending"}', values: 100x10 700x20 }
      - { series: 'waybill_events{instance="a",status="in_progress"}', values: 100x30 }
      - { series: 'waybill_events{instance="a",status="failed"}', values: 100x30 }
      - { series: 'waybill_events{instance="a",status="succeeded"}', values: 900x30 }
      - { series: 'waybill_store_limit_events{instance="a"}', values: 1000x30 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillBufferNearlyFull }
      - eval_time: 13m
        alertname: WaybillBufferNearlyFull
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "The buffer holds 90% of max_events"
              action: "Behind it events are refused or dropped, as on_full says. Bring the destination back."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbuffernearlyfull

  - name: a buffer's file that is full of undelivered events, not of delivered ones
    interval: 1m
    input_series:
      - { series: 'waybill_events{instance="a",status="pending"}', values: 100x10 900x20 }
      - { series: 'waybill_events{instance="a",status="succeeded"}', values: 900x10 100x20 }
      - { series: 'waybill_store_file_bytes{instance="a"}', values: 700000x30 }
      - { series: 'waybill_store_limit_bytes{instance="a"}', values: 1000000x30 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillBufferFileNearlyFull }
      - eval_time: 13m
        alertname: WaybillBufferFileNearlyFull
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: "The buffer's file has 70% of max_bytes"
              action: "Behind it events are refused or dropped, as on_full says. Bring the destination back."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillbufferfilenearlyfull

  - name: a buffer that dropped events just now, not long ago
    interval: 1m
    input_series:
      - { series: 'waybill_events_dropped_total{instance="a"}', values: 17x20 27x30 }
    alert_rule_test:
      - { eval_time: 20m, alertname: WaybillEventsDropped }
      - { eval_time: 40m, alertname: WaybillEventsDropped }
      - eval_time: 25m
        alertname: WaybillEventsDropped
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "A full buffer dropped 10 events"
              action: "Raise the bound, or bring the destination back."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilleventsdropped

  - name: a file that was salvaged within the last day, even without a loss
    interval: 1m
    input_series:
      - { series: 'waybill_events_lost_total{instance="a"}', values: _x10 0x1500 }
      - { series: 'waybill_store_salvaged_timestamp_seconds{instance="a"}', values: _x10 600x1500 }
    alert_rule_test:
      - { eval_time: 5m, alertname: WaybillStoreSalvaged }
      - { eval_time: 24h15m, alertname: WaybillStoreSalvaged }
      - eval_time: 15m
        alertname: WaybillStoreSalvaged
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "A damaged file was salvaged; 0 events are lost in all"
              action: "`waybill check` names the lost events and the damaged file."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillstoresalvaged

  - name: a source that stays behind though its lag goes up and down, and one that is a little behind at each scrape
    interval: 1m
    input_series:
      - { series: 'waybill_source_lag_seconds{instance="a",source="slow"}', values: 0x10 60+60x6 400 600 500 700 720x10 }
      - { series: 'waybill_source_lag_seconds{instance="a",source="busy"}', values: 1+1x3 1+1x3 1+1x3 1+1x3 1+1x3 1+1x3 }
    alert_rule_test:
      - { eval_time: 20m, alertname: WaybillSourceLagging }
      - eval_time: 22m
        alertname: WaybillSourceLagging
        exp_alerts:
          - exp_labels: { severity: warning, source: slow }
            exp_annotations:
              summary: "The source slow is behind by 12m 0s"
              action: "`waybill stats` shows how much waits, and any error."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsourcelagging

  - name: a consumer that is gone, and one that has moved to another address
    interval: 1m
    input_series:
      - { series: 'waybill_source_events_total{instance="a",source="gone"}', values: 7x10 stale }
      - { series: 'waybill_source_up{instance="a",source="gone"}', values: 1x10 stale }
      - { series: 'waybill_source_events_total{instance="b",source="moved"}', values: 7x10 stale }
      - { series: 'waybill_source_up{instance="c",source="moved"}', values: _x12 1x20 }
    alert_rule_test:
      - { eval_time: 15m, alertname: WaybillSourceDown }
      - eval_time: 17m
        alertname: WaybillSourceDown
        exp_alerts:
          - exp_labels: { severity: warning, source: gone }
            exp_annotations:
              summary: "The source gone is down"
              action: "`waybill stats` says whether anybody reads it, and gives the last error."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsourcedown

  - name: a route of which some addresses are down
    interval: 1m
    input_series:
      - { series: 'waybill_endpoints_paused{instance="a",route="hook"}', values: 2x30 }
      - { series: 'waybill_destination_up{instance="a",route="hook"}', values: 0x10 1x20 }
      - { series: 'waybill_route_backlog_events{instance="a",route="hook"}', values: 5x20 0x10 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillEndpointsDown }
      - { eval_time: 25m, alertname: WaybillEndpointsDown }
      - eval_time: 17m
        alertname: WaybillEndpointsDown
        exp_alerts:
          - exp_labels: { severity: warning, route: hook }
            exp_annotations:
              summary: "2 addresses of hook are down"
              action: "`waybill stats` names them, with their last errors."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillendpointsdown

  - name: a subscription of which some addresses are down
    interval: 1m
    input_series:
      - { series: 'waybill_subscription_endpoints_paused{instance="a",subscription="billing"}', values: 2x30 }
      - { series: 'waybill_subscription_up{instance="a",subscription="billing"}', values: 0x10 1x20 }
    alert_rule_test:
      - { eval_time: 10m, alertname: WaybillEndpointsDown }
      - eval_time: 17m
        alertname: WaybillEndpointsDown
        exp_alerts:
          - exp_labels: { severity: warning, route: "subscription:billing", subscription: billing }
            exp_annotations:
              summary: "2 addresses of subscription:billing are down"
              action: "`waybill stats` names them, with their last errors."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillendpointsdown

  - name: a source that lost messages just now, not long ago
    interval: 1m
    input_series:
      - { series: 'waybill_source_lost_messages_total{instance="a"}', values: 0x20 10x30 }
    alert_rule_test:
      - { eval_time: 20m, alertname: WaybillSourceLostMessages }
      - { eval_time: 40m, alertname: WaybillSourceLostMessages }
      - eval_time: 25m
        alertname: WaybillSourceLostMessages
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: A broker could no longer give messages that were not consumed yet
              action: "`waybill stats` names the source and the cause."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybillsourcelostmessages

  - name: a pause that was forgotten
    interval: 1m
    input_series:
      - { series: 'waybill_destination_paused{instance="a",route="shop"}', values: 0x10 1x80 }
      - { series: 'waybill_destination_paused{instance="a",route="books"}', values: 1x30 0x60 }
    alert_rule_test:
      - { eval_time: 65m, alertname: WaybillDestinationPaused }
      - eval_time: 75m
        alertname: WaybillDestinationPaused
        exp_alerts:
          - exp_labels: { severity: warning, route: shop }
            exp_annotations:
              summary: "shop is still paused"
              action: "`waybill resume` lets its events go."
              runbook_url: file:///usr/share/doc/waybill/docs/operating/alerts.md#waybilldestinationpaused
