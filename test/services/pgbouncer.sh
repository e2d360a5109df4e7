#!/usr/bin/env bash
# A private PgBouncer in transaction mode, with one server connection. Its setting is the connection string of the server.
# For the commands, see run_nodes in common.sh.
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
PATH=$PATH:/usr/sbin

check() { need pgbouncer pgbouncer; }

start() {
  cat >"$dir/pgbouncer.ini" <<END
[databases]
postgres = $*
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $(port_of server)
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = 1
server_login_retry = 0
$(if [[ $(id -u) == 0 ]]; then echo 'user = nobody'; fi)
END
  start_node server pgbouncer "$dir/pgbouncer.ini"
  await_node server grep -q 'process up' "$dir/server.log"
  echo "postgres://postgres@$(hosts_of server)/postgres"
}

run_nodes "$@"
