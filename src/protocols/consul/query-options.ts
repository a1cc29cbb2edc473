/**
 * Parses the query parameters of a Consul API request: namespace and datacenter, filters, and
 * blocking query options.
 */
import type { Principal } from '../../api/member-fanout.js';
import { parseDuration } from '../../lib/duration.js';
import { invalidArgument, RollcallError } from '../../model/errors.js';
import { HTTP_WAIT_MS_MAX } from '../../model/limits.js';
import { DEFAULT_NAMESPACE, validateNamespaceName } from '../../model/namespace.js';
import type { CompatRequest } from '../http-common/compat-api.js';
import { DATACENTER } from './json-entries.js';

/** The wait time of a blocking query that does not specify `wait`. */
const WAIT_MS_DEFAULT = 300_000;
/**
 * Maximum random jitter added to each wait, as a fraction of it, so that queries that started
 * together do not all return together.
 */
const WAIT_JITTER_FRACTION = 1 / 16;

export function toPrincipal({
  query,
  identities,
}: Pick<CompatRequest, 'query' | 'identities'>): Principal {
  const namespace = query.get('ns') ?? '';
  const validationError = validateNamespaceName(namespace || DEFAULT_NAMESPACE);
  if (validationError !== undefined) throw invalidArgument(`ns: ${validationError}`);
  const datacenter = query.get('dc') || DATACENTER;
  if (datacenter !== DATACENTER)
    throw new RollcallError(
      'UNAVAILABLE',
      `No path to datacenter: the only datacenter is ${DATACENTER}`,
    );
  return { identities, namespace };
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
  // Match Go's duration parser, which Consul uses: a number without a unit is invalid, except 0.
  const waitMs =
    /^\d+$/.test(waitText) && waitText !== '0' ? undefined : parseDuration(waitText || '0');
  if (waitMs === undefined)
    throw invalidArgument(`Invalid wait time "${waitText}": use a duration such as 10s or 5m`);
  if (blockingIndex === 0) return undefined;
  const cappedWaitMs = Math.min(waitMs || WAIT_MS_DEFAULT, HTTP_WAIT_MS_MAX);
  return { after: blockingIndex, waitMs: cappedWaitMs * (1 + random * WAIT_JITTER_FRACTION) };
}

export interface Filter {
  /**
   * Tags that an instance must have. They are lowercased, sorted and deduplicated, so that equal
   * filters share a cached response.
   */
  readonly tags: readonly string[];
  readonly passingOnly: boolean;
}

/**
 * Parses the instance filters. Unsupported filters are rejected rather than ignored, because the
 * client would otherwise call instances that it meant to exclude.
 */
export function parseFilter(query: URLSearchParams): Filter {
  for (const name of ['filter', 'node-meta'])
    if (query.get(name))
      throw invalidArgument(
        `"${name}" is not supported by the Consul API of Rollcall: remove it and filter by "tag"`,
      );
  const tags = query.getAll('tag').map((tag) => tag.toLowerCase());
  const passingParam = query.get('passing');
  const passingOnly = passingParam !== null && passingParam !== 'false' && passingParam !== '0';
  return { tags: [...new Set(tags)].sort(), passingOnly };
}
