# Lets the tests pause the server of ap.
services:
  server-ap:
    # Docker 20.10 cannot resume a container that was paused during a health check.
    healthcheck: { interval: 1h }
  shop-ap: { depends_on: { server-ap: { condition: service_started } } }
