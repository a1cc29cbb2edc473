/**
 * What a service may set by name: how its callers balance, with defaults and ranges, how many instances it is to have, and
 * the split between two versions. For callers and members alike: a member refuses what nobody would heed, for it would look as if it was in force. Pure.
 */

import { describeNear, nearNames } from '../lib/did-you-mean.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT, SUSPECT_TIMEOUT_MS_MAX } from '../model/limits.js';
import { SERVICE_POLICIES } from '../model/settings.js';

/** Default, least and most. */
export type Span = readonly [fallback: number, min: number, max: number];

const COUNT_MAX = 1_000_000;
const MS_MAX = 86_400_000;
const PERCENT_MAX = 100;
/** They are a list that is searched. */
const PROBES_MAX = 100;
/** It is hashed for each call, and sent with each report of calls. */
const SEED_LENGTH_MAX = 64;
export const ROLES_MAX = 16;

export const ON = 'on';
export const OFF = 'off';
/** Whatever else callers should know: nobody here reads it. */
const OWN = 'x-';
/** How many instances are to be UP. With fewer the service is short of them. */
export const EXPECTED = 'expected';
/** How long a suspect is remembered, in milliseconds. 0 turns suspects off. */
export const SUSPECT_TIMEOUT = 'suspectTimeoutMs';
const SUSPECT_TIMEOUT_SPAN: Span = [SUSPECT_TIMEOUT_MS_DEFAULT, 0, SUSPECT_TIMEOUT_MS_MAX];
/** The new version, its share of the users, and who is in it first (`catalog/split.ts`): all three, or none. */
export const SPLIT = ['split.tag', 'split.weight', 'split.seed'] as const;

/** Requests, failures, client errors, and the median in microseconds. */
const SUMMARY = '\\d{1,15}(/\\d{1,15}){3}';
const LIMIT = /^(off|\d{1,3}(\.\d\d?)?)$/;

/** Where a rollout stands, as it writes it itself (`catalog/rollout.ts`). */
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

/** Of a group, as `ejection.maxPercent`; `own` stands without one. */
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

/** What the weight of a split must be. */
export const SHARE = 'a number from 0 to 100 with at most two decimals';

/** What a subset must be. */
export const WHOLE = `a whole number from 0 to ${COUNT_MAX}`;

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
  [EXPECTED, (value) => (isCount(value) ? undefined : `a whole number from 1 to ${COUNT_MAX}`)],
  [
    SPLIT[0],
    (value) => (/^[^=]+=./s.test(value) ? undefined : 'a tag and its value, as version=8'),
  ],
  [SPLIT[1], (value) => (isShare(value) ? undefined : SHARE)],
  [
    SPLIT[2],
    ({ length }) =>
      length > 0 && length <= SEED_LENGTH_MAX
        ? undefined
        : `a text of 1 to ${SEED_LENGTH_MAX} characters`,
  ],
  ...Object.entries(ROLLOUT_FIELDS).map(([name, form]): [string, Problem] => [
    name,
    (value) => (form.test(value) ? undefined : 'as `rollcall rollout` sets it'),
  ]),
]);

export const FIELD_NAMES: readonly string[] = [...FIELDS.keys()];

/** Why a service may not name this policy; empty leaves it to its callers. */
export function policyProblem(name: string): string | undefined {
  if (name === '' || SERVICE_POLICIES.includes(name)) return undefined;
  const near = describeNear(nearNames(name, SERVICE_POLICIES));
  return `there is no policy ${name}${near || `: it is one of ${SERVICE_POLICIES.join(', ')}`}`;
}

/** Why a service may not set this, with the name that was meant. */
export function fieldProblem(name: string, value: string): string | undefined {
  if (name.startsWith(OWN) && name.length > OWN.length) return undefined;
  const problem = FIELDS.get(name);
  if (problem !== undefined) {
    const found = problem(value);
    return found && `field ${name} must be ${found}, not "${value}"`;
  }
  const near = describeNear(nearNames(name, FIELD_NAMES));
  return `there is no field ${name}${near || `; one of your own begins with ${OWN}, as ${OWN}${name}`}`;
}

/** 0: nobody has said, or it cannot be read. */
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

/** Any names of roles: which there are the instances say. */
function failoverProblem(value: string): string | undefined {
  const roles = value.split(',');
  const isFit = roles.length <= ROLES_MAX && roles.every((role) => role.trim() !== '');
  return isFit ? undefined : `place, ${OFF}, or at most ${ROLES_MAX} roles as in primary,replica`;
}
