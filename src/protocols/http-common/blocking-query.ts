/**
 * The loop of Consul's blocking queries and of REST long polls. An index changes with every instance
 * of a service or of the catalog, but a query returns only when its own response has changed. While
 * it waits, it retains only a digest of that response, and neither the body nor the state.
 */

import type { CatalogWaitOptions, ServiceState } from '../../common/catalog/catalog-reader.js';
import type { Time } from '../../common/lib/environment.js';
import type { ResponseBody } from './response-body.js';
import type { ResponseLease } from './response-lease.js';

export type IndexedState = Pick<ServiceState, 'lastChangeRevision' | 'clusterEpoch' | 'staleMs'>;

export interface BlockingQuery<State> {
  readonly time: Pick<Time, 'nowMs' | 'after'>;
  /** The lease in which `encode` holds its result. */
  readonly lease: Pick<ResponseLease, 'clear'>;
  /** Returns the state once its index differs from `after`, or the wait has ended. */
  read(wait: CatalogWaitOptions): Promise<State>;
  encode(state: State): Promise<ResponseBody>;
  /** Delays the next read by at most `remainingMs`. `bytes` is the size of the last response. */
  throttle?(bytes: number, remainingMs: number): Promise<void>;
}

export interface QueryResult<State> {
  readonly state: State;
  /** Returns the encoded state. */
  getBody(): Promise<ResponseBody>;
}

/** A response that the client already has, or that is withheld until the throttle has passed. */
interface Baseline {
  readonly after: number;
  readonly length: number;
  /** Undefined if the client's response is unknown, so that any other counts as changed. */
  readonly fingerprint: string | undefined;
}

export async function waitForNewResponse<State extends IndexedState>(
  { time, lease, read, encode, throttle }: BlockingQuery<State>,
  wait: CatalogWaitOptions,
): Promise<QueryResult<State>> {
  const dueMs = time.nowMs() + wait.waitMs;
  const getRemainingMs = () => Math.max(0, dueMs - time.nowMs());
  const toResult = (state: State) => ({ state, getBody: () => encode(state) });
  // A response also reports its cluster epoch, and whether it is stale.
  const getFingerprint = async ({ clusterEpoch, staleMs }: State, body: ResponseBody) =>
    `${clusterEpoch} ${staleMs === undefined} ${await body.getDigest(time)}`;
  // Each step is a function of its own, because a suspended function retains all of its variables.
  const readFirst = async (): Promise<Baseline | QueryResult<State>> => {
    const state = await read({ ...wait, waitMs: 0 });
    const [{ after }, index] = [wait, state.lastChangeRevision];
    // A higher index is from another cluster epoch, and is corrected without delay.
    if (after > index || (after < index && !throttle)) return toResult(state);
    const body = await encode(state);
    const fingerprint = after === index ? await getFingerprint(state, body) : undefined;
    return { after, length: body.length, fingerprint };
  };
  const readNext = async ({ after, length, fingerprint }: Baseline) => {
    await throttle?.(length, getRemainingMs());
    const state = await read({ ...wait, after, waitMs: getRemainingMs() });
    const isOver = state.lastChangeRevision === after || getRemainingMs() === 0;
    if (isOver || fingerprint === undefined || wait.signal?.aborted) return toResult(state);
    const body = await encode(state);
    if (body.length === length && fingerprint === (await getFingerprint(state, body)))
      return { after: state.lastChangeRevision, length, fingerprint };
    return { state, getBody: async () => body };
  };
  let step = await readFirst();
  while (!('state' in step)) {
    lease.clear();
    step = await readNext(step);
  }
  return step;
}
