# The listeners for clients, on free ports of this machine: the tests are clients of each server.
services:
  server-eu: { ports: ["127.0.0.1::7401"] }
  server-us: { ports: ["127.0.0.1::7401"] }
  server-ap:
    ports: ["127.0.0.1::7401"]
    # This one is paused: Docker 20.10 never gets out of that where a health check was under way.
    healthcheck: { interval: 1h }
  shop-ap: { depends_on: { server-ap: { condition: service_started } } }
