# promtool test rules deploy/observability/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - interval: 15s
    name: A region that is cut off
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="ap"}'
        values: '1x8 0x40'
      - series: 'sojourn_link_lag_seconds{region="eu", peer="ap"}'
        values: '0x8 0+15x40'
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
    name: A peer that is linked and lags
    input_series:
      - series: 'sojourn_link_up{region="eu", peer="us"}'
        values: '1x40'
      - series: 'sojourn_link_lag_seconds{region="eu", peer="us"}'
        values: '30x40'
    alert_rule_test:
      - eval_time: 5m
        alertname: SojournLag
        exp_alerts:
          - exp_labels: { severity: ticket, region: eu, peer: us }
            exp_annotations: { summary: us lags eu by 30s although it is linked }

  - interval: 15s
    name: Callers' mistakes are no outage; a full queue is
    input_series:
      - series: 'sojourn_request_seconds_count{region="eu", operation="get", level="local", outcome="ok"}'
        values: '0+150x80'
      - series: 'sojourn_errors_total{region="eu", operation="update", code="SESSION_NOT_FOUND"}'
        values: '0+15x80'
      - series: 'sojourn_request_seconds_count{region="us", operation="get", level="local", outcome="ok"}'
        values: '0+150x80'
      - series: 'sojourn_errors_total{region="us", operation="update", code="OVERLOADED"}'
        values: '0+15x80'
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
        values: '0+150x80'
      - series: 'sojourn_protocol_errors_total{region="eu", listener="redis", code="COMMAND_REFUSED"}'
        values: '0+30x80'
      - series: 'sojourn_protocol_errors_total{region="eu", listener="redis", code="STORE_FAILED"}'
        values: '0+15x80'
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
        values: '259200'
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
        values: '0+1x20'
      - series: 'sojourn_sessions_reused_total{region="us"}'
        values: '0+2x20'
    alert_rule_test:
      - eval_time: 20m
        alertname: SojournOldIds
        exp_alerts:
          - exp_labels: { severity: ticket, region: us }
            exp_annotations:
              summary: "30 superseded ids were shown in us: an app keeps old cookies, or somebody has stolen some"
