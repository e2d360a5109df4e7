#!/usr/bin/env bash
# The programs to which test/deployment/files gives our alerts and the balancer's configuration. The tests start them themselves.
#
#   deploy-tools.sh check   fails if Prometheus or nginx is not installed
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
mkdir -p "$dir"

[[ ${1:-} == check ]] || fail 'use check'
need promtool prometheus
need nginx nginx-light
