/**
 * Keeps the tests of this thread away from addresses that they do not own, even if the code under
 * test is broken. A connection, a datagram or a DNS query for such an address is reported, and
 * fails before a packet is sent. Worker threads and child processes are not covered.
 *
 * The guard classifies addresses without the product's code, which may be what is broken.
 */
import dgram from 'node:dgram';
import dns from 'node:dns';
import net from 'node:net';
import { tmpdir } from 'node:os';

/** The Node.js APIs that reach the network. The guard's own test passes fakes. */
export interface NetworkApis {
  readonly tcpSocket: object;
  readonly udpSocket: object;
  /** The modules and resolver prototypes whose methods take a callback. */
  readonly callbackDns: readonly object[];
  readonly promiseDns: readonly object[];
}

type Method = (...args: unknown[]) => unknown;
type Report = (message: string) => void;
type Interceptor<Self> = (self: Self, args: unknown[], proceed: Method) => unknown;

const NODE_APIS: NetworkApis = {
  tcpSocket: net.Socket.prototype,
  udpSocket: dgram.Socket.prototype,
  callbackDns: [dns, dns.Resolver.prototype],
  promiseDns: [dns.promises, dns.promises.Resolver.prototype],
};

/** The loopback addresses, and the wildcard addresses, which reach them. */
const LOOPBACK = new net.BlockList();
LOOPBACK.addSubnet('127.0.0.0', 8);
LOOPBACK.addAddress('0.0.0.0');
LOOPBACK.addSubnet('::', 127, 'ipv6');

/** The default ports of Rollcall's listeners, on which a developer's own cluster may listen. */
const DEFAULT_PORTS = new Set([2181, 8500, 8600, 8655, 8656, 8657, 8658, 8761, 18_000]);
const DEFAULT_HOST = /^(localhost|(::ffff:)?127\.0\.0\.1|0\.0\.0\.0|::1?)$/;
/** A TCP connection to this multicast address fails in the system call, as if it had no route. */
const UNROUTABLE_ADDRESS = '224.0.0.1';
/** These may forward queries even if they are on loopback, as systemd-resolved does. */
const SYSTEM_NAME_SERVERS = dns.getServers();

const isLoopback = (ip: string): boolean => LOOPBACK.check(ip, net.isIPv6(ip) ? 'ipv6' : 'ipv4');
const isLocalhost = (name: string): boolean => /(^|\.)localhost\.?$/i.test(name);
const isSystemSocket = (path: string): boolean =>
  /^(\/var)?\/run\//.test(path) && !path.startsWith(tmpdir());

function reject(report: Report, action: string): Error {
  const message = `a test tried to ${action}, which it does not own: use a free loopback port, a name under .invalid, or a fake`;
  report(message);
  return new Error(message);
}

function parseConnectArgs(args: unknown[]): { host?: string; port?: unknown; path?: string } {
  // `net.connect` passes its arguments to the socket as one array.
  const [first, second] = args.flat();
  if (typeof first === 'object') return first ?? {};
  if (Number.isNaN(Number(first))) return { path: `${first}` };
  return typeof second === 'string' ? { port: first, host: second } : { port: first };
}

function guardConnect(report: Report): Interceptor<net.Socket> {
  return (socket, args, proceed) => {
    const { host: givenHost, port, path } = parseConnectArgs(args);
    const host = givenHost || 'localhost';
    const isForeignIp = (ip: string) =>
      !isLoopback(ip) || (DEFAULT_HOST.test(ip) && DEFAULT_PORTS.has(Number(port)));
    if (!path && net.isIP(host) === 0) {
      // The caller may have its own lookup function. A socket that is destroyed here does not dial.
      socket.prependListener('lookup', (error, ip) => {
        if (!error && isForeignIp(ip)) socket.destroy(reject(report, `dial ${ip} port ${port}`));
      });
      return proceed(...args);
    }
    const isForeign = path
      ? isSystemSocket(path)
      : host !== UNROUTABLE_ADDRESS && isForeignIp(host);
    if (!isForeign) return proceed(...args);
    const error = reject(report, `dial ${path || `${host} port ${port}`}`);
    // The socket fails later, as a real one does, and buffers writes until then.
    process.nextTick(() => socket.destroy(error));
    return Object.assign(socket, { connecting: true });
  };
}

function getPeerAddress(socket: dgram.Socket): string | undefined {
  try {
    return socket.remoteAddress().address;
  } catch {
    return undefined;
  }
}

/** Only `send` is guarded, because connecting a UDP socket finds a route and sends nothing. */
function guardSend(report: Report): Interceptor<dgram.Socket> {
  return (socket, args, proceed) => {
    // The address follows the message and the port.
    const address = args.slice(2).findLast((arg) => typeof arg === 'string');
    const host = address || getPeerAddress(socket) || 'localhost';
    if (isLocalhost(host) || isLoopback(host)) return proceed(...args);
    throw reject(report, `send a datagram to ${host}`);
  };
}

function hasOwnNameServers(resolver: Partial<dns.Resolver> | undefined): boolean {
  const servers = resolver?.getServers?.() ?? SYSTEM_NAME_SERVERS;
  return servers.every(
    (server) =>
      !SYSTEM_NAME_SERVERS.includes(server) &&
      isLoopback(server.replace(/^\[(.*)\]:\d+$|^([\d.]+):\d+$/, '$1$2')),
  );
}

/** The guard answers for the reserved names `localhost` and `invalid`, as RFC 6761 recommends. */
function guardDns(report: Report, method: string, isPromise: boolean): Interceptor<dns.Resolver> {
  return (resolver, [name, ...rest], proceed) => {
    if (typeof name !== 'string' || name === '') return proceed(name, ...rest);
    if (method === 'lookup') {
      if (net.isIP(name) !== 0) return proceed(name, ...rest);
      if (isLocalhost(name)) return proceed('localhost', ...rest);
    } else if (method !== 'lookupService' && hasOwnNameServers(resolver)) {
      return proceed(name, ...rest);
    }
    if (!isLocalhost(name) && !/\.invalid\.?$/i.test(name)) reject(report, `resolve ${name}`);
    const syscall = method === 'lookup' ? 'getaddrinfo' : method;
    const fields = { code: 'ENOTFOUND', syscall, hostname: name };
    const error = Object.assign(new Error(`${syscall} ENOTFOUND ${name}`), fields);
    return isPromise ? Promise.reject(error) : process.nextTick(rest.at(-1) as Method, error);
  };
}

/**
 * Installs the guard, and returns a function that removes it. Named imports of `node:dns` see
 * either change only after `syncBuiltinESMExports`.
 */
export function guardNetwork(report: Report, apis = NODE_APIS): () => void {
  const restorers: (() => void)[] = [];
  const intercept = <Self>(owner: object, method: string, interceptor: Interceptor<Self>) => {
    const original: Method = Reflect.get(owner, method);
    // A proxy keeps the properties that `util.promisify` reads.
    const guarded = new Proxy(original, {
      apply: (_, self, args) => interceptor(self, args, original.bind(self)),
    });
    Reflect.set(owner, method, guarded);
    restorers.push(() => Reflect.set(owner, method, original));
  };
  intercept(apis.tcpSocket, 'connect', guardConnect(report));
  intercept(apis.udpSocket, 'send', guardSend(report));
  for (const owner of [...apis.callbackDns, ...apis.promiseDns])
    for (const method of Object.getOwnPropertyNames(owner))
      if (/^(lookup|resolve|reverse)/.test(method))
        intercept(owner, method, guardDns(report, method, apis.promiseDns.includes(owner)));
  return () => {
    for (const restore of restorers) restore();
  };
}
