/**
 * Schema and validation of the named fields in service settings: load balancing options with their
 * defaults and ranges, the expected instance count, and the failover to regions. Callers and members
 * share it. A member rejects unknown fields, because a setting that no caller honors would appear
 * to be in force. Pure.
 */

import { findSimilarNames, formatDidYouMean } from '../lib/did-you-mean.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT, SUSPECT_TIMEOUT_MS_MAX } from '../model/limits.js';
import { validateRegionName } from '../model/regions.js';
import { SERVICE_POLICIES } from '../model/settings.js';

/** The default, minimum and maximum of a numeric setting. A count must be an integer. */
export type SettingRange = readonly [fallback: number, min: number, max: number, kind?: 'count'];

const COUNT_MAX = 1_000_000;
const MS_MAX = 86_400_000;
const PERCENT_MAX = 100;
/**
 * Maximum number of circuit breaker probes. It is small because the probes are stored in a list
 * that is searched linearly.
 */
const PROBES_MAX = 100;
export const ROLES_MAX = 16;

export const ON = 'on';
export const OFF = 'off';
/** The failover mode that sends all calls to the oldest instance. */
export const OLDEST = 'oldest';
/**
 * The prefix of application-defined fields, which Rollcall passes to callers without interpreting
 * them.
 */
const CUSTOM_FIELD_PREFIX = 'x-';
/**
 * The field that holds the expected number of UP instances. With fewer, the service is reported as
 * below expected.
 */
export const EXPECTED_FIELD = 'expected';
/**
 * Name of the service setting for how long a suspect is remembered, in milliseconds. A value of 0
 * removes such instances immediately.
 */
export const SUSPECT_TIMEOUT_FIELD = 'suspectTimeoutMs';
/** The shortest drain wait, for callers with a cache that no server can see. */
export const MIN_DRAIN_WAIT_FIELD = 'minDrainWaitMs';
const MIN_DRAIN_WAIT_RANGE: SettingRange = [0, 0, 600_000, 'count'];
/** If on, instances that fail their checks are served while too few are healthy. Default: off. */
export const FAIL_OPEN_FIELD = 'failOpen';
/** The regions that may receive the traffic, in order of preference. Default: no failover. */
export const REGIONS_FIELD = 'regions';
/** The number of healthy endpoints that a region needs to be preferred. Default: 1. */
export const REGION_MINIMUM_FIELD = 'regionMinimum';
const SUSPECT_TIMEOUT_RANGE: SettingRange = [SUSPECT_TIMEOUT_MS_DEFAULT, 0, SUSPECT_TIMEOUT_MS_MAX];

export const BOUNDED_LOAD_RANGE: SettingRange = [125, 100, 10_000];

const BREAKER_RANGES = {
  consecutiveFailures: [0, 0, COUNT_MAX, 'count'],
  windowMs: [10_000, 100, MS_MAX],
  minCalls: [20, 1, COUNT_MAX, 'count'],
  failurePercent: [50, 1, PERCENT_MAX],
  slowMs: [Number.POSITIVE_INFINITY, 1, Number.POSITIVE_INFINITY],
  slowPercent: [100, 1, PERCENT_MAX],
  openMs: [5_000, 1, MS_MAX],
  maxOpenMs: [300_000, 1, MS_MAX],
  probes: [3, 1, PROBES_MAX, 'count'],
} as const;

/**
 * The default, minimum and maximum of each numeric setting, by group, as in `ejection.maxPercent`.
 * Settings in the group `root` have no prefix.
 */
export const SETTING_RANGES = {
  root: {
    overprovisioning: [140, 100, 1_000],
    slowStartMs: [0, 0, MS_MAX],
    subset: [0, 0, COUNT_MAX, 'count'],
  },
  ejection: {
    consecutiveErrors: [5, 0, COUNT_MAX, 'count'],
    sweepMs: [10_000, 100, MS_MAX],
    baseMs: [30_000, 1, MS_MAX],
    maxMs: [300_000, 1, MS_MAX],
    maxPercent: [10, 0, PERCENT_MAX],
    minInstances: [5, 1, COUNT_MAX, 'count'],
    deviations: [1.9, 0, COUNT_MAX],
    minRequests: [100, 1, COUNT_MAX, 'count'],
    failurePercent: [0, 0, PERCENT_MAX],
  },
  breaker: BREAKER_RANGES,
  serviceBreaker: BREAKER_RANGES,
  limits: {
    maxRequests: [1_024, 1, COUNT_MAX, 'count'],
    maxServiceRequests: [16_384, 1, COUNT_MAX, 'count'],
  },
  retry: {
    maxAttempts: [3, 1, 10, 'count'],
    budgetPercent: [20, 0, PERCENT_MAX],
    minRetries: [3, 0, COUNT_MAX, 'count'],
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, SettingRange>>>>;

/** The settings that the agents' HTTP proxies and fixed HTTP ports apply to a service. */
export const PROXY_FIELDS = {
  rewriteHost: 'proxy.rewriteHost',
  responseTimeoutMs: 'proxy.responseTimeoutMs',
  allowedOrigins: 'proxy.allowedOrigins',
  stickyCookie: 'proxy.stickyCookie',
} as const;
/** How long an instance may take to send its response headers. The default equals nginx's. */
export const RESPONSE_TIMEOUT_RANGE: SettingRange = [60_000, 1_000, MS_MAX];

type FieldValidator = (value: string) => string | undefined;

const FIELD_VALIDATORS: ReadonlyMap<string, FieldValidator> = new Map([
  ...Object.entries(SETTING_RANGES).flatMap(([group, ranges]) =>
    Object.entries(ranges).map(([name, range]): [string, FieldValidator] => [
      group === 'root' ? name : `${group}.${name}`,
      createRangeValidator(range),
    ]),
  ),
  ...Object.keys(SETTING_RANGES)
    .filter((group) => group !== 'root')
    .map((group): [string, FieldValidator] => [group, validateOnOff]),
  [
    'boundedLoad',
    (value) => (value === OFF ? undefined : createRangeValidator(BOUNDED_LOAD_RANGE)(value)),
  ],
  ['failover', validateFailover],
  [PROXY_FIELDS.rewriteHost, validateOnOff],
  [PROXY_FIELDS.responseTimeoutMs, createRangeValidator(RESPONSE_TIMEOUT_RANGE)],
  [
    PROXY_FIELDS.allowedOrigins,
    (value) =>
      parseOrigins(value)
        ? undefined
        : '* or a list of origins in lowercase, such as https://a.example,http://b.example:8080',
  ],
  [PROXY_FIELDS.stickyCookie, validateOnOff],
  [FAIL_OPEN_FIELD, validateOnOff],
  [
    REGIONS_FIELD,
    (value) => (isRegionList(value) ? undefined : 'a list of distinct regions, such as east,west'),
  ],
  [
    REGION_MINIMUM_FIELD,
    (value) => (isCount(value) ? undefined : `an integer from 1 to ${COUNT_MAX}`),
  ],
  [SUSPECT_TIMEOUT_FIELD, createRangeValidator(SUSPECT_TIMEOUT_RANGE)],
  [MIN_DRAIN_WAIT_FIELD, createRangeValidator(MIN_DRAIN_WAIT_RANGE)],
  [EXPECTED_FIELD, (value) => (isCount(value) ? undefined : `an integer from 1 to ${COUNT_MAX}`)],
]);

export const FIELD_NAMES: readonly string[] = [...FIELD_VALIDATORS.keys()];

/** The editable fields that do not concern load balancing. */
const GENERAL_FIELDS = [
  EXPECTED_FIELD,
  SUSPECT_TIMEOUT_FIELD,
  MIN_DRAIN_WAIT_FIELD,
  FAIL_OPEN_FIELD,
  REGIONS_FIELD,
  REGION_MINIMUM_FIELD,
];

interface EditableField {
  readonly name: string;
  /** The field's group in `SETTING_RANGES`, or empty if it does not concern load balancing. */
  readonly group: string;
  /** Describes the valid values, such as "a number from 0 to 100". */
  readonly requirement: string;
  /** The default as text, or empty if there is none. */
  readonly fallback: string;
  /** All valid values, if the field is a switch. */
  readonly choices: readonly string[] | undefined;
}

/** Lists all fields except the custom ones. */
export function listEditableFields(): EditableField[] {
  const groups: Readonly<Record<string, Readonly<Record<string, SettingRange>>>> = {
    ...SETTING_RANGES,
    root: { ...SETTING_RANGES.root, boundedLoad: BOUNDED_LOAD_RANGE },
    proxy: { responseTimeoutMs: RESPONSE_TIMEOUT_RANGE },
    '': { [SUSPECT_TIMEOUT_FIELD]: SUSPECT_TIMEOUT_RANGE },
  };
  return [...FIELD_VALIDATORS].map(([name, validate]) => {
    const [prefix = '', key = name] = name.split('.');
    const isGeneral = GENERAL_FIELDS.includes(name);
    const group = isGeneral ? '' : prefix in groups ? prefix : 'root';
    const fallback = groups[group]![key]?.[0];
    return {
      name,
      group,
      // No field accepts the empty string, and a validator reports what it requires.
      requirement: validate('')!,
      fallback: Number.isFinite(fallback) ? String(fallback) : '',
      choices: validate === validateOnOff ? [ON, OFF] : undefined,
    };
  });
}

/**
 * Returns an error message if the load balancing policy is unknown. An empty name is valid and
 * leaves the choice to the callers.
 */
export function validatePolicyName(name: string): string | undefined {
  if (name === '' || SERVICE_POLICIES.includes(name)) return undefined;
  const suggestion = formatDidYouMean(findSimilarNames(name, SERVICE_POLICIES));
  return `unknown policy ${name}${suggestion || `: must be one of ${SERVICE_POLICIES.join(', ')}`}`;
}

/**
 * Returns an error message if a settings field has an invalid value or an unknown name. For an
 * unknown name, it suggests similar ones.
 */
export function validateSettingsField(name: string, value: string): string | undefined {
  if (name.startsWith(CUSTOM_FIELD_PREFIX) && name.length > CUSTOM_FIELD_PREFIX.length)
    return undefined;
  const validator = FIELD_VALIDATORS.get(name);
  if (validator !== undefined) {
    const requirement = validator(value);
    return requirement && `field ${name} must be ${requirement}, not "${value}"`;
  }
  const suggestion = formatDidYouMean(findSimilarNames(name, FIELD_NAMES));
  return `unknown field ${name}${suggestion || `; custom fields must start with ${CUSTOM_FIELD_PREFIX}, such as ${CUSTOM_FIELD_PREFIX}${name}`}`;
}

/** Returns the expected instance count, or 0 if the field is unset or malformed. */
export function getExpectedCount(fields: Readonly<Record<string, string>>): number {
  const value = fields[EXPECTED_FIELD];
  return value !== undefined && isCount(value) ? Number(value) : 0;
}

/**
 * Returns how long the service remembers timed-out instances (`suspectTimeoutMs`), or the default
 * if that field is unset or malformed.
 */
export function getSuspectTimeoutMs(fields: Readonly<Record<string, string>>): number {
  return (
    parseNumberInRange(fields[SUSPECT_TIMEOUT_FIELD] ?? '', SUSPECT_TIMEOUT_RANGE) ??
    SUSPECT_TIMEOUT_RANGE[0]
  );
}

/** Returns the service's shortest drain wait, or 0 if that field is unset or malformed. */
export function getMinDrainWaitMs(fields: Readonly<Record<string, string>>): number {
  return parseNumberInRange(fields[MIN_DRAIN_WAIT_FIELD] ?? '', MIN_DRAIN_WAIT_RANGE) ?? 0;
}

/** Parses a comma-separated list of web origins, or `*`. Returns undefined if it is malformed. */
export function parseOrigins(text: string): string[] | undefined {
  const origins = text.split(',').map((origin) => origin.trim());
  const pattern = /^[a-z][a-z\d+.-]*:\/\/([a-z\d_.-]+|\[[a-f\d:]+\])(:\d+)?$/;
  return text === '*' || origins.every((origin) => pattern.test(origin)) ? origins : undefined;
}

function isCount(value: string): boolean {
  return /^[1-9]\d*$/.test(value) && Number(value) <= COUNT_MAX;
}

export function isInRange(value: unknown, [, min, max, kind]: SettingRange): value is number {
  if (typeof value !== 'number' || (kind === 'count' && !Number.isInteger(value))) return false;
  return value >= min && value <= max;
}

/** Describes the valid values of a numeric setting, such as "an integer from 1 to 10". */
export function describeRange([, min, max, kind]: SettingRange): string {
  const upperBound = max === Number.POSITIVE_INFINITY ? '' : ` to ${max}`;
  return `${kind === 'count' ? 'an integer' : 'a number'} from ${min}${upperBound}`;
}

export function parseNumberInRange(text: string, range: SettingRange): number | undefined {
  const number = text.trim() === '' ? Number.NaN : Number(text);
  return isInRange(number, range) ? number : undefined;
}

function createRangeValidator(range: SettingRange): FieldValidator {
  return (value) =>
    parseNumberInRange(value, range) === undefined ? describeRange(range) : undefined;
}

function validateOnOff(value: string): string | undefined {
  return value === ON || value === OFF ? undefined : `${ON} or ${OFF}`;
}

/**
 * Validates the `failover` setting. Any role names are accepted, because the instances define which
 * roles exist.
 */
function validateFailover(value: string): string | undefined {
  const roles = value.split(',');
  const isValid = roles.length <= ROLES_MAX && roles.every((role) => role.trim() !== '');
  return isValid
    ? undefined
    : `${OLDEST}, ${OFF}, or a list of at most ${ROLES_MAX} roles such as primary,replica`;
}

function isRegionList(text: string): boolean {
  const names = text.split(',');
  return new Set(names).size === names.length && !names.some(validateRegionName);
}

export interface FailoverPolicy {
  readonly regions: readonly string[];
  readonly minimum: number;
}

/** Returns the failover policy, or undefined if `regions` is unset or malformed. */
export function getFailoverPolicy(
  fields: Readonly<Record<string, string>> = {},
): FailoverPolicy | undefined {
  const { [REGIONS_FIELD]: text = '', [REGION_MINIMUM_FIELD]: minimum = '' } = fields;
  if (!isRegionList(text)) return undefined;
  return { regions: text.split(','), minimum: isCount(minimum) ? Number(minimum) : 1 };
}
