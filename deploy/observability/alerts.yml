# What somebody should be alerted to; docs/operations/monitoring.md says what to do about each.
groups:
  - name: sojourn
    rules:
      - alert: SojournDown
        expr: up{job="sojourn"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The server of {{ $labels.region }} does not answer"

      - alert: SojournNotReady
        expr: sojourn_ready == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} is not ready: GET /readyz says why"

      - alert: SojournLinkDown
        expr: sojourn_link_up == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} has no link to {{ $labels.peer }}"

      # An average, because a link that stalls may be closed and opened again and again.
      - alert: SojournLinkStalled
        expr: max by (region, peer) (avg_over_time(sojourn_link_stalled[2m])) > 0.25
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} is linked to {{ $labels.peer }}, but its catch-up makes no progress"

      # Names the cause, and also covers a link that is relayed meanwhile, or that opens for moments.
      - alert: SojournLinkFailing
        expr: >
          sum by (region, peer, reason) (rate(sojourn_link_failures_total[2m])) > 0
          and on (region, peer) avg_over_time(sojourn_link_live[2m]) < 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The link from {{ $labels.region }} to {{ $labels.peer }} keeps failing: {{ $labels.reason }}"

      - alert: SojournTwoClusters
        expr: sum by (region) (increase(sojourn_faults_total{code="LINK_CLUSTER"}[15m])) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} has met a second cluster with its secret"

      - alert: SojournLag
        expr: sojourn_link_lag_seconds > 10 and sojourn_link_up == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.peer }} lags {{ $labels.region }} by {{ $value | humanizeDuration }} although it is linked"

      - alert: SojournQuorumUnmet
        expr: sum by (region, kind) (rate(sojourn_quorum_unmet_total[5m])) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.kind }}s in {{ $labels.region }} do not reach enough regions"

      - alert: SojournErrors
        expr: >
          sum by (region) (rate(sojourn_errors_total{code!~"SESSION_NOT_FOUND|SESSION_EXISTS|SESSION_CHANGED|SESSION_CONFLICT|SESSION_TOO_LARGE|SUBJECT_LIMIT|SCOPE_REFUSED|INVALID_.*"}[5m])
            or rate(sojourn_protocol_errors_total{code=~"STORE_.*|QUORUM_UNMET|OVERLOADED|UNAVAILABLE|CONNECTION_LOST|BUG"}[5m]))
          / sum by (region) (rate(sojourn_request_seconds_count[5m]) or rate(sojourn_protocol_commands_total[5m])) > 0.01
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls in {{ $labels.region }} fail"

      - alert: SojournBusyOwners
        expr: >
          histogram_quantile(0.9, sum by (region, le) (rate(sojourn_owner_delay_seconds_bucket[5m]))) > 0.05
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "Calls in {{ $labels.region }} wait for busy processes. Run the shards on servers, or give those more CPU"

      - alert: SojournSlow
        expr: >
          histogram_quantile(0.99, sum by (region, le) (rate(sojourn_request_seconds_bucket{level="local"}[5m]))) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "One local call in a hundred takes more than {{ $value | humanizeDuration }} in {{ $labels.region }}"

      - alert: SojournClockSkew
        expr: abs(sojourn_link_clock_skew_seconds) > 2.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The clocks of {{ $labels.region }} and {{ $labels.peer }} differ by {{ $value | humanizeDuration }}; peers are refused at maxClockSkew"

      - alert: SojournClockWrong
        expr: sojourn_clock_trusted == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The clock of {{ $labels.region }} jumped, or most regions disagree with it"

      - alert: SojournPeerRefused
        expr: sum by (region, code) (rate(sojourn_refused_total[5m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.region }} refuses connections or frames of peers: {{ $labels.code }}"

      # An app keeps trying, so a single mistyped token does not last long enough.
      - alert: SojournTokenRefused
        expr: >
          sum by (region) (rate(sojourn_client_refused_total{code="TOKEN_REFUSED"}[2m])
            or rate(sojourn_protocol_errors_total{code="TOKEN_REFUSED"}[2m])) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} keeps refusing the token of an app"

      - alert: SojournDiskRefuses
        expr: increase(sojourn_storage_write_failures_total[5m]) > 0 or sojourn_storage_writable == 0
        labels: { severity: page }
        annotations:
          summary: "The disk of {{ $labels.region }} refuses writes"

      - alert: SojournCorrupt
        expr: increase(sojourn_corrupt_records_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Records on the disk of {{ $labels.region }} fail their checksum"

      # A time, not a counter: the loss is found before the first scrape, so a counter would never be seen to rise.
      - alert: SojournStorageLost
        expr: sojourn_storage_loss_timestamp_seconds > 0 and time() - sojourn_storage_loss_timestamp_seconds < 3600
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.region }} has lost a part of its store, which only a peer can replace. Its log says which"

      - alert: SojournCertificateExpires
        expr: sojourn_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: "The certificate of the {{ $labels.listener }} listener of {{ $labels.region }} is good for {{ $value | humanizeDuration }} more"

      - alert: SojournReloadFailed
        expr: increase(sojourn_reloads_total{outcome!="ok"}[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.region }} cannot take in its {{ $labels.file }}: {{ $labels.outcome }}"

      - alert: SojournLoopBlocked
        expr: nodejs_eventloop_lag_p99_seconds{job="sojourn"} > 0.25
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The server of {{ $labels.region }} is busy for {{ $value | humanizeDuration }} at a time"

      - alert: SojournOldIds
        expr: increase(sojourn_sessions_reused_total[15m]) > 20
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value | humanize }} superseded ids were shown in {{ $labels.region }}: an app keeps old cookies, or somebody has stolen some"

      - alert: SojournSinkDown
        expr: min by (region, sink) (sojourn_sink_up) == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The sink {{ $labels.sink }} of {{ $labels.region }} fails; its events wait in the journal"

      - alert: SojournSinkLag
        expr: max by (region, sink) (sojourn_sink_lag_seconds) > 600
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The sink {{ $labels.sink }} of {{ $labels.region }} is {{ $value | humanizeDuration }} behind"

      - alert: SojournSinkGap
        expr: sum by (region, sink) (increase(sojourn_sink_gaps_total[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The sink {{ $labels.sink }} of {{ $labels.region }} has missed events"

      - alert: SojournDeadLetters
        expr: sum by (region, sink) (increase(sojourn_sink_dead_letters_total[15m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "The sink {{ $labels.sink }} of {{ $labels.region }} rejects events"

      - alert: SojournArchiveLate
        expr: sojourn_archive_purge_delay_seconds > sojourn_archive_max_purge_delay_seconds / 4
        labels: { severity: page }
        annotations:
          summary: "Garbage collection in {{ $labels.region }} has waited {{ $value | humanizeDuration }} for the archive"

      - alert: SojournArchiveMissed
        expr: increase(sojourn_archive_missed_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.region }} has purged sessions before they were archived"

      - alert: SojournExpirySurge
        expr: |
          sum by (region) (rate(sojourn_sessions_expired_total[30m])) > 0.1
          and sum by (region) (rate(sojourn_sessions_expired_total[30m]))
            > 3 * sum by (region) (rate(sojourn_sessions_expired_total[30m] offset 1d))
          and sum by (region) (rate(sojourn_sessions_expired_total[30m]))
            > 3 * sum by (region) (rate(sojourn_sessions_expired_total[30m] offset 1w))
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "Sessions in {{ $labels.region }} expire over three times as often as a day and a week ago"

      - alert: SojournSessionsDieYoung
        expr: |
          sum by (region) (rate(sojourn_sessions_expired_young_total[30m]))
            / (sum by (region) (rate(sojourn_sessions_expired_total[30m])) > 0.1)
          > 0.25 + sum by (region) (rate(sojourn_sessions_expired_young_total[30m] offset 1d))
            / sum by (region) (rate(sojourn_sessions_expired_total[30m] offset 1d))
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the sessions that expire in {{ $labels.region }} were barely used, far more than a day ago"
