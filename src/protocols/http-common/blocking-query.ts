/**
 * The loop of Consul's blocking queries and of REST long polls. An index changes with every instance
 * of a service or of the catalog, but a query returns only when its own response has changed.
 */
import type { CatalogWaitOptions, ServiceState } from '../../common/catalog/catalog-reader.js';
import type { Time } from '../../common/lib/environment.js';
import type { ResponseBody } from './response-body.js';

export type IndexedState = Pick<ServiceState, 'lastChangeRevision' | 'clusterEpoch' | 'staleMs'>;

export interface BlockingQuery<State> {
  readonly time: Pick<Time, 'nowMs' | 'after'>;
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

export async function waitForNewResponse<State extends IndexedState>(
  { time, read, encode, throttle }: BlockingQuery<State>,
  wait: CatalogWaitOptions,
): Promise<QueryResult<State>> {
  const dueMs = time.nowMs() + wait.waitMs;
  const getRemainingMs = () => Math.max(0, dueMs - time.nowMs());
  let result = toResult(await read({ ...wait, waitMs: 0 }), encode);
  const index = result.state.lastChangeRevision;
  // The response at another index is unknown, so it counts as changed. A higher index is from
  // another cluster epoch, and is corrected without delay.
  if (wait.after > index || (wait.after < index && !throttle)) return result;
  for (let { after } = wait; !wait.signal?.aborted; after = result.state.lastChangeRevision) {
    const previous = result;
    await throttle?.(await result.getBody().then(({ length }) => length), getRemainingMs());
    result = toResult(await read({ ...wait, after, waitMs: getRemainingMs() }), encode);
    const isOver = result.state.lastChangeRevision === after || getRemainingMs() === 0;
    if (isOver || wait.after < index || !(await isSameResponse(previous, result))) break;
  }
  return result;
}

/** Holds the body weakly: waiting queries share their state, but each may have its own filter. */
function toResult<State>(state: State, encode: BlockingQuery<State>['encode']): QueryResult<State> {
  let reference: WeakRef<ResponseBody> | undefined;
  const getBody = async () => {
    const body = reference?.deref() ?? (await encode(state));
    reference = new WeakRef(body);
    return body;
  };
  return { state, getBody };
}

/** A response also reports its cluster epoch, and whether it is stale. */
async function isSameResponse(a: QueryResult<IndexedState>, b: QueryResult<IndexedState>) {
  return (
    a.state.clusterEpoch === b.state.clusterEpoch &&
    (a.state.staleMs === undefined) === (b.state.staleMs === undefined) &&
    (await a.getBody()).equals(await b.getBody())
  );
}
