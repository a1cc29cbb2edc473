/**
 * Snowflake-style ID generator. Each ID combines a timestamp, a worker ID and a sequence number, so
 * generating one needs no RPC. A worker ID is leased together with a time range: its node records
 * an upper bound on the timestamps that may be used. The next owner starts after that bound, so
 * neither a clock rollback nor a paused process can produce a duplicate. The local wall clock is
 * never read.
 */
import { hostname } from 'node:os';
import type { Cancel, Time } from '../../lib/environment.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { NodeStat, TreeNode } from '../../model/node.js';
import { childPath, nameOf } from '../../model/path.js';
import { NO_LOG } from '../core/log.js';
import { check, checkName, checkObject, checkOptions } from '../core/validate.js';
import type { Client, ClientLogger, Ids, IdsOptions } from '../types.js';
import { childrenAt } from './wait-queue.js';

export interface IdsHost {
  readonly client: Client;
  readonly time: Time;
  readonly log: ClientLogger;
  /** Human-readable name of this process, stored in the worker ID's node. */
  readonly who: string;
  /**
   * Length of the leased time range. IDs can be generated for this long without the cluster, and a
   * worker ID stays reserved for this long after its owner dies.
   */
  readonly aheadMs: number;
  /** Origin of the ID timestamps, in Unix milliseconds. */
  readonly epochMs: number;
}

/**
 * Bit widths of the worker ID and of the per-millisecond sequence number, by ID size. The timestamp
 * always has 41 bits.
 */
const SHAPES = { 64: { maker: 10n, count: 12n }, 53: { maker: 6n, count: 6n } } as const;
/** Origin of the ID timestamps. With 41 bits of milliseconds, they last until September 2095. */
const EPOCH_MS = Date.UTC(2026, 0);
const AHEAD_MS = 60_000;
const AGAIN_MS = 1_000;
/** Maximum attempts to lease a worker ID, which can conflict with other processes. */
const TRIES = 20;
const ALPHABET = '0123456789abcdefghjkmnpqrstvwxyz';
const TEXT_LENGTH = 13;

/**
 * The JSON stored in a worker ID's node: its owner, and the latest timestamp that its IDs may have.
 */
interface Promised {
  readonly until: number;
  readonly who: string;
}

interface FreeNumber {
  readonly maker: number;
  /** The node left by the previous owner, or undefined if this worker ID was never used. */
  readonly node: TreeNode | undefined;
}

/**
 * The JSON stored in the generator's parent node: its cluster epoch, and whether all leases are
 * known to be intact (not lost in a restore).
 */
type Era = { readonly history: string; readonly isSafe: boolean };

/** Suffix of a cluster epoch that has never been through a restore. */
const FIRST_GENERATION = '.1';

interface Taken {
  readonly maker: number;
  readonly path: string;
  readonly version: number;
  readonly until: number;
  readonly history: string;
}

export async function createIds(
  host: IdsHost,
  name: string,
  options: IdsOptions = {},
): Promise<Ids<bigint | number>> {
  checkObject('client', host.client);
  checkName('ID generator name', name);
  checkOptions('ids', options);
  const { bits = 64 } = options;
  check('bits', bits === 64 || bits === 53, '64 or 53');
  const makers = new Makers(host, name, 2 ** Number(SHAPES[bits].maker));
  const ids = new IdMaker(host, makers, bits);
  await ids.begin();
  return ids;
}

/** Leases worker IDs, each of which is represented by a node. */
class Makers {
  readonly #host: IdsHost;
  readonly #path: string;
  readonly #count: number;
  /** Lower bound on the offset of the leader's clock from the local monotonic clock. */
  #aheadMs = Number.NEGATIVE_INFINITY;

  constructor(host: IdsHost, name: string, count: number) {
    this.#host = host;
    this.#path = `/ids/${name}`;
    this.#count = count;
  }

  /** Returns an estimate of the leader's time that is never ahead of it. */
  nowMs(): number {
    return Math.floor(this.#aheadMs + this.#host.time.nowMs());
  }

  /**
   * Leases a worker ID. Resolves with the lease and the first timestamp that may be used with it.
   */
  async take(): Promise<{ readonly taken: Taken; readonly fromMs: number }> {
    const { client } = this.#host;
    for (let tries = 1; ; tries++) {
      try {
        const safeMs = await this.#safeFrom();
        // The write's modification time reveals the leader's clock.
        const { stat } = await client.put(childPath(this.#path, 'clock'), '');
        this.#hear(stat);
        const { nodes } = await childrenAt(client, this.#path, { withData: true });
        const free = this.#freeIn(nodes);
        // Concurrent processes get different node versions, so on a retry they choose different
        // worker IDs.
        const choice = tries === 1 ? 0 : stat.version % free.length;
        return await this.#claim(free[choice]!, safeMs);
      } catch (error) {
        const isOthers =
          isRollcallError(error, 'BAD_VERSION') || isRollcallError(error, 'NODE_EXISTS');
        if (!isOthers || tries === TRIES) throw error;
      }
    }
  }

  async renew({ path, version, history, ...taken }: Taken): Promise<Taken> {
    if (this.#history !== history)
      throw new RollcallError('BAD_VERSION', `${path} was leased from a cluster that has been replaced or restored`);
    // Never shorten the lease, because IDs may already have been generated up to its previous end.
    const until = Math.max(taken.until, this.nowMs() + this.#host.aheadMs);
    const { stat } = await this.#host.client.set(path, this.#say(until), { version });
    this.#hear(stat);
    return { ...taken, path, history, until, version: stat.version };
  }

  /**
   * Shortens the lease to the last used timestamp, so that another process can take the worker ID
   * immediately.
   */
  async release({ path, version }: Taken, lastMs: number): Promise<void> {
    await this.#host.client.set(path, this.#say(lastMs), { version });
  }

  get #history(): string {
    return this.#host.client.describe().clusterEpoch;
  }

  #hear({ modifyTime: leaderMs }: NodeStat): void {
    // Keep the maximum, so that a slow response does not move the estimate backward.
    this.#aheadMs = Math.max(this.#aheadMs, leaderMs - this.#host.time.nowMs());
  }

  /**
   * Returns the earliest timestamp that is safe to use. A restore may lose leases that running
   * generators still rely on. The first process to notice a restore records it, and all new leases
   * then start after the longest possible lost lease.
   */
  async #safeFrom(): Promise<number> {
    const { client } = this.#host;
    const node = await client.get(this.#path);
    // Read the cluster epoch after the first RPC, because it is unknown until a member has
    // responded.
    const history = this.#history;
    if (node === undefined && history.endsWith(FIRST_GENERATION)) {
      await client.create(this.#path, JSON.stringify({ history, isSafe: true }), { parents: true });
      return 0;
    }
    const known = node && jsonIn<Era>(node);
    if (known?.history === history)
      return known.isSafe ? 0 : node!.stat.modifyTime + this.#host.aheadMs;
    const said = JSON.stringify({ history, isSafe: false });
    const { stat } =
      node === undefined
        ? await client.create(this.#path, said, { parents: true })
        : await client.set(this.#path, said, { version: node.stat.version });
    return stat.modifyTime + this.#host.aheadMs;
  }

  /** Returns the worker IDs that are not leased. Throws OVERLOADED if there are none. */
  #freeIn(nodes: readonly TreeNode[]): readonly FreeNumber[] {
    const known = new Map(nodes.map((node) => [Number(nameOf(node.path)), node]));
    const nowMs = this.nowMs();
    const makers = Array.from({ length: this.#count }, (_, maker) => maker);
    const all = makers.map((maker) => ({ maker, node: known.get(maker) }));
    const free = all.filter(({ node }) => node === undefined || promisedIn(node).until < nowMs);
    if (free.length > 0) return free;
    const text = `all ${this.#count} worker IDs under ${this.#path} are in use; use another name or 64-bit IDs`;
    throw new RollcallError('OVERLOADED', text);
  }

  async #claim({ maker, node }: FreeNumber, safeMs: number) {
    const { client } = this.#host;
    const history = this.#history;
    const overlapMs = node === undefined ? 0 : promisedIn(node).until;
    const fromMs = Math.max(this.nowMs(), overlapMs + 1, safeMs);
    if (fromMs < this.#host.epochMs)
      throw new RollcallError(
        'UNAVAILABLE',
        `the leader's clock is wrong: it reports ${new Date(fromMs).toISOString()}`,
      );
    const until = fromMs + this.#host.aheadMs;
    const path = childPath(this.#path, String(maker));
    const { stat } =
      node === undefined
        ? await client.create(path, this.#say(until))
        : await client.set(path, this.#say(until), { version: node.stat.version });
    return { taken: { maker, path, until, history, version: stat.version }, fromMs };
  }

  #say(until: number): string {
    const promised: Promised = { until, who: this.#host.who };
    return JSON.stringify(promised);
  }
}

/**
 * Parses a node's data as JSON. Returns undefined if it is invalid, for example after a manual
 * edit.
 */
function jsonIn<Said>({ data }: TreeNode): Said | undefined {
  try {
    return JSON.parse(Buffer.from(data).toString()) as Said;
  } catch {
    return undefined;
  }
}

/**
 * Parses a worker ID's lease. An invalid record counts as a permanent lease, because its real bound
 * is unknown.
 */
function promisedIn(node: TreeNode): Promised {
  const said = jsonIn<Promised>(node);
  return Number.isSafeInteger(said?.until) ? said! : { until: Number.POSITIVE_INFINITY, who: '' };
}

class IdMaker implements Ids<bigint | number> {
  readonly #host: IdsHost;
  readonly #makers: Makers;
  readonly #bits: 64 | 53;
  readonly #countMax: number;
  #taken: Taken | undefined;
  #last = 0n;
  /** Timestamp of the most recent ID. */
  #lastMs = 0;
  #count = 0;
  #cancel: Cancel | undefined;
  #isClosed = false;

  constructor(host: IdsHost, makers: Makers, bits: 64 | 53) {
    this.#host = host;
    this.#makers = makers;
    this.#bits = bits;
    this.#countMax = 2 ** Number(SHAPES[bits].count) - 1;
  }

  async begin(): Promise<void> {
    const { taken, fromMs } = await this.#makers.take();
    if (this.#isClosed) return this.#makers.release(taken, fromMs);
    this.#taken = taken;
    // Keep this process's IDs increasing, even when it switches to another worker ID.
    this.#lastMs = Math.max(this.#lastMs, fromMs - 1);
    this.#count = this.#countMax;
    this.#renewIn(this.#host.aheadMs / 2);
  }

  next(): bigint | number {
    const taken = this.#taken;
    if (this.#isClosed || taken === undefined)
      throw new RollcallError('CLOSED', 'the ID generator was closed');
    const nowMs = this.#makers.nowMs();
    if (nowMs > this.#lastMs || this.#count === this.#countMax)
      this.#last = this.#firstOf(Math.max(nowMs, this.#lastMs + 1), taken);
    else {
      this.#count++;
      this.#last += 1n;
    }
    return this.#bits === 53 ? Number(this.#last) : this.#last;
  }

  /** Returns the first ID of a new millisecond. Throws UNAVAILABLE if that is beyond the lease. */
  #firstOf(timeMs: number, { until, maker }: Taken): bigint {
    if (timeMs > until)
      throw new RollcallError(
        'UNAVAILABLE',
        'cannot generate IDs until the cluster responds: the worker ID lease has expired',
      );
    this.#count = 0;
    this.#lastMs = timeMs;
    const shape = SHAPES[this.#bits];
    const stamp = (BigInt(timeMs - this.#host.epochMs) << shape.maker) | BigInt(maker);
    return stamp << shape.count;
  }

  text(): string {
    let rest = BigInt(this.next());
    let text = '';
    for (let i = 0; i < TEXT_LENGTH; i++) {
      text = ALPHABET[Number(rest & 31n)] + text;
      rest >>= 5n;
    }
    return text;
  }

  async close(): Promise<void> {
    const taken = this.#taken;
    if (this.#isClosed || taken === undefined) return;
    this.#isClosed = true;
    this.#cancel?.();
    try {
      await this.#makers.release(taken, this.#lastMs);
    } catch (error) {
      this.#host.log.debug({ error }, 'failed to release the worker ID; its lease expires within a minute');
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #renewIn(ms: number): void {
    this.#cancel = this.#host.time.after(ms, () => void this.#renew());
  }

  async #renew(): Promise<void> {
    try {
      const renewed = await this.#makers.renew(this.#taken!);
      if (this.#isClosed) return;
      this.#taken = renewed;
      this.#renewIn(this.#host.aheadMs / 2);
    } catch (error) {
      if (this.#isClosed) return;
      const isLost = isRollcallError(error, 'BAD_VERSION') || isRollcallError(error, 'NO_NODE');
      this.#host.log.warn({ error }, 'failed to renew the worker ID lease');
      if (isLost) await this.begin().catch(() => this.#renewIn(AGAIN_MS));
      else this.#renewIn(AGAIN_MS);
    }
  }
}

/**
 * Creates a generator of unique, time-sortable IDs (Snowflake IDs), for example for database keys
 * or file names. IDs are generated locally. Generators with the same `name` never produce
 * duplicates, despite clock changes, process pauses, restarts and restored backups.
 *
 * @throws RollcallError with code OVERLOADED if too many processes use the same name.
 * @example
 * ```ts
 * await using orderIds = await ids(client, 'orders');
 * const id = orderIds.next();
 * ```
 */
export async function ids(
  client: Client,
  name: string,
  options?: IdsOptions & { readonly bits?: 64 },
): Promise<Ids<bigint>>;
export async function ids(
  client: Client,
  name: string,
  options: IdsOptions & { readonly bits: 53 },
): Promise<Ids<number>>;
export async function ids(
  client: Client,
  name: string,
  options?: IdsOptions,
): Promise<Ids<bigint | number>> {
  const who = `${hostname()}:${process.pid}`;
  const terms = { time: systemTime, log: NO_LOG, who, aheadMs: AHEAD_MS, epochMs: EPOCH_MS };
  return createIds({ client, ...terms }, name, options);
}
