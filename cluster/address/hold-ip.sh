#!/bin/sh
# Holds a floating IPv4 address on this machine for as long as `rollcall lock` runs this script.
# Run it as root, on Linux:
#   rollcall lock vip -- ./hold-ip.sh 10.0.0.100/24 eth0 [CHECK...]
# CHECK is a health check command for the server behind the address. After three consecutive
# failures, the address fails over to another machine.
set -u

[ $# -ge 2 ] && [ -n "${ROLLCALL_LOCK:-}" ] || {
  echo 'usage: rollcall lock NAME -- hold-ip.sh ADDRESS/LENGTH INTERFACE [CHECK...]' >&2
  exit 2
}
address=$1 ip=${1%/*} interface=$2
shift 2

# Lifetime of the address in seconds. The kernel removes the address unless it is renewed in time,
# even if these processes hang or are killed. The lock passes to another machine after six seconds
# at the earliest.
LIFE=3

fail() {
  echo "hold-ip: $*" >&2
  exit 1
}

# Prints the kernel's count of a process's voluntary context switches. The count stops increasing
# while the process hangs. Prints nothing if the process has exited.
waits_of() {
  sed -n 's/^voluntary_ctxt_switches:[^0-9]*//p' "/proc/$1/status" 2>/dev/null
}

# Watchdog: kill this script if it hangs while `rollcall` keeps running. Otherwise the address would
# expire while the lock stays held, and no other machine could take over.
(
  before=
  while now=$(waits_of $$) && [ -n "$now" ]; do
    [ "$now" != "$before" ] || kill -s KILL $$
    before=$now
    sleep 4
  done
) </dev/null >/dev/null 2>&1 &

# `rollcall` checks ten times per second that it still holds the lock. If it hangs, another machine
# may acquire the lock, so the address is renewed only while `rollcall` makes progress.
waits=
is_watched() {
  before=$waits
  waits=$(waits_of "$PPID")
  [ -n "$waits" ] && [ "$waits" != "$before" ]
}

is_here() {
  [ -n "$(ip -4 address show dev "$interface" to "$ip")" ]
}

# Checks with ARP that no other machine has the address. If the previous lock holder was killed, its
# kernel removes the address within a few seconds.
is_free() {
  arping -q -D -c 1 -w 1 -I "$interface" "$ip"
  case $? in
    0) return 0 ;;
    1) return 1 ;;
    *) fail "cannot check whether $ip is in use: this requires arping from iputils, permission to run it, and $interface to be up" ;;
  esac
}

# Resets the TCP connections to the address, so that clients notice immediately and reconnect.
cut_connections() {
  ss -K -t -n src "$ip" >/dev/null 2>&1
}

leave() {
  cut_connections
  ip address del "$address" dev "$interface" 2>/dev/null
}

trap leave EXIT
trap 'exit 143' TERM INT HUP

taken=0 ill=0
while :; do
  if [ $# -gt 0 ] && ! timeout 1 "$@" >/dev/null 2>&1; then
    ill=$((ill + 1))
    [ "$ill" -lt 3 ] || fail "the server behind $ip failed its health check: $*"
  else
    ill=0
  fi
  if ! is_watched; then
    :
  elif is_here || is_free; then
    taken=0
    ip address replace "$address" dev "$interface" valid_lft "$LIFE" preferred_lft "$LIFE" || fail "$ip was not added to $interface"
    # Send a gratuitous ARP every second, so that neighbors update stale ARP cache entries.
    arping -q -U -c 1 -I "$interface" "$ip" &
  else
    taken=$((taken + 1))
    [ "$taken" -lt 10 ] || fail "another machine uses $ip without holding $ROLLCALL_LOCK: remove the address from that machine"
  fi
  sleep 1 &
  wait $!
done
