/**
 * Ids that nobody has to be asked for: the time, the number of the maker, and a count. A maker's number is taken with *time in advance*:
 * a node says that no id of this number is later than so. Whoever takes the number next begins behind that, so neither a clock that is
 * set back nor a process that stood still can repeat an id. The machine's own clock is never read.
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
  /** For people: who has the number. */
  readonly who: string;
  /** Taken in advance: so long ids are made without the cluster, and so long a number stays unused when its maker dies. */
  readonly aheadMs: number;
  /** Where the time of ids begins, milliseconds since 1970. */
  readonly epochMs: number;
}

/** Bits of the maker's number and of the count within a millisecond; 41 are the time's. */
const SHAPES = { 64: { maker: 10n, count: 12n }, 53: { maker: 6n, count: 6n } } as const;
/** 41 bits of milliseconds later is September 2095. */
const EPOCH_MS = Date.UTC(2026, 0);
const AHEAD_MS = 60_000;
const AGAIN_MS = 1_000;
/** Others take numbers at the same time. */
const TRIES = 20;
const ALPHABET = '0123456789abcdefghjkmnpqrstvwxyz';
const TEXT_LENGTH = 13;

/** What a node says: who has this number, and that none of its ids is later. */
interface Promised {
  readonly until: number;
  readonly who: string;
}

interface FreeNumber {
  readonly maker: number;
  /** Of whoever had it last. */
  readonly node: TreeNode | undefined;
}

/** Of the node above them: the cluster that they are of, and whether it has lost nothing that was promised. */
type Era = { readonly history: string; readonly isSafe: boolean };

/** Ends the name of a history that never began anew from a backup. */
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
  checkName('name of ids', name);
  checkOptions('ids', options);
  const { bits = 64 } = options;
  check('bits', bits === 64 || bits === 53, '64 or 53');
  const makers = new Makers(host, name, 2 ** Number(SHAPES[bits].maker));
  const ids = new IdMaker(host, makers, bits);
  await ids.begin();
  return ids;
}

/** The numbers of makers, each a node. */
class Makers {
  readonly #host: IdsHost;
  readonly #path: string;
  readonly #count: number;
  /** By how much the leader's clock is ahead of ours, at least. */
  #aheadMs = Number.NEGATIVE_INFINITY;

  constructor(host: IdsHost, name: string, count: number) {
    this.#host = host;
    this.#path = `/ids/${name}`;
    this.#count = count;
  }

  /** The leader's time, never ahead of it. */
  nowMs(): number {
    return Math.floor(this.#aheadMs + this.#host.time.nowMs());
  }

  /** Resolves with a number, and from when on it may be used. */
  async take(): Promise<{ readonly taken: Taken; readonly fromMs: number }> {
    const { client } = this.#host;
    for (let tries = 1; ; tries++) {
      try {
        const safeMs = await this.#safeFrom();
        // The answer says what time it is at the leader.
        const { stat } = await client.put(childPath(this.#path, 'clock'), '');
        this.#hear(stat);
        const { nodes } = await childrenAt(client, this.#path, { withData: true });
        const free = this.#freeIn(nodes);
        // Whoever comes at the same time has another version, and so goes for another number.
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
      throw new RollcallError('BAD_VERSION', `${path} is of a cluster that is gone`);
    // Ids may have been made up to the former end: it is never taken back.
    const until = Math.max(taken.until, this.nowMs() + this.#host.aheadMs);
    const { stat } = await this.#host.client.set(path, this.#say(until), { version });
    this.#hear(stat);
    return { ...taken, path, history, until, version: stat.version };
  }

  /** Others may have the number at once. */
  async release({ path, version }: Taken, lastMs: number): Promise<void> {
    await this.#host.client.set(path, this.#say(lastMs), { version });
  }

  get #history(): string {
    return this.#host.client.describe().clusterEpoch;
  }

  #hear({ modifyTime: leaderMs }: NodeStat): void {
    // A slow answer must not set it back.
    this.#aheadMs = Math.max(this.#aheadMs, leaderMs - this.#host.time.nowMs());
  }

  /**
   * After a restored backup nobody knows what was promised last, to makers that still live by that. So from the first who comes then, all
   * begin as late as the latest promise may be.
   */
  async #safeFrom(): Promise<number> {
    const { client } = this.#host;
    const node = await client.get(this.#path);
    // Known once a member has answered.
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

  /** One at least. */
  #freeIn(nodes: readonly TreeNode[]): readonly FreeNumber[] {
    const known = new Map(nodes.map((node) => [Number(nameOf(node.path)), node]));
    const nowMs = this.nowMs();
    const makers = Array.from({ length: this.#count }, (_, maker) => maker);
    const all = makers.map((maker) => ({ maker, node: known.get(maker) }));
    const free = all.filter(({ node }) => node === undefined || promisedIn(node).until < nowMs);
    if (free.length > 0) return free;
    const text = `all ${this.#count} numbers below ${this.#path} are taken: use another name, or ids of 64 bits`;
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
        `the clock of the leader is wrong: it says ${new Date(fromMs).toISOString()}`,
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

/** Undefined: somebody wrote there by hand. */
function jsonIn<Said>({ data }: TreeNode): Said | undefined {
  try {
    return JSON.parse(Buffer.from(data).toString()) as Said;
  } catch {
    return undefined;
  }
}

/** Of one that was written by hand nobody knows what it promises: its number is never taken. */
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
  /** Of the last id. */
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
    // Those of one process rise, whatever number it has.
    this.#lastMs = Math.max(this.#lastMs, fromMs - 1);
    this.#count = this.#countMax;
    this.#renewIn(this.#host.aheadMs / 2);
  }

  next(): bigint | number {
    const taken = this.#taken;
    if (this.#isClosed || taken === undefined)
      throw new RollcallError('CLOSED', 'these ids were closed');
    const nowMs = this.#makers.nowMs();
    if (nowMs > this.#lastMs || this.#count === this.#countMax)
      this.#last = this.#firstOf(Math.max(nowMs, this.#lastMs + 1), taken);
    else {
      this.#count++;
      this.#last += 1n;
    }
    return this.#bits === 53 ? Number(this.#last) : this.#last;
  }

  /** Of a millisecond that has none yet. */
  #firstOf(timeMs: number, { until, maker }: Taken): bigint {
    if (timeMs > until)
      throw new RollcallError(
        'UNAVAILABLE',
        'no more ids until the cluster answers: the time that was taken in advance is used up',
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
      this.#host.log.debug({ error }, 'the number of a maker of ids is free in a minute');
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
      this.#host.log.warn({ error }, 'the number of a maker of ids was not renewed');
      if (isLost) await this.begin().catch(() => this.#renewIn(AGAIN_MS));
      else this.#renewIn(AGAIN_MS);
    }
  }
}

/**
 * Unique numbers that sort by time, made in this process: for keys of rows and names of files. No two makers of one `name` ever make the
 * same, whatever clocks, pauses, restarts and restored backups do. Rejects with OVERLOADED when too many processes make them.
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
