#!/bin/sh
# Restarts the nodes of a cluster one at a time: rolling.sh --help
set -eu

usage() {
  cat <<'END'
usage: rolling.sh [--timeout DURATION] [--command COMMAND] ID[=HOST]...

Drains each node, restarts it over SSH, and waits until it has caught up and votes again.
It restarts a node only while all other nodes are in service, and stops at the first failure.

  ID[=HOST]  a node id, and its SSH destination (default: the host of its member address)
  --timeout  the time limit of each step, including the command, such as 90s or 2h (default: 30m)
  --command  what to run on each host (default: sudo systemctl restart raft)

The script runs raft, so set RAFT_ENDPOINTS to the addresses of all nodes. Also set
RAFT_SECRET_FILE to the cluster's secret, or RAFT_TLS_DIR to the certificate of an operator.
END
}

# The codes of raft health which mean that a node is out of service. Other findings, such as a late
# backup, do not stop the script, because a restart may be their fix.
OUT_OF_SERVICE='no_response|no_leader|no_quorum|leader_unconfirmed|membership_change|drained'
OUT_OF_SERVICE="$OUT_OF_SERVICE|member_[a-z_]*|unreachable_from_client|link_down|apply_behind"
OUT_OF_SERVICE="$OUT_OF_SERVICE|witness_unreachable|witness_active|data_directory_lost"
# These codes mean that a node runs but cannot serve. A restart may repair such a node.
BROKEN='stuck|all_stuck|sql_unavailable|disk_full|disk_stalled|witness_disk|state_divergence'

reject_usage() { # MESSAGE
  printf 'rolling.sh: %s\n  fix:  see rolling.sh --help\n' "$1" >&2
  exit 2
}

# Sets the text that report_failure prints if the script ends during the next step.
on_failure() { # MESSAGE FIX
  failure=$1
  fix=$2
}

report_failure() {
  [ $? -ne 0 ] || return 0
  [ -z "$ssh_pid" ] || kill "$ssh_pid" 2>/dev/null || :
  printf 'rolling.sh: %s\n  fix:  %s\n' "$failure" "$fix" >&2
  [ -z "$remaining" ] ||
    printf '        then run the script again for these nodes: %s\n' "$remaining" >&2
}

# Sets $timeout_seconds from $timeout.
parse_timeout() {
  count=${timeout%[smh]}
  case $count in
    '' | 0* | *[!0-9]* | "$timeout") reject_usage "Invalid --timeout $timeout" ;;
  esac
  case $timeout in
    *s) timeout_seconds=$count ;;
    *m) timeout_seconds=$((count * 60)) ;;
    *h) timeout_seconds=$((count * 3600)) ;;
  esac
}

# Prints a column of the node's row in raft member ls: 2 is its address, and 3 its vote.
member_column() { # ID COLUMN
  raft member ls --output text --quiet |
    awk -v id="$1" -v column="$2" '$1 == id { print $column; found = 1 } END { exit !found }'
}

# Sets $id and $host from an argument.
select_node() { # ID[=HOST]
  id=${1%%=*}
  address=$(member_column "$id" 2)
  case $1 in
    *=*) host=${1#*=} ;;
    *) host=$(printf '%s\n' "${address%:*}" | tr -d '[]') ;;
  esac
}

# Prints the findings in $report that have one of the codes, one in each line.
findings() { # CODES
  printf '%s\n' "$report" | tr '{' '\n' | grep -E "^\"code\":\"($1)\"" || :
}

# Prints the findings that must end before the restart of node $id, or after it.
obstacles() { # before|after
  # raft health also exits with an error code for findings that do not matter here.
  report=$(raft health --json 2>/dev/null) || :
  case $report in
    *'"findings":['*) ;;
    *) echo '"code":"no_response"' && return ;;
  esac
  own_faults=$(findings "$BROKEN" | grep -E "\"nodes\":\[([0-9]+,)*${id}[],]") || :
  if [ "$1" = after ]; then
    findings "$OUT_OF_SERVICE"
    printf '%s\n' "$own_faults"
    return
  fi
  findings "$OUT_OF_SERVICE" | grep -vF "\"nodes\":[$id]" || :
  # The restart of a broken node removes no working one, so other broken nodes do not prevent it.
  [ -n "$own_faults" ] || findings "$BROKEN"
}

wait_for_nodes() { # before|after
  deadline=$(($(date +%s) + timeout_seconds))
  reported=
  while :; do
    codes=$(obstacles "$1" | cut -d '"' -f 4 | sort -u | xargs)
    [ -n "$codes" ] || return 0
    if [ "$(date +%s)" -ge "$deadline" ]; then
      raft health >&2 || :
      return 4
    fi
    [ "$codes" = "$reported" ] || echo "waiting up to $timeout, because raft health reports: $codes"
    reported=$codes
    sleep 1
  done
}

# Runs the restart command with a time limit. macOS has no timeout command.
run_restart_command() {
  ssh -n "$host" "$restart_command" &
  ssh_pid=$!
  waited_seconds=0
  while kill -0 "$ssh_pid" 2>/dev/null; do
    if [ "$waited_seconds" -ge "$timeout_seconds" ]; then
      echo "rolling.sh: The command has not ended within $timeout, and may still run on $host" >&2
      return 4
    fi
    sleep 1
    waited_seconds=$((waited_seconds + 1))
  done
  ended_pid=$ssh_pid
  ssh_pid=
  wait "$ended_pid"
}

restart_node() {
  on_failure "Node $id was not restarted, because not all nodes are in service" \
    'follow the advice of raft health'
  wait_for_nodes before

  on_failure "Cannot drain node $id, so it was not restarted" \
    "follow the advice above; to cancel the restart, run raft undrain $id"
  vote=$(member_column "$id" 3)
  drained=$(raft status --quiet --field drained | tr -cs '0-9' ' ')
  # A standby or a spare is not drained, because raft undrain would give a standby a vote.
  case "$vote $drained " in
    *" $id "* | yes* | soon*) needs_drain=true ;;
    *) needs_drain=false ;;
  esac
  if $needs_drain; then raft drain "$id" --quiet --timeout "$timeout"; fi

  check="check raft health, and the node's log: ssh $host sudo journalctl -u raft"
  not_back="Node $id is not back in service, and no further node was restarted"
  on_failure "$not_back" "$check"
  if $needs_drain; then fix="$check; the node has no vote until you run raft undrain $id"; fi
  echo "restarting node $id on $host"
  run_restart_command
  if $needs_drain; then raft undrain "$id" --quiet --timeout "$timeout"; fi
  on_failure "$not_back" "$check"
  vote=$(member_column "$id" 3)
  if [ "$vote" = no ]; then state=caught-up; else state=voter; fi
  # Nothing has waited for a standby yet. Unlike raft wait, this prints why it is not back.
  $needs_drain || wait_for_nodes after
  raft wait member "$id" "$state" --quiet --timeout "$timeout"
  # raft wait member also succeeds for a voter that has stopped again.
  wait_for_nodes after
}

timeout=30m
restart_command='sudo systemctl restart raft'
while [ $# -gt 0 ]; do
  case $1 in
    -h | --help) usage && exit ;;
    --timeout | --command) [ -n "${2-}" ] || reject_usage "$1 needs a value" ;;
    *) break ;;
  esac
  case $1 in
    --timeout) timeout=$2 ;;
    --command) restart_command=$2 ;;
  esac
  shift 2
done
parse_timeout
[ $# -gt 0 ] || reject_usage 'Pass the ids of the nodes to restart'
for node in "$@"; do
  case ${node%%=*} in '' | *[!0-9]*) reject_usage "Expected ID or ID=HOST, found $node" ;; esac
done

remaining=$*
ssh_pid=
on_failure 'Interrupted before the first restart' 'no repair is needed'
trap report_failure EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# Check every argument first, so that a mistake does not leave the cluster partly restarted.
for node in "$@"; do
  on_failure "Cannot find node ${node%%=*} in the cluster, so no node was restarted" \
    'check RAFT_ENDPOINTS, and the ids in raft member ls'
  select_node "$node"
  on_failure "Cannot connect to $host with SSH, so no node was restarted" \
    "pass the node's SSH destination, as in $id=admin@server"
  ssh -n "$host" true
done

while [ $# -gt 0 ]; do
  on_failure "Cannot find node ${1%%=*} in the cluster, so it was not restarted" 'run raft health'
  select_node "$1"
  restart_node
  shift
  remaining=$*
done

on_failure 'The nodes were restarted, but the cluster is not healthy' 'run raft health'
raft wait healthy --timeout 2m
