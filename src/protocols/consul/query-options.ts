/**
 * Parses the query parameters of a Consul API request: namespace and datacenter, filters, and
 * blocking query options.
 */
import type { Party } from '../../api/member-fanout.js';
import { parseDuration } from '../../lib/duration.js';
import { invalid, RollcallError } from '../../model/errors.js';
import { HTTP_WAIT_MS_MAX } from '../../model/limits.js';
import { DEFAULT_NAMESPACE, namespaceProblem } from '../../model/namespace.js';
import type { Asked } from '../http-common/compat-api.js';
import { DATACENTER } from './entries.js';

/** The wait time of a blocking query that does not specify `wait`. */
const WAIT_MS_DEFAULT = 300_000;
/**
 * Maximum random jitter added to each wait, as a fraction of it, so that queries that started
 * together do not all return together.
 */
const SPREAD = 1 / 16;

export function partyOf({ query, identities }: Pick<Asked, 'query' | 'identities'>): Party {
  const namespace = query.get('ns') ?? '';
  const problem = namespaceProblem(namespace || DEFAULT_NAMESPACE);
  if (problem !== undefined) throw invalid(`ns: ${problem}`);
  const datacenter = query.get('dc') || DATACENTER;
  if (datacenter !== DATACENTER)
    throw new RollcallError('UNAVAILABLE', `No path to datacenter: the only datacenter is ${DATACENTER}`);
  return { identities, namespace };
}

export interface Waiting {
  readonly after: number;
  readonly waitMs: number;
}

/**
 * Parses the blocking query options. Returns undefined for a non-blocking query. `random` is a
 * number from 0 to 1, used for jitter.
 */
export function waitOf(query: URLSearchParams, random: number): Waiting | undefined {
  const after = Number(query.get('index') || 0);
  if (!Number.isSafeInteger(after) || after < 0) throw invalid('Invalid index');
  const said = query.get('wait') ?? '';
  // Match Go's duration parser, which Consul uses: a number without a unit is invalid, except 0.
  const waitMs = /^\d+$/.test(said) && said !== '0' ? undefined : parseDuration(said || '0');
  if (waitMs === undefined) throw invalid(`Invalid wait time "${said}": use a duration such as 10s or 5m`);
  if (after === 0) return undefined;
  const wantedMs = Math.min(waitMs || WAIT_MS_DEFAULT, HTTP_WAIT_MS_MAX);
  return { after, waitMs: wantedMs * (1 + random * SPREAD) };
}

export interface Filter {
  /** In lower case, sorted and distinct, so that equal filters share a cached response. */
  readonly tags: readonly string[];
  readonly passingOnly: boolean;
}

/**
 * Parses the instance filters. Unsupported filters are rejected rather than ignored, because the
 * client would otherwise call instances that it meant to exclude.
 */
export function filterOf(query: URLSearchParams): Filter {
  for (const name of ['filter', 'node-meta'])
    if (query.get(name))
      throw invalid(`"${name}" is not supported by the Consul API of Rollcall: remove it and filter by "tag"`);
  const wanted = query.getAll('tag').map((tag) => tag.toLowerCase());
  const passing = query.get('passing');
  const passingOnly = passing !== null && passing !== 'false' && passing !== '0';
  return { tags: [...new Set(wanted)].sort(), passingOnly };
}
