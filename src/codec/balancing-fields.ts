/**
 * Schema and validation of the named fields in service settings: load balancing options with their
 * defaults and ranges, the expected instance count, and the traffic split. Callers and members
 * share it. A member rejects unknown fields, because a setting that no caller honors would appear
 * to be in force. Pure.
 */

import { describeNear, nearNames } from '../lib/did-you-mean.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT, SUSPECT_TIMEOUT_MS_MAX } from '../model/limits.js';
import { SERVICE_POLICIES } from '../model/settings.js';

/** The default, minimum and maximum of a numeric setting. */
export type Span = readonly [fallback: number, min: number, max: number];

const COUNT_MAX = 1_000_000;
const MS_MAX = 86_400_000;
const PERCENT_MAX = 100;
/**
 * Maximum number of circuit breaker probes. It is small because the probes are stored in a list
 * that is searched linearly.
 */
const PROBES_MAX = 100;
/**
 * Maximum length of a split's seed, which is hashed for each call and sent with each call report.
 */
const SEED_LENGTH_MAX = 64;
export const ROLES_MAX = 16;

export const ON = 'on';
export const OFF = 'off';
/**
 * The prefix of application-defined fields, which Rollcall passes to callers without interpreting
 * them.
 */
const OWN = 'x-';
/**
 * The field that holds the expected number of UP instances. With fewer, the service is reported as
 * below expected.
 */
export const EXPECTED = 'expected';
/** How long a suspect is remembered, in milliseconds. 0 turns suspects off. */
export const SUSPECT_TIMEOUT = 'suspectTimeoutMs';
const SUSPECT_TIMEOUT_SPAN: Span = [SUSPECT_TIMEOUT_MS_DEFAULT, 0, SUSPECT_TIMEOUT_MS_MAX];
/**
 * The fields of a traffic split: the new version's tag, its percentage of users, and the hash seed
 * (`catalog/split.ts`). Either all three are set or none.
 */
export const SPLIT = ['split.tag', 'split.weight', 'split.seed'] as const;

/**
 * Pattern of a call summary: requests, failures, client errors and the median latency in
 * microseconds, separated by slashes.
 */
const SUMMARY = '\\d{1,15}(/\\d{1,15}){3}';
const LIMIT = /^(off|\d{1,3}(\.\d\d?)?)$/;

/**
 * The fields in which a rollout stores its own state (`catalog/rollout.ts`), with their formats.
 */
const ROLLOUT_FIELDS = {
  'rollout.split': /./s,
  'rollout.state': /^(running|paused|done|returned)$/,
  'rollout.steps': /^\d{1,3}(\.\d\d?)?(,\d{1,3}(\.\d\d?)?)*$/,
  'rollout.everyMs': /^\d{1,15}$/,
  'rollout.since': /^\d{1,15}$/,
  'rollout.baseline': new RegExp(`^\\d{1,15} ${SUMMARY}( \\d{1,10}:${SUMMARY})*$`),
  'rollout.latencyRatio': LIMIT,
  'rollout.latencyIncreaseMs': /^\d{1,15}$/,
  'rollout.clientErrorPoints': LIMIT,
  'rollout.verify': /^(on|off)$/,
  'rollout.reason': /^/,
};
export const ROLLOUT: readonly string[] = Object.keys(ROLLOUT_FIELDS);

export const BOUNDED_LOAD: Span = [125, 100, 10_000];

const BREAKER = {
  consecutiveFailures: [0, 0, COUNT_MAX],
  windowMs: [10_000, 100, MS_MAX],
  minCalls: [20, 1, COUNT_MAX],
  failurePercent: [50, 1, PERCENT_MAX],
  slowMs: [Number.POSITIVE_INFINITY, 1, Number.POSITIVE_INFINITY],
  slowPercent: [100, 1, PERCENT_MAX],
  openMs: [5_000, 1, MS_MAX],
  maxOpenMs: [300_000, 1, MS_MAX],
  probes: [3, 1, PROBES_MAX],
} as const;

/**
 * The ranges of the numeric settings by group, as in `ejection.maxPercent`. Settings in the group
 * `own` have no prefix.
 */
export const SPANS = {
  own: {
    overprovisioning: [140, 100, 1_000],
    slowStartMs: [0, 0, MS_MAX],
    panicPercent: [0, 0, PERCENT_MAX],
    subset: [0, 0, COUNT_MAX],
  },
  ejection: {
    consecutiveErrors: [5, 0, COUNT_MAX],
    sweepMs: [10_000, 100, MS_MAX],
    baseMs: [30_000, 1, MS_MAX],
    maxMs: [300_000, 1, MS_MAX],
    maxPercent: [10, 0, PERCENT_MAX],
    minInstances: [5, 1, COUNT_MAX],
    deviations: [1.9, 0, COUNT_MAX],
    minRequests: [100, 1, COUNT_MAX],
    failurePercent: [0, 0, PERCENT_MAX],
  },
  breaker: BREAKER,
  serviceBreaker: BREAKER,
  limits: { maxRequests: [1_024, 1, COUNT_MAX], maxServiceRequests: [16_384, 1, COUNT_MAX] },
  retry: {
    maxAttempts: [3, 1, 10],
    budgetPercent: [20, 0, PERCENT_MAX],
    minRetries: [3, 0, COUNT_MAX],
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, Span>>>>;

/** Describes a valid split weight, for error messages. */
export const SHARE = 'a number from 0 to 100 with at most two decimals';

/** Describes a valid subset size, for error messages. */
export const WHOLE = `an integer from 0 to ${COUNT_MAX}`;

type Problem = (value: string) => string | undefined;

const FIELDS: ReadonlyMap<string, Problem> = new Map([
  ...Object.entries(SPANS).flatMap(([group, spans]) =>
    Object.entries(spans).map(([name, span]): [string, Problem] => [
      group === 'own' ? name : `${group}.${name}`,
      numberIn(span),
    ]),
  ),
  ...Object.keys(SPANS)
    .filter((group) => group !== 'own')
    .map((group): [string, Problem] => [group, isSwitch]),
  ['boundedLoad', (value) => (value === OFF ? undefined : numberIn(BOUNDED_LOAD)(value))],
  ['failover', failoverProblem],
  [SUSPECT_TIMEOUT, numberIn(SUSPECT_TIMEOUT_SPAN)],
  ['subset', (value) => (value === '0' || isCount(value) ? undefined : WHOLE)],
  [EXPECTED, (value) => (isCount(value) ? undefined : `an integer from 1 to ${COUNT_MAX}`)],
  [
    SPLIT[0],
    (value) => (/^[^=]+=./s.test(value) ? undefined : 'a tag and its value, such as version=8'),
  ],
  [SPLIT[1], (value) => (isShare(value) ? undefined : SHARE)],
  [
    SPLIT[2],
    ({ length }) =>
      length > 0 && length <= SEED_LENGTH_MAX
        ? undefined
        : `a string of 1 to ${SEED_LENGTH_MAX} characters`,
  ],
  ...Object.entries(ROLLOUT_FIELDS).map(([name, form]): [string, Problem] => [
    name,
    (value) => (form.test(value) ? undefined : 'in the format that `rollcall rollout` writes'),
  ]),
]);

export const FIELD_NAMES: readonly string[] = [...FIELDS.keys()];

/**
 * Returns an error message if the load balancing policy is unknown. An empty name is valid and
 * leaves the choice to the callers.
 */
export function policyProblem(name: string): string | undefined {
  if (name === '' || SERVICE_POLICIES.includes(name)) return undefined;
  const near = describeNear(nearNames(name, SERVICE_POLICIES));
  return `unknown policy ${name}${near || `: must be one of ${SERVICE_POLICIES.join(', ')}`}`;
}

/**
 * Returns an error message if a settings field has an invalid value or an unknown name. For an
 * unknown name, it suggests similar ones.
 */
export function fieldProblem(name: string, value: string): string | undefined {
  if (name.startsWith(OWN) && name.length > OWN.length) return undefined;
  const problem = FIELDS.get(name);
  if (problem !== undefined) {
    const found = problem(value);
    return found && `field ${name} must be ${found}, not "${value}"`;
  }
  const near = describeNear(nearNames(name, FIELD_NAMES));
  return `unknown field ${name}${near || `; custom fields must start with ${OWN}, such as ${OWN}${name}`}`;
}

/** Returns the expected instance count, or 0 if the field is unset or malformed. */
export function expectedOf(fields: Readonly<Record<string, string>>): number {
  const value = fields[EXPECTED];
  return value !== undefined && isCount(value) ? Number(value) : 0;
}

/** Returns the default if the field is unset or malformed. */
export function suspectTimeoutOf(fields: Readonly<Record<string, string>>): number {
  return (
    numberWithin(fields[SUSPECT_TIMEOUT] ?? '', SUSPECT_TIMEOUT_SPAN) ?? SUSPECT_TIMEOUT_SPAN[0]
  );
}

function isCount(value: string): boolean {
  return /^[1-9]\d*$/.test(value) && Number(value) <= COUNT_MAX;
}

function isShare(value: string): boolean {
  return /^\d{1,3}(\.\d{1,2})?$/.test(value) && Number(value) <= PERCENT_MAX;
}

export function numberWithin(text: string, [, min, max]: Span): number | undefined {
  const number = text.trim() === '' ? Number.NaN : Number(text);
  return number >= min && number <= max ? number : undefined;
}

function numberIn(span: Span): Problem {
  const [, min, max] = span;
  const wanted = max === Number.POSITIVE_INFINITY ? `from ${min}` : `from ${min} to ${max}`;
  return (value) => (numberWithin(value, span) === undefined ? `a number ${wanted}` : undefined);
}

function isSwitch(value: string): string | undefined {
  return value === ON || value === OFF ? undefined : `${ON} or ${OFF}`;
}

/**
 * Validates the `failover` setting. Any role names are accepted, because the instances define which
 * roles exist.
 */
function failoverProblem(value: string): string | undefined {
  const roles = value.split(',');
  const isFit = roles.length <= ROLES_MAX && roles.every((role) => role.trim() !== '');
  return isFit ? undefined : `place, ${OFF}, or a list of at most ${ROLES_MAX} roles such as primary,replica`;
}
