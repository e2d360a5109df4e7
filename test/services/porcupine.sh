#!/usr/bin/env bash
# The checker of linearizability in test/nemesis/porcupine. Building it needs Go 1.19 or later.
#
#   porcupine.sh check   builds it, and prints its path. Installs Go and fetches Porcupine in CI or with INSTALL=1 only
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir" "$programs"

[[ ${1:-} == check ]] || fail 'use check'
cd "$(dirname "${BASH_SOURCE[0]}")/../nemesis/porcupine"
# A changed model is built again.
program=$programs/porcupine-$(cat go.* ./*.go | cksum | cut -d' ' -f1)

if [[ ! -x $program ]]; then
  need go golang-go
  GOPROXY=off go mod download 2>/dev/null || may_install 'the Go module of Porcupine'
  said=$(CGO_ENABLED=0 go build -buildvcs=false -o "$program.$$" . 2>&1) || fail "go could not build the checker: $said"
  mv "$program.$$" "$program"
fi
echo "$program"
