/**
 * Tests a client whose link is busy with a large message. A fake member that "hangs" stands for a
 * response that has not arrived in full.
 */
import { describe, expect, test } from 'vitest';
import { UnaryCalls } from '../../../src/client/core/unary-calls.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { A, B, captureError, setUp } from '../../support/client/connection-setup.js';
import { firstChoice } from '../../support/client/test-time.js';

const STEP_MS = 200;

async function setUpLink(options = {}) {
  const context = setUp({ timeoutMs: undefined, ...options });
  const { cluster, time, tree } = context;
  await Promise.all([tree.set('/x', 'first'), time.advance(10)]);
  const member = cluster.member(A);
  const [stream] = member.streams;
  member.isHung = true;
  /** Reports a part of one message in every step. */
  const transfer = async (ms, report = (ageMs) => stream.deliverPart(ageMs)) => {
    for (let ageMs = 0; ageMs < ms; ageMs += STEP_MS) {
      report(ageMs);
      await time.advance(STEP_MS);
    }
  };
  const finish = async () => {
    member.isHung = false;
    await time.advance(10);
  };
  return { ...context, member, stream, transfer, finish };
}

describe.each(['deliverPart', 'reportUpload'])('while %s shows progress', (method) => {
  test('a call without a timeout outlasts the default, and no other member is dialed', async () => {
    const { cluster, tree, member, stream, transfer, finish } = await setUpLink();
    const dials = cluster.member(B).connections;
    const write = tree.set('/x', 'second');
    await transfer(30_000, (ageMs) => stream[method](ageMs));
    await finish();
    await write;
    expect(cluster.member(B).connections).toBe(dials);
    const writes = member.frames.flatMap(({ operations = [] }) => operations.filter((o) => o.set));
    expect(writes.map(({ excludesUpload }) => excludesUpload)).toEqual([true, true]);
  });

  test('a call with a timeout fails on time, and its error names the cause', async () => {
    const { tree, member, stream, transfer } = await setUpLink({ timeoutMs: 5_000 });
    const failure = captureError(tree.set('/x', 'second'));
    await transfer(5_200, (ageMs) => stream[method](ageMs));
    expect(await failure).toMatchObject({
      code: 'TIMEOUT',
      outcome: 'unknown',
      message: expect.stringContaining('slow link'),
    });
    const write = member.frames.flatMap(({ operations = [] }) => operations).at(-1);
    expect(write).toMatchObject({ proposalTimeoutMs: 5_000 });
    expect(write).not.toHaveProperty('excludesUpload');
  });
});

test.for([
  { transferMs: 0, silenceMs: 450 },
  { transferMs: STEP_MS, silenceMs: 450 },
  { transferMs: 1_200, silenceMs: 1_450 },
  { transferMs: 20_000, silenceMs: 3_450 },
])(
  'a member that stops after $transferMs ms of a message is left after $silenceMs ms',
  async ({ transferMs, silenceMs }) => {
    const { cluster, time, tree, transfer } = await setUpLink();
    const read = tree.get('/x');
    await transfer(transferMs);
    await time.advance(silenceMs - Math.min(transferMs, STEP_MS) - 20);
    expect(cluster.activeMember.endpoint).toBe(A);
    await time.advance(40);
    expect(cluster.activeMember.endpoint).toBe(B);
    expect((await read).data.toString()).toBe('first');
  },
);

test.for([
  { member: 'acknowledges', state: 'CONNECTED' },
  { member: 'rejects', state: 'LOST' },
])(
  'a session whose member $member separate touches is $state after a long transfer',
  async ({ state }) => {
    const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
    const { connection, member, transfer } = await setUpLink({ session });
    // The stream gets no responses, but unary calls do.
    Object.assign(member, { isHung: false, hasNoLeader: true });
    if (state === 'CONNECTED') member.unaryHandlers.set(services.Sessions.Touch.path, () => ({}));
    await transfer(30_000);
    expect(connection.sessionManager.state.value).toBe(state);
  },
);

test("a session's touches are expedited while another call has the large message", async () => {
  const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
  const { connection, links, member, transfer } = await setUpLink({ session });
  Object.assign(member, { isHung: false, hasNoLeader: true });
  member.unaryHandlers.set(services.Sessions.Touch.path, (_, { isExpedited }) =>
    isExpedited ? {} : new Promise(() => {}),
  );
  await transfer(30_000, (ageMs) => links.recordTransfer(links.getActiveChannel(), ageMs));
  expect(connection.sessionManager.state.value).toBe('CONNECTED');
});

test('a separate touch that a proxy has sent to another member is sent again', async () => {
  const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false };
  const { connection, member, transfer } = await setUpLink({ session });
  Object.assign(member, { isHung: false, hasNoLeader: true });
  let calls = 0;
  member.unaryHandlers.set(services.Sessions.Touch.path, () => {
    if (++calls % 5 !== 0) throw new RollcallError('NO_SESSION', 'another member has the stream');
    return {};
  });
  await transfer(30_000);
  expect(connection.sessionManager.state.value).toBe('CONNECTED');
});

test.for(['signal', 'timeoutMs'])(
  'an upload whose caller has given up by its %s is cancelled, and never applied',
  async (option) => {
    const { cluster, time, tree, stream, transfer, finish } = await setUpLink();
    const send = stream.send.bind(stream);
    stream.send = (frame) => !send(frame);
    const controller = new AbortController();
    time.after(1_000, () => controller.abort());
    const options = option === 'signal' ? { signal: controller.signal } : { timeoutMs: 1_000 };
    const failure = captureError(tree.set('/x', 'x'.repeat(100_000), options));
    await transfer(1_400, (ageMs) => stream.reportUpload(ageMs));
    expect((await failure).outcome).toBe('unknown');
    await finish();
    await Promise.all([tree.set('/x', 'later'), time.advance(10)]);
    expect(cluster.applied.map((write) => write.slice(0, 10))).toEqual(['/x=first', '/x=later']);
  },
);

test('messages that each arrive quickly do not extend the default timeout', async () => {
  const { tree, stream, transfer } = await setUpLink();
  const failure = captureError(tree.get('/x'));
  await transfer(5_200, () => stream.deliverPart(100));
  expect((await failure).code).toBe('TIMEOUT');
});

test('endless slow transfers extend the default timeout to ten minutes at most', async () => {
  const { time, tree, stream } = await setUpLink();
  const codes = [];
  tree.get('/x').catch(({ code }) => codes.push(code));
  for (let seconds = 0; seconds < 603; seconds += 3) {
    if (seconds === 594) expect(codes).toEqual([]);
    stream.deliverPart(3_000);
    await time.advance(3_000);
  }
  expect(codes).toEqual(['TIMEOUT']);
});

test.for([
  { timeoutMs: undefined, result: 'done' },
  { timeoutMs: 5_000, result: 'TIMEOUT' },
])(
  'a unary response that arrives for 20 s, with a timeout of $timeoutMs, is $result',
  async ({ timeoutMs, result }) => {
    const { cluster, links, time, member, transfer, finish } = await setUpLink();
    await finish();
    const method = services.Cluster.Audit;
    const response = Promise.withResolvers();
    const calls = [];
    member.unaryHandlers.set(method.path, (_, options) => {
      calls.push(options);
      const cancel = () => response.reject(new RollcallError('UNAVAILABLE', 'cancelled'));
      options.signal.addEventListener('abort', cancel);
      return response.promise;
    });
    const deps = { clientState: links, time, random: firstChoice, open: cluster.open };
    const outcome = new UnaryCalls({ ...deps, timeoutMs, failFast: false })
      .send({ method, request: {}, kind: 'read' })
      .then(
        () => 'done',
        ({ code }) => code,
      );
    await time.advance(10);
    await transfer(20_000, (ageMs) => calls[0].onTransfer(ageMs));
    response.resolve({});
    expect(await outcome).toBe(result);
    expect(calls).toHaveLength(1);
  },
);
