/**
 * Snowflake-style ID generator. Each ID combines a timestamp, a worker ID and a sequence number, so
 * generating one needs no RPC. A worker ID is leased together with a time range: its node records
 * an upper bound on the timestamps that may be used. The next owner starts after that bound, so
 * neither a clock rollback nor a paused process can produce a duplicate. The local wall clock is
 * never read.
 */
import { hostname } from 'node:os';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { check } from '../../common/model/check-options.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { NodeStat, TreeNode } from '../../common/model/node.js';
import { childPath, lastPathSegment } from '../../common/model/path.js';
import { addCloseHook } from '../core/close-hooks.js';
import { NOOP_LOGGER } from '../core/log.js';
import { checkName, checkObject, checkOptions } from '../core/validate-arguments.js';
import type { Client, ClientLogger, Ids, IdsOptions } from '../types.js';
import { listAllChildren } from './wait-queue.js';

export interface IdGeneratorDeps {
  readonly client: Client;
  readonly time: Time;
  readonly log: ClientLogger;
  /** Human-readable name of this process, stored in the worker ID's node. */
  readonly owner: string;
  /**
   * Length of the leased time range. IDs can be generated for this long without the cluster, and a
   * worker ID stays reserved for this long after its owner dies.
   */
  readonly leaseMs: number;
  /** Origin of the ID timestamps, in Unix milliseconds. */
  readonly epochMs: number;
}

/**
 * Bit widths of the worker ID and of the per-millisecond sequence number, by ID size. The timestamp
 * always has 41 bits.
 */
const BIT_LAYOUTS = {
  64: { workerBits: 10n, sequenceBits: 12n },
  53: { workerBits: 6n, sequenceBits: 6n },
} as const;
/** Origin of the ID timestamps. With 41 bits of milliseconds, they last until September 2095. */
const EPOCH_MS = Date.UTC(2026, 0);
const LEASE_MS = 60_000;
/** An unreachable cluster must not delay the exit of the process. */
const RELEASE_TIMEOUT_MS = 1_000;
const RENEW_RETRY_MS = 1_000;
/** Maximum attempts to lease a worker ID, which can conflict with other processes. */
const LEASE_ATTEMPTS_MAX = 20;
const BASE32_ALPHABET = '0123456789abcdefghjkmnpqrstvwxyz';
const TEXT_LENGTH = 13;

/**
 * The JSON stored in a worker ID's node: its owner, and the latest timestamp that its IDs may have.
 */
interface LeaseRecord {
  readonly until: number;
  readonly who: string;
}

interface FreeWorkerId {
  readonly workerId: number;
  /** The node left by the previous owner, or undefined if this worker ID was never used. */
  readonly node: TreeNode | undefined;
}

/**
 * The JSON stored in the generator's parent node: its cluster epoch, and whether all leases are
 * known to be intact (not lost in a restore).
 */
type EpochRecord = { readonly history: string; readonly isSafe: boolean };

/** Suffix of a cluster epoch that has never been through a restore. */
const FIRST_GENERATION_SUFFIX = '.1';

interface WorkerLease {
  readonly workerId: number;
  readonly path: string;
  readonly version: number;
  readonly until: number;
  readonly clusterEpoch: string;
}

export async function createIdGenerator(
  deps: IdGeneratorDeps,
  name: string,
  options: IdsOptions = {},
): Promise<Ids<bigint | number>> {
  checkObject('client', deps.client);
  checkName('ID generator name', name);
  checkOptions('ids', options);
  const { bits = 64 } = options;
  check('bits', bits === 64 || bits === 53, '64 or 53');
  const allocator = new WorkerIdAllocator(deps, name, 2 ** Number(BIT_LAYOUTS[bits].workerBits));
  const generator = new IdGenerator(deps, allocator, bits);
  await generator.acquireLease();
  return generator;
}

/** Leases worker IDs, each of which is represented by a node. */
class WorkerIdAllocator {
  readonly #deps: IdGeneratorDeps;
  readonly #path: string;
  readonly #workerIdCount: number;
  /** Lower bound on the offset of the leader's clock from the local monotonic clock. */
  #clockOffsetMs = Number.NEGATIVE_INFINITY;

  constructor(deps: IdGeneratorDeps, name: string, count: number) {
    this.#deps = deps;
    this.#path = `/ids/${name}`;
    this.#workerIdCount = count;
  }

  /** Returns an estimate of the leader's time that is never ahead of it. */
  nowMs(): number {
    return Math.floor(this.#clockOffsetMs + this.#deps.time.nowMs());
  }

  /**
   * Leases a worker ID. Resolves with the lease and the first timestamp that may be used with it.
   */
  async acquire(): Promise<{ readonly lease: WorkerLease; readonly fromMs: number }> {
    const { client } = this.#deps;
    for (let attempt = 1; ; attempt++) {
      try {
        const safeStartMs = await this.#getSafeStartMs();
        // The write's modification time reveals the leader's clock.
        const { stat } = await client.put(childPath(this.#path, 'clock'), '');
        this.#observeLeaderTime(stat);
        const { nodes } = await listAllChildren(client, this.#path, { withData: true });
        const freeWorkerIds = preferHighWorkerIds(this.#findFreeWorkerIds(nodes));
        // Concurrent processes get different versions from writing the clock node, so using the
        // version as an index makes their retries choose different worker IDs.
        const chosenIndex = attempt === 1 ? 0 : stat.version % freeWorkerIds.length;
        return await this.#claim(freeWorkerIds[chosenIndex]!, safeStartMs);
      } catch (error) {
        const isConflict =
          isRollcallError(error, 'BAD_VERSION') || isRollcallError(error, 'NODE_EXISTS');
        if (!isConflict || attempt === LEASE_ATTEMPTS_MAX) throw error;
      }
    }
  }

  async renew({ path, version, clusterEpoch, ...lease }: WorkerLease): Promise<WorkerLease> {
    if (this.#clusterEpoch !== clusterEpoch)
      throw new RollcallError(
        'BAD_VERSION',
        `${path} was leased from a cluster that has been replaced or restored`,
      );
    // Never shorten the lease, because IDs may already have been generated up to its previous end.
    const until = Math.max(lease.until, this.nowMs() + this.#deps.leaseMs);
    const { stat } = await this.#deps.client.set(path, this.#encodeLease(until), { version });
    this.#observeLeaderTime(stat);
    return { ...lease, path, clusterEpoch, until, version: stat.version };
  }

  /**
   * Shortens the lease to the last used timestamp, so that another process can take the worker ID
   * immediately.
   */
  async release({ path, version }: WorkerLease, lastMs: number): Promise<void> {
    await this.#deps.client.set(path, this.#encodeLease(lastMs), {
      version,
      timeoutMs: RELEASE_TIMEOUT_MS,
    });
  }

  get #clusterEpoch(): string {
    return this.#deps.client.describe().clusterEpoch;
  }

  #observeLeaderTime({ modifyTime: leaderMs }: NodeStat): void {
    // Keep the maximum, so that a slow response does not move the estimate backward.
    this.#clockOffsetMs = Math.max(this.#clockOffsetMs, leaderMs - this.#deps.time.nowMs());
  }

  /**
   * Returns the earliest timestamp that is safe to use. A restore may lose leases that running
   * generators still rely on. The first process to notice a restore records it, and all new leases
   * then start after the longest possible lost lease.
   */
  async #getSafeStartMs(): Promise<number> {
    const { client } = this.#deps;
    const node = await client.get(this.#path);
    // Read the cluster epoch after the first RPC, because it is unknown until a member has
    // responded.
    const history = this.#clusterEpoch;
    if (node === undefined && history.endsWith(FIRST_GENERATION_SUFFIX)) {
      await client.create(this.#path, JSON.stringify({ history, isSafe: true }), { parents: true });
      return 0;
    }
    const epochRecord = node && parseJson<EpochRecord>(node);
    if (epochRecord?.history === history)
      return epochRecord.isSafe ? 0 : node!.stat.modifyTime + this.#deps.leaseMs;
    const recordJson = JSON.stringify({ history, isSafe: false });
    const { stat } =
      node === undefined
        ? await client.create(this.#path, recordJson, { parents: true })
        : await client.set(this.#path, recordJson, { version: node.stat.version });
    return stat.modifyTime + this.#deps.leaseMs;
  }

  /** Returns the worker IDs that are not leased. Throws OVERLOADED if there are none. */
  #findFreeWorkerIds(nodes: readonly TreeNode[]): readonly FreeWorkerId[] {
    const nodesByWorkerId = new Map(
      nodes.map((node) => [Number(lastPathSegment(node.path)), node]),
    );
    const nowMs = this.nowMs();
    const workerIds = Array.from({ length: this.#workerIdCount }, (_, workerId) => workerId);
    const allWorkerIds = workerIds.map((workerId) => ({
      workerId,
      node: nodesByWorkerId.get(workerId),
    }));
    const freeWorkerIds = allWorkerIds.filter(
      ({ node }) => node === undefined || parseLease(node).until < nowMs,
    );
    if (freeWorkerIds.length > 0) return freeWorkerIds;
    const text = `all ${this.#workerIdCount} worker IDs under ${this.#path} are in use; use another name or 64-bit IDs`;
    throw new RollcallError('OVERLOADED', text);
  }

  async #claim({ workerId, node }: FreeWorkerId, safeStartMs: number) {
    const { client } = this.#deps;
    const clusterEpoch = this.#clusterEpoch;
    const overlapMs = node === undefined ? 0 : parseLease(node).until;
    const fromMs = Math.max(this.nowMs(), overlapMs + 1, safeStartMs);
    if (fromMs < this.#deps.epochMs)
      throw new RollcallError(
        'UNAVAILABLE',
        `the leader's clock is wrong: it reports ${new Date(fromMs).toISOString()}`,
      );
    const until = fromMs + this.#deps.leaseMs;
    const path = childPath(this.#path, String(workerId));
    const { stat } =
      node === undefined
        ? await client.create(path, this.#encodeLease(until))
        : await client.set(path, this.#encodeLease(until), { version: node.stat.version });
    return { lease: { workerId, path, until, clusterEpoch, version: stat.version }, fromMs };
  }

  #encodeLease(until: number): string {
    const record: LeaseRecord = { until, who: this.#deps.owner };
    return JSON.stringify(record);
  }
}

/** Leaves the low worker IDs to 53-bit generators, which can use no others, while `bits` changes. */
function preferHighWorkerIds(free: readonly FreeWorkerId[]): readonly FreeWorkerId[] {
  const high = free.filter(({ workerId }) => workerId >= 2 ** Number(BIT_LAYOUTS[53].workerBits));
  return high.length > 0 ? high : free;
}

/**
 * Parses a node's data as JSON. Returns undefined if it is invalid, for example after a manual
 * edit.
 */
function parseJson<Parsed>({ data }: TreeNode): Parsed | undefined {
  try {
    return JSON.parse(Buffer.from(data).toString()) as Parsed;
  } catch {
    return undefined;
  }
}

/**
 * Parses a worker ID's lease. An invalid record counts as a permanent lease, because its real bound
 * is unknown.
 */
function parseLease(node: TreeNode): LeaseRecord {
  const record = parseJson<LeaseRecord>(node);
  return Number.isSafeInteger(record?.until)
    ? record!
    : { until: Number.POSITIVE_INFINITY, who: '' };
}

class IdGenerator implements Ids<bigint | number> {
  readonly #deps: IdGeneratorDeps;
  readonly #allocator: WorkerIdAllocator;
  readonly #bits: 64 | 53;
  readonly #sequenceMax: number;
  #lease: WorkerLease | undefined;
  #lastId = 0n;
  /** Timestamp of the most recent ID. */
  #lastMs = 0;
  #sequence = 0;
  #cancel: Cancel | undefined;
  #removeCloseHook: Cancel | undefined;
  #isClosed = false;

  constructor(deps: IdGeneratorDeps, allocator: WorkerIdAllocator, bits: 64 | 53) {
    this.#deps = deps;
    this.#allocator = allocator;
    this.#bits = bits;
    this.#sequenceMax = 2 ** Number(BIT_LAYOUTS[bits].sequenceBits) - 1;
  }

  async acquireLease(): Promise<void> {
    const { lease, fromMs } = await this.#allocator.acquire();
    if (this.#isClosed) return this.#allocator.release(lease, fromMs);
    this.#lease = lease;
    this.#removeCloseHook ??= addCloseHook(this.#deps.client, () => this.close());
    // Keep this process's IDs increasing, even when it switches to another worker ID.
    this.#lastMs = Math.max(this.#lastMs, fromMs - 1);
    this.#sequence = this.#sequenceMax;
    this.#scheduleRenewal(this.#deps.leaseMs / 2);
  }

  next(): bigint | number {
    const lease = this.#lease;
    if (this.#isClosed || lease === undefined)
      throw new RollcallError('CLOSED', 'the ID generator was closed');
    const nowMs = this.#allocator.nowMs();
    if (nowMs > this.#lastMs || this.#sequence === this.#sequenceMax)
      this.#lastId = this.#startMillisecond(Math.max(nowMs, this.#lastMs + 1), lease);
    else {
      this.#sequence++;
      this.#lastId += 1n;
    }
    return this.#bits === 53 ? Number(this.#lastId) : this.#lastId;
  }

  /** Returns the first ID of a new millisecond. Throws UNAVAILABLE if that is beyond the lease. */
  #startMillisecond(timeMs: number, { until, workerId }: WorkerLease): bigint {
    if (timeMs > until)
      throw new RollcallError(
        'UNAVAILABLE',
        'cannot generate IDs until the cluster responds: the worker ID lease has expired',
      );
    this.#sequence = 0;
    this.#lastMs = timeMs;
    const layout = BIT_LAYOUTS[this.#bits];
    const prefix = (BigInt(timeMs - this.#deps.epochMs) << layout.workerBits) | BigInt(workerId);
    return prefix << layout.sequenceBits;
  }

  text(): string {
    let remainingBits = BigInt(this.next());
    let text = '';
    for (let i = 0; i < TEXT_LENGTH; i++) {
      text = BASE32_ALPHABET[Number(remainingBits & 31n)] + text;
      remainingBits >>= 5n;
    }
    return text;
  }

  async close(): Promise<void> {
    const lease = this.#lease;
    if (this.#isClosed || lease === undefined) return;
    this.#isClosed = true;
    this.#cancel?.();
    this.#removeCloseHook?.();
    try {
      await this.#allocator.release(lease, this.#lastMs);
    } catch (error) {
      this.#deps.log.debug(
        { error },
        'failed to release the worker ID; its lease expires within a minute',
      );
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #scheduleRenewal(ms: number): void {
    this.#cancel = this.#deps.time.after(ms, () => void this.#renew());
  }

  async #renew(): Promise<void> {
    try {
      const renewedLease = await this.#allocator.renew(this.#lease!);
      if (this.#isClosed) return;
      this.#lease = renewedLease;
      this.#scheduleRenewal(this.#deps.leaseMs / 2);
    } catch (error) {
      if (this.#isClosed) return;
      const isLost = isRollcallError(error, 'BAD_VERSION') || isRollcallError(error, 'NO_NODE');
      this.#deps.log.warn({ error }, 'failed to renew the worker ID lease');
      if (isLost) await this.acquireLease().catch(() => this.#scheduleRenewal(RENEW_RETRY_MS));
      else this.#scheduleRenewal(RENEW_RETRY_MS);
    }
  }
}

/**
 * Creates a generator of unique, time-sortable IDs (Snowflake IDs), for example for database keys
 * or file names. IDs are generated locally. Generators with the same `name` never produce
 * duplicates, despite clock changes, process pauses, restarts and restored backups. Closing the
 * client closes the generator.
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
/** Creates a generator of 53-bit IDs, which fit into a JavaScript number. */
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
  const owner = `${hostname()}:${process.pid}`;
  const defaults = {
    time: systemTime,
    log: NOOP_LOGGER,
    owner,
    leaseMs: LEASE_MS,
    epochMs: EPOCH_MS,
  };
  return createIdGenerator({ client, ...defaults }, name, options);
}
