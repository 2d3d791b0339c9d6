#!/bin/bash
# The private network of one scenario. It runs as process 1 of its own user, PID, mount and network
# namespaces, so every process of the scenario ends with it. Each line of input is a command.
set -eu

ip link set lo up
ip link add bridge type bridge
ip link set bridge up
mkdir -p "$WORLD/machines" "$WORLD/backups" "$WORLD/checkout" "$WORLD/etc"
# The machines cover /etc, /mnt and /var/lib, where the checkout may be.
mount --rbind "$CHECKOUT" "$WORLD/checkout"
mount --rbind /etc "$WORLD/etc"
{
  echo "127.0.0.1 localhost"
  for number in 1 2 3 4 5 6 7 8 9; do echo "10.0.0.$number node$number"; done
} > "$WORLD/hosts"

# Gives the calling mount namespace its own /etc, /var/lib and /var/log, and a shared /mnt/backups.
prepare_machine() {
  local folder=$WORLD/machines/$1 entry
  mkdir -p "$folder"/{home,etc,var/lib,var/log,mnt/backups}
  ln -s "$WORLD"/etc/* "$folder/etc/"
  for entry in hosts passwd raft resolv.conf systemd; do rm -f "$folder/etc/$entry"; done
  ln -s "$WORLD/hosts" "$folder/etc/hosts"
  # The service's user is an alias of the scenario's only user.
  { grep -v ^raft: "$WORLD/etc/passwd"; echo raft:x:0:0::/:; } > "$folder/etc/passwd"
  mkdir -p "$folder"/etc/{raft,systemd/system}
  for entry in etc var/lib var/log mnt; do mount --bind "$folder/$entry" "/$entry"; done
  mount --bind "$WORLD/backups" /mnt/backups
  echo "$1" | xargs hostname
  ip link set lo up
}
export -f prepare_machine

# The workstation of the example cluster has its secret. A script could not set that in the shell.
configure_cluster() { command configure_cluster "$@" && export RAFT_SECRET_FILE=~/prod.secret; }
start_cluster() { command start_cluster "$@" && export RAFT_SECRET_FILE=~/prod.secret; }
export -f configure_cluster start_cluster

# Starts the shell of a machine: node1 has the address 10.0.0.1, and the workstation 10.0.0.100.
add_machine() {
  local name=$1 folder=$WORLD/machines/$1 number=${1#node} pid
  [ "$name" != workstation ] || number=100
  mkdir -p "$folder"
  mkfifo "$folder/input" "$folder/started"
  # Job control keeps SIGINT enabled in the machine's processes.
  set -m
  # shellcheck disable=SC2016 # The inner shell expands these variables.
  HOME=$folder/home unshare --net --mount --uts bash -ec \
    'prepare_machine "$1"; cd; echo $$ > ../started; exec bash <> ../input' - "$name" &
  set +m
  read -r -t 200 pid <> "$folder/started"
  echo "$pid" > "$folder/pid"
  ip link add "port$number" type veth peer name eth0 netns "$pid"
  ip link set "port$number" master bridge up
  nsenter --target "$pid" --net sh -ec \
    "ip address add 10.0.0.$number/24 dev eth0; ip link set eth0 up; ip route add default dev eth0"
}

while read -r line; do eval "$line"; done
