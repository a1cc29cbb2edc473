/**
 * Parses the query parameters of a Consul API request: namespace, filters, and
 * blocking query options.
 */

import { parseDuration } from '../../common/lib/duration.js';
import { invalidArgument } from '../../common/model/errors.js';
import { HTTP_WAIT_MS_MAX } from '../../common/model/limits.js';
import { DEFAULT_NAMESPACE, validateNamespaceName } from '../../common/model/namespace.js';
import type { Principal } from '../api/member-fanout.js';
import type { CompatRequest } from '../http-common/compat-api.js';
import { type Filter, parseBoolean, parseFilter } from './filter/filter.js';
import type { FieldType } from './filter/selectors.js';

/** The wait time of a blocking query that does not specify `wait`. */
const WAIT_MS_DEFAULT = 300_000;
/**
 * Maximum random jitter of each wait, as a fraction of it, so that queries that started together
 * do not all return together. Consul adds it. Here it is subtracted, because some clients time out
 * shortly after the wait that they requested.
 */
const WAIT_JITTER_FRACTION = 1 / 16;

/**
 * The `wait` in every query of Prometheus and of vmagent, also in the first. Nothing else tells them
 * from callers: like Traefik, they send Go's default user agent.
 */
const MONITOR_WAITS = ['120000ms', '525s'];

export function toPrincipal({
  query,
  identities,
}: Pick<CompatRequest, 'query' | 'identities'>): Principal {
  const namespace = query.get('ns') ?? '';
  const validationError = validateNamespaceName(namespace || DEFAULT_NAMESPACE);
  if (validationError !== undefined) throw invalidArgument(`ns: ${validationError}`);
  return { identities, namespace };
}

/** Rejects a request for data that Rollcall does not have, so that it never gets other data. */
export function requireSupportedTenancy({ query, headers }: CompatRequest): void {
  if (query.get('peer'))
    throw invalidArgument(`peer "${query.get('peer')}" is not supported by Rollcall: omit it`);
  for (const partition of [query.get('partition'), headers['x-consul-partition']])
    if (partition && partition !== 'default')
      throw invalidArgument(
        `partition "${partition}" is not supported by Rollcall: use a namespace instead`,
      );
  const namespace = headers['x-consul-namespace'];
  if (namespace && namespace !== (query.get('ns') || DEFAULT_NAMESPACE))
    throw invalidArgument(
      `X-Consul-Namespace "${namespace}" is not supported by Rollcall: use the parameter ns`,
    );
}

export interface WaitOptions {
  readonly after: number;
  readonly waitMs: number;
}

/**
 * Parses the blocking query options. Returns undefined for a non-blocking query. `random` is a
 * number from 0 to 1, used for jitter.
 */
export function parseWaitOptions(query: URLSearchParams, random: number): WaitOptions | undefined {
  const blockingIndex = Number(query.get('index') || 0);
  if (!Number.isSafeInteger(blockingIndex) || blockingIndex < 0)
    throw invalidArgument('Invalid index');
  const waitText = query.get('wait') ?? '';
  if (blockingIndex === 0 && waitText === '') return undefined;
  // Match Go's duration parser, which Consul uses: a number without a unit is invalid, except 0.
  const waitMs =
    /^\d+$/.test(waitText) && waitText !== '0' ? undefined : parseDuration(waitText || '0');
  if (waitMs === undefined)
    throw invalidArgument(`Invalid wait time "${waitText}": use a duration such as 10s or 5m`);
  if (blockingIndex === 0) return undefined;
  const cappedWaitMs = Math.min(waitMs || WAIT_MS_DEFAULT, HTTP_WAIT_MS_MAX);
  return { after: blockingIndex, waitMs: cappedWaitMs * (1 - random * WAIT_JITTER_FRACTION) };
}

/** The parameters that narrow a list. */
export interface Selection {
  readonly filter: Filter;
  /** The keys and values that the node's `Meta` must have. */
  readonly nodeMeta: readonly (readonly [string, string])[];
}

/** `selectors` describes the entries of the list. */
export function parseSelection(query: URLSearchParams, selectors: FieldType): Selection {
  const pairs = new Set(query.getAll('node-meta').filter((pair) => pair !== ''));
  const nodeMeta = [...pairs].sort().map((pair) => {
    const [key = '', ...value] = pair.split(':');
    return [key, value.join(':')] as const;
  });
  return { filter: parseFilter(query, selectors), nodeMeta };
}

export interface InstanceSelection extends Selection {
  /**
   * Tags that an instance must have. They are lowercased, sorted and deduplicated, so that equal
   * selections share a cached response.
   */
  readonly tags: readonly string[];
  readonly passingOnly: boolean;
  /** Whether the client also wants the instances that it must not call. */
  readonly isMonitor: boolean;
}

export function parseInstanceSelection(
  query: URLSearchParams,
  selectors: FieldType,
): InstanceSelection {
  const tags = query.getAll('tag').map((tag) => tag.toLowerCase());
  const passingText = query.get('passing') ?? 'false';
  const passingOnly = parseBoolean(passingText || 'true');
  if (passingOnly === undefined)
    throw invalidArgument(`Invalid value for ?passing: "${passingText}": use true or false`);
  const { filter, nodeMeta } = parseSelection(query, selectors);
  const isMonitor = !passingOnly && MONITOR_WAITS.includes(query.get('wait') ?? '');
  return { filter, nodeMeta, tags: [...new Set(tags)].sort(), passingOnly, isMonitor };
}
