#!/usr/bin/env bash
# A private NATS server with JetStream for tests, from Debian. For the commands, see run_nodes in common.sh.
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
PATH=$PATH:/usr/sbin

check() { need nats-server nats-server; }

start() {
  start_node server nats-server --addr 127.0.0.1 --port "$(port_of server)" --jetstream --store_dir . --user sojourn --pass for-tests "$@"
  await_node server grep -q 'Server is ready' "$dir/server.log"
  echo "nats://sojourn:for-tests@$(hosts_of server)"
}

run_nodes "$@"
