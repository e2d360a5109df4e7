#!/usr/bin/env bash
# The library with which the nemesis sets the clocks of servers.
#
#   faketime.sh check   fails if it is not installed
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir"

[[ ${1:-} == check ]] || fail 'use check'
need faketime faketime
