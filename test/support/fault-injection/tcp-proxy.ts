/**
 * Fault-injecting TCP proxy. It can refuse, close, blackhole or delay connections, flip bits, and
 * cut a stream in the middle. Its randomness is seeded, so failures are reproducible.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export interface ProxyOptions {
  /** The HOST:PORT that the proxy forwards to. */
  readonly target: string;
  readonly seed?: number;
}

/** The faults to inject into one direction of one connection. */
interface Fault {
  /** Flip a bit of the byte at this offset. */
  flipAt: number | undefined;
  /** Close the connection after this many bytes. */
  cutAt: number | undefined;
}

export type Direction = 'toTarget' | 'toClient';

interface Link {
  readonly client: Socket;
  readonly target: Socket;
}

interface Pipe {
  readonly direction: Direction;
  readonly from: Socket;
  readonly to: Socket;
  readonly fault: Fault;
  readonly clientPort: number;
  bytesForwarded: number;
  flipNextAt: number;
}

export class FaultProxy {
  readonly #server: Server;
  readonly #target: { host: string; port: number };
  readonly #random: () => number;
  readonly #links = new Set<Link>();
  readonly #nextFaults: Record<Direction, Fault> = { toTarget: noFault(), toClient: noFault() };
  #isRefusing = false;
  /** Selects the blackholed connections by the client's source port. */
  #isBlackholed: (clientPort: number) => boolean = matchNone;
  #delayMs: readonly [number, number] = [0, 0];
  #flipIntervalBytes = 0;

  private constructor(server: Server, options: ProxyOptions) {
    const colon = options.target.lastIndexOf(':');
    const port = Number(options.target.slice(colon + 1));
    this.#server = server;
    this.#target = { host: options.target.slice(0, colon), port };
    this.#random = createSeededRandom(options.seed ?? 1);
    server.on('connection', (client) => this.#accept(client));
  }

  static async start(options: ProxyOptions): Promise<FaultProxy> {
    const server = createServer({ noDelay: true });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return new FaultProxy(server, options);
  }

  /** HOST:PORT to connect to instead of the target. */
  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  get connections(): number {
    return this.#links.size;
  }

  /**
   * Closes every connection; new ones are still accepted. With `reset`, sends a TCP RST instead of
   * a FIN.
   */
  closeConnections(mode: 'end' | 'reset' = 'end'): void {
    for (const { client, target } of this.#links) {
      for (const socket of [client, target]) {
        if (mode === 'reset') socket.resetAndDestroy();
        else socket.destroy();
      }
    }
  }

  /** Resets new connections immediately until `heal` is called. */
  refuse(): void {
    this.#isRefusing = true;
  }

  /**
   * Stops forwarding in both directions without closing connections, until `heal` is called.
   * `matches` limits this to certain connections, by the client's source port.
   */
  blackhole(matches: (clientPort: number) => boolean = matchAll): void {
    this.#isBlackholed = matches;
    for (const link of this.#links) this.#pauseIfBlackholed(link);
  }

  /** Delays every chunk by a seeded random time between `minMs` and `maxMs`. Order is preserved. */
  delay(minMs: number, maxMs = minMs): void {
    this.#delayMs = [minMs, maxMs];
  }

  /** Flips one bit of the byte at `offset` of the next connection. */
  flipByteAt(offset: number, direction: Direction = 'toTarget'): void {
    this.#nextFaults[direction].flipAt = offset;
  }

  /** Flips one random bit about every `bytes` bytes, in both directions of all new connections. */
  flipWithinEvery(bytes: number): void {
    this.#flipIntervalBytes = bytes;
  }

  /** Closes the next connection after `offset` bytes. */
  cutAt(offset: number, direction: Direction = 'toTarget'): void {
    this.#nextFaults[direction].cutAt = offset;
  }

  /** Removes all faults. Data that was held back is forwarded first. */
  heal(): void {
    this.#isRefusing = false;
    this.#isBlackholed = matchNone;
    this.#delayMs = [0, 0];
    this.#flipIntervalBytes = 0;
    this.#nextFaults.toTarget = noFault();
    this.#nextFaults.toClient = noFault();
    for (const { client, target } of this.#links) {
      client.resume();
      target.resume();
    }
  }

  async close(): Promise<void> {
    const closed = once(this.#server, 'close');
    this.#server.close();
    this.closeConnections();
    await closed;
  }

  #accept(client: Socket): void {
    if (this.#isRefusing) {
      client.on('error', () => {});
      client.resetAndDestroy();
      return;
    }
    const target = connect({ ...this.#target, noDelay: true, allowHalfOpen: true });
    const link = { client, target };
    this.#links.add(link);
    this.#pipe({ direction: 'toTarget', from: client, to: target });
    this.#pipe({ direction: 'toClient', from: target, to: client });
    const cleanUp = () => {
      this.#links.delete(link);
      client.destroy();
      target.destroy();
    };
    client.once('close', cleanUp);
    target.once('close', cleanUp);
    this.#pauseIfBlackholed(link);
  }

  #pauseIfBlackholed({ client, target }: Link): void {
    if (!this.#isBlackholed(client.remotePort ?? 0)) return;
    client.pause();
    target.pause();
  }

  #pipe(endpoints: Pick<Pipe, 'direction' | 'from' | 'to'>): void {
    const client = endpoints.direction === 'toTarget' ? endpoints.from : endpoints.to;
    const pipe = {
      ...endpoints,
      clientPort: client.remotePort ?? 0,
      fault: this.#nextFaults[endpoints.direction],
      bytesForwarded: 0,
      flipNextAt: this.#pickFlipOffset(0),
    };
    this.#nextFaults[endpoints.direction] = noFault();
    let tail: Promise<void> = Promise.resolve();
    const inOrder = (work: () => void) => {
      const delay = this.#isDelaying() ? this.#wait() : undefined;
      tail = Promise.all([tail, delay]).then(work);
    };
    // Ignore socket errors, because this proxy breaks connections on purpose.
    endpoints.from.on('error', () => {});
    endpoints.from.on('data', (chunk: Buffer) => inOrder(() => this.#forward(pipe, chunk)));
    endpoints.from.once('end', () => inOrder(() => void endpoints.to.end()));
  }

  #pickFlipOffset(from: number): number {
    return from + Math.floor(this.#random() * this.#flipIntervalBytes);
  }

  /**
   * Flips a random bit of the byte at `offset`. Does nothing if the offset is outside the chunk.
   */
  #flip(chunk: Buffer, offset: number): void {
    if (offset < 0 || offset >= chunk.length) return;
    chunk[offset]! ^= 1 << Math.floor(this.#random() * 8);
  }

  #isDelaying(): boolean {
    return this.#delayMs[1] > 0;
  }

  #wait(): Promise<void> {
    const [min, max] = this.#delayMs;
    return new Promise((resolve) => setTimeout(resolve, min + this.#random() * (max - min)));
  }

  #forward(pipe: Pipe, chunk: Buffer): void {
    if (pipe.to.destroyed) return;
    const { flipAt, cutAt } = pipe.fault;
    const start = pipe.bytesForwarded;
    pipe.bytesForwarded += chunk.length;
    if (flipAt !== undefined) this.#flip(chunk, flipAt - start);
    if (this.#flipIntervalBytes > 0 && pipe.flipNextAt < pipe.bytesForwarded) {
      this.#flip(chunk, pipe.flipNextAt - start);
      pipe.flipNextAt = this.#pickFlipOffset(pipe.bytesForwarded);
    }
    if (cutAt !== undefined && pipe.bytesForwarded >= cutAt) {
      pipe.to.write(chunk.subarray(0, cutAt - start), () => pipe.to.destroy());
      pipe.from.destroy();
      return;
    }
    if (!pipe.to.write(chunk)) this.#pauseUntilDrained(pipe);
  }

  #pauseUntilDrained(pipe: Pipe): void {
    pipe.from.pause();
    // Chunks read before the pause may still arrive, but one 'drain' listener is enough.
    if (pipe.to.listenerCount('drain') > 0) return;
    pipe.to.once('drain', () => {
      if (!this.#isBlackholed(pipe.clientPort)) pipe.from.resume();
    });
  }
}

function noFault(): Fault {
  return { flipAt: undefined, cutAt: undefined };
}

/** Creates a small, portable seeded generator (Mulberry32) of numbers in [0, 1). */
export function createSeededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

function matchAll(): boolean {
  return true;
}

function matchNone(): boolean {
  return false;
}
