#!/usr/bin/env bash
# Starts a temporary cluster of three nodes, scripts it, and removes it again.
#
# Usage: [RAFT=path/to/raft] bash cluster.sh [PORT PORT PORT]
set -euo pipefail

addresses=([1]="127.0.0.1:${1:-7338}" [2]="127.0.0.1:${2:-7348}" [3]="127.0.0.1:${3:-7358}")
if ! binary=$(type -P "${RAFT:-raft}"); then
  echo "Cannot find ${RAFT:-raft}: add it to PATH, or set RAFT to its path" >&2
  exit 127
fi

# Your own settings, such as a backup destination, must not apply to this cluster.
for variable in ${!RAFT_*}; do unset "$variable"; done
export RAFT_ENDPOINTS="${addresses[1]},${addresses[2]},${addresses[3]}" RAFT_TIMEOUT=30s

# With --cluster, a command refuses to use another cluster on the same ports.
cluster=example-$$
raft() { "$binary" --cluster "$cluster" "$@"; }

folder=
clean_up() {
  local code=$?
  trap '' INT TERM HUP
  { for pid in $(jobs -pr); do kill -KILL "$pid" || true; done && wait; } 2> /dev/null
  # A code above 128 reports a signal. After other failures, the logs may have the cause.
  if ((code > 0 && code < 128)); then tail -n 5 "$folder"/*.log >&2 || true; fi
  rm -rf "$folder"
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
folder=$(trap '' INT && mktemp -d)

# Repeats a command after an outage (exit codes 5 and 6) or a lost response (7).
# A write needs a --request-id, so that the cluster applies it only once.
retry() {
  local code
  for _ in 1 2 3; do
    "$@" && return 0 || code=$?
    case $code in 5 | 6 | 7) ;; *) break ;; esac
  done
  return "$code"
}

echo "== Start three nodes"
for id in 1 2 3; do
  "$binary" start --id "$id" --cluster "$cluster" --data "$folder/$id" \
    --peers "1=${addresses[1]},2=${addresses[2]},3=${addresses[3]}" > "$folder/$id.log" 2>&1 &
  pids[id]=$!
done
raft wait healthy --voters 3

echo "== Compare and set"
revision=$(raft put release v1 --field revision)
raft put release v2 --if-revision "$revision"
# The revision is now outdated. Exit code 4 distinguishes that from an outage.
code=0
raft put release v3 --if-revision "$revision" 2> /dev/null || code=$?
[ "$code" -eq 4 ]
echo "the outdated write was refused"

echo "== Run a job under a lock"
# shellcheck disable=SC2016 # The job expands the variable, which raft lock sets.
raft lock deploy -- "$BASH" -c 'echo "deploying with fencing token $RAFT_LOCK_TOKEN"'

echo "== Kill the leader, and repeat a write"
retry raft incr orders --request-id order-17
leader=$(raft status --field leader.id)
{ kill -KILL "${pids[leader]}" && wait "${pids[leader]}"; } 2> /dev/null || true
# The new leader knows the request id, and returns the first result.
retry raft incr orders --request-id order-17
orders=$(retry raft get orders)
[ "$orders" -eq 1 ]
echo "the order was counted once"

echo "== Take a backup"
mkdir "$folder/backups"
retry raft backup run "$folder/backups"
