/** Shows that each rule for calls can fail, and that each exception excuses only what it names. */
import { expect, test } from 'vitest';
import { checkObservation, type Observation } from '../../sim/scenario/invariants.js';
import type { CallerSpec, Kind } from '../../sim/scenario/scenario.js';
import { getEndpoint, type Server } from '../../sim/scenario/truth/servers.js';
import { SETTLE_MS } from '../../sim/scenario/truth/timing.js';
import { Truth } from '../../sim/scenario/truth/truth.js';

/** Creates a settled service `web` with three servers on one host. */
function setUp(kind: Kind = 'consul-probe') {
  let nowMs = 0;
  const truth = new Truth(() => nowMs);
  const host = truth.addHost({ name: 'h1', address: '10.0.0.1', agentName: 'h1', isClone: false });
  const add = (service: string, id: string, port: number) =>
    truth.addServer({
      service: truth.getService(service),
      id,
      host,
      port,
      kind,
      weight: 100,
      version: 1,
      role: undefined,
    });
  const [a, b, c] = [add('web', 'a', 1), add('web', 'b', 2), add('web', 'c', 3)];
  const change = (apply: () => unknown = () => {}, forMs = SETTLE_MS): void => {
    apply();
    truth.changeService(a.service);
    nowMs += forMs;
  };
  change(() => [a, b, c].map((server) => Object.assign(server, { isRunning: true })));
  const check = (
    targets: Server[],
    filter: Pick<CallerSpec, 'role'> = {},
    fields: Partial<Observation> = {},
  ) => {
    const caller = { service: 'web', host: 'c1', via: 'dns', ...filter } as const;
    const observation = {
      caller,
      startedAtMs: 0,
      isComplete: false,
      reachesQuorum: true,
      ...fields,
    };
    return checkObservation(truth, { ...observation, endpoints: targets.map(getEndpoint) }).map(
      ({ rule }) => rule,
    );
  };
  return { truth, a, b, c, add, change, check };
}

const crash = (server: Server) => () => Object.assign(server, { isRunning: false });

test('a call to a dead server violates A, after the settling time and with a quorum', () => {
  const { a, b, change, check } = setUp();
  change(crash(a), SETTLE_MS - 1);
  expect(check([a])).toEqual([]);
  change();
  expect(check([a])).toEqual(['failed-target']);
  expect(check([a], {}, { reachesQuorum: false })).toEqual([]);
  expect(check([b])).toEqual([]);
});

test('a call to a dead server is excused if nothing can reveal that it is dead', () => {
  const { a, change, check } = setUp('static');
  change(crash(a));
  expect(check([a])).toEqual([]);
});

test('a call to the successor at an address violates B, if the cluster can tell', () => {
  const { truth, a, add, change, check } = setUp();
  change(crash(a));
  add('billing', 'x', a.port).isRunning = true;
  change(() => truth.changeService(truth.getService('billing')));
  a.reuse = 'noticed';
  expect(check([a])).toContain('other-service');
  a.reuse = 'unnoticed';
  expect(check([a])).toEqual([]);
});

test('a call to the successor of a suspect violates B only once that can have registered', () => {
  const { truth, a, add, change, check } = setUp('ttl');
  change(crash(a));
  add('billing', 'x', a.port).isRunning = true;
  truth.changeService(truth.getService('billing'));
  expect(check([a])).not.toContain('other-service');
  change();
  expect(check([a])).toContain('other-service');
});

test('a version that awaits its rollout must get no calls until it is the last one', () => {
  const { truth, a, b, c, change, check } = setUp();
  c.version = 2;
  truth.getVersions(a.service).approved = 1;
  expect(check([c])).toEqual(['idle-version']);
  expect(check([a, b], {}, { isComplete: true })).toEqual([]);
  change(crash(a));
  change(crash(b));
  expect(check([c])).toEqual([]);
  expect(check([])).toEqual(['no-instance', 'withheld-instance', 'all-calls-fail']);
});

test('an empty or incomplete list of healthy servers violates C and J', () => {
  const { a, b, check } = setUp();
  expect(check([])).toEqual(['no-instance', 'withheld-instance', 'all-calls-fail']);
  expect(check([a, b], {}, { isComplete: true })).toEqual([
    'missing-instance',
    'withheld-instance',
  ]);
});

test('failing all calls beside a majority that responds violates J, unless an exception applies', () => {
  const failsAllCalls = (prepare: (setup: ReturnType<typeof setUp>) => unknown): boolean => {
    const setup = setUp();
    const { truth, a, change, check } = setup;
    Object.assign(a, { defect: 'failing', version: 2 });
    truth.getVersions(a.service).approved = 0;
    change(() => prepare(setup));
    const filter = a.role === undefined ? {} : { role: a.role };
    return check([a], filter, { isComplete: true }).includes('all-calls-fail');
  };
  const split = { version: 2, oldVersions: [1], weight: 100 };
  const excuses: Parameters<typeof failsAllCalls>[0][] = [
    ({ b }) => Object.assign(b, { defect: 'failing' }),
    ({ truth, a }) => truth.drains.beginCommand(a.host)({ state: 'drained' }),
    ({ truth, a }) => truth.getVersions(a.service).advance({ split }),
    ({ truth, a }) => Object.assign(truth.getVersions(a.service), { approved: 2 }),
    ({ b, c }) => [b, c].map((it) => Object.assign(it, { weight: 0 })),
    ({ a, b, c }) => [a, b, c].map((it) => Object.assign(it, { role: 'primary' })),
  ];
  expect(failsAllCalls(() => {})).toBe(true);
  expect(excuses.map(failsAllCalls)).toEqual(excuses.map(() => false));
});

test('servers that time out must be served if none is healthy, however few they are', () => {
  for (const count of [3, 2]) {
    const { truth, c, change, check } = setUp('agent-file');
    change(() => Object.assign(c.host, { isAgentRunning: true }));
    if (count === 2) change(crash(c));
    change(() => Object.assign(truth.hosts.get('h1')!, { isAgentRunning: false }));
    expect(check([])).toEqual(['no-suspect']);
  }
});

test('an empty list during a loss of the quorum violates C', () => {
  const { truth, check } = setUp();
  truth.stoppedMembers.add('r1').add('r2');
  truth.changeCluster();
  expect(check([], {}, { reachesQuorum: false })).toEqual(['no-quorum']);
});

test('two primaries and a displaced one violate D', () => {
  const { truth, a, b, c, change, check } = setUp();
  for (const server of [a, b, c]) server.role = 'primary';
  change(() => Object.assign(truth.getPrimary(a.service), { server: b }));
  const filter = { role: 'primary' } as const;
  expect(check([b], filter)).toEqual([]);
  expect(check([a, b], filter)).toEqual(['two-primaries', 'displaced']);
  expect(check([c], filter)).toEqual(['displaced']);
});

test('no primary beside a healthy claimant violates J, unless a gain or a record holds the role', () => {
  const { truth, a, b, change, check } = setUp();
  const [primary, filter] = [truth.getPrimary(a.service), { role: 'primary' } as const];
  for (const server of [a, b]) server.role = 'primary';
  change(crash(a));
  expect(check([], filter)).toContain('withheld-role');
  primary.record = 'present';
  expect(check([], filter)).toEqual([]);
  primary.record = 'absent';
  primary.challengers.add(a);
  expect(check([], filter)).toEqual([]);
  a.acknowledged = 'deregistration';
  expect(check([], filter)).toContain('withheld-role');
});

test('a call to a drained server violates A and E, until the drain expires', () => {
  const { truth, a, change, check } = setUp();
  change(() => truth.drains.beginCommand(a)({ state: 'drained', forMs: SETTLE_MS + 1 }));
  expect(check([a])).toEqual(['drained-target', 'drain-ignored']);
  change();
  expect(check([a])).toEqual([]);
});

test('a service that fails open must keep servers whose checks fail', () => {
  const { a, change, check } = setUp();
  change(() => Object.assign(a.service, { dependency: 'failing' }));
  expect(check([])).toEqual([]);
  a.service.settings = { ...a.service.settings, failOpen: true };
  expect(check([])).toEqual(['fail-open']);
  expect(check([a])).toEqual([]);
});
