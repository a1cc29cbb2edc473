/**
 * Generates the releases of one service, which run beside the episodes. Each function yields the time
 * until its next steps, so that the episodes in between act on the servers of that moment. The plan
 * assumes the usual outcome of a rollout; where that is wrong, the operator stops the wrong servers.
 */
import { deploy, type Plan } from './episodes.js';
import type { Defect, OperationArguments, ServerSpec } from './scenario.js';
import { NOTICE_MS, SETTLE_MS, SPLIT_EXPIRY_MS } from './truth/timing.js';

export type Track = Generator<number, void>;

const DEFECTS: readonly Defect[] = ['failing', 'hanging', 'slow'];
const QUALITIES = [...DEFECTS, 'unready', 'crashing', ...Array<'good'>(6).fill('good')] as const;
const LOADS = [['sdk'], ['sdk'], ['proxy'], ['proxy'], ['sdk', 'proxy'], []] as const;
const STEPS = [[50, 100], [50, 100], [25, 100], [25, 50, 100], [100]];
/** Ordinary deploys use the version numbers in between. */
const VERSION_STRIDE = 10;
/** A larger service has only one release, because a run costs in proportion to its servers. */
const SMALL_SERVICE_MAX = 10;
const LATER_MS = SETTLE_MS + 5_000;
/** Most rollouts have ended after twice this time. */
const HALF_ROLLOUT_MS = 22_000;

interface Release {
  readonly service: string;
  readonly version: number;
  readonly quality: (typeof QUALITIES)[number];
  readonly oldServers: readonly ServerSpec[];
  readonly newServers: readonly ServerSpec[];
}

/** Adds the steps of time 0 at once. */
export function planReleases(plan: Plan, service: string): Track {
  const { random, add } = plan;
  const loads = random.pick(LOADS);
  for (const via of loads) add(0, { do: 'load', service, via });
  const { version = 1 } = plan.listServers(service)[0]!;
  const isRequired = random.below(2) === 0;
  if (isRequired) add(0, { do: 'require-rollout', service, version });
  return (function* () {
    const isLarge = plan.listServers(service).length > SMALL_SERVICE_MAX;
    for (let i = 1, count = isLarge ? 1 : random.pick([1, 2, 3, 3]); i <= count; i++) {
      if (i > 1 && random.below(4) > 0) add(0, { do: 'undo', service, force: true, ifHeld: true });
      yield 1_000;
      const next = i * VERSION_STRIDE;
      if (random.below(4) < (isRequired ? 1 : 3))
        add(0, { do: 'split', service, version: next, ...withForce(next) });
      yield 1_000;
      const release = startServers(plan, service, next);
      yield random.pick([NOTICE_MS + 1_000, NOTICE_MS + 1_000, LATER_MS]);
      yield* rollOut(plan, release, loads.length > 0);
      yield* cleanUp(plan, release, count === 1);
    }
  })();
}

/** The second release replaces the previous split even if its losers still run. The third is then refused. */
function withForce(version: number) {
  return version === 2 * VERSION_STRIDE && ({ force: true } as const);
}

function startServers(plan: Plan, service: string, version: number): Release {
  const { random, add } = plan;
  const [oldServers, quality] = [plan.listServers(service), random.pick(QUALITIES)];
  const enough = Math.max(Math.ceil(oldServers.length / 2), random.pick([2, 3, 3]));
  const defect = DEFECTS.find((other) => other === quality);
  const newServers = Array.from({ length: random.below(6) === 0 ? 1 : enough }, () =>
    plan.addServer(0, service, { version, ...(defect && { defect }) }),
  );
  const failsAfterMs = random.pick([0, LATER_MS + 2_000]);
  for (const { server } of newServers.slice(random.below(2)).slice(0, 3)) {
    if (quality === 'unready') add(failsAfterMs, { do: 'fail', server, forMs: 60_000 });
    for (let i = 0; i < 3 && quality === 'crashing'; i++)
      add(12_000 + i * 18_000, { do: 'crash', server, forMs: random.pick([1_000, 9_000]) });
  }
  return { service, version, quality, oldServers, newServers };
}

function* rollOut(plan: Plan, release: Release, hasLoad: boolean): Track {
  const { random, add } = plan;
  const { service, version } = release;
  const flags: Pick<OperationArguments['rollout'], 'verify'> =
    random.below(4) < (hasLoad ? 1 : 2) ? { verify: random.pick(['smoke-test', 'true']) } : {};
  const kill = random.below(4) === 0 && { killAfterMs: random.pick([2_000, 15_000]) };
  add(0, {
    do: 'rollout',
    service,
    version,
    steps: random.pick(STEPS),
    ...flags,
    ...kill,
    ...withForce(version),
  });
  if ((!hasLoad || (kill && flags.verify)) && random.below(2) === 0)
    add(random.pick([LATER_MS, 40_000]), { do: 'resume', service, verify: 'smoke-test' });
  const afterMs = random.below(HALF_ROLLOUT_MS / 500 + 10) * 500;
  yield afterMs;
  const event = random.below(12);
  if (event === 0) deploy(plan, service);
  if (event === 1) add(0, { do: 'undo', service });
  if (event === 2) powerOff(plan, release.oldServers);
  if (event === 3) {
    add(0, { do: 'pause', service });
    add(random.pick([5_000, 45_000]), { do: 'resume', service });
  }
  if (event === 6)
    for (const servers of [release.oldServers, release.newServers])
      stopServers(plan, service, servers.slice(Math.ceil(servers.length / 3)));
  if (event === 4 || event === 5)
    add(0, { do: 'outage', service, forMs: random.pick([1_000, 5_000, 20_000]) });
  yield 2 * HALF_ROLLOUT_MS - afterMs;
}

function powerOff({ add }: Plan, servers: readonly ServerSpec[]): void {
  for (const host of new Set(servers.map((server) => server.host)))
    add(0, { do: 'reboot', host, forMs: 40_000 });
}

function* cleanUp(plan: Plan, release: Release, hasTime: boolean): Track {
  const { random, add } = plan;
  const { service, quality, oldServers, newServers } = release;
  const [winners, losers] =
    quality === 'good' ? [newServers, oldServers] : [oldServers, newServers];
  const variant = random.below(9);
  if (variant === 0) powerOff(plan, oldServers);
  if (variant === 1) stopServers(plan, service, winners.slice(1));
  if (variant === 2) deploy(plan, service);
  if (variant <= 3) yield LATER_MS;
  if (variant === 0 || variant === 3)
    return add(0, { do: 'undo', service, ...(random.below(3) === 0 && { force: true }) });
  // The losers keep running beside the next release.
  if (variant === 4) return;
  // The losing version replaces the winner without a command, as after the correction of a setting.
  if (variant === 7) {
    stopServers(plan, service, winners);
    return yield LATER_MS;
  }
  const [{ server, version = 1, defect }] = losers as [ServerSpec];
  stopServers(plan, service, losers.slice(variant === 5 ? 1 : 0));
  if (variant === 5) add(0, { do: 'stop', server, version, forMs: random.pick([1_000, 10_000]) });
  if (variant === 6 || hasTime) {
    yield hasTime ? random.pick([5_000, SPLIT_EXPIRY_MS + LATER_MS]) : 5_000;
    plan.addServer(0, service, { version, ...(defect && { defect }) });
  }
  yield variant === 5 || variant === 6 ? LATER_MS : 2_000;
}

/** Episodes need a server in every service, so the last one stays. */
function stopServers(plan: Plan, service: string, servers: readonly ServerSpec[]): void {
  for (const { server } of servers)
    if (plan.listServers(service).length > 1) plan.add(0, { do: 'stop', server });
}
