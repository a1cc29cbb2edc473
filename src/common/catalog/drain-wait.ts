/**
 * The drain wait: how long a draining server keeps serving, so that every caller learns of the
 * drain. This module alone decides it. Adapters call `record` for each read that they serve, lags
 * from elsewhere arrive through `merge`, and everything else only calls `get`.
 */
import { getMinDrainWaitMs, MIN_DRAIN_WAIT_FIELD } from '../codec/balancing-fields.js';
import type { Clock } from '../lib/environment.js';
import {
  CACHING_DRAIN_WAIT_MS_MAX,
  DRAIN_WAIT_MS_MAX,
  DRAIN_WAIT_MS_MIN,
  POLLER_IDLE_TIMEOUT_MS,
} from '../model/limits.js';
import {
  type CutOffReader,
  LAG_SCOPES,
  type Lag,
  type LagScope,
  type SharedLags,
} from '../model/reader-lag.js';
import { type InstanceRead, LagMeter } from './lag-meter.js';
import { LagTable, toLagKey } from './lag-table.js';

/** Maximum number of services whose lags a member sends to its peers one by one, twice a second. */
export const SHARED_LAGS_MAX = 64;
/**
 * A lag loses this much of its life on its way to a peer. That exceeds the time in transit, so
 * members that pass a lag back and forth cannot prolong it.
 */
const HOP_MS = 2_000;
/** Covers the way of a change across the WAN and into the log, and that of a last call back. */
export const IMPORT_DELAY_MS = 750;

export interface DrainWait {
  readonly waitMs: number;
  /** The reader or the setting that determines the wait. Undefined if the wait is the minimum. */
  readonly cause: string | undefined;
}

type GetFields = (root: string, service: string) => Readonly<Record<string, string>>;

export class DrainWaits {
  readonly #meter: LagMeter;
  readonly #lags: LagTable;
  readonly #getFields: GetFields;

  /** `getFields` returns the fields of a service's settings. */
  constructor(clock: Pick<Clock, 'nowMs'>, getFields: GetFields) {
    this.#meter = new LagMeter(clock);
    this.#lags = new LagTable(clock);
    this.#getFields = getFields;
  }

  /** Records a read that has succeeded, so that a client without access delays nothing. */
  record(read: InstanceRead): void {
    const lag = this.#meter.measure(read);
    if (lag !== undefined) this.merge(lag);
  }

  merge(lag: Lag): void {
    if (lag.lagMs > DRAIN_WAIT_MS_MIN) this.#lags.merge(lag);
  }

  get(root: string, service: string): DrainWait {
    return this.#get(root, service, LAG_SCOPES);
  }

  /** Returns the slowest reader of the service, if the wait is shorter than its lag. */
  findCutOffReader(root: string, service: string): CutOffReader | undefined {
    const [slowest] = this.#lags.find(root, service, LAG_SCOPES);
    if (slowest === undefined || toWaitMs(slowest) === slowest.lagMs) return undefined;
    const { reader, lagMs } = slowest;
    const { waitMs: drainWaitMs } = this.get(root, service);
    return lagMs > drainWaitMs ? { reader, lagMs, drainWaitMs } : undefined;
  }

  /**
   * Returns the lag of this cluster, as a reader of a service that it imports from another region.
   * Its scope there is `local`, which no link passes on, so that links cannot form a feedback loop.
   */
  getImportLag(root: string, service: string, { region, isFailover }: Importer): Lag {
    const { waitMs } = this.#get(root, service, isFailover ? ['default', 'named'] : ['named']);
    const lagMs = Math.min(waitMs + IMPORT_DELAY_MS, POLLER_IDLE_TIMEOUT_MS);
    const reader = `region ${region}`;
    const ttlMs = POLLER_IDLE_TIMEOUT_MS;
    return { root, service, scope: 'local', lagMs, ttlMs, reader, isCaching: true };
  }

  /** Returns the lags for this member's peers. Those that do not fit count for all services. */
  listShared(): Lag[] {
    // The next lag of a service is sent while the peers still have the previous one.
    const lags = this.#lags
      .sweep()
      .flatMap((group) => group.find(({ ttlMs }) => ttlMs > 2 * HOP_MS) ?? [])
      .sort(compareWaits);
    const omitted = lags.splice(SHARED_LAGS_MAX).map((lag) => ({ ...lag, service: undefined }));
    for (const [longest] of Map.groupBy(omitted, toLagKey).values()) lags.push(longest!);
    return lags.map((lag) => ({ ...lag, ttlMs: lag.ttlMs - HOP_MS }));
  }

  /** Returns `listShared` as the fields of a status message. */
  toSharedLags(): SharedLags {
    const lags = this.listShared();
    const caching = lags.filter(({ isCaching }) => isCaching);
    const readerLags = [...caching, ...lags.filter(({ isCaching }) => !isCaching)];
    return { readerLags, cachingLagCount: caching.length };
  }

  mergeShared({ readerLags = [], cachingLagCount = 0 }: SharedLags): void {
    for (const [i, lag] of readerLags.entries())
      this.merge({ ...lag, isCaching: i < cachingLagCount });
  }

  #get(root: string, service: string, scopes: readonly LagScope[]): DrainWait {
    const [lag] = this.#lags.find(root, service, scopes).sort(compareWaits);
    const waitMs = lag ? toWaitMs(lag) : DRAIN_WAIT_MS_MIN;
    const floorMs = getMinDrainWaitMs(this.#getFields(root, service));
    return floorMs > waitMs
      ? { waitMs: floorMs, cause: `the setting ${MIN_DRAIN_WAIT_FIELD}` }
      : { waitMs, cause: lag?.reader };
  }
}

function toWaitMs({ lagMs, isCaching }: Lag): number {
  return Math.min(lagMs, isCaching ? CACHING_DRAIN_WAIT_MS_MAX : DRAIN_WAIT_MS_MAX);
}

/** Orders lags by the wait that they cause, longest first. */
function compareWaits(a: Lag, b: Lag): number {
  return toWaitMs(b) - toWaitMs(a) || b.lagMs - a.lagMs;
}

interface Importer {
  /** The name of this cluster's region. */
  readonly region: string;
  /** True while the service's calls go to the other region. */
  readonly isFailover: boolean;
}
