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
interface Damage {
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
  readonly damage: Damage;
  readonly clientPort: number;
  passed: number;
  flipNextAt: number;
}

export class LinkProxy {
  readonly #server: Server;
  readonly #target: { host: string; port: number };
  readonly #random: () => number;
  readonly #links = new Set<Link>();
  readonly #next: Record<Direction, Damage> = { toTarget: noDamage(), toClient: noDamage() };
  #isRefusing = false;
  /** Selects the blackholed connections by the client's source port. */
  #isSilent: (clientPort: number) => boolean = nobody;
  #delayMs: readonly [number, number] = [0, 0];
  #flipWithin = 0;

  private constructor(server: Server, options: ProxyOptions) {
    const colon = options.target.lastIndexOf(':');
    const port = Number(options.target.slice(colon + 1));
    this.#server = server;
    this.#target = { host: options.target.slice(0, colon), port };
    this.#random = randomFrom(options.seed ?? 1);
    server.on('connection', (client) => this.#accept(client));
  }

  static async start(options: ProxyOptions): Promise<LinkProxy> {
    const server = createServer({ noDelay: true });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return new LinkProxy(server, options);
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
  closeConnections(how: 'end' | 'reset' = 'end'): void {
    for (const { client, target } of this.#links) {
      for (const socket of [client, target]) {
        if (how === 'reset') socket.resetAndDestroy();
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
  blackhole(whose: (clientPort: number) => boolean = everybody): void {
    this.#isSilent = whose;
    for (const link of this.#links) this.#holdIfSilent(link);
  }

  /** Delays every chunk by a seeded random time between `minMs` and `maxMs`. Order is preserved. */
  delay(minMs: number, maxMs = minMs): void {
    this.#delayMs = [minMs, maxMs];
  }

  /** Flips one bit of the byte at `offset` of the next connection. */
  flipByteAt(offset: number, direction: Direction = 'toTarget'): void {
    this.#next[direction].flipAt = offset;
  }

  /** Flips one random bit about every `bytes` bytes, in both directions of all new connections. */
  flipWithinEvery(bytes: number): void {
    this.#flipWithin = bytes;
  }

  /** Closes the next connection after `offset` bytes. */
  cutAt(offset: number, direction: Direction = 'toTarget'): void {
    this.#next[direction].cutAt = offset;
  }

  /** Removes all faults. Data that was held back is forwarded first. */
  heal(): void {
    this.#isRefusing = false;
    this.#isSilent = nobody;
    this.#delayMs = [0, 0];
    this.#flipWithin = 0;
    this.#next.toTarget = noDamage();
    this.#next.toClient = noDamage();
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
    const forget = () => {
      this.#links.delete(link);
      client.destroy();
      target.destroy();
    };
    client.once('close', forget);
    target.once('close', forget);
    this.#holdIfSilent(link);
  }

  #holdIfSilent({ client, target }: Link): void {
    if (!this.#isSilent(client.remotePort ?? 0)) return;
    client.pause();
    target.pause();
  }

  #pipe(ends: Pick<Pipe, 'direction' | 'from' | 'to'>): void {
    const client = ends.direction === 'toTarget' ? ends.from : ends.to;
    const pipe = {
      ...ends,
      clientPort: client.remotePort ?? 0,
      damage: this.#next[ends.direction],
      passed: 0,
      flipNextAt: this.#drawFlip(0),
    };
    this.#next[ends.direction] = noDamage();
    let tail: Promise<void> = Promise.resolve();
    const inOrder = (work: () => void) => {
      const waited = this.#isDelaying() ? this.#wait() : undefined;
      tail = Promise.all([tail, waited]).then(work);
    };
    // Ignore socket errors, because this proxy breaks connections on purpose.
    ends.from.on('error', () => {});
    ends.from.on('data', (piece: Buffer) => inOrder(() => this.#pass(pipe, piece)));
    ends.from.once('end', () => inOrder(() => void ends.to.end()));
  }

  #drawFlip(from: number): number {
    return from + Math.floor(this.#random() * this.#flipWithin);
  }

  /**
   * Flips a random bit of the byte at `offset`. Does nothing if the offset is outside the chunk.
   */
  #flip(piece: Buffer, offset: number): void {
    if (offset < 0 || offset >= piece.length) return;
    piece[offset]! ^= 1 << Math.floor(this.#random() * 8);
  }

  #isDelaying(): boolean {
    return this.#delayMs[1] > 0;
  }

  #wait(): Promise<void> {
    const [min, max] = this.#delayMs;
    return new Promise((resolve) => setTimeout(resolve, min + this.#random() * (max - min)));
  }

  #pass(pipe: Pipe, piece: Buffer): void {
    if (pipe.to.destroyed) return;
    const { flipAt, cutAt } = pipe.damage;
    const start = pipe.passed;
    pipe.passed += piece.length;
    if (flipAt !== undefined) this.#flip(piece, flipAt - start);
    if (this.#flipWithin > 0 && pipe.flipNextAt < pipe.passed) {
      this.#flip(piece, pipe.flipNextAt - start);
      pipe.flipNextAt = this.#drawFlip(pipe.passed);
    }
    if (cutAt !== undefined && pipe.passed >= cutAt) {
      pipe.to.write(piece.subarray(0, cutAt - start), () => pipe.to.destroy());
      pipe.from.destroy();
      return;
    }
    if (!pipe.to.write(piece)) this.#holdUntilDrained(pipe);
  }

  #holdUntilDrained(pipe: Pipe): void {
    pipe.from.pause();
    // Chunks read before the pause may still arrive, but one 'drain' listener is enough.
    if (pipe.to.listenerCount('drain') > 0) return;
    pipe.to.once('drain', () => {
      if (!this.#isSilent(pipe.clientPort)) pipe.from.resume();
    });
  }
}

function noDamage(): Damage {
  return { flipAt: undefined, cutAt: undefined };
}

/** Creates a small, portable seeded generator (Mulberry32) of numbers in [0, 1). */
export function randomFrom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

function everybody(): boolean {
  return true;
}

function nobody(): boolean {
  return false;
}
