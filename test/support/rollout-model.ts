/**
 * A seeded simulation of complete rollouts with the default steps and limits. Each run generates a
 * random service: its traffic, its client identities and their network latency, and its normal
 * failure rate, 4xx rate and latency.
 */
import { isOver, nextOf } from '../../src/catalog/rollout.js';
import { initialBaseline, totalsOf } from '../../src/catalog/rollout-baseline.js';
import { faredOf, type SplitReport } from '../../src/model/call-stats.js';
import { CALL_REPORT_MS } from '../../src/model/limits.js';
import type { Rollout } from '../../src/model/rollout.js';
import { seeded } from '../unit/client/balancers/support.js';
import { calls, EVERY_MS, START } from './rollouts.js';

export const CORRECT = ['steady', 'cold start', '404 user', '404 identity'] as const;
export const FAULTY = ['fails 5 %', 'only 404', '1.5 s slower'] as const;
export type Scenario = (typeof CORRECT | typeof FAULTY)[number];
export type Outcomes = Record<'promoted' | 'blocked' | 'rolledBack', number>;

/** A rollout step that has not finished after this long counts as blocked. */
const STEP_MS_MAX = 3 * EVERY_MS;
const SLOW_MS = 1_500;

type Draw = () => number;

/** A stream of requests from one client identity. */
interface Source {
  readonly who: number;
  readonly perSecond: number;
  readonly ms: number;
  readonly clientErrorRate: number;
  /**
   * Set if the source is a single user: the split weight from which that user gets the new version.
   */
  readonly newFrom?: number;
}

interface Service {
  readonly scenario: Scenario;
  readonly sources: readonly Source[];
  readonly failureRate: number;
  /** New instances are slow for this long, and for at least this many requests. */
  readonly coldMs: number;
  readonly coldRequests: number;
}

export function simulate(scenario: Scenario, runs: number, seed: number): Outcomes {
  const random = seeded(seed);
  const draw = () => random.below(2 ** 32) / 2 ** 32;
  const outcomes = { promoted: 0, blocked: 0, rolledBack: 0 };
  for (let run = 0; run < runs; run++) outcomes[rollOut(drawService(scenario, draw), draw)]++;
  return outcomes;
}

function drawService(scenario: Scenario, draw: Draw): Service {
  const pick = <T>(...choices: T[]): T => choices[Math.floor(draw() * choices.length)]!;
  const identities = pick(1, 1, 2, 3, 5, 40);
  const perSecond = pick(50, 200, 1_000);
  const [ms, clientErrorRate] = [pick(2, 20, 200), pick(0, 0.02, 0.1)];
  const sources: Source[] = Array.from({ length: identities }, (_, who) => ({
    who,
    perSecond: (perSecond / identities) * (0.5 + draw()),
    ms: ms + pick(0, 0, 0, 150),
    clientErrorRate,
  }));
  const user = { perSecond: perSecond * pick(0.001, 0.005, 0.02), newFrom: pick(...START.steps) };
  if (scenario === '404 user') sources.push({ ...user, who: 0, ms, clientErrorRate: 1 });
  if (scenario === '404 identity')
    sources.push({ ...user, who: identities, ms, clientErrorRate: 1 });
  const isCold = scenario === 'cold start';
  return {
    scenario,
    sources,
    failureRate: pick(0, 0.001, 0.01),
    coldMs: isCold ? pick(10_000, 20_000, 40_000) : 0,
    coldRequests: isCold ? pick(20, 50, 100) : 0,
  };
}

function rollOut(service: Service, draw: Draw): keyof Outcomes {
  const before = new Map<number, SplitReport>();
  addTraffic(before, service, { weight: 0, ms: 900_000, isCold: false }, draw);
  const reports = [...before.values()];
  const recent = { ...totalsOf(reports).old, callers: reports.length };
  // Half of the services were already split at 0 % before the rollout, which gives each identity
  // its own baseline.
  const baseline = initialBaseline(recent, draw() < 0.5 ? reports : []);
  let rollout: Rollout | undefined = { ...START, baseline };
  while (rollout !== undefined && !isOver(rollout)) rollout = runStep(rollout, service, draw);
  if (rollout === undefined) return 'blocked';
  return rollout.state === 'done' ? 'promoted' : 'rolledBack';
}

/**
 * Simulates one rollout step. Every step starts cold, as if new instances had been added for it.
 */
function runStep(rollout: Rollout, service: Service, draw: Draw): Rollout | undefined {
  const reports = new Map<number, SplitReport>();
  const { weight } = rollout.split;
  let requests = 0;
  for (let forMs = 0; forMs < STEP_MS_MAX; ) {
    // Later reports change the totals little, so they are evaluated less often.
    const ms = forMs < 180_000 ? CALL_REPORT_MS : 60_000;
    const isCold = forMs < service.coldMs || requests < service.coldRequests;
    requests += addTraffic(reports, service, { weight, ms, isCold }, draw);
    forMs += ms;
    const next = nextOf(rollout, { reports: [...reports.values()], forMs, now: 0 });
    if (next !== undefined) return next;
  }
  return undefined;
}

/** Adds the requests of one period, and returns how many of them went to the new version. */
function addTraffic(
  reports: Map<number, SplitReport>,
  { scenario, sources, failureRate }: Service,
  period: { readonly weight: number; readonly ms: number; readonly isCold: boolean },
  draw: Draw,
): number {
  let total = 0;
  for (const { who, perSecond, ms, clientErrorRate, newFrom } of sources) {
    const share = newFrom === undefined ? period.weight / 100 : Number(period.weight >= newFrom);
    const requests = Math.floor((perSecond * period.ms) / 1_000 + draw());
    const toNew = binomial(requests, share, draw);
    const old = respond(requests - toNew, { failureRate, clientErrorRate, ms }, draw);
    const behavior = {
      failureRate: failureRate + (scenario === 'fails 5 %' ? 0.05 : 0),
      clientErrorRate: scenario === 'only 404' ? 1 : clientErrorRate,
      ms: ms + (period.isCold || scenario === '1.5 s slower' ? SLOW_MS : 0),
    };
    const known = reports.get(who) ?? { old: calls(0), new: calls(0) };
    reports.set(who, {
      identityHash: who,
      old: faredOf(known.old.times, old.times),
      new: faredOf(known.new.times, respond(toNew, behavior, draw).times),
    });
    total += toNew;
  }
  return total;
}

/**
 * Simulates the results of some requests. A quarter take half the usual time, and a fifth take
 * three times as long.
 */
function respond(
  requests: number,
  { failureRate, clientErrorRate, ms }: Record<'failureRate' | 'clientErrorRate' | 'ms', number>,
  draw: Draw,
) {
  const failures = binomial(requests, failureRate, draw);
  const clientErrors = binomial(requests - failures, clientErrorRate, draw);
  const fast = binomial(requests, 0.25, draw);
  const slow = binomial(requests - fast, 0.2 / 0.75, draw);
  const parts = [
    calls(fast, { ms: ms / 2 }),
    calls(requests - fast - slow, { ms }),
    calls(slow, { ms: 3 * ms }),
  ];
  const { times } = faredOf(...parts.map((part) => part.times));
  return faredOf({ ...times, failures, clientErrors });
}

/**
 * Samples a binomial distribution: exactly for small expected counts, where the tail matters, and
 * by normal approximation otherwise.
 */
function binomial(trials: number, rate: number, draw: Draw): number {
  if (rate === 0 || rate === 1) return trials * rate;
  const mean = trials * rate;
  if (mean > 30) {
    const normal = Math.sqrt(-2 * Math.log(1 - draw())) * Math.cos(2 * Math.PI * draw());
    return Math.min(trials, Math.max(0, Math.round(mean + normal * Math.sqrt(mean * (1 - rate)))));
  }
  let count = -1;
  for (let at = 0; at <= trials; count++)
    at += 1 + Math.floor(Math.log(1 - draw()) / Math.log(1 - rate));
  return count;
}
