/** Codecs and validation for instance extensions, in commands and in checkpoint rows. */
import { type InstanceAnnotations, toAnnotations } from '../model/annotations.js';
import {
  CHECK_KINDS,
  CHECK_STATUSES,
  type CheckDefinition,
  type CheckReport,
  type CheckResult,
  type CheckSpec,
  type HealthCheck,
  hasNoResponse,
  type Maintenance,
  PROBER_OUTCOMES,
  type Probe,
  type Prober,
  type ProbeTarget,
} from '../model/health-check.js';
import type { ProbeSource } from '../model/health-commands.js';
import type { Revision } from '../model/id-types.js';
import type {
  CheckWrite,
  ExtensionSpec,
  HealthSpec,
  InstanceExtension,
  InstanceOwner,
  ProtocolData,
} from '../model/instance-extension.js';
import {
  CHECK_ID_BYTES_MAX,
  CHECK_OUTPUT_BYTES_MAX,
  CHECKS_PER_INSTANCE_MAX,
} from '../model/limits.js';
import {
  COUNT,
  type Field,
  FLAG,
  IDENTITIES,
  oneOf,
  PORT,
  TEXT,
  text,
  validateCount,
  validateSize,
  validateText,
} from './command-field-codecs.js';
import {
  CHECK_DURATION_MS_MAX,
  CHECK_PROTOCOL_DATA_BYTES_MAX,
  PROBE_BYTES_MAX,
  PROTOCOL_DATA_BYTES_MAX,
} from './limits.js';
import {
  encodeWith,
  listOf,
  optional,
  structCodec,
  taggedUnionCodec,
  trailing,
} from './struct-codec.js';
import { formatTooLarge } from './validation-error.js';

export const MARKER: Field<true | undefined> = {
  write: (writer, value) => writer.bool(value === true),
  read: (reader) => reader.bool() || undefined,
};

const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);
const PROBE_TEXT = text(PROBE_BYTES_MAX);

type Header = { readonly name: string; readonly values: readonly string[] };
const HEADER_LIST = listOf(structCodec<Header>({ name: PROBE_TEXT, values: listOf(PROBE_TEXT) }));
const HEADERS: Field<Readonly<Record<string, readonly string[]>>> = {
  write: (writer, headers) => {
    const list = Object.entries(headers).map(([name, values]) => ({ name, values }));
    HEADER_LIST.write(writer, list);
  },
  read: (reader) =>
    Object.fromEntries(HEADER_LIST.read(reader).map(({ name, values }) => [name, values])),
};

const PROBE_TARGET = taggedUnionCodec<'kind', ProbeTarget>('kind', {
  http: {
    url: PROBE_TEXT,
    method: PROBE_TEXT,
    headers: HEADERS,
    body: PROBE_TEXT,
    followRedirects: FLAG,
    tlsSkipVerify: FLAG,
  },
  tcp: { host: PROBE_TEXT, port: COUNT },
  grpc: { host: PROBE_TEXT, port: COUNT, service: PROBE_TEXT, tls: FLAG, tlsSkipVerify: FLAG },
});

const DEFINITION = structCodec<CheckDefinition>({
  ttlMs: COUNT,
  deregisterAfterMs: COUNT,
  probe: optional(
    structCodec<Probe>({
      target: PROBE_TARGET,
      intervalMs: COUNT,
      timeoutMs: COUNT,
      successesBeforePassing: COUNT,
      failuresBeforeCritical: COUNT,
    }),
  ),
  protocolData: text(CHECK_PROTOCOL_DATA_BYTES_MAX),
});

export const CHECK_ID: Field<string> = { ...text(CHECK_ID_BYTES_MAX), validate: validateCheckId };

export const HOST: Field<string> = { ...TEXT, validate: validateHost };

/** No status has this byte, so a result without the field keeps the bytes of cluster version 13. */
const RECHECK_PREFIX = 0x80;
const RECHECK_REVISION: Field<number | undefined> = {
  write: (writer, revision) => {
    if (revision === undefined) return;
    writer.u8(RECHECK_PREFIX);
    writer.varint(revision);
  },
  read: (reader) => (reader.skipIf(RECHECK_PREFIX) ? reader.varint() : undefined),
};

const RESULT_FIELDS = {
  recheckRevision: RECHECK_REVISION,
  status: oneOf(...CHECK_STATUSES),
  output: text(CHECK_OUTPUT_BYTES_MAX),
  timedOut: MARKER,
  connectFailed: MARKER,
};
const REPORT_FIELDS = { id: CHECK_ID, kind: oneOf(...CHECK_KINDS), ...RESULT_FIELDS };

export const CHECK_RESULT: Field<CheckResult> = {
  ...structCodec<CheckResult>(RESULT_FIELDS),
  validate: validateCheckResult,
};

export const PROBE_SOURCE = optional(
  structCodec<ProbeSource>({
    member: TEXT,
    liveMembers: listOf(TEXT),
    kind: oneOf('final', 'provisional', 'forbidden'),
  }),
);

export const CHECK_SPEC: Field<CheckSpec> = {
  ...structCodec<CheckSpec>({ ...REPORT_FIELDS, definition: optional(DEFINITION) }),
  validate: validateCheckSpec,
};

export const PROTOCOL_DATA = optional(
  structCodec<ProtocolData>({
    protocol: oneOf('consul', 'eureka'),
    json: text(PROTOCOL_DATA_BYTES_MAX),
  }),
);

const CHECK_SPECS = listOf(CHECK_SPEC, 1, CHECKS_PER_INSTANCE_MAX);
const MAINTENANCE_SCOPE = trailing<'host'>({
  write: (writer) => writer.bool(true),
  read: (reader) => (reader.bool() ? 'host' : reader.fail('expected the scope of a host')),
});

/** The last field of a registration. */
export const EXTENSION_SPEC: Field<ExtensionSpec | undefined> = {
  ...trailing(
    structCodec<ExtensionSpec>({
      checks: CHECK_SPECS,
      protocolData: PROTOCOL_DATA,
      host: optional(HOST),
      keepsOtherChecks: MARKER,
      maintenance: trailing(TEXT),
      maintenanceScope: MAINTENANCE_SCOPE,
    }),
  ),
  validate: (spec, _, { isStatic }: { readonly isStatic: boolean }) => {
    if (spec?.host !== undefined && !isStatic) return 'a managed instance cannot have a session';
    return spec && validateExtensionSpec(spec);
  },
};

/** The last field of an update. */
export const HEALTH_SPEC: Field<HealthSpec | undefined> = {
  ...trailing(
    structCodec<HealthSpec>({
      checks: CHECK_SPECS,
      maintenance: optional(TEXT),
      maintenanceScope: MAINTENANCE_SCOPE,
    }),
  ),
  validate: (spec) => spec && validateExtensionSpec(spec),
};

type Annotation = { readonly name: string; readonly value: string };
const ANNOTATION_LIST = listOf(structCodec<Annotation>({ name: TEXT, value: ANY_TEXT }));
const ANNOTATIONS: Field<InstanceAnnotations | undefined> = {
  write: (writer, annotations = {}) => {
    const list = Object.entries(annotations).map(([name, value]) => ({ name, value }));
    ANNOTATION_LIST.write(writer, list);
  },
  read: (reader) =>
    toAnnotations(
      Object.fromEntries(ANNOTATION_LIST.read(reader).map(({ name, value }) => [name, value])),
    ),
};

/** An extension with each check's data in one place, so that the order of a map cannot matter. */
interface StoredExtension {
  readonly revision: Revision;
  readonly checks: readonly StoredCheck[];
  readonly maintenance: readonly Maintenance[];
  readonly annotations?: InstanceAnnotations | undefined;
  readonly protocolData: ProtocolData | undefined;
  readonly owner: InstanceOwner | undefined;
}

interface StoredCheck {
  readonly check: HealthCheck;
  readonly definition: CheckDefinition | undefined;
  readonly lastWrite: CheckWrite & { readonly hasResult: boolean };
}

const STORED_EXTENSION = structCodec<StoredExtension>({
  revision: COUNT,
  checks: listOf(
    structCodec<StoredCheck>({
      check: structCodec<Omit<HealthCheck, 'pending'>>({
        ...REPORT_FIELDS,
        since: COUNT,
        probers: optional(
          listOf(structCodec<Prober>({ member: TEXT, outcome: oneOf(...PROBER_OUTCOMES) })),
        ),
      }),
      definition: optional(DEFINITION),
      lastWrite: structCodec<StoredCheck['lastWrite']>({ revision: COUNT, hasResult: FLAG }),
    }),
    1,
    CHECKS_PER_INSTANCE_MAX,
  ),
  maintenance: listOf(structCodec<Maintenance>({ scope: oneOf('instance', 'host'), reason: TEXT })),
  annotations: ANNOTATIONS,
  protocolData: PROTOCOL_DATA,
  owner: optional(structCodec<InstanceOwner>({ host: HOST, identities: IDENTITIES })),
});

export const EXTENSION: Field<InstanceExtension> = {
  write: (writer, { health, definitions, writes, protocolData, owner }) => {
    const checks = health.checks.map((check) => ({
      check,
      definition: definitions.get(check.id),
      lastWrite: {
        revision: (writes?.get(check.id) ?? health).revision,
        hasResult: !check.pending,
      },
    }));
    STORED_EXTENSION.write(writer, { ...health, checks, protocolData, owner });
  },
  read: (reader) => {
    const { checks, annotations, protocolData, owner, ...health } = STORED_EXTENSION.read(reader);
    const definitions = new Map<string, CheckDefinition>();
    for (const { check, definition } of checks)
      if (definition) definitions.set(check.id, definition);
    return {
      health: {
        ...health,
        checks: checks.map(({ check, lastWrite }) =>
          lastWrite.hasResult ? check : { ...check, pending: true },
        ),
        ...(annotations && { annotations }),
      },
      definitions,
      writes: new Map(checks.map(({ check, lastWrite: { revision } }) => [check.id, { revision }])),
      ...(protocolData && { protocolData }),
      ...(owner && { owner }),
    };
  },
};

export function isSameExtensionSpec(a: ExtensionSpec, b: ExtensionSpec): boolean {
  const [first, second] = [encodeWith(EXTENSION_SPEC, a), encodeWith(EXTENSION_SPEC, b)];
  return first.length === second.length && first.every((byte, index) => byte === second[index]);
}

/** Returns an error message if any part of a registration's extension is invalid. */
export function validateExtensionSpec(spec: ExtensionSpec): string | undefined {
  const { checks, protocolData, host, maintenance } = spec;
  if (maintenance === undefined && spec.maintenanceScope !== undefined)
    return 'the scope of maintenance mode needs a reason: set one, which may be empty';
  if (host !== undefined && maintenance !== undefined)
    return 'a managed instance cannot register in maintenance mode: start it afterwards';
  if (checks.length > CHECKS_PER_INSTANCE_MAX)
    return formatTooLarge(`${checks.length} checks, ${CHECKS_PER_INSTANCE_MAX} is the limit`);
  for (const [index, check] of checks.entries()) {
    const validationError = validateCheckSpec(check);
    if (validationError !== undefined) return validationError;
    if (checks.findIndex(({ id }) => id === check.id) !== index)
      return `two checks have the id "${check.id}": give each its own`;
    if (check.definition !== undefined && host === undefined)
      return `check "${check.id}" has a definition, which only a managed instance may have`;
  }
  return (
    validateText('protocol data', protocolData?.json ?? '', PROTOCOL_DATA_BYTES_MAX) ??
    validateText('maintenance reason', maintenance ?? '') ??
    (host === undefined ? undefined : validateHost(host))
  );
}

/** Returns an error message if a check's id, kind or result is invalid. */
export function validateCheckReport(report: CheckReport): string | undefined {
  if (!CHECK_KINDS.includes(report.kind))
    return `check kind must be one of ${CHECK_KINDS.join(', ')}, got "${report.kind}"`;
  return validateCheckId(report.id) ?? validateCheckResult(report);
}

function validateCheckId(id: string): string | undefined {
  return id === ''
    ? 'check id must not be empty'
    : validateText('check id', id, CHECK_ID_BYTES_MAX);
}

function validateHost(host: string): string | undefined {
  return host === '' ? 'host must not be empty' : validateText('host', host);
}

function validateCheckResult(result: CheckResult): string | undefined {
  const { status, output } = result;
  if (!CHECK_STATUSES.includes(status))
    return `check status must be one of ${CHECK_STATUSES.join(', ')}, got "${status}"`;
  if (hasNoResponse(result) && status !== 'critical')
    return `a check that timed out or could not connect must be critical, got "${status}"`;
  return (
    validateCount('recheckRevision', result.recheckRevision ?? 0) ??
    validateText('check output', output, CHECK_OUTPUT_BYTES_MAX)
  );
}

function validateCheckSpec(spec: CheckSpec): string | undefined {
  const { definition } = spec;
  const reportError = validateCheckReport(spec);
  if (reportError !== undefined || definition === undefined) return reportError;
  return (
    validateDuration('check TTL', definition.ttlMs, 0) ??
    validateDuration('deregistration delay', definition.deregisterAfterMs, 0) ??
    validateText('check metadata', definition.protocolData, CHECK_PROTOCOL_DATA_BYTES_MAX) ??
    (definition.probe && validateProbe(definition.probe))
  );
}

function validateProbe(probe: Probe): string | undefined {
  const { target } = probe;
  return (
    validateDuration('probe interval', probe.intervalMs, 1) ??
    validateDuration('probe timeout', probe.timeoutMs, 1) ??
    validateThreshold('successesBeforePassing', probe.successesBeforePassing) ??
    validateThreshold('failuresBeforeCritical', probe.failuresBeforeCritical) ??
    (target.kind === 'http'
      ? undefined
      : PORT.validate!(target.port, 'port', undefined as never)) ??
    validateSize('probe', encodeWith(PROBE_TARGET, target).length, PROBE_BYTES_MAX)
  );
}

function validateThreshold(name: string, count: number): string | undefined {
  return count === 0 ? `${name} must be at least 1, got 0` : validateCount(name, count);
}

function validateDuration(name: string, ms: number, minMs: number): string | undefined {
  if (Number.isInteger(ms) && ms >= minMs && ms <= CHECK_DURATION_MS_MAX) return undefined;
  return `${name} must be an integer from ${minMs} to ${CHECK_DURATION_MS_MAX} ms, got ${ms}`;
}
