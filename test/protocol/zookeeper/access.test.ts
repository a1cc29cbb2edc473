/**
 * Tests ZooKeeper clients in a cluster that enforces access control. These clients authenticate
 * only after they have opened a session.
 */
import { createHash } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { UNAUTHORIZED_FRAME_BYTES_MAX } from '../../../src/model/limits.js';
import * as code from '../../../src/protocols/zookeeper/jute/codes.js';
import { FAILURES_BEFORE_BACKOFF } from '../../../src/security/auth/failure-backoff.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { WAIT_TIMEOUT_MS } from '../../support/patience.js';
import {
  auth,
  create,
  exists,
  get,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/talk.js';

const hash = (user: string) => createHash('sha1').update(`${user}:secret`).digest('base64');

let cluster: TestCluster;
let address: string;
let token: string;
beforeAll(async () => {
  cluster = await startTestCluster({ zookeeper: true, members: 1 });
  address = cluster.members[0]!.zookeeper!;
  const client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  const { admin } = client;
  await client.create('/config', 'x');
  await client.create('/services', '');
  await admin.access.setRoles(`digest:ann:${hash('ann')}`, ['operator']);
  await admin.access.setRoles(`digest:bob:${hash('bob')}`, ['service']);
  token = await admin.access.createToken('root', { roles: ['admin'] });
  // Clients without a role are disconnected once when enforcement starts; they may then reconnect
  // and authenticate. Wait until that has happened.
  const stranger = await ZooKeeperWireClient.begin(address);
  await cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS }).admin.access.setMode('enforce');
  await stranger.ended();
});
afterAll(() => cluster.close());

async function codes(user: string | undefined): Promise<number[]> {
  const talk = await ZooKeeperWireClient.begin(address);
  if (user !== undefined) expect((await talk.do(...auth('digest', `${user}:secret`))).code).toBe(0);
  const found = [];
  const node = `/services/${user}`;
  for (const request of [get('/config'), create(`/config/${user}`, ''), create(node)])
    found.push((await talk.do(...request)).code);
  talk.close();
  return found;
}

it('a ZooKeeper user gets the roles bound to its digest credentials, and an unauthenticated client gets none', async () => {
  expect(await codes(undefined)).toEqual([code.NO_AUTH, code.NO_AUTH, code.NO_AUTH]);
  expect(await codes('ann')).toEqual([code.OK, code.OK, code.OK]);
  expect(await codes('bob')).toEqual([code.NO_AUTH, code.NO_AUTH, code.OK]);
});

it('an unauthenticated client gets NO_AUTH for both an existing and a missing node', async () => {
  const talk = await ZooKeeperWireClient.begin(address);
  for (const path of ['/config', '/absent'])
    expect((await talk.do(...exists(path))).code).toBe(code.NO_AUTH);
  talk.close();
});

it('four-letter commands that reveal other clients are denied without a role, while ruok is open to all', async () => {
  const said = async (word: string) => {
    const talk = new ZooKeeperWireClient(address);
    talk.writeRaw(Buffer.from(word));
    return talk.readRemainingText();
  };
  expect(await said('ruok')).toBe('imok');
  for (const word of ['cons', 'dump', 'wchp', 'stat'])
    expect(await said(word)).toBe(`${word} is not executed because it is not in the whitelist.\n`);
});

it('a disconnect ends the session of an unauthenticated client but not that of an authenticated one', async () => {
  const { admin } = cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS });
  const open = async (): Promise<number[]> => {
    const found = [];
    for await (const { id } of admin.sessions()) found.push(id);
    return found;
  };
  const stranger = await ZooKeeperWireClient.begin(address);
  const ann = await ZooKeeperWireClient.begin(address);
  expect((await ann.do(...auth('digest', 'ann:secret'))).code).toBe(0);
  const [nobody, known] = [stranger, ann].map(({ connectResponse }) =>
    Number(connectResponse.session),
  );
  expect(await open()).toEqual(expect.arrayContaining([nobody, known]));
  stranger.close();
  ann.close();
  await expect.poll(open).not.toContain(nobody);
  expect(await open()).toContain(known);
});

it('when enforcement starts, a client without a role loses its session and a client with a role keeps it', async () => {
  const { admin } = cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS });
  await admin.access.setMode('open');
  const [nobody, ann] = [
    await ZooKeeperWireClient.begin(address),
    await ZooKeeperWireClient.begin(address),
  ];
  expect((await ann.do(...auth('digest', 'ann:secret'))).code).toBe(code.OK);
  expect((await nobody.do(...create('/services/nobody', '', 1))).code).toBe(code.OK);
  expect((await ann.do(...create('/services/worker', '', 1))).code).toBe(code.OK);
  await admin.access.setMode('enforce');
  await nobody.ended();
  // Reattach before authenticating, as a ZooKeeper client library does.
  const { session, password } = ann.connectResponse;
  const again = await ZooKeeperWireClient.begin(address, { session, password });
  expect(again.connectResponse.session).toBe(session);
  expect((await again.do(...auth('digest', 'ann:secret'))).code).toBe(code.OK);
  await expect
    .poll(async () => (await again.do(...exists('/services/nobody'))).code)
    .toBe(code.NO_NODE);
  expect((await again.do(...exists('/services/worker'))).code).toBe(code.OK);
  again.close();
});

it('a client that keeps guessing passwords is slowed down but still gets responses', async () => {
  const talk = await ZooKeeperWireClient.begin(address);
  for (let i = 0; i < FAILURES_BEFORE_BACKOFF + 4; i++) {
    expect((await talk.do(...auth('digest', `eve:guess ${i}`))).code).toBe(code.OK);
    expect((await talk.do(...exists('/config'))).code).toBe(code.NO_AUTH);
  }
  talk.close();
});

it('rejects a user name that contains a newline with AUTH_FAILED, since it could inject a second identity', async () => {
  const talk = await ZooKeeperWireClient.begin(address);
  expect((await talk.do(...auth('digest', 'eve\ncert:secret'))).code).toBe(code.AUTH_FAILED);
});

it('a large frame closes an unauthenticated connection but is accepted after authentication', async () => {
  const data = 'x'.repeat(UNAUTHORIZED_FRAME_BYTES_MAX + 1);
  const stranger = await ZooKeeperWireClient.begin(address);
  await expect(stranger.do(...create('/config/long', data))).rejects.toThrow('is over');
  const ann = await ZooKeeperWireClient.begin(address);
  ann.do(...auth('digest', 'ann:secret'));
  expect((await ann.do(...create('/config/long', data))).code).toBe(code.OK);
  ann.close();
});
