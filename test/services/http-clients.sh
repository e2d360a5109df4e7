#!/usr/bin/env bash
# Python with aiohttp, Go and Java, for the programs that call a server over HTTP in test/services/http.
#
#   http-clients.sh check               fails if one of them is not installed
#   http-clients.sh run file [arg…]     runs a source file that ends in .py, .go or .java
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir"
export CGO_ENABLED=0

# Prints a Python that has aiohttp. Debian's package serves only Debian's Python, which need not be first in the PATH.
python_with_aiohttp() {
  local python
  for python in python3 /usr/bin/python3; do
    if "$python" -c 'import aiohttp' 2>/dev/null; then
      echo "$python"
      return
    fi
  done
  return 1
}

check() {
  python_with_aiohttp >/dev/null || install_packages aiohttp python3-aiohttp
  need javac default-jdk-headless
  need go golang-go
  # Go compiles its standard library at the first use, which would take most of a test's time.
  go build net/http encoding/json
}

case ${1:-}:${2:-} in
  check:) check ;;
  run:*.py) exec "$(python_with_aiohttp)" "${@:2}" ;;
  run:*.go) exec go run "${@:2}" ;;
  run:*.java) exec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dfile.encoding=UTF-8 -Dstdout.encoding=UTF-8 "${@:2}" ;;
  *) fail 'use check, or run with a file that ends in .py, .go or .java' ;;
esac
