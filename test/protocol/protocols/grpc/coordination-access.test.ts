/** Tests what becomes of the locks and keys of a client that loses its rights to their path. */
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { connect } from '../../../support/client/connect.js';
import { eventually, Harness, openDuplexStream } from '../../../support/protocols/grpc/harness.js';

const { Hold, Participate } = services.Coordination;
const FORCE = { allowDeregistrations: true };
const [LOCK, GROUP] = ['/app/lock', '/app/group'];
const TIMEOUT_MS = 8_000;

async function setUp() {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const connectWith = (token: string) => {
    const client = connect(harness.address, { token, learnMembers: false });
    onTestFinished(() => client.close());
    return client;
  };
  await using bootstrap = connect(harness.address, { learnMembers: false });
  const adminToken = await bootstrap.admin.access.createToken('ann', { roles: ['admin'] });
  const { access } = connectWith(adminToken).admin;
  await access.setRole('app', ['read /', 'write /']);
  const token = await access.createToken('worker', { roles: ['app'] });
  await access.setMode('enforce', { ...FORCE, allowUnauthenticatedPeers: true });
  const createLease = (timeoutMs: number) => ({ secret: randomBytes(16), renewal: 1, timeoutMs });
  const toHeaders = (bearer: string) => ({ authorization: `Bearer ${bearer}` });
  const hold = (bearer: string, timeoutMs = 600_000) => {
    const first = { path: LOCK, lease: createLease(timeoutMs) };
    const stream = openDuplexStream(harness.client, Hold, first, toHeaders(bearer));
    onTestFinished(() => stream.cancel());
    return stream;
  };
  const participate = (bearer: string, timeoutMs = 600_000) => {
    const first = { path: GROUP, lease: createLease(timeoutMs), keys: { offer: { keys: ['a'] } } };
    const stream = openDuplexStream(harness.client, Participate, first, toHeaders(bearer));
    onTestFinished(() => stream.cancel());
    return stream;
  };
  return { harness, access, adminToken, token, connectWith, hold, participate };
}

test.each([[['read /other', 'write /other']], [['read /']]])(
  'with only %j, the streams end, and what they hold passes on after their leases',
  async (grants) => {
    const { harness, access, adminToken, token, hold, participate } = await setUp();
    const startMs = harness.time.nowMs();
    const streams = [hold(token, TIMEOUT_MS), participate(token, TIMEOUT_MS)] as const;
    const { lease } = await streams[0].next();
    await streams[1].next(({ keys }) => keys?.start.length === 1);
    const [waiter, other] = [hold(adminToken), participate(adminToken)];
    await Promise.all([waiter.next(), other.next()]);
    await access.setRole('app', grants, FORCE);
    await harness.time.advance(5_000);
    for (const stream of streams) expect((await stream.end())?.detail?.code).toBe('DENIED');
    const listGranted = () => [
      waiter.received.some(({ isHolding }) => isHolding),
      other.received.some(({ keys }) => keys?.start.length === 1),
    ];
    await harness.advanceUntil(() => listGranted().includes(true));
    expect(harness.time.nowMs()).toBeGreaterThan(startMs + lease!.durationMs);
    await harness.advanceUntil(() => !listGranted().includes(false));
  },
);

test('a waiter that has just lost the path is not granted the lock', async () => {
  const { access, adminToken, token, hold } = await setUp();
  const holder = hold(adminToken);
  await holder.next();
  const waiter = hold(token);
  await waiter.next();
  await access.setRole('app', ['read /other'], FORCE);
  holder.send({ lease: { leave: true } });
  await expect(waiter.next()).rejects.toMatchObject({ detail: { code: 'DENIED' } });
});

test.each([true, false])(
  'the streams of a removed token end with DENIED, which stops the work (renewing: %s)',
  async (isRenewing) => {
    const { harness, access, token, hold, participate } = await setUp();
    const streams = [hold(token), participate(token)] as const;
    await streams[0].next();
    await streams[1].next(({ keys }) => keys?.start.length === 1);
    await access.remove('token', 'worker', FORCE);
    if (isRenewing) for (const stream of streams) stream.send({ lease: { renewal: 2 } });
    else await harness.time.advance(5_000);
    for (const stream of streams) expect((await stream.end())?.detail?.code).toBe('DENIED');
  },
);

test.each([[['read /other', 'write /other']], [['read /', 'write /other']]])(
  'with only %j, a worker of the SDK passes its keys on, although its client is in another group',
  async (grants) => {
    const { access, adminToken, token, connectWith } = await setUp();
    const events: string[] = [];
    const worker = connectWith(token);
    let isOtherRunning = false;
    void worker.group('/other/group').share(['x'], async ({ stopped }) => {
      isOtherRunning = true;
      await stopped;
      isOtherRunning = false;
    });
    const mayReturn = Promise.withResolvers<void>();
    onTestFinished(() => mayReturn.resolve());
    void worker.group(GROUP).share(['a', 'b'], async ({ stopped }) => {
      events.push('starts');
      await stopped;
      events.push('stops');
      await mayReturn.promise;
      events.push('returns');
    });
    await eventually(() => events.length === 2 && isOtherRunning);
    await access.setRole('app', grants, FORCE);
    const admin = connectWith(adminToken);
    void admin.group(GROUP).share(['a', 'b'], () => void events.push('moved'));
    await eventually(() => events.includes('stops'));
    await admin.put('/barrier', '');
    mayReturn.resolve();
    await eventually(() => events.length === 8 && isOtherRunning);
    expect(events.slice(-2)).toEqual(['moved', 'moved']);
  },
);
