#!/usr/bin/env bash
# A private Redis primary with two replicas and a sentinel, which has its own password. `crash` kills the first primary.
# For the commands, see run_nodes in common.sh.
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

check() { need redis-server redis-server redis-tools; }

victim() { echo a; }

start() {
  local node role=()
  for node in a b c; do
    start_node $node redis-server --bind 127.0.0.1 --port "$(port_of $node)" --save '' --repl-diskless-sync-delay 0 \
      --requirepass data --masterauth data "${role[@]}"
    await_node $node grep -q 'Ready to accept' "$dir/$node.log"
    role=(--replicaof 127.0.0.1 "$(port_of a)")
  done
  for node in b c; do await_node $node grep -q 'Finished with success' "$dir/$node.log"; done
  cat >"$dir/sentinel.conf" <<END
bind 127.0.0.1
port $(port_of sentinel)
requirepass watch
sentinel monitor shop 127.0.0.1 $(port_of a) 1
sentinel auth-pass shop data
sentinel down-after-milliseconds shop 2000
sentinel failover-timeout shop 5000
END
  start_node sentinel redis-server "$dir/sentinel.conf" --sentinel
  for node in b c; do await_node sentinel grep -q "+slave slave $(hosts_of $node)" "$dir/sentinel.log"; done
  echo "redis://:data@$(hosts_of sentinel)?sentinel=shop&sentinelPassword=watch"
}

run_nodes "$@"
