/**
 * The data source for web UI views. It provides what a user may see through this member: the
 * member's local state, available even without a leader, and the responses of the other members.
 */

import type { CatalogState, ServiceState } from '../../../common/catalog/catalog-reader.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { SliceTime } from '../../../common/lib/time/time-slicing.js';
import { ignoreErrorCodes, RollcallError } from '../../../common/model/errors.js';
import { LOCAL_REGION } from '../../../common/model/regions.js';
import type { Method, Outgoing } from '../../../common/rpc/message-types.js';
import { toPlainMessage } from '../../../common/rpc/protobuf-schema.js';
import { services } from '../../../common/rpc/service-definitions.js';
import type { AccessChecker, MemberApi } from '../../../server/member/member-api.js';
import type { Query, QueryResult } from '../../../server/member/read-query-types.js';
import { measureData, partCache } from '../../api/cache/response-cache.js';
import { withLocalClient } from '../../api/local-client.js';
import {
  type FanOutResult,
  fanOutToMembers,
  type Principal,
  type RequestOf,
  type ResponseOf,
} from '../../api/member-fanout.js';
import { checkPermission, MEMBER_OPERATIONS } from '../../api/member-operations.js';
import { createMemberNameLookup, expectQueryResult } from '../../api/operation.js';
import type { RouteDeps } from '../routes/route-builders.js';

export interface Viewer {
  readonly principal: Principal;
  /** Whether the user is on the member's own machine. */
  readonly isLocalClient: boolean;
}

export type ViewDeps = Pick<RouteDeps, 'context' | 'member' | 'catalogCache'>;

/** Timeout for a request to a member. A healthy member responds within milliseconds. */
const MEMBER_TIMEOUT_MS = 1_000;
/**
 * Maximum age of the cached data from which web UI views are built. Five seconds is enough, because
 * the cached data, such as call statistics, changes only about every ten seconds.
 */
const CACHE_MAX_AGE_MS = 5_000;

type Known<Type> = QueryResult & { readonly type: Type };

const getVersionToken = memoizeWeak((_rulesVersion: object) =>
  memoizeWeak((_aclVersion: object) => ({})),
);

/**
 * Returns an object whose identity changes with every access rule and every ACL. Whatever was cached
 * under another one may contain what its viewer may no longer see.
 */
export function getAccessVersion({ rulesVersion, aclVersion }: AccessChecker): object {
  return getVersionToken(rulesVersion)(aclVersion);
}

export class ViewDataSource {
  readonly service: MemberApi;
  readonly viewer: Viewer;
  /** When the view is built, in Unix milliseconds. */
  readonly time: number;
  readonly clock: SliceTime;
  readonly nameOfMember: (id: string) => string;
  readonly #deps: ViewDeps;
  readonly #cache: ViewDataCache;

  constructor(deps: ViewDeps, viewer: Viewer, cache: ViewDataCache) {
    this.service = deps.context.service;
    this.viewer = viewer;
    this.time = deps.context.deps.wallMs();
    this.nameOfMember = createMemberNameLookup(this.service);
    this.#deps = deps;
    this.#cache = cache;
    this.clock = deps.context.deps;
  }

  /** Reads the member's local state. Rejects with DENIED if the user may not see it. */
  async read<Type extends QueryResult['type']>(query: Query, type: Type): Promise<Known<Type>> {
    // Each read has its own deadline, because a view may first wait for a large catalog to load.
    const options = { principal: this.viewer.principal, timeoutMs: 0 };
    const delivery = await withLocalClient(this.#deps.context, options, (client) =>
      client.read(query, 'session'),
    );
    return expectQueryResult(delivery, type);
  }

  /** Like `read`, but returns undefined if the user may not see the result. */
  async readIfAllowed<Type extends QueryResult['type']>(
    query: Query,
    type: Type,
  ): Promise<Known<Type> | undefined> {
    return this.read(query, type).catch(ignoreErrorCodes('DENIED'));
  }

  /**
   * Returns a service's state from the catalog cache, which stays current while it is in use, so
   * that ten thousand instances are not reread for each view.
   */
  getServiceState(service: string, region = LOCAL_REGION): Promise<ServiceState> {
    return this.#deps.catalogCache.read(
      service,
      { ...this.viewer.principal, region: this.#toView(region) },
      'inspection',
    );
  }

  /** Without links the default view has only local instances, and other protocols share it. */
  #toView(region: string): string {
    return this.service.regions.listRoots().length === 0 ? '' : region;
  }

  /** Returns the instances of all services that the user may read, like `getServiceState`. */
  getCatalog(region = LOCAL_REGION): Promise<CatalogState> {
    const principal = { ...this.viewer.principal, region: this.#toView(region) };
    return this.#deps.catalogCache.readAll(principal, 'inspection');
  }

  /**
   * Runs a member operation on this member, without caching. Returns undefined if the user may not
   * see the result.
   */
  async queryLocalMember<MethodName extends keyof typeof MEMBER_OPERATIONS>(
    name: MethodName,
    request: Outgoing<RequestOf<MethodName>>,
  ): Promise<ResponseOf<MethodName> | undefined> {
    const { principal } = this.viewer;
    const { requires, handle } = MEMBER_OPERATIONS[name];
    if (checkPermission(requires, principal, this.service) !== undefined) return undefined;
    const method = services.Cluster[name] as unknown as Method<
      RequestOf<MethodName>,
      ResponseOf<MethodName>
    >;
    const message = method.requestDeserialize(method.requestSerialize(request)) as never;
    const response = await handle(message, this.#deps.member, {
      principal,
      // An operation that queries the other members waits half of its timeout for them.
      timeoutMs: 2 * MEMBER_TIMEOUT_MS,
    });
    if (response instanceof RollcallError) return ignoreErrorCodes('DENIED')(response);
    return toPlainMessage(
      method.responseDeserialize(method.responseSerialize(response as never)) as object,
    ) as never;
  }

  /** Runs a member operation on all other members. The responses are cached for a few seconds. */
  queryOtherMembers<MethodName extends keyof typeof MEMBER_OPERATIONS>(
    name: MethodName,
    request: Outgoing<RequestOf<MethodName>>,
  ): Promise<FanOutResult<ResponseOf<MethodName>>> {
    const { principal } = this.viewer;
    return this.cached(`${name} ${JSON.stringify(request)}`, async () => {
      const options = { principal, timeoutMs: MEMBER_TIMEOUT_MS };
      const { responses, unreachableMembers } = await fanOutToMembers(
        this.service,
        { name, request },
        options,
      );
      return {
        responses: responses.map((response) => toPlainMessage(response as object) as never),
        unreachableMembers,
      };
    });
  }

  /**
   * Returns the start time of an ongoing problem, such as "no leader", that has lasted `forMs` so
   * far. If `forMs` is undefined, returns the time at which the problem was first observed.
   */
  getConditionStart(condition: string, forMs?: number): number {
    return this.#cache.getConditionStart(condition, this.time, forMs);
  }

  /** Returns the cached result of an expensive `load`, which may be a few seconds old. */
  cached<Result>(key: string, load: () => Promise<Result>): Promise<Result> {
    return this.#cache.cached(key, getAccessVersion(this.service.access), load);
  }
}

/**
 * Two computed start times of a problem shown in the web UI count as the same occurrence if they
 * differ by less than this. It absorbs small clock adjustments.
 */
const START_TOLERANCE_MS = 1_000;
/**
 * A problem shown in the web UI (such as an unreachable member) is considered resolved if it has
 * not been observed for this long.
 */
const CONDITION_EXPIRY_MS = 10_000;

interface CacheEntry {
  readonly accessVersion: object;
  requestedAtMs: number;
  result: Promise<unknown>;
}

/**
 * Stale-while-revalidate cache for data that costs more than a read of local state. An old entry is
 * refreshed in the background while its last result is still served, so a view waits for a hung
 * member only the first time.
 */
export class ViewDataCache {
  readonly #clock: Clock;
  /**
   * Number of completed loads into this cache. It increases whenever cached data may have changed.
   */
  updateCount = 0;

  readonly #conditionStarts = new Map<
    string,
    { readonly since: number; readonly seenAt: number }
  >();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the start time of an ongoing problem, keeping it stable so that rebuilding a view does
   * not change it. `forMs` is how long the problem has lasted at `time`. If it is undefined, the
   * problem began when it was first observed.
   */
  getConditionStart(condition: string, time: number, forMs: number | undefined): number {
    const recordedStart = this.#conditionStarts.get(condition);
    const computedStart = Math.round(time - (forMs ?? 0));
    const isSameOccurrence =
      forMs === undefined
        ? recordedStart !== undefined && time - recordedStart.seenAt < CONDITION_EXPIRY_MS
        : recordedStart !== undefined &&
          Math.abs(recordedStart.since - computedStart) < START_TOLERANCE_MS;
    const start = isSameOccurrence ? recordedStart!.since : computedStart;
    this.#conditionStarts.set(condition, { since: start, seenAt: time });
    return start;
  }

  /**
   * Returns the cached result for `key`, and calls `load` if there is none or it is old. A result from
   * another `accessVersion` is never returned.
   */
  cached<Result>(key: string, accessVersion: object, load: () => Promise<Result>): Promise<Result> {
    const nowMs = this.#clock.nowMs();
    const storedEntry = partCache.get<CacheEntry>(this, key);
    const existingEntry = storedEntry?.accessVersion === accessVersion ? storedEntry : undefined;
    if (existingEntry !== undefined && nowMs - existingEntry.requestedAtMs < CACHE_MAX_AGE_MS)
      return existingEntry.result as Promise<Result>;
    const pendingLoad = load();
    const entry = existingEntry ?? { accessVersion, requestedAtMs: nowMs, result: pendingLoad };
    entry.requestedAtMs = nowMs;
    if (existingEntry === undefined) partCache.set(this, key, entry, 0);
    pendingLoad.then(
      (result) => {
        // A newer load has superseded this one.
        if (entry.requestedAtMs !== nowMs && entry.result !== pendingLoad) return;
        entry.result = pendingLoad;
        partCache.set(this, key, entry, measureData(result));
        this.updateCount++;
      },
      // Any waiting caller gets the error; drop the entry so that the next call retries.
      () => partCache.delete(this, key),
    );
    return entry.result as Promise<Result>;
  }
}
