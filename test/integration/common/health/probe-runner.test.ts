/** Tests the scheduling of a member's probes in virtual time, with fake probes. */
import { expect, test } from 'vitest';
import { abandonOnAbort } from '../../../../src/common/health/check-loop.js';
import { PROBES_AT_ONCE_MAX } from '../../../../src/common/health/limits.js';
import type { CheckResult, Probe } from '../../../../src/common/model/health-check.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { InstanceOwner } from '../../../../src/common/model/instance-extension.js';
import {
  type ProbedInstance,
  ProbeRunner,
} from '../../../../src/server/member/probes/probe-runner.js';
import { TestTime } from '../../../support/client/test-time.js';

const PASSING: CheckResult = { status: 'passing', output: 'connected' };
const FAILING: CheckResult = { status: 'critical', output: 'connection refused' };
const TIMED_OUT: CheckResult = { status: 'critical', output: 'no response', timedOut: true };
const ANONYMOUS: InstanceOwner = { host: '10.0.0.1', identities: ['ip:10.0.0.100'] };

/** Builds an instance with one check for each probe. A probe's host is "ID/CHECK". */
function createInstance(
  id: string,
  probes: Record<string, Partial<Probe>> = { c: {} },
  { owner = ANONYMOUS, result = PASSING, incarnation = 1 } = {},
): ProbedInstance {
  const definitions = Object.entries(probes).map(([checkId, overrides]) => {
    const probe: Probe = {
      target: { kind: 'tcp', host: `${id}/${checkId}`, port: 1 },
      intervalMs: 1_000,
      timeoutMs: 10_000,
      successesBeforePassing: 1,
      failuresBeforeCritical: 1,
      ...overrides,
    };
    return [checkId, { probe, ttlMs: 60_000, deregisterAfterMs: 0, protocolData: '' }] as const;
  });
  const checks = definitions.map(([id]) => ({ ...result, id, kind: 'tcp' as const, since: 0 }));
  const health = { checks, maintenance: [], revision: asRevision(1) };
  const extension = { health, definitions: new Map(definitions), owner };
  return { path: `/services/web/${id}`, incarnation, extension };
}

/** A runner whose probes of hosts named "hang…" take their whole timeout. */
class Member {
  members: readonly string[] | undefined = ['a'];
  respond: () => CheckResult = () => PASSING;
  readonly probed: { readonly host: string; readonly atMs: number }[] = [];
  /** The reported results. A provisional one is recorded as that word. */
  readonly reports: (CheckResult | 'provisional')[] = [];
  readonly warnings: object[] = [];
  memberReads = 0;
  inFlight = 0;
  maxInFlight = 0;
  readonly time: TestTime;
  readonly runner: ProbeRunner;

  constructor(selfName = 'a', time = new TestTime()) {
    this.time = time;
    this.runner = new ProbeRunner({
      time,
      selfName,
      logger: { warn: (fields) => void this.warnings.push(fields) },
      getMembers: () => {
        this.memberReads++;
        return this.members;
      },
      canRecheck: () => false,
      probe: (probe, _, signal) => this.#probe(probe, signal),
      report: async (_instance, { result, source }) =>
        void this.reports.push(source?.kind === 'provisional' ? source.kind : result),
    });
  }

  async #probe({ target, timeoutMs }: Probe, signal: AbortSignal): Promise<CheckResult> {
    const { host } = target as { readonly host: string };
    this.probed.push({ host, atMs: this.time.nowMs() });
    if (!host.startsWith('hang')) return this.respond();
    this.maxInFlight = Math.max(this.maxInFlight, ++this.inFlight);
    const timeout = () => new Promise<void>((resolve) => this.time.after(timeoutMs, resolve));
    await abandonOnAbort(timeout, signal).finally(() => this.inFlight--);
    return TIMED_OUT;
  }

  timesOf(host: string): number[] {
    return this.probed.filter((entry) => entry.host === host).map(({ atMs }) => atMs - 1_000);
  }

  takeHosts(): string[] {
    return [...new Set(this.probed.splice(0).map(({ host }) => host))].sort();
  }
}

const range = (length: number) => Array.from({ length }, (_, i) => i);

test('each check of an instance runs at its own interval, and every result is reported', async () => {
  const member = new Member();
  member.runner.set(createInstance('x', { fast: {}, slow: { intervalMs: 2_500 } }));
  await member.time.advance(3_000);
  expect(member.timesOf('x/fast')).toEqual([0, 1_000, 2_000, 3_000]);
  expect(member.timesOf('x/slow')).toEqual([0, 2_500]);
  expect(member.reports).toEqual(Array(6).fill(PASSING));
});

test('a runner does nothing before its first instance and after its last', async () => {
  const member = new Member();
  await member.time.advance(5_000);
  expect(member.memberReads).toBe(0);
  member.runner.set(createInstance('x'));
  member.runner.replace([]);
  await member.time.advance(5_000);
  expect([member.memberReads, member.probed.length, member.reports]).toEqual([1, 1, []]);
});

test('an update restarts only the checks whose probe or incarnation has changed', async () => {
  const member = new Member();
  member.runner.set(createInstance('x', { same: {}, changed: {}, removed: {} }));
  await member.time.advance(300);
  member.runner.set(createInstance('x', { same: {}, changed: { timeoutMs: 5 } }));
  await member.time.advance(1_200);
  member.runner.set(createInstance('x', { same: {} }, { incarnation: 2 }));
  await member.time.advance(1_000);
  expect(member.timesOf('x/same')).toEqual([0, 1_000, 1_500, 2_500]);
  expect(member.timesOf('x/changed')).toEqual([0, 300, 1_300]);
  expect(member.timesOf('x/removed')).toEqual([0]);
});

test('one member probes each instance, and the others take over only those of a failed member', async () => {
  const time = new TestTime();
  const members = ['a', 'b', 'c'].map((name) => new Member(name, time));
  const hosts = range(30)
    .map((i) => `${i}/c`)
    .sort();
  for (const member of members) {
    member.members = ['c', 'a', 'b'];
    member.runner.replace(range(30).map((i) => createInstance(`${i}`)));
  }
  const before = members.map((member) => member.takeHosts());
  expect(before.flat().sort()).toEqual(hosts);
  expect(Math.min(...before.map(({ length }) => length))).toBeGreaterThan(3);
  for (const member of members) member.members = ['a', 'b'];
  members[2]!.members = undefined;
  await time.advance(1_000);
  const after = members.map((member) => member.takeHosts());
  expect([...after[0]!, ...after[1]!].sort()).toEqual(hosts);
  for (const i of [0, 1]) expect(after[i]).toEqual(expect.arrayContaining(before[i]!));
  // The member without a quorum takes over nothing.
  expect(after[2]).toEqual(before[2]);
});

test.each([
  [PASSING, FAILING],
  [TIMED_OUT, PASSING],
])(
  'a check taken over as %j keeps that result until the threshold is reached',
  async (result, next) => {
    const member = new Member();
    member.respond = () => next;
    const thresholds = { successesBeforePassing: 3, failuresBeforeCritical: 3 };
    member.runner.set(createInstance('x', { c: thresholds }, { result }));
    await member.time.advance(3_000);
    expect(member.reports).toEqual(['provisional', 'provisional', next, next]);
  },
);

test('a failure of a check that is already critical is reported without a threshold', async () => {
  const member = new Member();
  member.respond = () => FAILING;
  const result: CheckResult = { status: 'critical', output: '' };
  member.runner.set(createInstance('x', { c: { failuresBeforeCritical: 3 } }, { result }));
  await member.time.advance(0);
  expect(member.reports).toEqual([FAILING]);
});

test('a probe that cannot run is not a result, and is logged once', async () => {
  const member = new Member();
  member.respond = () => {
    throw new Error('out of file descriptors');
  };
  member.runner.set(createInstance('x'));
  await member.time.advance(5_000);
  expect([member.reports, member.warnings]).toMatchObject([[], [{ event: 'check.skipped' }]]);
  member.respond = () => PASSING;
  await member.time.advance(1_000);
  expect(member.reports).toEqual([PASSING]);
});

const token = (name: string, host = '10.0.0.1') => ({ host, identities: [`token:${name}`] });

test.each<[string, (i: number) => InstanceOwner, InstanceOwner]>([
  ['one token on many hosts', (i) => token('bad', `10.1.${i}`), token('good')],
  ['an anonymous host', () => ANONYMOUS, { ...ANONYMOUS, host: '10.0.0.2' }],
  ['four tokens', (i) => token(`bad${i >> 8}`), token('good')],
])(
  '1,000 hanging checks of %s do not delay the check of another owner',
  async (_, getOwner, owner) => {
    const member = new Member();
    for (const i of range(1_000))
      member.runner.set(
        createInstance(`hang${i}`, { c: { intervalMs: 20_000 } }, { owner: getOwner(i) }),
      );
    member.runner.set(createInstance('good', { c: {} }, { owner }));
    await member.time.advance(30_000);
    expect(member.timesOf('good/c')).toEqual(range(31).map((i) => i * 1_000));
    expect(member.takeHosts()).toHaveLength(1_001);
  },
);

test('more owners than slots take turns within the limit, and a deleted check leaves the queue', async () => {
  const member = new Member();
  const count = PROBES_AT_ONCE_MAX + 10;
  for (const i of range(count))
    member.runner.set(createInstance(`hang${i}`, { c: {} }, { owner: token(`${i}`) }));
  member.runner.delete(`/services/web/hang${count - 1}`);
  await member.time.advance(10_000);
  expect([member.maxInFlight, member.takeHosts().length]).toEqual([PROBES_AT_ONCE_MAX, count - 1]);
});
