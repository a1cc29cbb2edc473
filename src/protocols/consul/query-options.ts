/** What a question to Consul's API says besides its path: whose things, which of them, and for how long it waits. */
import type { Party } from '../../api/member-fanout.js';
import { parseDuration } from '../../lib/duration.js';
import { invalid, RollcallError } from '../../model/errors.js';
import { HTTP_WAIT_MS_MAX } from '../../model/limits.js';
import { DEFAULT_NAMESPACE, namespaceProblem } from '../../model/namespace.js';
import type { Asked } from '../http-common/compat-api.js';
import { DATACENTER } from './entries.js';

/** Where nobody says how long. */
const WAIT_MS_DEFAULT = 300_000;
/** So much longer at most, drawn for each, that those who began together do not all come back together. */
const SPREAD = 1 / 16;

export function partyOf({ query, identities }: Pick<Asked, 'query' | 'identities'>): Party {
  const namespace = query.get('ns') ?? '';
  const problem = namespaceProblem(namespace || DEFAULT_NAMESPACE);
  if (problem !== undefined) throw invalid(`ns: ${problem}`);
  const datacenter = query.get('dc') || DATACENTER;
  if (datacenter !== DATACENTER)
    throw new RollcallError('UNAVAILABLE', `No path to datacenter: here is only ${DATACENTER}`);
  return { identities, namespace };
}

export interface Waiting {
  readonly after: number;
  readonly waitMs: number;
}

/** Undefined: he wants it as it is. `random`: from 0 to 1. */
export function waitOf(query: URLSearchParams, random: number): Waiting | undefined {
  const after = Number(query.get('index') || 0);
  if (!Number.isSafeInteger(after) || after < 0) throw invalid('Invalid index');
  const said = query.get('wait') ?? '';
  // As the language that Consul is written in reads it: a number alone has no unit.
  const waitMs = /^\d+$/.test(said) && said !== '0' ? undefined : parseDuration(said || '0');
  if (waitMs === undefined) throw invalid(`Invalid wait time "${said}": write 10s or 5m`);
  if (after === 0) return undefined;
  const wantedMs = Math.min(waitMs || WAIT_MS_DEFAULT, HTTP_WAIT_MS_MAX);
  return { after, waitMs: wantedMs * (1 + random * SPREAD) };
}

export interface Filter {
  /** In lower case, sorted and distinct, so that equal filters share a cached response. */
  readonly tags: readonly string[];
  readonly passingOnly: boolean;
}

/** What would narrow the list and is not known here must not be passed over: the caller would call whom he left out. */
export function filterOf(query: URLSearchParams): Filter {
  for (const name of ['filter', 'node-meta'])
    if (query.get(name))
      throw invalid(`"${name}" is not known at this door: leave it out, and filter by "tag"`);
  const wanted = query.getAll('tag').map((tag) => tag.toLowerCase());
  const passing = query.get('passing');
  const passingOnly = passing !== null && passing !== 'false' && passing !== '0';
  return { tags: [...new Set(wanted)].sort(), passingOnly };
}
