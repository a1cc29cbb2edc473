/**
 * Resolves the load-balancing configuration of a discovery view: options in code take precedence
 * over service settings, which take precedence over defaults. An invalid option throws an error
 * that names it. An invalid service setting is ignored.
 */

import { splitOf } from '../../catalog/split.js';
import {
  BOUNDED_LOAD,
  numberWithin,
  OFF,
  ON,
  ROLES_MAX,
  SPANS,
  type Span,
  WHOLE,
} from '../../codec/balancing-fields.js';
import { KEYED_POLICIES, POLICY_NAMES } from '../../model/settings.js';
import type {
  BalancingTerms,
  BreakerTerms,
  EjectionTerms,
  LimitTerms,
  RetryTerms,
} from '../balancers/config.js';
import { isPolicyName } from '../balancers/policies.js';
import { check, checkObject } from '../core/validate.js';
import type { BalancingOptions, DiscoverOptions, ServiceSettingsView } from '../types.js';

type Table<T> = { readonly [K in keyof T]-?: Span };
type Spans = Readonly<Record<string, Span>>;
type Given = Readonly<Record<string, unknown>>;

const EJECTION: Table<EjectionTerms> = SPANS.ejection;
const BREAKER: Table<BreakerTerms> = SPANS.breaker;
const LIMITS: Table<LimitTerms> = SPANS.limits;
const RETRY: Table<RetryTerms> = SPANS.retry;
const OWN: Table<
  Pick<BalancingTerms, 'overprovisioning' | 'slowStartMs' | 'panicPercent' | 'subset'>
> = SPANS.own;

/**
 * Validates the load-balancing options of `discover`. Throws INVALID_ARGUMENT if one is invalid.
 */
export function checkBalancing({ balancer, balancing }: DiscoverOptions): void {
  check('balancer', balancer === undefined || isPolicyName(balancer), POLICY_NAMES.join(', '));
  if (balancing === undefined) return;
  checkObject('balancing', balancing);
  const { zone, failover, boundedLoad } = balancing;
  check('balancing.zone', zone === undefined || typeof zone === 'string', 'a string');
  check('balancing.failover', isFailover(failover), '"place", an array of roles, or false');
  if (boundedLoad !== false) checkNumber('balancing.boundedLoad', boundedLoad, BOUNDED_LOAD);
  checkNumbers('balancing', OWN, balancing as Given);
  checkSubset(balancer, balancing.subset);
  for (const name of ['ejection', 'breaker', 'serviceBreaker', 'limits', 'retry'] as const)
    checkGroup(`balancing.${name}`, SPANS[name], balancing[name]);
}

function checkSubset(balancer: DiscoverOptions['balancer'], subset = 0): void {
  check('balancing.subset', Number.isInteger(subset), WHOLE);
  const isKeyed = balancer !== undefined && KEYED_POLICIES.includes(balancer);
  const wanted = `0 with the ${balancer} balancer, because clients with different subsets would send the same key to different instances`;
  check('balancing.subset', subset === 0 || !isKeyed, wanted);
}

/**
 * Merges validated options with the service settings and the defaults. `zone` is the zone that this
 * process runs in.
 */
export function balancingTerms(
  { balancer, balancing = {} }: DiscoverOptions,
  settings: ServiceSettingsView,
  zone: string,
): BalancingTerms {
  const { fields } = settings;
  const own = numbers('', OWN, balancing as Given, fields);
  const policy = balancer ?? (isPolicyName(settings.policy) ? settings.policy : 'p2c');
  return {
    policy,
    zone: balancing.zone ?? zone,
    ...own,
    subset: KEYED_POLICIES.includes(policy) ? 0 : own.subset,
    split: splitOf(settings),
    failover: failoverOf(balancing, fields),
    boundedLoad: boundedLoadOf(balancing, fields),
    ejection: group('ejection', EJECTION, balancing.ejection, fields),
    breaker: group('breaker', BREAKER, balancing.breaker, fields),
    serviceBreaker: serviceBreakerOf(balancing, fields),
    limits: group('limits', LIMITS, balancing.limits, fields),
    retry: group('retry', RETRY, balancing.retry, fields),
  };
}

// ---- Validation of options ----

function checkGroup(name: string, table: Spans, given: object | false | undefined): void {
  if (given === undefined || given === false) return;
  checkObject(name, given);
  checkNumbers(name, table, given as Given);
}

function checkNumbers(name: string, table: Spans, given: Given): void {
  for (const [key, span] of Object.entries<Span>(table))
    checkNumber(`${name}.${key}`, given[key], span);
}

function checkNumber(name: string, value: unknown, span: Span): void {
  const wanted = `a number from ${span[1]} to ${span[2]}`;
  check(name, value === undefined || isWithin(value, span), wanted);
}

function isWithin(value: unknown, [, min, max]: Span): value is number {
  return typeof value === 'number' && value >= min && value <= max;
}

function isFailover(failover: BalancingOptions['failover']): boolean {
  if (failover === undefined || failover === false || failover === 'place') return true;
  const isList = Array.isArray(failover) && failover.length > 0 && failover.length <= ROLES_MAX;
  return isList && failover.every((role) => typeof role === 'string');
}

// ---- Fallback to service settings and defaults ----

type Fields = ServiceSettingsView['fields'];

function group<T>(
  name: string,
  table: Table<T>,
  given: object | false | undefined,
  fields: Fields,
): T | undefined {
  if (given === false || (given === undefined && fields[name] === OFF)) return undefined;
  return numbers(`${name}.`, table, (given ?? {}) as Given, fields);
}

/**
 * Resolves the service-wide circuit breaker, which is disabled unless an option or setting enables
 * it.
 */
function serviceBreakerOf(
  { serviceBreaker }: BalancingOptions,
  fields: Fields,
): BreakerTerms | undefined {
  const isWanted = serviceBreaker !== undefined || fields.serviceBreaker === ON;
  return isWanted ? group('serviceBreaker', BREAKER, serviceBreaker, fields) : undefined;
}

function numbers<T>(prefix: string, table: Table<T>, given: Given, fields: Fields): T {
  const entries = Object.entries<Span>(table).map(([key, span]) => {
    const value = given[key] ?? setting(fields[prefix + key], span) ?? span[0];
    return [key, value] as const;
  });
  return Object.fromEntries(entries) as T;
}

function setting(text: string | undefined, span: Span): number | undefined {
  return text === undefined ? undefined : numberWithin(text, span);
}

function failoverOf({ failover }: BalancingOptions, fields: Fields): BalancingTerms['failover'] {
  if (failover !== undefined) return failover === false ? undefined : failover;
  const text = fields.failover ?? '';
  if (text === '' || text === OFF) return undefined;
  if (text === 'place') return text;
  return text
    .split(',')
    .map((role) => role.trim())
    .slice(0, ROLES_MAX);
}

function boundedLoadOf({ boundedLoad }: BalancingOptions, fields: Fields): number {
  if (boundedLoad !== undefined) return boundedLoad === false ? Infinity : boundedLoad;
  if (fields.boundedLoad === OFF) return Infinity;
  return setting(fields.boundedLoad, BOUNDED_LOAD) ?? BOUNDED_LOAD[0];
}
