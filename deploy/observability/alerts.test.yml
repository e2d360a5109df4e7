# promtool test rules deploy/observability/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    name: A region that is cut off
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="ap"}'
        values: "1x8 0x40"
      - series: 'sojourn_link_lag_seconds{region="eu", peer="ap"}'
        values: "0x8 0+15x40"
    alert_rule_test:
      - { eval_time: 3m, alertname: SojournLinkDown, exp_alerts: [] }
      - eval_time: 6m
        alertname: SojournLinkDown
        exp_alerts:
          - exp_labels: { severity: page, region: eu, peer: ap }
            exp_annotations: { summary: eu has no link to ap }
      # A link that is down lags, of course.
      - { eval_time: 8m, alertname: SojournLag, exp_alerts: [] }

  - interval: 15s
    name: A peer that refuses by certificate, secret, clock or options
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: "0x40"
      - series: 'sojourn_link_live{region="eu", peer="us"}'
        values: "0x40"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_TLS"}'
        values: "0+3x40"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_CERTIFICATE"}'
        values: "0+3x40"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_SECRET"}'
        values: "0+3x40"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_SKEW"}'
        values: "0+3x40"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="OPTIONS_DIFFER"}'
        values: "0+3x40"
    alert_rule_test:
      - eval_time: 3m
        alertname: SojournLinkDown
        exp_alerts:
          - exp_labels: { severity: page, region: eu, peer: us }
            exp_annotations: { summary: "eu has no link to us" }
      - eval_time: 9m
        alertname: SojournLinkFailing
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: LINK_TLS }
            exp_annotations: { summary: "The link from eu to us keeps failing: LINK_TLS" }
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: LINK_CERTIFICATE }
            exp_annotations: { summary: "The link from eu to us keeps failing: LINK_CERTIFICATE" }
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: LINK_SECRET }
            exp_annotations: { summary: "The link from eu to us keeps failing: LINK_SECRET" }
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: LINK_SKEW }
            exp_annotations: { summary: "The link from eu to us keeps failing: LINK_SKEW" }
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: OPTIONS_DIFFER }
            exp_annotations: { summary: "The link from eu to us keeps failing: OPTIONS_DIFFER" }

  - interval: 15s
    name: A refusing peer that is relayed meanwhile
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: "1x40"
      - series: 'sojourn_link_live{region="eu", peer="us"}'
        values: "0x40"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_TLS"}'
        values: "0+3x40"
    alert_rule_test:
      - { eval_time: 9m, alertname: SojournLinkDown, exp_alerts: [] }
      - eval_time: 9m
        alertname: SojournLinkFailing
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: LINK_TLS }
            exp_annotations: { summary: "The link from eu to us keeps failing: LINK_TLS" }

  - interval: 15s
    name: A peer that is relayed on purpose, until the relay ends
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: "1x40 0x20"
      - series: 'sojourn_link_live{region="eu", peer="us"}'
        values: "0x60"
      - series: 'sojourn_link_stalled{region="eu", peer="us"}'
        values: "0x60"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_TLS"}'
        values: "0x60"
    alert_rule_test:
      - { eval_time: 9m, alertname: SojournLinkDown, exp_alerts: [] }
      - { eval_time: 9m, alertname: SojournLinkStalled, exp_alerts: [] }
      - { eval_time: 9m, alertname: SojournLinkFailing, exp_alerts: [] }
      - eval_time: 13m
        alertname: SojournLinkDown
        exp_alerts:
          - exp_labels: { severity: page, region: eu, peer: us }
            exp_annotations: { summary: "eu has no link to us" }

  - interval: 15s
    name: A catch-up that makes no progress
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: "1x40"
      - series: 'sojourn_link_stalled{region="eu", peer="us"}'
        values: "0x4 1x36"
    alert_rule_test:
      - { eval_time: 9m, alertname: SojournLinkDown, exp_alerts: [] }
      - eval_time: 5m
        alertname: SojournLinkStalled
        exp_alerts:
          - exp_labels: { severity: page, region: eu, peer: us }
            exp_annotations: { summary: "eu is linked to us, but its catch-up makes no progress" }

  - interval: 15s
    name: A stalled link that is closed and opened again and again
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: "1x2 0 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0 1x2 0"
      - series: 'sojourn_link_live{region="eu", peer="us"}'
        values: "0x40"
      - series: 'sojourn_link_stalled{region="eu", peer="us"}'
        values: "0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="LINK_TIMEOUT"}'
        values: "0+1x40"
    alert_rule_test:
      - eval_time: 5m
        alertname: SojournLinkStalled
        exp_alerts:
          - exp_labels: { severity: page, region: eu, peer: us }
            exp_annotations: { summary: "eu is linked to us, but its catch-up makes no progress" }
      - eval_time: 9m
        alertname: SojournLinkFailing
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, peer: us, reason: LINK_TIMEOUT }
            exp_annotations: { summary: "The link from eu to us keeps failing: LINK_TIMEOUT" }

  - interval: 15s
    name: A live link that a load balancer resets, and that once stalls for a moment
    input_series:
      - series: 'sojourn_link_live{region="eu", peer="us"}'
        values: "1x40"
      - series: 'sojourn_link_stalled{region="eu", peer="us"}'
        values: "0x27 1 0x12"
      - series: 'sojourn_link_failures_total{region="eu", peer="us", reason="reset"}'
        values: "0+1x40"
    alert_rule_test:
      - { eval_time: 9m, alertname: SojournLinkStalled, exp_alerts: [] }
      - { eval_time: 9m, alertname: SojournLinkFailing, exp_alerts: [] }

  - interval: 15s
    name: A peer that is linked and lags
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: "1x40"
      - series: 'sojourn_link_lag_seconds{region="eu", peer="us"}'
        values: "30x40"
    alert_rule_test:
      - eval_time: 5m
        alertname: SojournLag
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, peer: us }
            exp_annotations: { summary: us lags eu by 30s although it is linked }

  - interval: 15s
    name: Callers' mistakes and repeated updates are no outage; a full queue is
    input_series:
      - series: 'sojourn_request_seconds_count{region="eu", operation="get", level="local", outcome="ok"}'
        values: "0+150x80"
      - series: 'sojourn_errors_total{region="eu", operation="update", code="SESSION_NOT_FOUND"}'
        values: "0+15x80"
      - series: 'sojourn_errors_total{region="eu", operation="update", code="SESSION_CHANGED"}'
        values: "0+15x80"
      - series: 'sojourn_request_seconds_count{region="us", operation="get", level="local", outcome="ok"}'
        values: "0+150x80"
      - series: 'sojourn_errors_total{region="us", operation="update", code="OVERLOADED"}'
        values: "0+15x80"
    alert_rule_test:
      - eval_time: 15m
        alertname: SojournErrors
        exp_alerts:
          - exp_labels: { severity: page, region: us }
            exp_annotations: { summary: 10% of the calls in us fail }

  - interval: 15s
    name: A region that only has Redis clients fails like any other
    input_series:
      - series: 'sojourn_protocol_commands_total{region="eu", listener="redis", command="set"}'
        values: "0+150x80"
      - series: 'sojourn_protocol_errors_total{region="eu", listener="redis", code="COMMAND_REFUSED"}'
        values: "0+30x80"
      - series: 'sojourn_protocol_errors_total{region="eu", listener="redis", code="STORE_FAILED"}'
        values: "0+15x80"
    alert_rule_test:
      - eval_time: 15m
        alertname: SojournErrors
        exp_alerts:
          - exp_labels: { severity: page, region: eu }
            exp_annotations: { summary: 10% of the calls in eu fail }

  - interval: 1h
    name: A certificate that expires in three days
    input_series:
      - series: 'sojourn_certificate_expiry_timestamp_seconds{region="eu", listener="clients"}'
        values: "259200"
    alert_rule_test:
      - eval_time: 0m
        alertname: SojournCertificateExpires
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, listener: clients }
            exp_annotations:
              summary: The certificate of the clients listener of eu is good for 3d 0h 0m 0s more

  - interval: 1m
    name: An old id now and then is a late request; many are not
    input_series:
      - series: 'sojourn_sessions_reused_total{region="eu"}'
        values: "0+1x20"
      - series: 'sojourn_sessions_reused_total{region="us"}'
        values: "0+2x20"
    alert_rule_test:
      - eval_time: 20m
        alertname: SojournOldIds
        exp_alerts:
          - exp_labels: { severity: ticket, region: us }
            exp_annotations:
              summary: "30 superseded ids were shown in us: an app keeps old cookies, or somebody has stolen some"

  - interval: 1m
    name: A fifth of the calls wait for busy owners in one region, and a twentieth in the other
    input_series:
      - series: 'sojourn_owner_delay_seconds_bucket{region="eu", le="0.05"}'
        values: "0+80x45"
      - series: 'sojourn_owner_delay_seconds_bucket{region="us", le="0.05"}'
        values: "0+95x45"
      - series: 'sojourn_owner_delay_seconds_bucket{region="eu", le="0.25"}'
        values: "0+100x45"
      - series: 'sojourn_owner_delay_seconds_bucket{region="us", le="0.25"}'
        values: "0+100x45"
      - series: 'sojourn_owner_delay_seconds_bucket{region="eu", le="+Inf"}'
        values: "0+100x45"
      - series: 'sojourn_owner_delay_seconds_bucket{region="us", le="+Inf"}'
        values: "0+100x45"
    alert_rule_test:
      - eval_time: 40m
        alertname: SojournBusyOwners
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu }
            exp_annotations:
              summary: Calls in eu wait for busy processes. Run the shards on servers, or give those more CPU

  - interval: 15s
    name: An app keeps a removed token in one region, and somebody mistypes one in the other
    input_series:
      - series: 'sojourn_client_refused_total{region="eu", code="TOKEN_REFUSED"}'
        values: "0+5x40"
      - series: 'sojourn_client_refused_total{region="us", code="TOKEN_REFUSED"}'
        values: "0x10 1x30"
      - series: 'sojourn_protocol_errors_total{region="ap", listener="redis", code="TOKEN_REFUSED"}'
        values: "0+5x40"
    alert_rule_test:
      - eval_time: 4m30s
        alertname: SojournTokenRefused
        exp_alerts:
          - exp_labels: { severity: page, region: eu }
            exp_annotations: { summary: eu keeps refusing the token of an app }
          - exp_labels: { severity: page, region: ap }
            exp_annotations: { summary: ap keeps refusing the token of an app }

  - interval: 1m
    name: A server has found a table lost before its first scrape
    input_series:
      - series: 'sojourn_storage_loss_timestamp_seconds{region="eu"}'
        values: "_ _ 100x70"
      - series: 'sojourn_storage_loss_timestamp_seconds{region="us"}'
        values: "0x72"
    alert_rule_test:
      - eval_time: 3m
        alertname: SojournStorageLost
        exp_alerts:
          - exp_labels: { severity: page, region: eu }
            exp_annotations:
              summary: eu has lost a part of its store, which only a peer can replace. Its log says which
      - { eval_time: 70m, alertname: SojournStorageLost, exp_alerts: [] }

  - interval: 1m
    name: Two clusters that meet for a while, which a region reports every ten minutes
    input_series:
      - series: 'sojourn_faults_total{region="eu", code="LINK_CLUSTER"}'
        values: "0x4 1x9 2x9 3x30"
      - series: 'sojourn_faults_total{region="us", code="LINK_CLUSTER"}'
        values: "0x55"
      - series: 'sojourn_faults_total{region="us", code="LINK_REGION_TAKEN"}'
        values: "0+1x55"
    alert_rule_test:
      - { eval_time: 4m, alertname: SojournTwoClusters, exp_alerts: [] }
      - eval_time: 5m
        alertname: SojournTwoClusters
        exp_alerts: &twoClusters
          - exp_labels: { severity: page, region: eu }
            exp_annotations: { summary: eu has met a second cluster with its secret }
      # It goes on firing between two reports, and ends a quarter of an hour after the last.
      - { eval_time: 24m, alertname: SojournTwoClusters, exp_alerts: *twoClusters }
      - { eval_time: 41m, alertname: SojournTwoClusters, exp_alerts: [] }
