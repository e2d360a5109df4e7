#!/usr/bin/env bash
# A private PostgreSQL server for tests.
#
#   postgres.sh start [-c setting=value]…   prints the URL. Starts an existing server with the same data and port
#   postgres.sh check                       fails if PostgreSQL is not installed
#   postgres.sh stop                        ends it and removes its data
#   postgres.sh crash                       ends it without notice. The data stay
#   postgres.sh save, postgres.sh restore   keep a copy of the data, and go back to it
#   postgres.sh standby                     adds a synchronous standby, and prints the URL of both
#   postgres.sh promote                     crashes the primary, and lets the standby take over
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir"
for bin in /usr/lib/postgresql/*/bin; do PATH=$PATH:$bin; done

# PostgreSQL refuses to run as root.
as=()
if [[ $(id -u) == 0 ]]; then
  as=(setpriv --reuid=postgres --regid=postgres --clear-groups)
  chmod a+x "$(dirname "$dir")"
fi
as_server() { (cd / && "${as[@]}" "$@") >>"$dir/commands.log" 2>&1 </dev/null; }

# ctl <node> …: a node is `primary` or `standby`, with its data in a directory of this name.
ctl() { as_server pg_ctl --pgdata="$dir/$1" --silent "${@:2}"; }
is_running() { [[ -f $dir/$1/postmaster.pid ]]; }
halt() { if is_running "$1"; then ctl "$1" stop --mode="$2"; fi; }

create() {
  node --print 'crypto.randomBytes(12).toString("base64")' >"$dir/password"
  if [[ ${#as[@]} != 0 ]]; then chown -R postgres "$dir"; fi
  as_server initdb --pgdata="$dir/primary" --username=postgres --pwfile="$dir/password" --auth=scram-sha-256 \
    --encoding=UTF8 --no-sync || fail "initdb failed. See $dir/commands.log"
  # For TLS, which clients may use or not. Recent versions of OpenSSL never take a self-signed certificate for revoked.
  certify "$dir/root" -subj /CN=authority
  certify "$dir/primary/server" -subj /CN=localhost -addext subjectAltName=DNS:localhost -CA "$dir/root.crt" -CAkey "$dir/root.key"
}

# certify <path without extension> <argument of openssl req>…
certify() {
  as_server openssl req -new -x509 -days 30 -nodes -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 \
    -keyout "$1.key" -out "$1.crt" "${@:2}" || fail "openssl failed. See $dir/commands.log"
}

# launch <node>: on the port that it had, or on a free one.
launch() {
  local attempt
  for attempt in 1 2 3; do
    [[ -f $dir/$1.port ]] || free_port >"$dir/$1.port"
    if ctl "$1" start --wait --log="$dir/$1.log" \
      --options="-p $(<"$dir/$1.port") -c listen_addresses=127.0.0.1 -c unix_socket_directories=$dir -c ssl=on $(<"$dir/options")"; then
      return
    fi
    # Another program may have taken the port in the meantime.
    grep -q 'Address already in use' "$dir/$1.log" || break
    rm "$dir/$1.port"
  done
  fail "the server did not start. See $dir/$1.log"
}

# url <node>…
url() {
  local hosts=() node password
  for node in "$@"; do hosts+=("127.0.0.1:$(<"$dir/$node.port")"); done
  password=$(node --print 'encodeURIComponent(fs.readFileSync(process.argv[1], "utf8").trim())' "$dir/password")
  (
    IFS=,
    echo "postgres://postgres:$password@${hosts[*]}/postgres"
  )
}

case ${1:-} in
  check) need initdb postgresql ;;
  start)
    need initdb postgresql
    [[ -d $dir/primary ]] || create
    echo "${@:2}" >"$dir/options"
    launch primary
    url primary
    ;;
  stop)
    for node in primary standby; do halt "$node" immediate || true; done
    rm -rf "$dir"
    ;;
  crash) halt primary immediate ;;
  save)
    halt primary fast
    as_server cp -a "$dir/primary" "$dir/saved"
    launch primary
    ;;
  restore)
    halt primary immediate
    rm -rf "$dir/primary"
    mv "$dir/saved" "$dir/primary"
    launch primary
    ;;
  standby)
    socket="host=$dir port=$(<"$dir/primary.port") user=postgres password=$(<"$dir/password")"
    as_server pg_basebackup --dbname="$socket application_name=standby" --pgdata="$dir/standby" --write-recovery-conf --checkpoint=fast ||
      fail "pg_basebackup failed. See $dir/commands.log"
    launch standby
    as_server psql "$socket" --command="alter system set synchronous_standby_names = 'standby'" --command='select pg_reload_conf()'
    until "${as[@]}" psql "$socket" --tuples-only --command='select sync_state from pg_stat_replication' 2>&1 | grep -qw sync; do sleep 0.1; done
    url primary standby
    ;;
  promote)
    halt primary immediate
    ctl standby promote --wait
    ;;
  *) fail 'use check, start, stop, crash, save, restore, standby or promote' ;;
esac
