/**
 * A seeded simulation of complete rollouts with the default steps and limits. Each run generates a
 * random service: its traffic, its client identities and their network latency, and its normal
 * failure rate, 4xx rate and latency.
 */

import { initialBaseline, sumReports } from '../../../src/common/catalog/rollout-baseline.js';
import { type SplitReport, sumCallResults } from '../../../src/common/model/call-stats.js';
import { CALL_REPORT_MS } from '../../../src/common/model/limits.js';
import { isRolloutFinished, type Rollout } from '../../../src/common/model/rollout.js';
import { seededRandom } from '../../unit/client/balancers/support.js';
import {
  calls,
  computeNextState,
  INITIAL_ROLLOUT,
  STEP_INTERVAL_MS,
} from '../builders/rollouts.js';

export const CORRECT_SCENARIOS = ['steady', 'cold start', '404 user', '404 identity'] as const;
export const FAULTY_SCENARIOS = ['fails 5 %', 'only 404', '1.5 s slower'] as const;
export type Scenario = (typeof CORRECT_SCENARIOS | typeof FAULTY_SCENARIOS)[number];
export type Outcomes = Record<'promoted' | 'blocked' | 'rolledBack', number>;

/** A rollout step that has not finished after this long counts as blocked. */
const STEP_MS_MAX = 3 * STEP_INTERVAL_MS;
const SLOW_MS = 1_500;

type RandomFloat = () => number;

/** A stream of requests from one client identity. */
interface TrafficSource {
  readonly identity: number;
  readonly perSecond: number;
  readonly ms: number;
  readonly clientErrorRate: number;
  /**
   * Set if the source is a single user: the split weight from which that user gets the new version.
   */
  readonly newVersionFromWeight?: number;
}

interface Service {
  readonly scenario: Scenario;
  readonly sources: readonly TrafficSource[];
  readonly failureRate: number;
  /** New instances are slow for this long, and for at least this many requests. */
  readonly coldMs: number;
  readonly coldRequests: number;
}

export function simulate(scenario: Scenario, runs: number, seed: number): Outcomes {
  const random = seededRandom(seed);
  const draw = () => random.below(2 ** 32) / 2 ** 32;
  const outcomes = { promoted: 0, blocked: 0, rolledBack: 0 };
  for (let run = 0; run < runs; run++) outcomes[rollOut(drawService(scenario, draw), draw)]++;
  return outcomes;
}

function drawService(scenario: Scenario, draw: RandomFloat): Service {
  const pick = <T>(...choices: T[]): T => choices[Math.floor(draw() * choices.length)]!;
  const identities = pick(1, 1, 2, 3, 5, 40);
  const perSecond = pick(50, 200, 1_000);
  const [ms, clientErrorRate] = [pick(2, 20, 200), pick(0, 0.02, 0.1)];
  const sources: TrafficSource[] = Array.from({ length: identities }, (_, identity) => ({
    identity,
    perSecond: (perSecond / identities) * (0.5 + draw()),
    ms: ms + pick(0, 0, 0, 150),
    clientErrorRate,
  }));
  const user = {
    perSecond: perSecond * pick(0.001, 0.005, 0.02),
    newVersionFromWeight: pick(...INITIAL_ROLLOUT.steps),
  };
  if (scenario === '404 user') sources.push({ ...user, identity: 0, ms, clientErrorRate: 1 });
  if (scenario === '404 identity')
    sources.push({ ...user, identity: identities, ms, clientErrorRate: 1 });
  const isCold = scenario === 'cold start';
  return {
    scenario,
    sources,
    failureRate: pick(0, 0.001, 0.01),
    coldMs: isCold ? pick(10_000, 20_000, 40_000) : 0,
    coldRequests: isCold ? pick(20, 50, 100) : 0,
  };
}

function rollOut(service: Service, draw: RandomFloat): keyof Outcomes {
  const baselineReports = new Map<number, SplitReport>();
  addTraffic(baselineReports, service, { weight: 0, ms: 900_000, isCold: false }, draw);
  const reports = [...baselineReports.values()];
  const recent = { ...sumReports(reports).old, callers: reports.length };
  // Half of the services were already split at 0 % before the rollout, which gives each identity
  // its own baseline.
  const baseline = initialBaseline(recent, draw() < 0.5 ? reports : []);
  let rollout: Rollout | undefined = { ...INITIAL_ROLLOUT, baseline };
  while (rollout !== undefined && !isRolloutFinished(rollout))
    rollout = runStep(rollout, service, draw);
  if (rollout === undefined) return 'blocked';
  return rollout.state === 'done' ? 'promoted' : 'rolledBack';
}

/**
 * Simulates one rollout step. Every step starts cold, as if new instances had been added for it.
 */
function runStep(rollout: Rollout, service: Service, draw: RandomFloat): Rollout | undefined {
  const reports = new Map<number, SplitReport>();
  const { weight } = rollout.split;
  let requests = 0;
  for (let elapsedMs = 0; elapsedMs < STEP_MS_MAX;) {
    // Later reports change the totals little, so they are evaluated less often.
    const ms = elapsedMs < 180_000 ? CALL_REPORT_MS : 60_000;
    const isCold = elapsedMs < service.coldMs || requests < service.coldRequests;
    requests += addTraffic(reports, service, { weight, ms, isCold }, draw);
    elapsedMs += ms;
    const next = computeNextState(rollout, { reports: [...reports.values()], elapsedMs, now: 0 });
    if (next !== undefined) return next;
  }
  return undefined;
}

/** Adds the requests of one period, and returns how many of them went to the new version. */
function addTraffic(
  reports: Map<number, SplitReport>,
  { scenario, sources, failureRate }: Service,
  period: { readonly weight: number; readonly ms: number; readonly isCold: boolean },
  draw: RandomFloat,
): number {
  let total = 0;
  for (const { identity, perSecond, ms, clientErrorRate, newVersionFromWeight } of sources) {
    const share =
      newVersionFromWeight === undefined
        ? period.weight / 100
        : Number(period.weight >= newVersionFromWeight);
    const requests = Math.floor((perSecond * period.ms) / 1_000 + draw());
    const newVersionRequests = binomial(requests, share, draw);
    const old = respond(requests - newVersionRequests, { failureRate, clientErrorRate, ms }, draw);
    const behavior = {
      failureRate: failureRate + (scenario === 'fails 5 %' ? 0.05 : 0),
      clientErrorRate: scenario === 'only 404' ? 1 : clientErrorRate,
      ms: ms + (period.isCold || scenario === '1.5 s slower' ? SLOW_MS : 0),
    };
    const previous = reports.get(identity) ?? { old: calls(0), new: calls(0) };
    reports.set(identity, {
      identityHash: identity,
      old: sumCallResults(previous.old.times, old.times),
      new: sumCallResults(previous.new.times, respond(newVersionRequests, behavior, draw).times),
    });
    total += newVersionRequests;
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
  draw: RandomFloat,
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
  const { times } = sumCallResults(...parts.map((part) => part.times));
  return sumCallResults({ ...times, failures, clientErrors });
}

/**
 * Samples a binomial distribution: exactly for small expected counts, where the tail matters, and
 * by normal approximation otherwise.
 */
function binomial(trials: number, rate: number, draw: RandomFloat): number {
  if (rate === 0 || rate === 1) return trials * rate;
  const mean = trials * rate;
  if (mean > 30) {
    const normal = Math.sqrt(-2 * Math.log(1 - draw())) * Math.cos(2 * Math.PI * draw());
    return Math.min(trials, Math.max(0, Math.round(mean + normal * Math.sqrt(mean * (1 - rate)))));
  }
  let count = -1;
  for (let trial = 0; trial <= trials; count++)
    trial += 1 + Math.floor(Math.log(1 - draw()) / Math.log(1 - rate));
  return count;
}
