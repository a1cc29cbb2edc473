/**
 * Shows `run` whether this process has written to an instance in a protocol whose requests it cannot
 * see, such as gRPC or that of a database. A pooled connection serves many calls, so a write counts
 * for every attempt at that server. Connections of the observed HTTP clients are exempt, and on those
 * of `node:http2` only the reported writes count.
 *
 * A pool may connect long before the first `run`, so sockets are recorded from the import on. Until
 * then they are only kept in a set.
 */
import { subscribe } from 'node:diagnostics_channel';
import { isIP, type Socket } from 'node:net';
import { normalizeHost } from '../../common/model/connect-target.js';
import type { Instance } from '../../common/model/instance.js';

/** Stands for every server that was dialed by its IP address, which any name may resolve to. */
const ANY_IP = '*';

/** The connections to one host and port. It exists while it has a socket or an observer. */
class Server {
  static readonly #byKey = new Map<string, Server>();
  readonly #key: string;
  readonly #bytesAtStart = new Map<Socket, number>();
  /** The bytes of removed sockets, and one for each reported write. */
  #otherBytes = 0;
  #references = 0;

  private constructor(key: string) {
    this.#key = key;
  }

  static retain(host: string, port: number): Server {
    const server = Server.#byKey.getOrInsertComputed(`${host} ${port}`, (key) => new Server(key));
    server.#references++;
    return server;
  }

  release(): void {
    if (--this.#references === 0) Server.#byKey.delete(this.#key);
  }

  add(socket: Socket, bytesAtStart: number): void {
    this.#bytesAtStart.set(socket, bytesAtStart);
  }

  remove(socket: Socket): void {
    const atStart = this.#bytesAtStart.get(socket);
    if (atStart !== undefined) this.#otherBytes += getBytesWritten(socket) - atStart;
    this.#bytesAtStart.delete(socket);
  }

  addWrite(): void {
    this.#otherBytes++;
  }

  countBytes(): number {
    let bytes = this.#otherBytes;
    for (const [socket, atStart] of this.#bytesAtStart) bytes += getBytesWritten(socket) - atStart;
    return bytes;
  }
}

interface Connection {
  /** The host name that was dialed, if any. */
  name?: string;
  /** `upgraded`: it began as HTTP, and may now carry any protocol. */
  protocol: 'unknown' | 'http' | 'http2' | 'upgraded';
  /** Set while its writes are counted. */
  servers?: readonly Server[] | undefined;
}

const connections = new Map<Socket, Connection>();
let isCounting = false;

const getBytesWritten = (socket: Socket): number => socket.bytesWritten ?? 0;

subscribe('net.client.socket', (message) => {
  const { socket } = message as { readonly socket: Socket };
  if (connections.has(socket)) return;
  const connection: Connection = { protocol: 'unknown' };
  connections.set(socket, connection);
  socket.once('lookup', (_error, _address, _family, name) => {
    connection.name = name;
  });
  socket.prependOnceListener('connect', () => startCounting(socket, connection, 0));
  socket.once('close', () => {
    stopCounting(socket, connection);
    connections.delete(socket);
  });
});

function startCounting(socket: Socket, connection: Connection, bytesAtStart: number): void {
  if (!isCounting || connection.protocol === 'http' || connection.servers !== undefined) return;
  const { remoteAddress, remotePort } = socket;
  if (remoteAddress === undefined || remotePort === undefined) return;
  const hosts = [remoteAddress, connection.name ?? ANY_IP];
  connection.servers = hosts.map((host) => Server.retain(normalizeHost(host), remotePort));
  for (const server of connection.servers) server.add(socket, bytesAtStart);
}

function stopCounting(socket: Socket, connection: Connection): void {
  for (const server of connection.servers ?? []) {
    server.remove(socket);
    server.release();
  }
  connection.servers = undefined;
}

/** Exempts a socket whose requests are observed one by one. Call it before they are written. */
export function markAsHttp(socket: Socket): void {
  const connection = connections.get(socket);
  if (connection?.protocol !== 'unknown') return;
  connection.protocol = 'http';
  stopCounting(socket, connection);
}

/**
 * Stops counting the bytes of a connected socket of `node:http2`, whose streams are observed one by
 * one. Returns the host that was dialed, or undefined if the socket is observed in another way.
 */
export function markAsHttp2(socket: Socket): string | undefined {
  const connection = connections.get(socket);
  if (connection?.servers === undefined || connection.protocol === 'upgraded') return undefined;
  connection.protocol = 'http2';
  for (const server of connection.servers) server.remove(socket);
  return connection.name ?? socket.remoteAddress;
}

/** Counts a write to a socket of `node:http2` that may belong to any attempt. */
export function reportWrite(socket: Socket): void {
  for (const server of connections.get(socket)?.servers ?? []) server.addWrite();
}

/** Ends the exemption of a socket that is about to become a WebSocket or a tunnel. */
export function markAsUpgraded(socket: Socket): void {
  const connection = connections.get(socket);
  if (connection === undefined) return;
  connection.protocol = 'upgraded';
  if (!socket.connecting) startCounting(socket, connection, getBytesWritten(socket));
}

/** Observes the writes to all ports of an instance, from its creation until `end` is called. */
export class SocketObserver {
  readonly #servers: readonly Server[];
  readonly #bytesAtStart: number;

  constructor({ address, port, ports }: Instance) {
    if (!isCounting) {
      isCounting = true;
      for (const [socket, connection] of connections)
        if (!socket.connecting) startCounting(socket, connection, 0);
    }
    const hosts = isIP(address) === 0 ? [normalizeHost(address), ANY_IP] : [normalizeHost(address)];
    this.#servers = [port, ...Object.values(ports)].flatMap((it) =>
      hosts.map((host) => Server.retain(host, it)),
    );
    this.#bytesAtStart = this.#countBytes();
  }

  /** Returns whether anything was written. */
  end(): boolean {
    for (const server of this.#servers) server.release();
    return this.#countBytes() !== this.#bytesAtStart;
  }

  #countBytes(): number {
    return this.#servers.reduce((sum, server) => sum + server.countBytes(), 0);
  }
}
