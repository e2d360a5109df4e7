#!/bin/sh
# Changes the number of servers, one at a time, while the others keep running:
#
#   sh deploy/kubernetes/scale.sh 5 secrets/admin_token
#
# KUBECTL names the command, with any flags: KUBECTL='kubectl --namespace shop'.
# Each step can be repeated, so after an interruption, run the same command again.
set -eu
fail() { echo "scale.sh: $*" >&2; exit 2; }
[ $# -eq 2 ] || fail 'give the number of servers and the file of an admin token, such as: 5 secrets/admin_token'
wanted=$1 token_file=$2
[ -r "$token_file" ] || fail "cannot read $token_file"

kube() { ${KUBECTL:-kubectl} "$@"; }
admin() { kube exec -i sojourn-0 -- sh -c 'SOJOURN_TOKEN=$(cat) exec sojourn "$@"' sojourn "$@" <"$token_file"; }
field() { kube get statefulset sojourn --output "jsonpath={$1}"; }

count=$(field .spec.replicas)
founders=$(field '.spec.template.spec.containers[0].env[?(@.name=="REPLICAS")].value')
case $wanted in '' | 0* | *[!0-9]*) fail "the number of servers is \"$wanted\"; give $founders or more" ;; esac
[ "$wanted" -ge "$founders" ] || fail "the number of servers is $wanted; give $founders or more, as many as the cluster began with"
add() { admin region add "sojourn-$1" "ws://sojourn-$1.sojourn-peers:7400" --admin-url "http://sojourn-$1.sojourn-peers:7402" --force; }
# Adding a member again changes nothing, but it fails for a token that is not an admin's.
add 1 >/dev/null

# A new pod is not ready until the others accept it, and it has caught up with them.
join() {
  kube wait --for create "pod/sojourn-$1" --timeout 1m >/dev/null
  kube wait --for 'jsonpath={.status.containerStatuses[0].started}=true' "pod/sojourn-$1" --timeout 30m >/dev/null
  add "$1"
  kube wait --for condition=Ready "pod/sojourn-$1" --timeout 30m
}

# A pod stops before it is removed, so that its clients move to the others while it can still answer them.
leave() {
  kube wait --for delete "pod/sojourn-$1" --timeout 5m >/dev/null
  if admin status --json 2>/dev/null | grep -q "\"sojourn-$1\""; then admin region remove "sojourn-$1"; fi
}

# Finish what an interrupted run, or a plain `kubectl scale`, has begun.
ordinal=$founders
while [ "$ordinal" -lt "$count" ] && [ "$ordinal" -lt "$wanted" ]; do
  join "$ordinal"
  ordinal=$((ordinal + 1))
done
for ordinal in $(admin status --json 2>/dev/null | grep -o '"sojourn-[0-9]*"' | tr -dc '0-9\n' | sort -nru); do
  [ "$ordinal" -lt "$count" ] || leave "$ordinal"
done

while [ "$count" -lt "$wanted" ]; do
  kube scale statefulset sojourn --replicas $((count + 1))
  join "$count"
  count=$((count + 1))
done
while [ "$count" -gt "$wanted" ]; do
  count=$((count - 1))
  kube scale statefulset sojourn --replicas "$count"
  leave "$count"
done
echo "$count servers"
