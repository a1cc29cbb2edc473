/** Tests managed instances and the extensions of TTL registrations on one member, in virtual time. */

import { describe, expect, it } from 'vitest';
import { encodeBody } from '../../../../src/common/codec/command.js';
import { CHECK_OUTPUT_BYTES_MAX, PAGE_NODES_MAX } from '../../../../src/common/model/limits.js';
import { fromJson } from '../../../../src/common/rpc/proto-json.js';
import type { CallContext } from '../../../../src/protocols/api/fault-isolation.js';
import {
  type HostCaller,
  ManagedInstances,
  type ManagedRegistration,
} from '../../../../src/protocols/api/managed-instances.js';
import { TtlRegistrations } from '../../../../src/protocols/api/ttl-registration.js';
import { spec } from '../../../support/builders/instance.js';
import { register } from '../../../support/state/driver.js';
import {
  A,
  customCheck,
  HOST,
  managed,
  readInstance,
  ttlCheck,
} from '../../../support/state/managed.js';
import { roleBinding, setRule } from '../../../support/state/rbac-driver.js';
import { SELF, SingleMemberCluster } from '../../../unit/server/member/support.js';

const TTL_MS = 3_000;
const REF = { service: 'web', id: 'a' };
const CHECK = { ...REF, checkId: 'x' };
const PASSING = { status: 'passing', output: 'ok' } as const;
const callerAs = (identity: string): HostCaller => ({
  principal: { identities: [identity] },
  timeoutMs: 0,
  host: HOST,
});
const CALLER = callerAs('cert:web');
const REGISTRATION: ManagedRegistration = {
  spec: spec(REF),
  checks: [ttlCheck('x', { ttlMs: TTL_MS })],
  protocolData: { protocol: 'consul', json: '{}' },
  replaceChecks: false,
};

function setUp() {
  const solo = SingleMemberCluster.elected();
  const context = {
    service: {
      attach: solo.core.attach.bind(solo.core),
      get revision() {
        return solo.core.tree.revision;
      },
    },
    deps: { nowMs: () => solo.nowMs, wallMs: () => solo.nowMs, after: () => () => {} },
  } as unknown as CallContext;
  /** Advances the member until the request has settled. */
  async function run<Result>(request: Promise<Result>): Promise<Result> {
    let isSettled = false;
    request.finally(() => (isSettled = true)).catch(() => {});
    for (let step = 0; !isSettled; step++) {
      expect(step, 'the request has not settled').toBeLessThan(200);
      await new Promise(setImmediate);
      solo.advance(15);
    }
    return request;
  }
  /** Returns the number of entries that clients have written. */
  const countWrites = () => solo.core.tree.originNumber(SELF, 1);
  return { solo, context, run, countWrites, instances: new ManagedInstances(context) };
}

async function setUpRegistered() {
  const fixture = setUp();
  await fixture.run(fixture.instances.register(REGISTRATION, CALLER));
  return fixture;
}

describe('ManagedInstances', () => {
  it('writes nothing for requests that change nothing', async () => {
    const { instances, run, countWrites } = await setUpRegistered();
    const repeat = async () => {
      await run(instances.register(REGISTRATION, CALLER));
      await run(instances.putCheck(REF, ttlCheck('y'), CALLER));
      await run(instances.report(CHECK, PASSING, CALLER));
      await run(instances.setMaintenance(REF, 'disk', CALLER));
      await run(instances.setMaintenance(undefined, 'kernel', CALLER));
    };
    await repeat();
    expect(countWrites()).toBe(5);
    await repeat();
    expect(countWrites()).toBe(5);
    expect(await run(instances.getHostMaintenance(CALLER))).toBe('kernel');
  });

  it.each<[string, Partial<ManagedRegistration>]>([
    ['tags', { spec: spec({ ...REF, tags: { version: '2' } }) }],
    ['protocol data', { protocolData: { protocol: 'consul', json: '{"a":1}' } }],
    ['TTL', { checks: [ttlCheck('x')] }],
    ['list of checks', { checks: [], replaceChecks: true }],
  ])('writes a registration that differs in its %s', async (_, change) => {
    const { instances, run, countWrites } = await setUpRegistered();
    await run(instances.register({ ...REGISTRATION, ...change }, CALLER));
    expect(countWrites()).toBe(2);
  });

  it.each<[string, (instances: ManagedInstances) => Promise<void>]>([
    ['result', (instances) => instances.report(CHECK, PASSING, CALLER)],
    ['registration', (instances) => instances.register(REGISTRATION, CALLER)],
  ])('restarts the TTL for an unchanged %s', async (_, send) => {
    const { solo, instances, run } = await setUpRegistered();
    for (let round = 0; round < 3; round++) {
      solo.advance(TTL_MS / 2, 100);
      await run(send(instances));
    }
    expect(readInstance(solo.core)).toMatchObject({
      incarnation: solo.core.tree.stat(A)!.createRevision,
      checks: [{ status: 'passing' }],
    });
  });

  it('accepts a heartbeat after a missed TTL, but not after a deregistration', async () => {
    const { solo, instances, run, countWrites } = await setUpRegistered();
    solo.advance(3 * TTL_MS, 100);
    expect(readInstance(solo.core)!.checks).toMatchObject([{ timedOut: true }]);
    await run(instances.report(CHECK, PASSING, CALLER));
    expect(readInstance(solo.core)).toMatchObject({ state: 'UP', checks: [PASSING] });
    await run(instances.deregister(REF, CALLER));
    const writes = countWrites();
    await expect(run(instances.report(CHECK, PASSING, CALLER))).rejects.toMatchObject({
      code: 'NO_NODE',
    });
    expect([readInstance(solo.core), countWrites()]).toEqual([undefined, writes]);
  });

  it('treats a static instance as missing', async () => {
    const { solo, instances, run } = setUp();
    solo.connect().write(register('web', 'a', { isStatic: true }));
    solo.turn();
    for (const send of [
      () => instances.deregister(REF, CALLER),
      () => instances.setMaintenance(REF, '', CALLER),
    ])
      await expect(run(send())).rejects.toMatchObject({ code: 'NO_NODE' });
  });

  it('rejects an output over the limit', async () => {
    const { instances } = await setUpRegistered();
    const result = { ...PASSING, output: 'x'.repeat(CHECK_OUTPUT_BYTES_MAX + 1) };
    await expect(instances.report(CHECK, result, CALLER)).rejects.toMatchObject({
      code: 'TOO_LARGE',
    });
  });

  it('finds instances by host, id and check id, also beyond one page', async () => {
    const { solo, instances, run } = await setUpRegistered();
    for (let i = 0; i <= PAGE_NODES_MAX; i++) {
      solo.connect().write(managed(`n${i}`, { host: 'other' }));
      if (i % 100 === 0) solo.turn();
    }
    solo.turn();
    expect(await run(instances.find({ host: 'other' }, CALLER))).toHaveLength(PAGE_NODES_MAX + 1);
    for (const filter of [{ host: HOST }, { id: 'a' }, { checkId: 'x' }])
      expect(await run(instances.find(filter, CALLER))).toMatchObject([REF]);
    expect(await run(instances.find({ host: 'other', id: 'a' }, CALLER))).toEqual([]);
  });

  it("enforces the access rules without a write, and removes a revoked owner's instance", async () => {
    const { solo, instances, run } = await setUpRegistered();
    await run(instances.report(CHECK, PASSING, CALLER));
    const root = solo.connect({ identities: ['cert:root'] });
    for (const body of [
      setRule('cert:root', roleBinding('admin')),
      setRule('web', { kind: 'role', grants: ['register web'] }),
      setRule('db', { kind: 'role', grants: ['register db'] }),
      setRule('cert:web', roleBinding('web')),
      setRule('cert:other', roleBinding('web')),
      setRule('cert:db', roleBinding('db')),
      setRule('', { kind: 'mode', mode: 'enforce' }),
    ])
      root.write(body);
    solo.advance(100);
    expect(await run(instances.find({}, CALLER))).toHaveLength(1);
    expect(await run(instances.find({}, callerAs('cert:db')))).toEqual([]);
    const heartbeat = instances.report(CHECK, PASSING, callerAs('cert:other'));
    await expect(run(heartbeat)).rejects.toMatchObject({ code: 'DENIED' });
    const body = encodeBody(setRule('cert:web', roleBinding('db')));
    const accepts = { losses: true, unauthenticatedPeers: false };
    root.submit({ type: 'write', id: 99, timeoutMs: 0, seq: 0, kind: 'setRule', body, accepts });
    solo.advance(500);
    expect(solo.core.tree.departures('web')).toMatchObject([{ reason: 'revoked' }]);
  });
});

describe('a TTL registration with an extension', () => {
  const caller = { ...CALLER, address: HOST };
  const message = fromJson('RegisterTtlRequest', { ...REF, address: HOST, port: 80 });
  const protocolData = { protocol: 'eureka', json: '{}' } as const;

  function setUpTtl() {
    const fixture = setUp();
    const registrations = new TtlRegistrations(fixture.context);
    const send = (...checks: ReturnType<typeof customCheck>[]) =>
      fixture.run(registrations.register(message, caller, { extension: { checks, protocolData } }));
    return { ...fixture, registrations, send };
  }

  it('is written again only if the status of a check changes', async () => {
    const { solo, send, countWrites } = setUpTtl();
    await send(customCheck('db', 'passing', '3 ms'));
    const writes = countWrites();
    await send(customCheck('db', 'passing', '4 ms'));
    expect(countWrites()).toBe(writes);
    const { instance } = await send(customCheck('db', 'critical', 'refused'));
    expect(instance).toMatchObject({ state: 'DOWN', checks: [{ output: 'refused' }] });
    expect(instance).toEqual(readInstance(solo.core));
  });

  it('keeps its checks when a renewal changes only its protocol data', async () => {
    const { solo, registrations, run, send, countWrites } = setUpTtl();
    await send(customCheck('db', 'warning'));
    const changed = { ...protocolData, json: '{"a":1}' };
    const writes = countWrites();
    for (let round = 0; round < 2; round++)
      await run(
        registrations.renew(REF, caller, (current) => ({ ...current, protocolData: changed })),
      );
    expect(countWrites()).toBe(writes + 1);
    expect(readInstance(solo.core)).toMatchObject({
      checks: [{ status: 'warning' }],
      extension: { protocolData: changed },
    });
  });
});
