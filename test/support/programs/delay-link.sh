#!/bin/sh
# Delays the packets of one port of the bridge br0, in both directions. It uses VDE, because not
# every kernel has netem. Run it under `unshare --pid --kill-child`, so that one signal ends it all.
# Usage: delay-link.sh PORT MILLISECONDS NEW_DIRECTORY [LOSS_PERCENT]
set -eu
port=$1
ip link add "$port-br" up type bridge
ip link set "$port" master "$port-br"
for tap in "$port-a" "$port-b"; do
  ip tuntap add "$tap" mode tap
  # The default queue would drop a part of a large TCP window.
  ip link set "$tap" txqueuelen 10000
done
ip link set "$port-a" master "$port-br" up
ip link set "$port-b" master br0 up
# VDE's programs exchange datagrams, and drop those that do not fit in the receiver's queue.
echo 10000 >/proc/sys/net/unix/max_dgram_qlen
# A higher priority keeps the delay from growing on a busy machine.
nice -n -10 vde_switch --daemon --hub --tap "$port-a" --sock "$3"
until [ -S "$3/ctl" ]; do sleep 0.1; done
sleep infinity | nice -n -10 wirefilter -v "$3:tap://$port-b" -d "$2" -l "${4:-0}"
