/** Converts the check definitions of Consul's agent API to health checks. */
import * as v from 'valibot';
import { type CheckAllowlist, describeForbiddenAddress } from '../../common/health/allowlist.js';
import { getHostname, validateProbeTarget } from '../../common/health/probe-target.js';
import { probeTtlMs } from '../../common/health/probe-ttl.js';
import { isLoopback, isWildcard, parseHostPort, parseIp } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import {
  CHECK_STATUSES,
  type CheckDefinition,
  type CheckSpec,
  type Probe,
  type ProbeTarget,
} from '../../common/model/health-check.js';
import { CHECK_OUTPUT_BYTES_MAX, CHECKS_PER_INSTANCE_MAX } from '../../common/model/limits.js';
import { encodeConsulCheckData } from '../consul-common/metadata.js';
import {
  CONSUL_CHECK_DURATION_MS_MAX,
  CONSUL_CHECK_INTERVAL_MS_MIN,
  CONSUL_CHECK_THRESHOLD_MAX,
  CONSUL_CHECK_TIMEOUT_MS_MAX,
  CONSUL_CHECK_TTL_MS_MIN,
} from './limits.js';
import {
  DURATION,
  dictionary,
  FLAG,
  integer,
  list,
  STRING,
  TEXT,
  unsupported,
} from './request-body.js';

/** The timeout of a probe that specifies none, as in Consul. */
const TIMEOUT_MS_DEFAULT = 10_000;
/** Consul raises a shorter `DeregisterCriticalServiceAfter` to this, and its clients rely on that. */
const DEREGISTER_AFTER_MS_MIN = 60_000;
/** The IDs under which Consul's API lists maintenance mode. */
const RESERVED_CHECK_ID = /^(?:_node_maintenance$|_service_maintenance:)/;

type DefinedCheck = CheckSpec & { readonly definition: CheckDefinition };

const USE_OTHER_KIND = 'use a TTL, HTTP, TCP or GRPC check, or `rollcall register --check`';
const otherKind = (type: v.GenericSchema) => unsupported(type, USE_OTHER_KIND);

const STATUS = v.picklist(
  ['', ...CHECK_STATUSES],
  ({ received }) => `must be passing, warning or critical, not ${received}`,
);

/** The fields that a check has in every request. */
export const COMMON_CHECK_FIELDS = {
  CheckID: TEXT,
  Name: TEXT,
  Notes: TEXT,
  Status: v.optional(STATUS, ''),
};

export const CHECK_FIELDS = {
  ...COMMON_CHECK_FIELDS,
  TTL: DURATION,
  Interval: DURATION,
  Timeout: DURATION,
  DeregisterCriticalServiceAfter: DURATION,
  HTTP: TEXT,
  Method: TEXT,
  Header: dictionary(v.array(STRING, 'must be an array')),
  Body: TEXT,
  DisableRedirects: FLAG,
  TCP: TEXT,
  GRPC: TEXT,
  GRPCUseTLS: FLAG,
  TLSSkipVerify: FLAG,
  SuccessBeforePassing: integer(CONSUL_CHECK_THRESHOLD_MAX),
  FailuresBeforeCritical: integer(CONSUL_CHECK_THRESHOLD_MAX),
  FailuresBeforeWarning: integer(CONSUL_CHECK_THRESHOLD_MAX),
  OutputMaxSize: integer(),
  TLSServerName: unsupported(STRING, 'use the name in the target, or set TLSSkipVerify'),
  TCPUseTLS: otherKind(FLAG),
  Args: otherKind(list(STRING)),
  ScriptArgs: otherKind(list(STRING)),
  Script: otherKind(STRING),
  Shell: otherKind(STRING),
  DockerContainerID: otherKind(STRING),
  AliasNode: otherKind(STRING),
  AliasService: otherKind(STRING),
  H2PING: otherKind(STRING),
  H2PingUseTLS: otherKind(FLAG),
  UDP: otherKind(STRING),
  OSService: otherKind(STRING),
};

type Parsed<Entries extends v.ObjectEntries> = v.InferOutput<v.ObjectSchema<Entries, undefined>>;
export type CheckFields = Parsed<typeof CHECK_FIELDS>;

/** Where probes run: on the members, or (`local`) on the machine that registers the check. */
export type ProbeContext = MemberProbeContext | 'local';

interface MemberProbeContext {
  /** The address of the machine that registers the check, which replaces `localhost`. */
  readonly machineAddress: string;
  readonly allowlist: CheckAllowlist;
}

/** Builds a check with its initial status, which is critical unless the request says otherwise. */
export function toCheckSpec(
  check: Parsed<typeof COMMON_CHECK_FIELDS>,
  kind: CheckSpec['kind'],
  definition: Omit<CheckDefinition, 'protocolData'>,
): DefinedCheck {
  if (RESERVED_CHECK_ID.test(check.CheckID))
    throw invalidArgument(
      `CheckID "${check.CheckID}" is reserved for maintenance mode: choose another ID`,
    );
  const protocolData = encodeConsulCheckData({ name: check.Name, notes: check.Notes });
  return {
    id: check.CheckID,
    kind,
    status: check.Status || 'critical',
    output: '',
    definition: { ...definition, protocolData },
  };
}

/** Returns the checks of one request. Of several with the same ID the last counts, as in Consul. */
export function toDistinctChecks(checks: readonly CheckSpec[]): readonly CheckSpec[] {
  if (checks.length > CHECKS_PER_INSTANCE_MAX)
    throw invalidArgument(
      `Checks may have at most ${CHECKS_PER_INSTANCE_MAX} entries, not ${checks.length}`,
    );
  return [...new Map(checks.map((check) => [check.id, check])).values()];
}

/** Converts a check whose `CheckID` and `Name` are set. */
export function parseCheck(check: CheckFields, context: ProbeContext): DefinedCheck {
  if (![0, CHECK_OUTPUT_BYTES_MAX].includes(check.OutputMaxSize))
    throw invalidArgument(
      `OutputMaxSize must be ${CHECK_OUTPUT_BYTES_MAX} or unset, not ${check.OutputMaxSize}`,
    );
  const hasTarget = check.HTTP !== '' || check.TCP !== '' || check.GRPC !== '';
  if (check.Interval > 0 && check.TTL > 0)
    throw invalidArgument('Invalid check: Interval and TTL cannot both be specified');
  if (hasTarget && check.Interval === 0)
    throw invalidArgument('Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks');
  if (!hasTarget && check.TTL === 0)
    throw invalidArgument('Invalid check: TTL must be > 0 for TTL checks');
  const deregisterAfterMs = toDeregisterAfterMs(check);
  if (!hasTarget)
    return toCheckSpec(check, 'ttl', {
      ttlMs: requirePeriod('TTL', check.TTL, CONSUL_CHECK_TTL_MS_MIN),
      deregisterAfterMs,
    });
  const probe = { ...parseSchedule(check), target: parseTarget(check, context) };
  return toCheckSpec(check, probe.target.kind, {
    ttlMs: probeTtlMs(probe),
    deregisterAfterMs,
    probe,
  });
}

export function toDeregisterAfterMs(check: CheckFields): number {
  const requestedMs = check.DeregisterCriticalServiceAfter;
  return requestedMs && Math.max(requestedMs, DEREGISTER_AFTER_MS_MIN);
}

/** Returns the interval, the timeout and the thresholds of a check that runs periodically. */
export function parseSchedule(check: CheckFields): Omit<Probe, 'target'> {
  if (![0, check.FailuresBeforeCritical].includes(check.FailuresBeforeWarning))
    throw invalidArgument(
      `FailuresBeforeWarning must equal FailuresBeforeCritical or be unset, not ${check.FailuresBeforeWarning}`,
    );
  if (check.Timeout > CONSUL_CHECK_TIMEOUT_MS_MAX)
    throw invalidArgument(
      `Timeout must be at most ${CONSUL_CHECK_TIMEOUT_MS_MAX / 1_000}s, not ${check.Timeout / 1_000}s`,
    );
  return {
    intervalMs: requirePeriod('Interval', check.Interval, CONSUL_CHECK_INTERVAL_MS_MIN),
    timeoutMs: check.Timeout || TIMEOUT_MS_DEFAULT,
    successesBeforePassing: check.SuccessBeforePassing || 1,
    failuresBeforeCritical: check.FailuresBeforeCritical || 1,
  };
}

function requirePeriod(name: string, ms: number, min: number): number {
  const max = CONSUL_CHECK_DURATION_MS_MAX;
  if (ms >= min && ms <= max) return ms;
  throw invalidArgument(
    `${name} must be from ${min / 1_000}s to ${max / 3_600_000}h, not ${ms / 1_000}s`,
  );
}

/** Of several targets, Consul uses the first in the order HTTP, TCP, GRPC. Kitex relies on that. */
function parseTarget(check: CheckFields, context: ProbeContext): ProbeTarget {
  if (context !== 'local' && context.allowlist.isEmpty)
    throw invalidArgument(
      'HTTP, TCP and GRPC checks are disabled until an operator allows the networks to probe: ' +
        'start the members with --consul-checks 10.0.0.0/8, or use a TTL check and have the service report that it passes',
    );
  if (check.HTTP !== '') return parseHttpTarget(check, context);
  if (check.TCP !== '') return { kind: 'tcp', ...parseEndpoint('TCP', check.TCP, context) };
  const [endpoint = '', ...service] = check.GRPC.split('/');
  return {
    kind: 'grpc',
    ...parseEndpoint('GRPC', endpoint, context),
    service: service.join('/'),
    tls: check.GRPCUseTLS,
    tlsSkipVerify: check.TLSSkipVerify,
  };
}

function parseHttpTarget(check: CheckFields, context: ProbeContext): ProbeTarget {
  const target = {
    kind: 'http',
    url: check.HTTP,
    method: check.Method.toUpperCase() || 'GET',
    headers: check.Header,
    body: check.Body,
    followRedirects: !check.DisableRedirects,
    tlsSkipVerify: check.TLSSkipVerify,
  } as const;
  const validationError = validateProbeTarget(target);
  if (validationError !== undefined) throw invalidArgument(`Invalid check: ${validationError}`);
  const url = new URL(check.HTTP);
  const host = resolveHost(getHostname(url), context);
  if (host === getHostname(url)) return target;
  // The server still gets the name that it expects.
  const hasHostHeader = Object.keys(check.Header).some((name) => name.toLowerCase() === 'host');
  const headers = hasHostHeader ? check.Header : { ...check.Header, Host: [url.host] };
  url.hostname = host.includes(':') ? `[${host}]` : host;
  return { ...target, url: url.href, headers };
}

function parseEndpoint(name: string, text: string, context: ProbeContext) {
  // In Go, an address without a host means the local machine.
  const endpoint = parseHostPort(text.startsWith(':') ? `localhost${text}` : text);
  if (endpoint === undefined || endpoint.port === 0)
    throw invalidArgument(`${name} must be HOST:PORT, not "${text}"`);
  return { host: resolveHost(endpoint.host, context), port: endpoint.port };
}

/**
 * Returns the host to probe. A Consul agent runs beside the service, so a loopback target means the
 * machine that registers. A host name is compared with the allowlist when a probe resolves it.
 */
function resolveHost(host: string, context: ProbeContext): string {
  if (context === 'local') return host;
  const { machineAddress, allowlist } = context;
  const isIp = parseIp(host) !== undefined;
  const isReachableAsIs = isIp && isLoopback(host) && isLoopback(machineAddress);
  const isLocal = !isReachableAsIs && (isLoopback(host) || isWildcard(host));
  const resolved = isLocal ? machineAddress : host;
  if ((isIp || isLocal) && !allowlist.has(resolved))
    throw invalidArgument(describeForbiddenAddress(resolved));
  return resolved;
}
