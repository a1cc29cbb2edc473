/** Tests ZooKeeper sessions: opening, moving to another member, and ending. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { NO_NODE, OK } from '../../../src/protocols/zookeeper/jute/codes.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import {
  EXPIRED_SESSION_RESPONSE,
  existsAfterSync,
} from '../../support/protocols/zookeeper/sessions.js';
import {
  CLOSE,
  create,
  exists,
  setWatches,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/talk.js';

const EPHEMERAL = 1;

let cluster: TestCluster;
let first: string;
let second: string;
beforeAll(async () => {
  cluster = await startTestCluster({ zookeeper: true });
  [first, second] = cluster.members.map(({ zookeeper }) => zookeeper) as [string, string];
});
afterAll(() => cluster.close());

it('a new ZooKeeper session has an ID, a password and a timeout clamped to the allowed range', async () => {
  const talk = await ZooKeeperWireClient.begin(first, { timeoutMs: 3_333 });
  expect(talk.connectResponse.session).toBeGreaterThan(0);
  expect(talk.connectResponse.password).toHaveLength(16);
  expect(talk.connectResponse.timeoutMs).toBe(3_333);
  const [hasty, patient] = await Promise.all(
    [1, 2 ** 31 - 1].map((timeoutMs) => ZooKeeperWireClient.begin(first, { timeoutMs })),
  );
  expect([hasty!.connectResponse.timeoutMs, patient!.connectResponse.timeoutMs]).toEqual([
    2_000, 40_000,
  ]);
  for (const each of [talk, hasty!, patient!]) each.close();
});

it('the connect response omits the read-only flag if the client did not send it', async () => {
  const old = await ZooKeeperWireClient.begin(first);
  const current = await ZooKeeperWireClient.begin(first, { isReadOnly: false });
  expect([old.connectResponse.isReadOnly, current.connectResponse.isReadOnly]).toEqual([
    undefined,
    false,
  ]);
  old.close();
  current.close();
});

it('a ZooKeeper session can move to another member, which closes its previous connection', async () => {
  const before = await ZooKeeperWireClient.begin(first);
  const { code, zxid } = await before.do(...create('/moves', '', EPHEMERAL));
  expect(code).toBe(OK);
  const after = await ZooKeeperWireClient.begin(second, {
    ...before.connectResponse,
    lastZxid: zxid,
  });
  expect(after.connectResponse).toEqual(before.connectResponse);
  await before.ended();
  expect(await existsAfterSync(first, '/moves')).toBe(OK);
  expect((await after.do(...create('/moves/child'))).code).toBe(-108);
  after.close();
});

it('closing a ZooKeeper session deletes its ephemeral nodes and ends it on every member', async () => {
  const talk = await ZooKeeperWireClient.begin(first);
  await talk.do(...create('/goes', '', EPHEMERAL));
  expect((await talk.do(...CLOSE)).code).toBe(OK);
  await talk.ended();
  expect(await existsAfterSync(second, '/goes')).toBe(NO_NODE);
  const again = await ZooKeeperWireClient.begin(second, talk.connectResponse);
  expect(again.connectResponse).toMatchObject(EXPIRED_SESSION_RESPONSE);
  await again.ended();
});

it('a wrong password and an unknown session ID both get the response for an expired session', async () => {
  const talk = await ZooKeeperWireClient.begin(first);
  const password = Buffer.from('not the password');
  for (const session of [talk.connectResponse.session, 4_711_000_000, Number.MAX_SAFE_INTEGER]) {
    const other = await ZooKeeperWireClient.begin(first, { session, password });
    expect(other.connectResponse).toMatchObject(EXPIRED_SESSION_RESPONSE);
    await other.ended();
  }
  expect((await talk.do(...exists('/'))).code).toBe(OK);
  talk.close();
});

it('a client whose last zxid is ahead of the cluster gets a new session, and its restored watches fire', async () => {
  const talk = await ZooKeeperWireClient.begin(second, { lastZxid: 10 ** 12 });
  expect(talk.connectResponse.session).toBeGreaterThan(0);
  await talk.do(...create('/foreign', 'here'));
  const watched = { data: ['/foreign'], exist: ['/foreign', '/none'], child: ['/'] };
  const other = await ZooKeeperWireClient.begin(first, { lastZxid: 10 ** 12 });
  other.sendRequests(setWatches(10 ** 12, watched));
  const told = [await other.event(), await other.event(), await other.event()];
  expect(told).toEqual(['dataChanged /foreign', 'created /foreign', 'childrenChanged /']);
  expect((await other.readReply()).code).toBe(OK);
  talk.close();
  other.close();
});

it('reattaching with a last zxid ahead of the cluster ends the session and deletes its ephemeral nodes', async () => {
  const talk = await ZooKeeperWireClient.begin(first);
  await talk.do(...create('/misled', '', EPHEMERAL));
  const again = await ZooKeeperWireClient.begin(second, {
    ...talk.connectResponse,
    lastZxid: 10 ** 12,
  });
  expect(again.connectResponse).toMatchObject(EXPIRED_SESSION_RESPONSE);
  await again.ended();
  expect(await existsAfterSync(first, '/misled')).toBe(NO_NODE);
});
