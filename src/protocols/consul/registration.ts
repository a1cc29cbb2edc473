/**
 * Parses a service registration as Consul clients send it: field names are case-insensitive, null
 * means unset, and unknown fields are ignored.
 */
import { reservedNameProblem } from '../../catalog/reserved-tags.js';
import { parseDuration } from '../../lib/duration.js';
import { invalid } from '../../model/errors.js';
import {
  CONSUL_CHECK_EVERY_MS_MAX,
  CONSUL_CHECK_EVERY_MS_MIN,
  CONSUL_CHECK_WITHIN_MS_MAX,
  CONSUL_EXAMINED_TTL_MS_MIN,
  CONSUL_PROBES_MAX,
} from '../../model/limits.js';
import { placeProblem, type Reach } from './check-allowlist.js';
import { type Own, type Probe, rollId, rollTags, tagName, weightFrom } from './metadata.js';

type Said = ReadonlyMap<string, unknown>;

/** Returns the fields of a JSON object, keyed by lowercase name. */
function fieldsOf(value: unknown, what: string): Said {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalid(`${what} must be a JSON object`);
  return new Map(Object.entries(value).map(([name, said]) => [name.toLowerCase(), said]));
}

export function bodyOf(text: string): Said {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // Reported below with a generic message, because the parser's error quotes part of the input.
  }
  return fieldsOf(value, 'the body');
}

export function textIn(said: Said, name: string): string {
  const value = said.get(name.toLowerCase()) ?? '';
  if (typeof value === 'string') return value;
  throw invalid(`${name} must be a string`);
}

function listIn(said: Said, name: string): readonly unknown[] {
  const value = said.get(name.toLowerCase()) ?? [];
  if (Array.isArray(value)) return value;
  throw invalid(`${name} must be an array`);
}

/** The check interval when none is specified, as in Consul. */
const CHECK_EVERY_MS = 10_000;
/** Shorter `DeregisterCriticalServiceAfter` values are raised to this minimum, as in Consul. */
const GONE_AFTER_MS_MIN = 60_000;
/** The TTL spans three probe intervals, so that two consecutive probes may be missed. */
const LOOKS_PER_TTL = 3;
const CHECKS_OF_AGENTS = ['GRPC', 'UDP', 'Args', 'Script', 'DockerContainerID'];

export interface Registration {
  readonly service: string;
  readonly id: string;
  /** The instance's address. Empty means the source address of the request. */
  readonly address: string;
  readonly port: number;
  readonly zone: string;
  readonly weight?: number;
  readonly tags: Readonly<Record<string, string>>;
  readonly state: 'UP' | 'DOWN';
  /** Absent for a static registration, which remains until it is explicitly deregistered. */
  readonly ttlMs?: number;
}

/**
 * Parses the body of a registration request. `sourceAddress` is where the request came from, and
 * `allowlist` holds the addresses that members may probe.
 */
export function registrationIn(said: Said, from: string, reach: Reach): Registration {
  const name = textIn(said, 'Name');
  const id = textIn(said, 'ID') || name;
  const port = Number(said.get('port') ?? 0);
  if (port === 0) throw invalid('Port is required: clients need it to reach the service');
  const tags = listIn(said, 'Tags').map(String);
  const meta = metaIn(said);
  const problem = reservedNameProblem([...tags.map(tagName), ...Object.keys(meta)]);
  if (problem !== undefined) throw invalid(problem);
  const checks = checksIn(said, reach);
  const { weight } = weightIn(said);
  const { isPassing = true, ...kept }: Partial<Checks> = checks ?? {};
  const own: Own = { id, from, tags, meta: Object.keys(meta), ...kept };
  return {
    service: name,
    id: rollId(id, from),
    port,
    zone: meta.zone ?? '',
    address: textIn(said, 'Address'),
    tags: rollTags(own, meta),
    state: isPassing ? 'UP' : 'DOWN',
    ...(kept.ttlMs !== undefined && { ttlMs: kept.ttlMs }),
    ...(weight !== undefined && { weight }),
  };
}

function metaIn(said: Said): Record<string, string> {
  const meta = Object.entries((said.get('meta') ?? {}) as object);
  return Object.fromEntries(meta.map(([name, value]) => [name, String(value)]));
}

function weightIn(said: Said): { readonly weight?: number } {
  const weights = said.get('weights');
  if (weights === undefined || weights === null) return {};
  return { weight: weightFrom(Number(fieldsOf(weights, 'Weights').get('passing') ?? 1)) };
}

interface Check {
  /** The TTL of a TTL check. Absent for HTTP and TCP checks, which members run. */
  readonly ttlMs?: number;
  readonly probe?: Probe;
  readonly goneAfterMs?: number;
  readonly isPassing: boolean;
}

type Checks = Pick<Own, 'ttlMs' | 'passing' | 'probes' | 'goneAfterMs'> & {
  readonly isPassing: boolean;
};

/**
 * Combines the checks of a registration, using the strictest values. In Consul, a service that
 * fails any one check is critical.
 */
function checksIn(said: Said, reach: Reach): Checks | undefined {
  const one = said.get('check');
  const all = [...(one === undefined || one === null ? [] : [one]), ...listIn(said, 'Checks')];
  const checks = all.map((each) => checkFrom(fieldsOf(each, 'a check'), reach));
  if (checks.length === 0) return undefined;
  const isPassing = checks.every((check) => check.isPassing);
  const probes = checks.flatMap(({ probe }) => probe ?? []);
  const ttls = checks.flatMap(({ ttlMs }) => ttlMs ?? []);
  if (probes.length === 0) {
    const passing = checks.map((check) => check.isPassing);
    return { ttlMs: Math.min(...ttls), isPassing, ...(passing.length > 1 && { passing }) };
  }
  if (ttls.length > 0) throw invalid('a service can have either TTL checks or HTTP/TCP checks, not both');
  if (probes.length > CONSUL_PROBES_MAX)
    throw invalid(`a service can have at most ${CONSUL_PROBES_MAX} HTTP or TCP checks`);
  const longestMs = Math.max(...probes.map(({ everyMs }) => everyMs));
  const ttlMs = Math.max(CONSUL_EXAMINED_TTL_MS_MIN, LOOKS_PER_TTL * longestMs);
  const [goneAfterMs] = checks.flatMap((check) => check.goneAfterMs ?? []).sort((a, b) => a - b);
  return { ttlMs, probes, isPassing, ...(goneAfterMs !== undefined && { goneAfterMs }) };
}

function checkFrom(check: Said, reach: Reach): Check {
  for (const name of CHECKS_OF_AGENTS)
    if (check.get(name.toLowerCase()))
      throw invalid(
        `${name} checks need a local Consul agent, which Rollcall does not have: ` + 'use a TTL check, and have the service report that it passes',
      );
  const status = isPassing(textIn(check, 'Status') || 'critical');
  if (textIn(check, 'HTTP') || textIn(check, 'TCP')) return probeFrom(check, status, reach);
  const ttl = textIn(check, 'TTL');
  const ttlMs = parseDuration(ttl);
  if (ttlMs === undefined || ttlMs === 0) throw invalid(`TTL must be a duration, not "${ttl}"`);
  return { ttlMs, isPassing: status };
}

function probeFrom(check: Said, isPassing: boolean, reach: Reach): Check {
  const [http, tcp] = [textIn(check, 'HTTP'), textIn(check, 'TCP')];
  if (reach.isNowhere)
    throw invalid(
      'HTTP and TCP checks are disabled until an operator allows the networks to probe: ' + 'start the members with --consul-checks 10.0.0.0/8, or use a TTL check and have the service report that it passes',
    );
  const place = http ? { http } : { tcp };
  const problem = placeProblem(place, reach);
  if (problem !== undefined) throw invalid(problem);
  const method = textIn(check, 'Method').toUpperCase();
  const headers = check.get('header');
  const hasMore = Object.keys((headers ?? {}) as object).length > 0 || textIn(check, 'Body') !== '';
  if ((method !== '' && method !== 'GET') || hasMore)
    throw invalid('HTTP checks support only a plain GET: remove Method, Header and Body');
  const everyMs = durationIn(check, 'Interval', CHECK_EVERY_MS);
  const goneAfterMs = durationIn(check, 'DeregisterCriticalServiceAfter', 0);
  return {
    probe: {
      ...place,
      everyMs: Math.min(Math.max(everyMs, CONSUL_CHECK_EVERY_MS_MIN), CONSUL_CHECK_EVERY_MS_MAX),
      withinMs: Math.min(
        durationIn(check, 'Timeout', Number.POSITIVE_INFINITY),
        CONSUL_CHECK_WITHIN_MS_MAX,
      ),
      ...(check.get('tlsskipverify') === true && { isTrusting: true }),
    },
    ...(goneAfterMs > 0 && { goneAfterMs: Math.max(goneAfterMs, GONE_AFTER_MS_MIN) }),
    isPassing,
  };
}

function durationIn(check: Said, name: string, usualMs: number): number {
  const text = textIn(check, name);
  const ms = text === '' ? usualMs : parseDuration(text);
  if (ms === undefined) throw invalid(`${name} must be a duration, not "${text}"`);
  return ms || usualMs;
}

export function isPassing(status: string): boolean {
  if (['passing', 'warning', 'critical'].includes(status)) return status !== 'critical';
  throw invalid(`Status must be passing, warning or critical, not "${status}"`);
}
