# promtool test rules deploy/observability/alerts-events.test.yml
rule_files: [alerts.yml]
# Long, because a test covers more than a week.
evaluation_interval: 5m
tests:
  - interval: 1m
    name: One sink is down for long, another for a moment
    input_series:
      - series: 'sojourn_sink_up{region="eu", sink="kafka"}'
        values: "0x40"
      - series: 'sojourn_sink_up{region="eu", sink="nats"}'
        values: "1x8 0x2 1x28"
      - series: 'sojourn_sink_lag_seconds{region="eu", sink="kafka"}'
        values: "0+60x40"
      - series: 'sojourn_sink_gaps_total{region="eu", sink="kafka"}'
        values: "0x30 1x9"
      - series: 'sojourn_sink_dead_letters_total{region="eu", sink="kafka"}'
        values: "0x5 2x34"
    alert_rule_test:
      - eval_time: 10m
        alertname: SojournSinkDown
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, sink: kafka }
            exp_annotations:
              summary: The sink kafka of eu fails; its events wait in the journal
      - eval_time: 10m
        alertname: SojournSinkLag
        exp_alerts: []
      - eval_time: 20m
        alertname: SojournSinkLag
        exp_alerts:
          - exp_labels: { severity: page, region: eu, sink: kafka }
            exp_annotations:
              summary: The sink kafka of eu is 20m 0s behind
      - eval_time: 30m
        alertname: SojournSinkGap
        exp_alerts: []
      - eval_time: 35m
        alertname: SojournSinkGap
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, sink: kafka }
            exp_annotations:
              summary: The sink kafka of eu has missed events
      - eval_time: 10m
        alertname: SojournDeadLetters
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, sink: kafka }
            exp_annotations:
              summary: The sink kafka of eu rejects events
      - eval_time: 30m
        alertname: SojournDeadLetters
        exp_alerts: []

  - interval: 1m
    name: The archive of eu is down, and us has none
    input_series:
      - series: 'sojourn_archive_purge_delay_seconds{region="eu"}'
        values: "0+60x70"
      - series: 'sojourn_archive_max_purge_delay_seconds{region="eu"}'
        values: "3600x70"
      - series: 'sojourn_archive_purge_delay_seconds{region="us"}'
        values: "0x70"
      - series: 'sojourn_archive_max_purge_delay_seconds{region="us"}'
        values: "0x70"
      - series: 'sojourn_archive_missed_total{region="eu"}'
        values: "0x60 5+5x9"
    alert_rule_test:
      - eval_time: 15m
        alertname: SojournArchiveLate
        exp_alerts: []
      - eval_time: 20m
        alertname: SojournArchiveLate
        exp_alerts:
          - exp_labels: { severity: page, region: eu }
            exp_annotations:
              summary: Garbage collection in eu has waited 20m 0s for the archive
      - eval_time: 60m
        alertname: SojournArchiveMissed
        exp_alerts: []
      - eval_time: 65m
        alertname: SojournArchiveMissed
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu }
            exp_annotations:
              summary: eu has purged sessions before they were archived

  - interval: 10m
    name: Expiries surge in eu; us has a weekly peak, ap grew days ago, and sa is tiny
    input_series:
      - series: 'sojourn_sessions_expired_total{region="eu"}'
        values: "0+100x1007 100800+1000x12"
      - series: 'sojourn_sessions_expired_total{region="us"}'
        values: "0+1000x12 12100+100x994 111600+1000x12"
      - series: 'sojourn_sessions_expired_total{region="ap"}'
        values: "0+100x499 50000+1000x520"
      - series: 'sojourn_sessions_expired_total{region="sa"}'
        values: "0+1x1007 1008+10x12"
    alert_rule_test:
      - eval_time: 7d
        alertname: SojournExpirySurge
        exp_alerts: []
      - eval_time: 7d2h
        alertname: SojournExpirySurge
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu }
            exp_annotations:
              summary: Sessions in eu expire over three times as often as a day and a week ago

  - interval: 10m
    name: Cookies stop coming back in eu; us always has many visitors who leave at once
    input_series:
      - series: 'sojourn_sessions_expired_total{region="eu"}'
        values: "0+100x156"
      - series: 'sojourn_sessions_expired_young_total{region="eu"}'
        values: "0+20x143 2880+90x12"
      - series: 'sojourn_sessions_expired_total{region="us"}'
        values: "0+100x156"
      - series: 'sojourn_sessions_expired_young_total{region="us"}'
        values: "0+90x156"
    alert_rule_test:
      - eval_time: 1d
        alertname: SojournSessionsDieYoung
        exp_alerts: []
      - eval_time: 1d2h
        alertname: SojournSessionsDieYoung
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu }
            exp_annotations:
              summary: 90% of the sessions that expire in eu were barely used, far more than a day ago
