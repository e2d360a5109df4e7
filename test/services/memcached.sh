#!/usr/bin/env bash
# A private Memcached server for tests.
#
#   memcached.sh start   prints the URL
#   memcached.sh check   fails if Memcached or its protocol checker is not installed
#   memcached.sh stop    ends it and removes its files
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir"

case ${1:-} in
  check) need memcached memcached && need memccapable libmemcached-tools ;;
  start)
    need memcached memcached
    # With the port -1, it picks a free one and writes it to the file.
    MEMCACHED_PORT_FILENAME=$dir/ports setsid memcached -l 127.0.0.1 -p -1 -U 0 -u "$(id -un)" -P "$dir/own.pid" >"$dir/memcached.log" 2>&1 </dev/null &
    echo $! >"$dir/pid"
    until [[ -s $dir/ports ]]; do
      kill -0 $! || fail "the server did not start. See $dir/memcached.log"
      sleep 0.1
    done
    echo "memcached://127.0.0.1:$(grep -om1 '[0-9]*$' "$dir/ports")"
    ;;
  stop)
    if [[ -f $dir/pid ]] && grep -qsF "$dir" "/proc/$(<"$dir/pid")/cmdline"; then kill -KILL "$(<"$dir/pid")"; fi
    rm -rf "$dir"
    ;;
  *) fail 'use check, start or stop' ;;
esac
