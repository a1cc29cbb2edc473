/** Validates the options of the checks that a registering program runs itself. */

import { validateCheckReport } from '../../codec/instance-extension.js';
import { TIMER_MS_MAX } from '../../lib/time/system-clock.js';
import { RollcallError } from '../../model/errors.js';
import { CHECKS_PER_INSTANCE_MAX } from '../../model/limits.js';
import type { PeriodicCheck } from '../../model/periodic-check.js';
import {
  DEFAULT_PROBE_SETTINGS,
  PLACEHOLDER_ENDPOINT,
  PROBE_URL_FORMS,
  type ProbeSettings,
  parseProbeUrl,
  validateProbeTarget,
} from '../probe-target.js';

const isPositiveInteger = (value: unknown): boolean =>
  Number.isInteger(value) && Number(value) >= 1 && Number(value) <= TIMER_MS_MAX;
const isString = (value: unknown): value is string => typeof value === 'string';
const isStringMap = (value: unknown): boolean =>
  value?.constructor === Object && Object.values(value).every(isString);

type Rule = readonly [isValid: (value: unknown) => boolean, expectation: string];

const POSITIVE_INTEGER: Rule = [isPositiveInteger, 'a positive integer'];
const BOOLEAN: Rule = [(value) => typeof value === 'boolean', 'true or false'];
const RULES: Readonly<Record<keyof PeriodicCheck, Rule>> = {
  id: [isString, 'a string'],
  probe: [(value) => isString(value) || typeof value === 'function', 'a URL or a function'],
  intervalMs: POSITIVE_INTEGER,
  timeoutMs: POSITIVE_INTEGER,
  successesBeforePassing: POSITIVE_INTEGER,
  failuresBeforeCritical: POSITIVE_INTEGER,
  method: [isString, 'a string'],
  headers: [isStringMap, 'an object with string values'],
  body: [isString, 'a string'],
  followRedirects: BOOLEAN,
  tlsSkipVerify: BOOLEAN,
};

/** The options that apply only to some kinds of probe. */
const KINDS_BY_OPTION: Readonly<Record<keyof ProbeSettings, readonly string[]>> = {
  method: ['http'],
  headers: ['http'],
  body: ['http'],
  followRedirects: ['http'],
  tlsSkipVerify: ['http', 'grpc'],
};

/** Throws INVALID_ARGUMENT if a check is invalid, or if its id is also that of another check. */
export function validatePeriodicChecks(
  checks: readonly PeriodicCheck[],
  otherChecks: readonly { readonly id: string }[] = [],
): void {
  const ids = [...checks, ...otherChecks].map((check) => check?.id);
  if (checks.length > 0 && ids.length > CHECKS_PER_INSTANCE_MAX) {
    const text = `an instance can have at most ${CHECKS_PER_INSTANCE_MAX} checks, not ${ids.length}`;
    throw new RollcallError('INVALID_ARGUMENT', text);
  }
  for (const check of checks) {
    const isUnique = ids.indexOf(check.id) === ids.lastIndexOf(check.id);
    const error = validateCheck(check) ?? (isUnique ? undefined : 'another check has the same id');
    if (error !== undefined)
      throw new RollcallError('INVALID_ARGUMENT', `check "${check.id}" is invalid: ${error}`);
  }
}

function validateCheck(check: PeriodicCheck): string | undefined {
  for (const [name, value] of Object.entries(check)) {
    if (!Object.hasOwn(RULES, name))
      return `it has no option ${name}; use ${Object.keys(RULES).join(', ')}`;
    const [isValid, expectation] = RULES[name as keyof PeriodicCheck];
    if (value !== undefined && !isValid(value)) return `${name} must be ${expectation}`;
  }
  const { id = '', probe } = check;
  const reportError = validateCheckReport({ id, kind: 'custom', status: 'passing', output: '' });
  if (reportError !== undefined) return reportError;
  const target = isString(probe)
    ? parseProbeUrl(probe, PLACEHOLDER_ENDPOINT, toProbeSettings(check))
    : undefined;
  if (isString(probe) && target === undefined) return `probe must be ${PROBE_URL_FORMS}`;
  const kind = target?.kind ?? 'custom';
  for (const [name, kinds] of Object.entries(KINDS_BY_OPTION))
    if (check[name as keyof ProbeSettings] !== undefined && !kinds.includes(kind))
      return `${name} does not apply to a ${kind} check`;
  return target && validateProbeTarget(target);
}

export function toProbeSettings(check: PeriodicCheck): ProbeSettings {
  const headers = Object.entries(check.headers ?? {}).map(([name, value]) => [name, [value]]);
  return {
    method: check.method ?? DEFAULT_PROBE_SETTINGS.method,
    headers: Object.fromEntries(headers),
    body: check.body ?? DEFAULT_PROBE_SETTINGS.body,
    followRedirects: check.followRedirects ?? DEFAULT_PROBE_SETTINGS.followRedirects,
    tlsSkipVerify: check.tlsSkipVerify ?? DEFAULT_PROBE_SETTINGS.tlsSkipVerify,
  };
}
