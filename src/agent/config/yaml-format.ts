/** The native format of service files. Its keys are named after the flags of `rollcall register`. */

import * as v from 'valibot';
import { applySpecDefaults } from '../../common/catalog/registration-spec.js';
import { isJsonObject } from '../../common/codec/untrusted-json.js';
import { DEFAULT_CHECK_ID, toDefaultProbe } from '../../common/health/default-probe.js';
import { needsVerification } from '../../common/health/local/certificate-default.js';
import { toProbeSettings } from '../../common/health/local/check-options.js';
import {
  type InstanceEndpoint,
  isRelativeProbeUrl,
  OWN_HOST,
  PROBE_URL_FORMS,
  parseProbeUrl,
  validateProbeTarget,
} from '../../common/health/probe-target.js';
import { probeTtlMs } from '../../common/health/probe-ttl.js';
import { parseDuration } from '../../common/lib/duration.js';
import { InvalidFileError } from '../../common/lib/file-text.js';
import { PORT_MAX } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import type { Probe } from '../../common/model/health-check.js';
import { validateName } from '../../common/model/path.js';
import { readYamlDocuments, type YamlDocument } from '../../common/yaml/read-yaml.js';
import { BOOLEAN_SCHEMA, choiceSchema, integerSchema } from '../../common/yaml/values.js';
import { toDefaultCheckId } from '../../protocols/consul/registration-parser.js';
import type { AgentSettings, FixedPort } from '../context.js';
import { PROXY_HOST } from '../host-header.js';
import type { LocalCheck } from '../registry/service-definition.js';
import {
  type ConfigEntry,
  onlyKeys,
  parseValue,
  requireValidService,
  type ServiceEntry,
  withPosition,
} from './config-entry.js';

type HostSettings = Pick<AgentSettings, 'host' | 'address'>;
type Mapping = Readonly<Record<string, unknown>>;

/** The bounds of a check's durations. They limit the load of probes, and fit into a timer. */
const DURATION_MS_MIN = 100;
const DURATION_MS_MAX = 48 * 3_600_000;
const THRESHOLD_MAX = 1_000;
const WEIGHT_MAX = 2 ** 31 - 1;

const INITIAL_RESULT = { status: 'critical', output: '' } as const;
const DEFINITION_DEFAULTS = { deregisterAfterMs: 0, protocolData: '' };

/** Ignores letter case, so that a key such as `TTL` selects the schema whose error suggests `ttl`. */
const hasKey = (value: unknown, key: string) =>
  isJsonObject(value) && Object.keys(value).some((name) => name.toLowerCase() === key);

const MAPPING = v.custom<Mapping>(isJsonObject, 'must be a map of keys and values');
const TEXT = v.string('must be a single value');
const NONEMPTY_TEXT = v.pipe(TEXT, v.nonEmpty('must not be empty'));
const NAME = v.pipe(
  TEXT,
  v.check(
    (name) => validateName(name) === undefined,
    ({ input }) => `is invalid: ${validateName(input)}`,
  ),
);

function integer(min: number, max: number) {
  const rule = `must be an integer from ${min} to ${max}`;
  return integerSchema(min, max, ({ input }) => `${rule}, not ${JSON.stringify(input)}`);
}

const PORT = integer(1, PORT_MAX);
const DURATION = v.pipe(
  TEXT,
  v.check(
    (text) => {
      const ms = parseDuration(text) ?? 0;
      return ms >= DURATION_MS_MIN && ms <= DURATION_MS_MAX;
    },
    ({ input }) =>
      `must be a duration from ${DURATION_MS_MIN}ms to ${DURATION_MS_MAX / 3_600_000}h, not "${input}"`,
  ),
  v.transform((text) => parseDuration(text)!),
);

/** A map with arbitrary keys. Unlike `v.record`, it keeps keys such as "constructor". */
function mapOf<Input, Value>(value: v.GenericSchema<Input, Value>) {
  return v.pipe(
    MAPPING,
    v.transform((input) => new Map(Object.entries(input)) as Map<string, Input>),
    v.map(TEXT, value),
    v.transform((entries): Readonly<Record<string, Value>> => Object.fromEntries(entries)),
  );
}

function keys<const Entries extends v.ObjectEntries>(entries: Entries) {
  const object = v.object<v.ObjectEntries, string>(entries, 'is required');
  const schema = v.pipe(MAPPING, onlyKeys<Mapping>(Object.keys(entries)), object);
  return schema as v.GenericSchema<unknown, v.InferOutput<v.ObjectSchema<Entries, undefined>>>;
}

const CHECK_ID = v.optional(NONEMPTY_TEXT);
/** The defaults are those of `rollcall register`. */
const SCHEDULE_KEYS = {
  id: CHECK_ID,
  interval: v.optional(DURATION, '5s'),
  timeout: v.optional(DURATION, '2s'),
  rise: v.optional(integer(1, THRESHOLD_MAX), '2'),
  fall: v.optional(integer(1, THRESHOLD_MAX), '3'),
};
const URL_CHECK = keys({
  ...SCHEDULE_KEYS,
  url: TEXT,
  method: v.optional(v.pipe(TEXT, v.toUpperCase())),
  headers: v.optional(mapOf(TEXT)),
  'follow-redirects': v.optional(BOOLEAN_SCHEMA),
  'tls-skip-verify': v.optional(BOOLEAN_SCHEMA),
});
const COMMAND_CHECK = keys({
  ...SCHEDULE_KEYS,
  command: v.union(
    [NONEMPTY_TEXT, v.tupleWithRest([NONEMPTY_TEXT], TEXT)],
    'must be a shell command, or a list of a program and its arguments',
  ),
});
const TTL_CHECK = keys({ id: CHECK_ID, ttl: DURATION });

const SERVICE = keys({
  service: NAME,
  port: PORT,
  id: v.optional(NAME),
  address: v.optional(NONEMPTY_TEXT),
  protocol: v.optional(v.pipe(TEXT, v.toLowerCase())),
  'base-path': v.optional(TEXT),
  weight: v.optional(integer(0, WEIGHT_MAX)),
  zone: v.optional(TEXT),
  tags: v.optional(mapOf(TEXT)),
  'named-ports': v.optional(mapOf(PORT)),
  token: v.optional(NONEMPTY_TEXT),
  checks: v.optional(v.array(v.unknown(), 'must be a list, such as [/health]'), []),
  'default-probe': v.optional(BOOLEAN_SCHEMA),
});

const FIXED_PORT: v.GenericSchema<unknown, FixedPort> = keys({
  service: NAME,
  listen: PORT,
  select: v.optional(NONEMPTY_TEXT),
  protocol: v.optional(choiceSchema(['tcp', 'http'], 'must be tcp or http'), 'tcp'),
});

/** Parses a file with one entry, a list of entries, or several documents of either kind. */
export function parseYamlFile(text: string, settings: HostSettings): ConfigEntry[] {
  try {
    return Array.from(readYamlDocuments(text), (document) =>
      parseDocument(document, settings),
    ).flat();
  } catch (error) {
    if (!(error instanceof InvalidFileError)) throw error;
    throw invalidArgument(`line ${error.line}: ${error.message}`);
  }
}

function parseDocument({ value, getLine }: YamlDocument, settings: HostSettings): ConfigEntry[] {
  return (Array.isArray(value) ? value : [value]).map((entry, index) =>
    withPosition(`the entry at line ${getLine([index])}`, () => {
      if (hasKey(entry, 'listen')) return { fixedPort: parseValue(FIXED_PORT, entry) };
      return parseServiceEntry(entry, settings);
    }),
  );
}

/** `hasOwnCheck` replaces the rule that any entry of `checks` turns the default probe off. */
export function parseServiceEntry(
  input: unknown,
  settings: HostSettings,
  hasOwnCheck?: boolean,
): ServiceEntry {
  const entry = parseValue(SERVICE, input);
  const id = entry.id ?? `${settings.host}-${entry.port}`;
  const basePath = entry['base-path'];
  const spec = applySpecDefaults({
    ...entry,
    id,
    address: entry.address ?? '',
    basePath,
    ports: entry['named-ports'],
  });
  const endpoint = { ...spec, address: entry.address ?? OWN_HOST };
  // The checks are parsed second, so that an invalid address is not reported as an invalid URL.
  requireValidService({ id, service: { spec, checks: [] } });
  const checks = entry.checks.map((check, i) =>
    withPosition(`checks.${i}`, () =>
      parseCheck(check, toDefaultCheckId(id, i, entry.checks.length), endpoint),
    ),
  );
  if (entry['default-probe'] ?? !(hasOwnCheck ?? checks.length > 0))
    checks.push(...listDefaultChecks(id, endpoint));
  const serviceEntry = { id, service: { spec, checks, token: entry.token } };
  requireValidService(serviceEntry);
  return serviceEntry;
}

function listDefaultChecks(instanceId: string, endpoint: InstanceEndpoint): LocalCheck[] {
  const probe = toDefaultProbe(endpoint);
  if (probe === undefined) return [];
  const definition = { ...DEFINITION_DEFAULTS, ttlMs: probeTtlMs(probe), probe };
  const id = `${DEFAULT_CHECK_ID}:${instanceId}`;
  return [{ ...INITIAL_RESULT, id, kind: probe.target.kind, definition }];
}

function parseCheck(input: unknown, defaultId: string, endpoint: InstanceEndpoint): LocalCheck {
  if (hasKey(input, 'ttl')) {
    const { id = defaultId, ttl } = parseValue(TTL_CHECK, input);
    return {
      ...INITIAL_RESULT,
      id,
      kind: 'ttl',
      definition: { ...DEFINITION_DEFAULTS, ttlMs: ttl },
    };
  }
  if (hasKey(input, 'command')) {
    const { id = defaultId, command, ...check } = parseValue(COMMAND_CHECK, input);
    const args = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
    const probe = { ...toSchedule(check), args };
    const ttlMs = probeTtlMs(probe);
    return {
      ...INITIAL_RESULT,
      id,
      kind: 'custom',
      definition: { ...DEFINITION_DEFAULTS, ttlMs },
      command: probe,
    };
  }
  const check = parseValue(URL_CHECK, typeof input === 'string' ? { url: input } : input);
  const probe = { ...toSchedule(check), target: parseTarget(check, endpoint) };
  return {
    ...INITIAL_RESULT,
    id: check.id ?? defaultId,
    kind: probe.target.kind,
    definition: { ...DEFINITION_DEFAULTS, ttlMs: probeTtlMs(probe), probe },
  };
}

function toSchedule(
  check: Readonly<Record<'interval' | 'timeout' | 'rise' | 'fall', number>>,
): Omit<Probe, 'target'> {
  return {
    intervalMs: check.interval,
    timeoutMs: check.timeout,
    successesBeforePassing: check.rise,
    failuresBeforeCritical: check.fall,
  };
}

function parseTarget(
  check: v.InferOutput<typeof URL_CHECK>,
  endpoint: InstanceEndpoint,
): Probe['target'] {
  const { url, method, headers, 'tls-skip-verify': tlsSkipVerify } = check;
  const hasHost = Object.keys(headers ?? {}).some((name) => name.toLowerCase() === 'host');
  const allHeaders =
    isRelativeProbeUrl(url) && !hasHost ? { ...headers, host: PROXY_HOST } : headers;
  const settings = toProbeSettings({
    id: '',
    probe: url,
    method,
    headers: allHeaders,
    // This is the default of the same check in Consul's format.
    followRedirects: check['follow-redirects'] ?? true,
    tlsSkipVerify: tlsSkipVerify ?? !needsVerification({ probe: url, headers }, endpoint),
  });
  const target = parseProbeUrl(url, endpoint, settings);
  // The URL is not quoted, because it may contain a password.
  if (target === undefined) throw invalidArgument(`url must be ${PROBE_URL_FORMS}`);
  if (target.kind !== 'http' && (method ?? headers) !== undefined)
    throw invalidArgument(`method and headers do not apply to a ${target.kind} check: remove them`);
  const validationError = validateProbeTarget(target);
  if (validationError !== undefined) throw invalidArgument(validationError);
  return target;
}
