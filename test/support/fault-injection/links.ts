/**
 * The simulated network of a fault injection test. Every connection between two members, or between
 * a client and a member, goes through a proxy that applies the rules of its two directions. Each
 * ordered pair of names has one effective rule, which also affects open connections. All randomness
 * comes from one seed.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { type Direction, LinkPipe, type LinkRule } from './pipe.js';
import { createSeededRandom } from './tcp-proxy.js';

export interface ListenOptions {
  /** The HOST:PORT that the proxy forwards to. */
  readonly target: string;
  readonly to: string;
  /** The proxy's listen address. Defaults to any free port of 127.0.0.1. */
  readonly listen?: { readonly host: string; readonly port: number };
  /**
   * Returns the name of the peer that connects from a source port. If it returns undefined, the
   * connection is reset.
   */
  readonly identifyPort: (port: number, proxyPort: number) => string | undefined;
}

interface Connection {
  readonly from: string;
  readonly to: string;
  readonly sockets: readonly [Socket, Socket];
  readonly pipes: readonly [LinkPipe, LinkPipe];
}

/** A direction of traffic, as the names [from, to]. */
export type DirectedPair = readonly [string, string];

interface ActiveRule {
  readonly keys: ReadonlySet<string>;
  readonly rule: LinkRule;
}

export class RigLinks {
  readonly #random: () => number;
  readonly #servers = new Map<string, Server>();
  readonly #connections = new Set<Connection>();
  readonly #directions = new Map<string, Direction>();
  readonly #activeRules = new Set<ActiveRule>();
  /** Callbacks by peer name, called when a connection opened by that peer starts to close. */
  readonly onEnd = new Map<string, () => void>();

  constructor(seed: number) {
    this.#random = createSeededRandom(seed);
  }

  /** Starts a proxy and returns the HOST:PORT to connect to instead of the target. */
  async listen(options: ListenOptions): Promise<string> {
    const server = createServer({ noDelay: true, allowHalfOpen: true });
    server.on('connection', (socket) => this.#accept(socket, options));
    const { host = '127.0.0.1', port = 0 } = options.listen ?? {};
    server.listen(port, host);
    await once(server, 'listening');
    const address = `${host}:${(server.address() as AddressInfo).port}`;
    this.#servers.set(address, server);
    return address;
  }

  /** Stops accepting connections at a proxy address. Open connections are not affected. */
  stopListening(address: string): void {
    this.#servers.get(address)?.close();
    this.#servers.delete(address);
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Applies a rule to the given directions and returns a function that removes it. Rules on the
   * same direction are merged, and the latest wins on conflicts.
   */
  addRule(directions: readonly DirectedPair[], rule: LinkRule): () => void {
    const activeRule = { keys: new Set(directions.map(directionKey)), rule };
    this.#activeRules.add(activeRule);
    for (const pair of directions) this.#direction(pair).bytes = 0;
    this.#apply();
    return () => {
      if (this.#activeRules.delete(activeRule)) this.#apply();
    };
  }

  /** Removes all rules. Data that was held back is delivered first. */
  clear(): void {
    this.#activeRules.clear();
    this.#apply();
  }

  /** Resets all connections between two names, in either direction. Returns how many there were. */
  cut(a: string, b: string): number {
    const matching = [...this.#connections].filter(
      ({ from, to }) => (from === a && to === b) || (from === b && to === a),
    );
    for (const { sockets } of matching) for (const socket of sockets) socket.resetAndDestroy();
    return matching.length;
  }

  async close(): Promise<void> {
    const closeEvents = [...this.#servers.values()].map((server) => once(server, 'close'));
    for (const server of this.#servers.values()) server.close();
    for (const { pipes, sockets } of this.#connections) {
      for (const pipe of pipes) pipe.stop();
      for (const socket of sockets) socket.destroy();
    }
    await Promise.all(closeEvents);
  }

  #accept(client: Socket, { target, to, identifyPort }: ListenOptions): void {
    client.on('error', () => {});
    const from =
      client.remotePort === undefined
        ? undefined
        : identifyPort(client.remotePort, client.localPort!);
    if (from === undefined || this.#direction([from, to]).rule.isRefused === true) {
      client.resetAndDestroy();
      return;
    }
    const colon = target.lastIndexOf(':');
    const host = target.slice(0, colon);
    const port = Number(target.slice(colon + 1));
    const server = connect({ host, port, noDelay: true, allowHalfOpen: true });
    server.on('error', () => {});
    this.#connectPipes({ from, to }, [client, server]);
  }

  #connectPipes(
    { from, to }: Pick<Connection, 'from' | 'to'>,
    sockets: readonly [Socket, Socket],
  ): void {
    const [client, server] = sockets;
    const random = this.#random;
    const pipes = [
      new LinkPipe({
        source: client,
        sink: server,
        direction: this.#direction([from, to]),
        random,
      }),
      new LinkPipe({
        source: server,
        sink: client,
        direction: this.#direction([to, from]),
        random,
      }),
    ] as const;
    const connection = { from, to, sockets, pipes };
    this.#connections.add(connection);
    let open = sockets.length;
    const onClosed = () => {
      if (--open > 0) return;
      for (const pipe of pipes) pipe.stop();
      this.#connections.delete(connection);
    };
    let isEnding = false;
    const onEnding = () => {
      if (!isEnding) this.onEnd.get(from)?.();
      isEnding = true;
    };
    for (const socket of sockets)
      socket.once('end', onEnding).once('close', onEnding).once('close', onClosed);
  }

  #direction(pair: DirectedPair): Direction {
    const key = directionKey(pair);
    const existing = this.#directions.get(key);
    if (existing !== undefined) return existing;
    const direction = { rule: this.#effectiveRule(key), bytes: 0 };
    this.#directions.set(key, direction);
    return direction;
  }

  #effectiveRule(key: string): LinkRule {
    const rules = [...this.#activeRules].filter(({ keys }) => keys.has(key));
    return Object.assign({}, ...rules.map(({ rule }) => rule));
  }

  #apply(): void {
    for (const [key, direction] of this.#directions) direction.rule = this.#effectiveRule(key);
    for (const { pipes } of this.#connections) for (const pipe of pipes) pipe.pump();
  }
}

const directionKey = ([from, to]: DirectedPair): string => `${from} ${to}`;
