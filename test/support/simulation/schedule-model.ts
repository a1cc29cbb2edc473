/**
 * Runs a schedule of faults in virtual time, with real load balancers or with plain round robin.
 * For one seed, both see the same calls at the same times. Calls are not retried. The servers
 * raise shared penalties. They respond to every ping, because only their handlers hang.
 */
import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import type { DiscoverOptions, HealthEvent } from '../../../src/client/index.js';
import { RequestMonitor } from '../../../src/client/registration/request-monitor.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import type { Random } from '../../../src/common/lib/environment.js';
import { ServicePenalties } from '../../../src/server/member/penalties/service-penalties.js';
import { seededRandom } from '../../unit/client/balancers/support.js';
import { instance } from '../builders/instance.js';
import { getLimit, listServers, MEAN_LATENCY_MS, type Schedule } from './fault-schedule.js';
import { SynchronousTime } from './synchronous-time.js';

const FAILURE_MS = 1;
const BURST_MIN = 10;
/** The time that a server's signal takes to reach the callers. */
const SIGNAL_MS = 5;

/** Picks a server for one call. */
type Caller = () => { readonly server: number; report(result: 'ok' | 'error'): void };

export interface Outcome {
  failures: number;
  /** The calls that a server with a `latencyMs` fault received. */
  slowCalls: number;
  readonly events: HealthEvent[];
}

class Server {
  active = 0;
  readonly #schedule: Schedule;
  readonly #faults: Schedule['faults'];
  readonly #limit: number;
  #tokens = Infinity;
  #filledAtMs = 0;

  constructor(schedule: Schedule, index: number) {
    this.#schedule = schedule;
    this.#limit = getLimit(schedule);
    this.#faults = schedule.faults
      .filter((fault) => fault.servers.includes(index))
      .map((fault) => ({ ...fault, untilMs: fault.untilMs + index * (fault.staggerMs ?? 0) }));
  }

  /** `luck` is from 0 to 1, and the call fails if it is below the failure rate. */
  respond(nowMs: number, luck: number, usualMs: number) {
    if (!this.#tryAdmit(nowMs)) return { fails: true, isSlow: false, afterMs: FAILURE_MS };
    let successRate = 1;
    let latencyMs = usualMs;
    for (const fault of this.#faults) {
      if (nowMs < fault.fromMs || nowMs >= fault.untilMs) continue;
      successRate *= 1 - (fault.failureRate ?? 0);
      latencyMs = Math.max(latencyMs, fault.latencyMs ?? 0);
    }
    const { deadlineMs } = this.#schedule;
    const isSlow = latencyMs > usualMs;
    if (latencyMs > deadlineMs) return { fails: true, isSlow, afterMs: deadlineMs };
    const fails = luck >= successRate;
    return { fails, isSlow, afterMs: fails && !isSlow ? FAILURE_MS : latencyMs };
  }

  #tryAdmit(nowMs: number): boolean {
    const { capacity } = this.#schedule;
    if (capacity === undefined) return true;
    if (capacity.kind === 'concurrency') return this.active < this.#limit;
    const refill = ((nowMs - this.#filledAtMs) * this.#limit) / 1_000;
    this.#tokens = Math.min(this.#tokens + refill, Math.max(BURST_MIN, this.#limit));
    this.#filledAtMs = nowMs;
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}

function createRoundRobinCaller(servers: number, random: Random): Caller {
  let next = random.below(servers);
  return () => ({ server: next++ % servers, report: () => {} });
}

/** Connects a monitor for each server to the member's rule. */
export function createSharedPenalties(time: SynchronousTime, servers: number) {
  const penalties = new ServicePenalties();
  const monitors = listServers(servers).map(
    (i) =>
      new RequestMonitor(time, (kind) =>
        time.after(SIGNAL_MS, () => {
          penalties.update(String(i), kind === 'recovered' ? 'none' : kind, time.nowMs());
          penalties.select(time.nowMs(), servers, () => false);
        }),
      ),
  );
  const source = { isPenalized: (id: string) => penalties.inForce.has(id), reportOverdue() {} };
  return { monitors, source };
}

export function runSchedule(
  schedule: Schedule,
  seed: number,
  options: DiscoverOptions | 'plain round robin' = {},
): Outcome {
  const outcome: Outcome = { failures: 0, slowCalls: 0, events: [] };
  const time = new SynchronousTime();
  const [traffic, random] = [seededRandom(seed), seededRandom(~seed)];
  const draw = () => traffic.below(2 ** 32) / 2 ** 32;
  const servers = listServers(schedule.servers).map((i) => new Server(schedule, i));
  const instances = servers.map((_, i) => instance({ id: String(i) }));
  const shared =
    options === 'plain round robin' ? undefined : createSharedPenalties(time, servers.length);
  const deps = {
    penalties: shared?.source,
    service: 'web',
    time,
    random,
    getSubsetSeed: () => 0,
    onHealthEvent: (event: HealthEvent) => void outcome.events.push(event),
    trackCalls: () => {},
    onNewVersionFailure: () => {},
  };
  const callers = Array.from({ length: schedule.callers }, (): Caller => {
    if (options === 'plain round robin') return createRoundRobinCaller(servers.length, random);
    const balancer = new LoadBalancer(deps, resolveBalancingConfig(options, UNSET_SETTINGS, ''));
    balancer.setInstances(instances);
    return () => {
      const handle = balancer.acquire()!;
      return { server: Number(handle.instance.id), report: (result) => handle.report(result) };
    };
  });
  while (time.nowMs() < schedule.durationMs) {
    time.advance((-Math.log(1 - draw()) * 1_000) / schedule.perSecond);
    const call = callers[traffic.below(callers.length)]!();
    const server = servers[call.server]!;
    const usualMs = MEAN_LATENCY_MS * (0.5 + draw());
    const { fails, isSlow, afterMs } = server.respond(time.nowMs(), draw(), usualMs);
    if (fails) outcome.failures++;
    if (isSlow) outcome.slowCalls++;
    server.active++;
    let hasSucceeded = false;
    const onClose = shared?.monitors[call.server]?.onRequest('/', () => hasSucceeded);
    time.after(afterMs, () => {
      server.active--;
      hasSucceeded = !fails;
      onClose?.();
      call.report(fails ? 'error' : 'ok');
    });
  }
  return outcome;
}

/** Returns the failed calls in the mean of the seeds. */
export function measureFailures(
  schedule: Schedule,
  options?: Parameters<typeof runSchedule>[2],
  seeds = 20,
): number {
  let failures = 0;
  for (let seed = 1; seed <= seeds; seed++)
    failures += runSchedule(schedule, seed, options).failures;
  return failures / seeds;
}

/** Returns by how many failed calls the defaults exceed round robin, beyond 5 % or five calls. */
export function measureExcess(schedule: Schedule): number {
  const control = measureFailures(schedule, 'plain round robin');
  return Math.max(0, measureFailures(schedule) - control - Math.max(5, 0.05 * control));
}
