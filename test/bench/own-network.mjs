/**
 * Runs a load generator in its own network namespace, as if on another machine: it has its own
 * address and ports, and its packets cross a veth pair. Inside, 127.0.0.1 is routed to the host, so
 * that the systems under test need not listen on another address. The namespace and the veth pair
 * go away when the generator exits. Needs Linux, root, iproute2 and util-linux.
 */

/**
 * Sets up the namespace. Each process gets a /30 from the address range reserved for benchmarks
 * (RFC 2544).
 */
const SCRIPT = `
set -e
offset=$(( $$ % 16384 * 4 ))
outer=198.18.$(( offset / 256 )).$(( offset % 256 + 1 ))
inner=198.18.$(( offset / 256 )).$(( offset % 256 + 2 ))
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

/**
 * Wraps a command to run in a new network namespace, and returns the command and arguments to
 * spawn. The PID stays the same.
 *
 * @returns {[command: string, args: string[]]}
 */
export function inOwnNetwork(command, args) {
  return ['unshare', ['--net', 'sh', '-c', SCRIPT, 'sh', command, ...args]];
}
