/**
 * Parses a service registration as Consul clients send it: field names are case-insensitive, null
 * means unset, and unknown fields are ignored.
 */
import { validateTagNames } from '../../catalog/reserved-tags.js';
import type { CheckAllowlist } from '../../health/allowlist.js';
import { parseDuration } from '../../lib/duration.js';
import { invalidArgument } from '../../model/errors.js';
import { validateCheckTarget } from './check-allowlist.js';
import {
  CONSUL_CHECK_INTERVAL_MS_MAX,
  CONSUL_CHECK_INTERVAL_MS_MIN,
  CONSUL_CHECK_TIMEOUT_MS_MAX,
  CONSUL_CHECKED_TTL_MS_MIN,
  CONSUL_PROBES_MAX,
} from './limits.js';
import {
  type ConsulMetadata,
  fromConsulWeight,
  type Probe,
  tagName,
  toCatalogId,
  toCatalogTags,
} from './metadata.js';

export type JsonFields = ReadonlyMap<string, unknown>;

/** Returns the fields of a JSON object, keyed by lowercase name. */
export function toJsonFields(value: unknown, description: string): JsonFields {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw invalidArgument(`${description} must be a JSON object`);
  return new Map(
    Object.entries(value).map(([name, fieldValue]) => [name.toLowerCase(), fieldValue]),
  );
}

export function parseJsonBody(text: string): JsonFields {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // Ignore the JSON parse error, because its message quotes part of the input. `toJsonFields`
    // then rejects the undefined value with a generic message.
  }
  return toJsonFields(value, 'the body');
}

export function readString(fields: JsonFields, name: string): string {
  const value = fields.get(name.toLowerCase()) ?? '';
  if (typeof value === 'string') return value;
  throw invalidArgument(`${name} must be a string`);
}

function readArray(fields: JsonFields, name: string): readonly unknown[] {
  const value = fields.get(name.toLowerCase()) ?? [];
  if (Array.isArray(value)) return value;
  throw invalidArgument(`${name} must be an array`);
}

/** The check interval when none is specified, as in Consul. */
const DEFAULT_CHECK_INTERVAL_MS = 10_000;
/** Shorter `DeregisterCriticalServiceAfter` values are raised to this minimum, as in Consul. */
const DEREGISTER_AFTER_MS_MIN = 60_000;
/** The TTL spans three probe intervals, so that two consecutive probes may be missed. */
const PROBES_PER_TTL = 3;
const AGENT_ONLY_CHECK_FIELDS = ['GRPC', 'UDP', 'Args', 'Script', 'DockerContainerID'];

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
export function parseRegistration(
  fields: JsonFields,
  sourceAddress: string,
  allowlist: CheckAllowlist,
): Registration {
  const name = readString(fields, 'Name');
  const id = readString(fields, 'ID') || name;
  const port = Number(fields.get('port') ?? 0);
  if (port === 0) throw invalidArgument('Port is required: clients need it to reach the service');
  const tags = readArray(fields, 'Tags').map(String);
  const meta = readMeta(fields);
  const validationError = validateTagNames([...tags.map(tagName), ...Object.keys(meta)]);
  if (validationError !== undefined) throw invalidArgument(validationError);
  const checks = parseChecks(fields, allowlist);
  const { weight } = readWeight(fields);
  const { isPassing = true, ...checkConfig }: Partial<Checks> = checks ?? {};
  const metadata: ConsulMetadata = {
    id,
    from: sourceAddress,
    tags,
    meta: Object.keys(meta),
    ...checkConfig,
  };
  return {
    service: name,
    id: toCatalogId(id, sourceAddress),
    port,
    zone: meta.zone ?? '',
    address: readString(fields, 'Address'),
    tags: toCatalogTags(metadata, meta),
    state: isPassing ? 'UP' : 'DOWN',
    ...(checkConfig.ttlMs !== undefined && { ttlMs: checkConfig.ttlMs }),
    ...(weight !== undefined && { weight }),
  };
}

function readMeta(fields: JsonFields): Record<string, string> {
  const meta = Object.entries((fields.get('meta') ?? {}) as object);
  return Object.fromEntries(meta.map(([name, value]) => [name, String(value)]));
}

function readWeight(fields: JsonFields): { readonly weight?: number } {
  const weights = fields.get('weights');
  if (weights === undefined || weights === null) return {};
  return { weight: fromConsulWeight(Number(toJsonFields(weights, 'Weights').get('passing') ?? 1)) };
}

interface Check {
  /** The TTL of a TTL check. Absent for HTTP and TCP checks, which members run. */
  readonly ttlMs?: number;
  readonly probe?: Probe;
  readonly goneAfterMs?: number;
  readonly isPassing: boolean;
}

type Checks = Pick<ConsulMetadata, 'ttlMs' | 'passing' | 'probes' | 'goneAfterMs'> & {
  readonly isPassing: boolean;
};

/**
 * Combines the checks of a registration, using the strictest values. In Consul, a service that
 * fails any one check is critical.
 */
function parseChecks(fields: JsonFields, allowlist: CheckAllowlist): Checks | undefined {
  const singleCheck = fields.get('check');
  const rawChecks = [
    ...(singleCheck === undefined || singleCheck === null ? [] : [singleCheck]),
    ...readArray(fields, 'Checks'),
  ];
  const checks = rawChecks.map((rawCheck) =>
    parseCheck(toJsonFields(rawCheck, 'a check'), allowlist),
  );
  if (checks.length === 0) return undefined;
  const isPassing = checks.every((check) => check.isPassing);
  const probes = checks.flatMap(({ probe }) => probe ?? []);
  const ttls = checks.flatMap(({ ttlMs }) => ttlMs ?? []);
  if (probes.length === 0) {
    const checkResults = checks.map((check) => check.isPassing);
    return {
      ttlMs: Math.min(...ttls),
      isPassing,
      ...(checkResults.length > 1 && { passing: checkResults }),
    };
  }
  if (ttls.length > 0)
    throw invalidArgument('a service can have either TTL checks or HTTP/TCP checks, not both');
  if (probes.length > CONSUL_PROBES_MAX)
    throw invalidArgument(`a service can have at most ${CONSUL_PROBES_MAX} HTTP or TCP checks`);
  const longestMs = Math.max(...probes.map(({ everyMs }) => everyMs));
  const ttlMs = Math.max(CONSUL_CHECKED_TTL_MS_MIN, PROBES_PER_TTL * longestMs);
  const [goneAfterMs] = checks.flatMap((check) => check.goneAfterMs ?? []).sort((a, b) => a - b);
  return { ttlMs, probes, isPassing, ...(goneAfterMs !== undefined && { goneAfterMs }) };
}

function parseCheck(check: JsonFields, allowlist: CheckAllowlist): Check {
  for (const name of AGENT_ONLY_CHECK_FIELDS)
    if (check.get(name.toLowerCase()))
      throw invalidArgument(
        `${name} checks need a local Consul agent, which Rollcall does not have: ` +
          'use a TTL check, and have the service report that it passes',
      );
  const isInitiallyPassing = isPassing(readString(check, 'Status') || 'critical');
  if (readString(check, 'HTTP') || readString(check, 'TCP'))
    return parseProbeCheck(check, isInitiallyPassing, allowlist);
  const ttl = readString(check, 'TTL');
  const ttlMs = parseDuration(ttl);
  if (ttlMs === undefined || ttlMs === 0)
    throw invalidArgument(`TTL must be a duration, not "${ttl}"`);
  return { ttlMs, isPassing: isInitiallyPassing };
}

function parseProbeCheck(check: JsonFields, isPassing: boolean, allowlist: CheckAllowlist): Check {
  const [http, tcp] = [readString(check, 'HTTP'), readString(check, 'TCP')];
  if (allowlist.isEmpty)
    throw invalidArgument(
      'HTTP and TCP checks are disabled until an operator allows the networks to probe: ' +
        'start the members with --consul-checks 10.0.0.0/8, or use a TTL check and have the service report that it passes',
    );
  const target = http ? { http } : { tcp };
  const validationError = validateCheckTarget(target, allowlist);
  if (validationError !== undefined) throw invalidArgument(validationError);
  const method = readString(check, 'Method').toUpperCase();
  const headers = check.get('header');
  const hasHeadersOrBody =
    Object.keys((headers ?? {}) as object).length > 0 || readString(check, 'Body') !== '';
  if ((method !== '' && method !== 'GET') || hasHeadersOrBody)
    throw invalidArgument('HTTP checks support only a plain GET: remove Method, Header and Body');
  const everyMs = readDuration(check, 'Interval', DEFAULT_CHECK_INTERVAL_MS);
  const goneAfterMs = readDuration(check, 'DeregisterCriticalServiceAfter', 0);
  return {
    probe: {
      ...target,
      everyMs: Math.min(
        Math.max(everyMs, CONSUL_CHECK_INTERVAL_MS_MIN),
        CONSUL_CHECK_INTERVAL_MS_MAX,
      ),
      withinMs: Math.min(
        readDuration(check, 'Timeout', Number.POSITIVE_INFINITY),
        CONSUL_CHECK_TIMEOUT_MS_MAX,
      ),
      ...(check.get('tlsskipverify') === true && { isTrusting: true }),
    },
    ...(goneAfterMs > 0 && { goneAfterMs: Math.max(goneAfterMs, DEREGISTER_AFTER_MS_MIN) }),
    isPassing,
  };
}

function readDuration(check: JsonFields, name: string, defaultMs: number): number {
  const text = readString(check, name);
  const ms = text === '' ? defaultMs : parseDuration(text);
  if (ms === undefined) throw invalidArgument(`${name} must be a duration, not "${text}"`);
  return ms || defaultMs;
}

export function isPassing(status: string): boolean {
  if (['passing', 'warning', 'critical'].includes(status)) return status !== 'critical';
  throw invalidArgument(`Status must be passing, warning or critical, not "${status}"`);
}
