/**
 * Tests that the client keeps the catalog in line with what the application registered, despite
 * session losses, late responses and updates.
 */
import { describe, expect, test } from 'vitest';
import { Connection } from '../../../src/client/core/connection.js';
import { systemEntropy } from '../../../src/client/core/entropy.js';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { DetectedAddress } from '../../../src/client/registration/address/address-detector.js';
import { DRAIN_WRITE_MS_MAX, WAITING_CALLS_MAX } from '../../../src/client/registration/limits.js';
import { ServiceRegistration } from '../../../src/client/registration/registration.js';
import { SessionPool } from '../../../src/client/registration/registration-manager.js';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { asClusterId } from '../../../src/common/model/id-types.js';
import { FIELD_DEFAULTS, type InstanceSpec } from '../../../src/common/model/instance.js';
import { spec } from '../../support/builders/instance.js';
import { A, B, captureError, setUp } from '../../support/client/connection-setup.js';
import { REJECT_TAG } from '../../support/client/fake-catalog.js';
import { firstChoice } from '../../support/client/test-time.js';
import { MAX_RANDOM } from './health/fixtures.js';

const SPEC = spec({ service: 's', id: 'i', port: 80 });
const PATH = '/services/s/i';
const [UP, DRAINING] = [2, 3];
const FAILING = { id: 'db', status: 'critical' } as const;

function setUpPool(endpoints = [A], random = firstChoice, timeoutMs = 10_000) {
  const fixture = setUp({ endpoints, random });
  fixture.cluster.history = initialEpoch(asClusterId('ours'));
  const { links, time } = fixture;
  const pool = new SessionPool(
    (session) =>
      new Connection({
        clientState: links,
        time,
        random,
        entropy: systemEntropy,
        session,
        timeoutMs: 5_000,
        failFast: false,
        label: 'test',
        log: NOOP_LOGGER,
      }),
  );
  const register = (fields: Partial<InstanceSpec> = {}) => {
    const deps = {
      time,
      random,
      log: NOOP_LOGGER,
      acquireConnection: () => pool.acquire(timeoutMs, 0),
      releaseConnection: (connection: Connection) => pool.release(connection),
      shutDown: () => expect.unreachable(),
      onEnding: () => undefined,
      onEnded: () => undefined,
      registrations: [],
      disconnectError: links.disconnectError,
      haveAllEndpointsFailed: () => links.haveAllEndpointsFailed,
      defaults: FIELD_DEFAULTS,
      // Every instance of these tests has an explicit address.
      detectedAddress: new DetectedAddress(undefined as never),
    };
    const { service, id, registeredAt, ...rest } = { ...SPEC, ...fields };
    return new ServiceRegistration(
      deps,
      {
        fields: rest,
        checks: [],
        maintenance: undefined,
        isHostMaintenance: undefined,
        protocolData: undefined,
      },
      { service, id, registeredAt, takeover: false, static: false },
    );
  };
  return { ...fixture, pool, register };
}

/** Sets up a pool in which another registration keeps the shared session open. */
async function setUpShared() {
  const fixture = setUpPool();
  const otherRegistration = fixture.register({ id: 'other' });
  await Promise.all([otherRegistration.start({}), fixture.time.advance(10)]);
  return { ...fixture, otherRegistration };
}

async function setUpRegistered() {
  const fixture = await setUpShared();
  const registration = fixture.register();
  await Promise.all([registration.start({}), fixture.time.advance(10)]);
  return { ...fixture, registration };
}

describe('a registration that is sent with the request to open its session', () => {
  /** Sets up a pool whose member has stopped responding on an established connection. */
  async function setUpHung(endpoints = [A]) {
    const fixture = setUpPool(endpoints);
    await Promise.all([fixture.tree.get('/'), fixture.time.advance(10)]);
    const member = fixture.cluster.member(A);
    member.isHung = true;
    /** Makes the member apply the requests that it has received, without responding. */
    const applyRequests = () => {
      for (const resume of member.resumeCallbacks.splice(0)) resume();
      expect(fixture.cluster.catalog.has(PATH)).toBe(true);
    };
    return { ...fixture, member, applyRequests };
  }

  test.each([false, true])(
    'is retried on another member after a lost response (session expired: %s)',
    async (hasExpired) => {
      const { cluster, time, register, member, applyRequests } = await setUpHung([A, B]);
      const call = register().start({});
      await time.advance(10);
      applyRequests();
      const firstRevision = cluster.revision;
      if (hasExpired) cluster.expireSessions();
      member.crash();
      await time.advance(500);
      const { incarnation } = (await call).instance;
      expect(cluster.catalog.get(PATH)?.incarnation).toBe(incarnation);
      expect(incarnation > firstRevision).toBe(hasExpired);
    },
  );

  test('is removed after a timeout, although another registration keeps the session', async () => {
    const { cluster, time, register, member, applyRequests } = await setUpHung();
    const call = captureError(register().start({ timeoutMs: 100 }));
    void register({ id: 'other' }).start({});
    await time.advance(150);
    expect((await call).outcome).toBe('unknown');
    applyRequests();
    member.isHung = false;
    await time.advance(100);
    expect([...cluster.catalog.keys()]).toEqual(['/services/s/other']);
  });

  test('is not sent again after its call has failed', async () => {
    const { cluster, time, register, member } = await setUpHung([A, B]);
    const call = captureError(register().start({ timeoutMs: 100 }));
    void register({ id: 'other' }).start({});
    await Promise.all([call, time.advance(150)]);
    member.crash();
    await time.advance(500);
    const operations = cluster.member(B).frames.flatMap((frame) => frame.operations ?? []);
    const ids = operations.flatMap((each) => (each.open ?? each).register?.id ?? []);
    expect(new Set(ids)).toEqual(new Set(['other']));
  });

  test('closes its session if it is aborted before the response', async () => {
    const { cluster, time, register, member } = await setUpHung();
    const controller = new AbortController();
    const call = captureError(register().start({ signal: controller.signal }));
    await time.advance(10);
    controller.abort();
    await Promise.all([call, time.advance(10)]);
    member.isHung = false;
    await time.advance(100);
    expect(member.frames.at(-1)?.operations).toMatchObject([{ close: {} }]);
    expect(cluster.catalog.size).toBe(0);
  });

  test('is not kept alive by a later registration that reuses the secret', async () => {
    const { cluster, time, register, member, applyRequests } = await setUpHung();
    const call = captureError(register().start({ timeoutMs: 100 }));
    await time.advance(10);
    applyRequests();
    await Promise.all([call, time.advance(2_000)]);
    member.isHung = false;
    await Promise.all([register({ id: 'other' }).start({}), time.advance(3_000)]);
    expect(new Set([...cluster.catalog.values()].map(({ owner }) => owner)).size).toBe(2);
  });

  test.each([{ isDown: true }, { sessionErrorCode: 'OVERLOADED' }])(
    'fails as not applied if the member has %o',
    async (fault) => {
      const { cluster, time, register } = setUpPool();
      Object.assign(cluster.member(A), fault);
      const call = captureError(register().start({ timeoutMs: 100 }));
      await time.advance(150);
      expect((await call).outcome).toBe('not-applied');
    },
  );
});

describe('an abandoned registration', () => {
  test('a registration that is applied after its deadline is removed from the catalog', async () => {
    const { cluster, time, register, otherRegistration } = await setUpShared();
    cluster.member(A).isHung = true;
    const timedOutCall = captureError(register().start({ timeoutMs: 100 }));
    await time.advance(150);
    expect((await timedOutCall).code).toBe('TIMEOUT');
    cluster.member(A).isHung = false;
    await time.advance(3_000);
    expect([...cluster.catalog.keys()]).toEqual(['/services/s/other']);
    expect(otherRegistration.state).toBe('REGISTERED');
  });

  test('a timed-out registration is removed from the catalog even when its member recovers much later', async () => {
    const { cluster, time, register, otherRegistration } = await setUpShared();
    const member = cluster.member(A);
    member.isHung = true;
    const timedOutCall = captureError(register().start({ timeoutMs: 100 }));
    await time.advance(150);
    expect((await timedOutCall).outcome).toBe('unknown');
    await time.advance(5_000);
    member.isHung = false;
    await time.advance(5_000);
    expect([...cluster.catalog.keys()]).toEqual(['/services/s/other']);
    expect(otherRegistration.state).toBe('REGISTERED');
  });

  test('a registration that is closed before the response arrives is removed from the catalog', async () => {
    const { cluster, time, register } = await setUpShared();
    cluster.member(A).isHung = true;
    const registration = register();
    const startFailure = captureError(registration.start({}));
    await time.advance(10);
    await registration.close();
    expect((await startFailure).code).toBe('CLOSED');
    cluster.member(A).isHung = false;
    await time.advance(3_000);
    expect([...cluster.catalog.keys()]).toEqual(['/services/s/other']);
  });

  test('cleaning up a timed-out registration does not remove an instance that another client has since registered', async () => {
    const { cluster, time, register } = await setUpShared();
    cluster.member(A).isHung = true;
    const timedOutCall = captureError(register().start({ timeoutMs: 100 }));
    await time.advance(150);
    await timedOutCall;
    cluster.catalog.set(PATH, { owner: 1, incarnation: 1, state: UP });
    const member = cluster.member(A);
    member.isDown = true;
    member.isHung = false;
    member.crash();
    cluster.expireSessions();
    cluster.catalog.set(PATH, { owner: 1, incarnation: 1, state: UP });
    member.isDown = false;
    await time.advance(3_000);
    expect(cluster.catalog.get(PATH)?.owner).toBe(1);
  });
});

test('repeated registration attempts against an unresponsive member request only one session', async () => {
  const { cluster, time, register } = setUpPool();
  cluster.member(A).hasNoLeader = true;
  for (let attempt = 0; attempt < 4; attempt++) {
    const timedOutCall = captureError(register().start({ timeoutMs: 100 }));
    await time.advance(1_200);
    expect((await timedOutCall).code).toBe('TIMEOUT');
  }
  cluster.member(A).hasNoLeader = false;
  const registration = register();
  await Promise.all([registration.start({}), time.advance(5_000)]);
  expect(registration.state).toBe('REGISTERED');
  const sessionSecrets = cluster
    .member(A)
    .frames.flatMap(({ operations = [] }) =>
      operations.flatMap(({ open }) => (open === undefined ? [] : [Buffer.from(open.secret)])),
    );
  expect(sessionSecrets.length).toBeGreaterThan(1);
  expect(new Set(sessionSecrets.map((secret) => secret.toString('hex'))).size).toBe(1);
});

/**
 * Expires the session and hangs the member, so that no new session can be opened. Returns a
 * function that restores the member.
 */
function loseSession({ cluster }: ReturnType<typeof setUpPool>): () => void {
  cluster.expireSessions();
  const member = cluster.member(A);
  for (const stream of member.streams) stream.deliver([{ ended: { cause: 'expired' } }]);
  member.isHung = true;
  return () => {
    member.isHung = false;
  };
}

describe('updating a registration', () => {
  test('an update made while an instance is re-registering waits until it is registered, and then succeeds', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    cluster.expireSessions();
    for (const stream of cluster.member(A).streams)
      stream.deliver([{ ended: { cause: 'expired' } }]);
    expect(registration.state).toBe('REGISTERING');
    const pendingUpdate = registration.setState('DRAINING');
    await time.advance(3_000);
    expect((await pendingUpdate).state).toBe('DRAINING');
    expect(registration.state).toBe('REGISTERED');
    expect(cluster.catalog.get(PATH)!.state).toBe(DRAINING);
  });

  test('a rejected update is not reapplied when the instance re-registers', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    const tags = { huge: 'x'.repeat(2 * 1024 * 1024) };
    expect((await captureError(registration.set({ tags }))).code).toBe('TOO_LARGE');
    cluster.expireSessions();
    for (const stream of cluster.member(A).streams)
      stream.deliver([{ ended: { cause: 'expired' } }]);
    await time.advance(3_000);
    expect(registration.state).toBe('REGISTERED');
    expect(registration.instance.tags).toEqual({});
  });

  test('an update that times out reports an unknown outcome and is applied on re-registration', async () => {
    const fixture = await setUpRegistered();
    const restoreMember = loseSession(fixture);
    const timedOutCall = captureError(fixture.registration.set({ weight: 7 }, { timeoutMs: 100 }));
    await fixture.time.advance(150);
    expect(await timedOutCall).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    restoreMember();
    await fixture.time.advance(10_000);
    expect(fixture.registration.state).toBe('REGISTERED');
    expect(fixture.registration.instance.weight).toBe(7);
  });

  test('a check result that times out reports an unknown outcome and is part of the re-registration', async () => {
    const fixture = await setUpRegistered();
    const restoreMember = loseSession(fixture);
    const report = fixture.registration.reportCheck(FAILING, { timeoutMs: 100 });
    const timedOutCall = captureError(report);
    await fixture.time.advance(150);
    expect(await timedOutCall).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    restoreMember();
    await fixture.time.advance(10_000);
    expect(fixture.registration.instance.checks).toMatchObject([FAILING]);
    expect(fixture.cluster.catalog.get(PATH)?.checks).toEqual({ db: 'critical' });
  });

  test('a check result that timed out in a live session is written by the next report of the same status', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    const member = cluster.member(A);
    member.isDown = true;
    member.crash();
    const timedOutCall = captureError(registration.reportCheck(FAILING, { timeoutMs: 100 }));
    await time.advance(150);
    await timedOutCall;
    member.isDown = false;
    await Promise.all([registration.reportCheck(FAILING), time.advance(3_000)]);
    expect(cluster.catalog.get(PATH)?.checks).toEqual({ db: 'critical' });
  });

  test('an update interrupted by a cluster change is applied to the new cluster along with the registration', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    const member = cluster.member(A);
    member.crash();
    const pendingUpdate = registration.setState('DRAINING', { timeoutMs: 30_000 });
    cluster.expireSessions();
    cluster.history = initialEpoch(asClusterId('other'));
    member.isDown = false;
    await time.advance(10_000);
    expect((await pendingUpdate).state).toBe('DRAINING');
    expect(registration.state).toBe('REGISTERED');
    expect(cluster.catalog.get(PATH)!.state).toBe(DRAINING);
  });

  test('an update waits for the next session until its deadline', async () => {
    const fixture = await setUpRegistered();
    const restoreMember = loseSession(fixture);
    const pendingUpdate = fixture.registration.set({ weight: 7 }, { timeoutMs: 30_000 });
    await fixture.time.advance(2_000);
    restoreMember();
    await fixture.time.advance(10_000);
    expect((await pendingUpdate).weight).toBe(7);
  });

  test.each([{ tags: { a: '👋'.slice(1) } }, { address: '[::1]' }, { protocol: '' }])(
    'an invalid update is rejected immediately and leaves the registration intact: %j',
    async (patch) => {
      const fixture = await setUpRegistered();
      const restoreMember = loseSession(fixture);
      expect(await captureError(fixture.registration.set(patch))).toMatchObject({
        code: 'INVALID_ARGUMENT',
        outcome: 'not-applied',
      });
      restoreMember();
      await fixture.time.advance(10_000);
      expect(fixture.registration.state).toBe('REGISTERED');
      expect(fixture.registration.instance).toMatchObject({ tags: {}, address: SPEC.address });
    },
  );
});

test('a registration reports by the deadline of S13 that it may be lost, and then resumes its session with the updates made meanwhile', async () => {
  const { cluster, time, registration } = await setUpRegistered();
  const { incarnation } = registration.instance;
  cluster.member(A).crash();
  await time.advance(9_500);
  expect(registration.state).toBe('REGISTERING');
  const update = captureError(registration.set({ weight: 7 }));
  await time.advance(60_000);
  expect((await update).outcome).toBe('unknown');
  cluster.member(A).isDown = false;
  await time.advance(2_000);
  expect([registration.state, cluster.sessions.size]).toEqual(['REGISTERED', 1]);
  expect(registration.instance).toMatchObject({ incarnation, weight: 7 });
});

describe('a session that is kept through an outage', () => {
  test('a registration that was closed while no member was reachable is removed afterwards', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    cluster.member(A).crash();
    await Promise.all([registration.close(), time.advance(60_000)]);
    cluster.member(A).isDown = false;
    await time.advance(3_000);
    expect([...cluster.catalog.keys()]).toEqual(['/services/s/other']);
  });

  test('a new registration succeeds if the shared session turns out to have expired', async () => {
    const { cluster, time, register } = await setUpShared();
    cluster.member(A).crash();
    await time.advance(60_000);
    cluster.expireSessions();
    cluster.member(A).isDown = false;
    await Promise.all([register().start({}), time.advance(3_000)]);
    expect([...cluster.catalog.keys()].sort()).toEqual([PATH, '/services/s/other']);
  });
});

describe.each(['refuses connections', 'drops packets'])('after a partition that %s', (kind) => {
  /** Returns the time from the end of the partition until the instance is registered again. */
  async function measureRecoveryMs(partitionMs: number, timeoutMs?: number): Promise<number> {
    const { cluster, time, register } = setUpPool([A, 'b:1', 'c:1'], MAX_RANDOM, timeoutMs);
    const members = [...cluster.members.values()];
    await Promise.all([register().start({}), time.advance(10)]);
    for (const member of members) {
      member.dropsPackets = kind === 'drops packets';
      if (member.dropsPackets) member.isHung = true;
      else member.crash();
    }
    await time.advance(partitionMs);
    cluster.expireSessions();
    for (const member of members) {
      member.resumeCallbacks.length = 0;
      member.dropsPackets = false;
      member.isHung = false;
      member.isDown = false;
    }
    const healedAtMs = time.nowMs();
    while (!cluster.catalog.has(PATH) && time.nowMs() - healedAtMs < 60_000)
      await time.advance(100);
    return time.nowMs() - healedAtMs;
  }

  test('an instance registers again well within the default session timeout', async () => {
    const recoveryTimesMs: number[] = [];
    // Every backoff takes its maximum. The partition length varies so that it ends at different
    // points between two retries.
    for (let i = 0; i < 11; i++) recoveryTimesMs.push(await measureRecoveryMs(120_000 + i * 1_000));
    expect(Math.max(...recoveryTimesMs)).toBeLessThanOrEqual(7_500);
  });

  test.each([2_000, 3_000, 4_000])(
    'an instance registers again within a session timeout of %i ms',
    async (timeoutMs) => {
      const recoveryTimesMs: number[] = [];
      for (let i = 0; i < 16; i++)
        recoveryTimesMs.push(await measureRecoveryMs(60_000 + i * 700, timeoutMs));
      expect(Math.max(...recoveryTimesMs)).toBeLessThanOrEqual(timeoutMs);
    },
  );
});

describe('after a call that never reached the log', () => {
  /** Runs `action` while the member drops all requests, then ends the stream with `code`. */
  async function loseRequests(
    code: 'UNAVAILABLE' | 'UNAUTHENTICATED',
    action: (registration: ServiceRegistration) => Promise<unknown>,
  ) {
    const { cluster, time, registration } = await setUpRegistered();
    const member = cluster.member(A);
    member.hasNoLeader = true;
    await Promise.all([action(registration), time.advance(1_600)]);
    member.hasNoLeader = false;
    for (const stream of [...member.streams]) stream.break(new RollcallError(code, 'injected'));
    await time.advance(5_000);
    expect(cluster.sessions.size).toBe(1);
    return cluster.catalog.get(PATH);
  }
  const CODES = ['UNAVAILABLE', 'UNAUTHENTICATED'] as const;

  test.each(CODES)('the desired state and checks are written despite %s', async (code) => {
    const instance = await loseRequests(code, async (registration) => {
      await captureError(registration.setState('DRAINING', { timeoutMs: 100 }));
      await captureError(registration.reportCheck(FAILING, { timeoutMs: 100 }));
    });
    expect(instance).toMatchObject({ state: DRAINING, checks: { db: 'critical' } });
  });

  test.each(CODES)('a closed registration is removed despite %s', async (code) => {
    expect(await loseRequests(code, (registration) => registration.close())).toBeUndefined();
  });
});

const ENDPOINT = { address: SPEC.address, port: SPEC.port };
const OVER_QUOTA = { [REJECT_TAG]: 'QUOTA_EXCEEDED' };

/** Returns the instances of all register and update requests that the members have received. */
function listWrites({ cluster }: Pick<ReturnType<typeof setUpPool>, 'cluster'>) {
  return [...cluster.members.values()]
    .flatMap(({ frames }) => frames.flatMap((frame) => frame.operations ?? []))
    .flatMap((each) => (each.open ?? each).register ?? each.updateInstance?.instance ?? [])
    .filter(({ id }) => id === SPEC.id);
}

function collectStatuses(registration: ServiceRegistration): string[] {
  const statuses: string[] = [];
  void (async () => {
    for await (const { state, error } of registration.states())
      statuses.push(error === undefined ? state : `${state} ${error.code}`);
  })();
  return statuses;
}

describe('the desired state', () => {
  test('is written with one request, and not again if it is unchanged', async () => {
    const fixture = await setUpRegistered();
    const { cluster, time, registration } = fixture;
    const desired = { ...ENDPOINT, weight: 7, checks: [FAILING], maintenance: 'kernel' };
    const [instance] = await Promise.all([registration.update(desired), time.advance(10)]);
    expect(instance).toMatchObject({ weight: 7, state: 'DOWN', checks: [FAILING] });
    await registration.update(desired);
    expect(listWrites(fixture)).toHaveLength(2);
    await Promise.all([registration.update({ ...ENDPOINT, checks: [] }), time.advance(10)]);
    expect(registration.instance).toMatchObject({ weight: 100, state: 'UP' });
    expect(cluster.catalog.get(PATH)).toMatchObject({ checks: {}, maintenance: undefined });
  });

  test.each(['set', 'update'] as const)(
    'changes if %s gets the same tags object again with other content',
    async (method) => {
      const fixture = await setUpRegistered();
      const tags = { v: '1' };
      for (const v of ['1', '2']) {
        tags.v = v;
        await Promise.all([
          fixture.registration[method]({ ...ENDPOINT, tags }),
          fixture.time.advance(10),
        ]);
      }
      expect(listWrites(fixture)).toHaveLength(3);
    },
  );

  test('takes one write at a time while the member hangs, and then only the latest', async () => {
    const fixture = await setUpRegistered();
    const { cluster, time, registration } = fixture;
    cluster.member(A).isHung = true;
    const calls = [];
    for (let weight = 1; weight <= 20; weight++) {
      calls.push(registration.set({ weight }));
      await time.advance(10);
    }
    cluster.member(A).isHung = false;
    await Promise.all([...calls, time.advance(100)]);
    expect(listWrites(fixture).map(({ weight }) => weight)).toEqual([100, 1, 20]);
  });

  test('replaces a change whose call has timed out, which is never sent afterwards', async () => {
    const fixture = await setUpRegistered();
    const { cluster, time, registration } = fixture;
    cluster.member(A).crash();
    for (const weight of [1, 2])
      await Promise.all([
        captureError(registration.set({ weight }, { timeoutMs: 50 })),
        time.advance(60),
      ]);
    cluster.member(A).isDown = false;
    await time.advance(3_000);
    expect(listWrites(fixture).map(({ weight }) => weight)).toEqual([100, 2]);
  });

  test('is written again if it returns to the confirmed state after an unknown outcome', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    cluster.member(A).isHung = true;
    const timedOutCall = captureError(registration.setState('DRAINING', { timeoutMs: 100 }));
    await Promise.all([timedOutCall, time.advance(110)]);
    const call = registration.setState('UP');
    cluster.member(A).isHung = false;
    await Promise.all([call, time.advance(1_000)]);
    expect(cluster.catalog.get(PATH)?.state).toBe(UP);
  });

  test('does not get a rejected change back when a later one is rejected too', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    cluster.member(A).isHung = true;
    const first = captureError(registration.set({ tags: OVER_QUOTA }));
    await time.advance(10);
    const second = captureError(registration.set({ tags: { ...OVER_QUOTA, v: '2' } }));
    cluster.member(A).isHung = false;
    await time.advance(1_000);
    expect([await first, await second]).toMatchObject(Array(2).fill({ outcome: 'not-applied' }));
    expect([registration.isSynced, registration.error]).toEqual([true, undefined]);
  });

  test('keeps a check result that shares its write with a rejected change', async () => {
    const { cluster, time, registration } = await setUpRegistered();
    const rejected = captureError(registration.set({ tags: OVER_QUOTA }));
    await Promise.all([registration.reportCheck(FAILING), time.advance(100)]);
    expect((await rejected).code).toBe('QUOTA_EXCEEDED');
    expect(cluster.catalog.get(PATH)?.checks).toEqual({ db: 'critical' });
  });

  test('is retried with backoff while it is rejected, and does not block check results', async () => {
    const fixture = await setUpRegistered();
    const { cluster, time, registration } = fixture;
    const statuses = collectStatuses(registration);
    const rejected = captureError(registration.update({ ...ENDPOINT, tags: OVER_QUOTA }));
    await time.advance(30_000);
    expect((await rejected).code).toBe('QUOTA_EXCEEDED');
    expect(listWrites(fixture).length).toBeLessThan(25);
    await Promise.all([registration.reportCheck(FAILING), time.advance(100)]);
    expect(cluster.catalog.get(PATH)?.checks).toEqual({ db: 'critical' });
    await Promise.all([registration.update(ENDPOINT), time.advance(100)]);
    expect(statuses).toEqual(['REGISTERED', 'REGISTERED QUOTA_EXCEEDED', 'REGISTERED']);
  });

  test('takes a change although too many calls are waiting', async () => {
    const { time, registration } = await setUpRegistered();
    const calls = Array.from({ length: WAITING_CALLS_MAX }, () => registration.set({ weight: 1 }));
    const error = await captureError(registration.set({ weight: 2 }));
    expect(error).toMatchObject({ code: 'OVERLOADED', outcome: 'unknown' });
    await Promise.all([...calls, time.advance(100)]);
    expect(registration.instance.weight).toBe(2);
  });
});

describe('a first attempt that is retried', () => {
  test('reports its error, and registers the latest state when a member is reachable', async () => {
    const fixture = setUpPool();
    const { cluster, time, register } = fixture;
    cluster.member(A).isDown = true;
    const registration = register();
    const statuses = collectStatuses(registration);
    const ready = registration.start({ retry: 'transient', timeoutMs: 100 });
    await time.advance(1_000);
    await Promise.all([captureError(registration.set({ weight: 7 })), time.advance(10_000)]);
    cluster.member(A).isDown = false;
    await Promise.all([ready, time.advance(30_000)]);
    expect(statuses).toEqual(['REGISTERING', 'REGISTERING UNAVAILABLE', 'REGISTERED']);
    expect(listWrites(fixture).map(({ weight }) => weight)).toEqual([7]);
  });

  test('leaves nothing behind if it is closed after an unknown outcome', async () => {
    const { cluster, time, register } = await setUpShared();
    cluster.member(A).isHung = true;
    const registration = register();
    const ready = captureError(registration.start({ retry: 'transient', timeoutMs: 100 }));
    await time.advance(1_000);
    await registration.announceDrain();
    cluster.member(A).isHung = false;
    await time.advance(10_000);
    expect((await ready).code).toBe('CLOSED');
    expect([...cluster.catalog.keys()]).toEqual(['/services/s/other']);
  });

  test.each([
    ['transient', 'FAILED'],
    ['always', 'REGISTERING'],
  ] as const)('with %s is %s after a rejection', async (retry, state) => {
    const { time, register } = setUpPool();
    const registration = register({ tags: { [REJECT_TAG]: 'DENIED' } });
    const statuses = collectStatuses(registration);
    registration.start({ retry }).catch(() => undefined);
    await time.advance(10_000);
    expect(statuses).toEqual(['REGISTERING', `${state} DENIED`]);
    await Promise.allSettled([registration.update(ENDPOINT), time.advance(10)]);
    expect(registration.state).toBe(retry === 'always' ? 'REGISTERED' : 'FAILED');
  });
});

test('the state stream reports a lost connection before the session is suspended', async () => {
  const { cluster, time, registration } = await setUpRegistered();
  const statuses = collectStatuses(registration);
  await time.advance(10);
  cluster.member(A).crash();
  await time.advance(100);
  expect(statuses.at(-1)).toBe('REGISTERED UNAVAILABLE');
  cluster.member(A).isDown = false;
  await time.advance(2_000);
  expect(statuses.at(-1)).toBe('REGISTERED');
});

describe('a drain', () => {
  async function setUpDrain(endpoints = [A]) {
    const { cluster, time, register } = setUpPool(endpoints);
    const registration = register();
    await Promise.all([registration.start({}), time.advance(10)]);
    const drain = async () => {
      const startMs = time.nowMs();
      const error = await registration.announceDrain();
      return { code: error?.code, elapsedMs: time.nowMs() - startMs };
    };
    return { cluster, time, drain };
  }

  test('begins its wait for callers only when a stalled member has confirmed it', async () => {
    const { cluster, time, drain } = await setUpDrain();
    cluster.member(A).isHung = true;
    const result = drain();
    await time.advance(2_000);
    cluster.member(A).isHung = false;
    await time.advance(5_000);
    expect((await result).elapsedMs).toBeGreaterThanOrEqual(2_250);
    expect((await result).code).toBeUndefined();
  });

  test('during a failover waits for the next member', async () => {
    const { cluster, time, drain } = await setUpDrain([A, B]);
    cluster.member(B).isHung = true;
    cluster.member(A).crash();
    await time.advance(10);
    const result = drain();
    await time.advance(1_000);
    cluster.member(B).isHung = false;
    await time.advance(5_000);
    expect((await result).elapsedMs).toBeGreaterThanOrEqual(1_250);
    expect((await result).code).toBeUndefined();
  });

  test('waits for callers even if its write times out, because it may have been applied', async () => {
    const { cluster, time, drain } = await setUpDrain();
    cluster.member(A).isHung = true;
    const [result] = await Promise.all([drain(), time.advance(10_000)]);
    expect(result).toEqual({ code: 'TIMEOUT', elapsedMs: DRAIN_WRITE_MS_MAX + 250 });
  });

  test('is brief if every member is known to be unreachable', async () => {
    const { cluster, time, drain } = await setUpDrain();
    cluster.member(A).crash();
    await time.advance(1_000);
    const [result] = await Promise.all([drain(), time.advance(10_000)]);
    expect(result).toEqual({ code: 'TIMEOUT', elapsedMs: 500 });
  });
});
