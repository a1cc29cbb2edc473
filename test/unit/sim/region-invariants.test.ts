/** Shows that each rule for calls across regions can fail. */
import { expect, test } from 'vitest';
import { checkCall } from '../../sim/scenario/region-invariants.js';
import { type CallerSpec, MEMBERS, REGIONS } from '../../sim/scenario/scenario.js';
import { Link } from '../../sim/scenario/truth/links.js';
import { getEndpoint, type Server } from '../../sim/scenario/truth/servers.js';
import { SETTLE_MS } from '../../sim/scenario/truth/timing.js';
import { Truth } from '../../sim/scenario/truth/truth.js';

const FROM_WEST = { from: 'west' } as const;

/** Adds a server of version 1 and one of version 2. */
function addServers(truth: Truth) {
  const host = truth.addHost({
    name: 'h1',
    address: `${truth.network}.0.1`,
    agentName: 'h1',
    isClone: false,
  });
  const shared = { service: truth.getService('web'), host, weight: 100, role: undefined };
  const add = (n: number): Server =>
    Object.assign(
      truth.addServer({ ...shared, id: `${n}`, port: n, version: n, kind: 'session' }),
      { isRunning: true },
    );
  return [add(1), add(2)] as const;
}

/** East fails over to west below two servers, and has no link to south. */
function setUp() {
  let nowMs = 0;
  const truths = REGIONS.map((region) => new Truth(() => nowMs, region));
  const [east, west, south] = truths as [Truth, Truth, Truth];
  const servers = { e: addServers(east), w: addServers(west), s: addServers(south) };
  const [link, service] = [new Link(east, west, ['web']), east.getService('web')];
  east.peers.push(west, south);
  east.links.set('west', link);
  service.settings = { ...service.settings, failover: { regions: ['east', 'west'], minimum: 2 } };
  const wait = (ms = SETTLE_MS): void => {
    for (const truth of truths) truth.changeService(truth.getService('web'));
    nowMs += ms;
  };
  const check = (
    targets: readonly Server[],
    filter: Partial<CallerSpec> = {},
    hasConfirmedTarget = false,
  ) =>
    checkCall(east, {
      caller: { service: 'web', host: 'c1', via: 'dns', ...filter },
      endpoints: targets.map(getEndpoint),
      startedAtMs: 0,
      isComplete: true,
      reachesQuorum: true,
      hasConfirmedTarget,
    }).map(({ rule }) => rule);
  wait();
  return { ...servers, west, link, wait, check };
}

test('no call leaves a healthy region', () => {
  const { e, w, s, check } = setUp();
  expect([check(e), check(w, FROM_WEST)]).toEqual([[], []]);
  expect(check(w)).toEqual(['wrong-region']);
  expect(check([...e, ...w])).toContain('two-regions');
  expect(check(s)).toContain('transitive');
  expect(check(e, FROM_WEST)).toContain('transitive');
});

test('all calls but those to a primary must fail over and back within the settling time', () => {
  const { e, w, wait, check } = setUp();
  e[1].isRunning = false;
  wait(SETTLE_MS - 1);
  expect([check([e[0]]), check(w)]).toEqual([[], []]);
  wait(1);
  expect([check([e[0]]), check([]), check(w)]).toEqual([['wrong-region'], ['no-failover'], []]);
  expect(check([w[0]], { role: 'primary' })).toContain('remote-primary');
  e[1].isRunning = true;
  wait();
  expect([check(e), check(w)]).toEqual([[], ['wrong-region']]);
});

test('copies must follow their region', () => {
  const { w, west, wait, check } = setUp();
  expect(check([w[0]], FROM_WEST)).toEqual(['missing-copy']);
  west.getVersions(w[0].service).progress = { split: { version: 2, oldVersions: [1], weight: 50 } };
  expect([check([w[0]], FROM_WEST), check(w, FROM_WEST)]).toEqual([[], ['remote-canary']]);
  Object.assign(w[1], { isRunning: false, hasLeft: true });
  wait();
  expect(check(w, FROM_WEST)).toEqual(['departed-copy', 'failed-target']);
});

test('after a cut, copies must stay as suspects that attract no calls', () => {
  const { e, w, link, wait, check } = setUp();
  link.beginChange();
  link.cuts.add({ members: MEMBERS });
  e[1].isRunning = false;
  wait();
  expect([check([e[0]]), check(w)]).toEqual([[], ['wrong-region']]);
  expect([check(w, FROM_WEST), check(w, FROM_WEST, true)]).toEqual([[], ['not-stale']]);
  expect(check([], FROM_WEST)).toEqual(['lost-copies']);
});
