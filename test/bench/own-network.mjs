/**
 * Puts a generator into a network namespace of its own, as if it ran on another machine: it has its own address and ports, and its
 * packets pass a virtual cable. There 127.0.0.1 leads over that cable to this machine, so that no system has to listen elsewhere.
 * The namespace and the cable end with the generator. It needs Linux, root, and the packages iproute2 and util-linux.
 */

/** Addresses are from the range for benchmarks (RFC 2544), four for each process. */
const SCRIPT = `
set -e
place=$(( $$ % 16384 * 4 ))
outer=198.18.$(( place / 256 )).$(( place % 256 + 1 ))
inner=198.18.$(( place / 256 )).$(( place % 256 + 2 ))
ip link add eth0 type veth peer name bench$$ netns $PPID
nsenter --target $PPID --net sh -ec "
  echo 1 > /proc/sys/net/ipv4/conf/bench$$/route_localnet
  ip address add $outer/30 dev bench$$
  ip link set bench$$ up"
echo 1 > /proc/sys/net/ipv4/conf/eth0/route_localnet
ip address add $inner/30 dev eth0
ip link set eth0 up
ip route add 127.0.0.0/8 via $outer src $inner
exec "$@"
`;

/** The command and its arguments, to be started as they are. The process keeps its id. */
export function inOwnNetwork(command, args) {
  return ['unshare', ['--net', 'sh', '-c', SCRIPT, 'sh', command, ...args]];
}
