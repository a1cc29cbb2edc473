/**
 * Tests misbehaving ZooKeeper clients and clients of other protocols. The member disconnects or
 * throttles them without affecting other clients.
 */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { NODE_DATA_BYTES_MAX } from '../../../../src/model/limits.js';
import { OK } from '../../../../src/protocols/zookeeper/jute/codes.js';
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js';
import {
  create,
  exists,
  get,
  PING,
  type Request,
  set,
  setWatches,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/talk.js';

let cluster: TestCluster;
let witness: ZooKeeperWireClient;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
  witness = await ZooKeeperWireClient.begin(cluster.zookeeper, { timeoutMs: 60_000 });
});
afterEach(async () => {
  expect((await witness.do(...exists('/'))).code).toBe(OK);
});
afterAll(() => cluster.close());

const int = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
};

it.each([
  ['an HTTP request', Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n')],
  ['a TLS handshake', Buffer.from([0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00])],
  ['a negative length', int(-1)],
  ['a length above the limit', int(1024 * 1024 + 1)],
  ['an empty frame', int(0)],
  ['a frame that is too short to connect', Buffer.concat([int(4), int(0)])],
])('the ZooKeeper listener closes a new connection that sends %s', async (_, bytes) => {
  const talk = new ZooKeeperWireClient(cluster.zookeeper);
  talk.writeRaw(bytes);
  await talk.ended();
});

it.each([
  ['a negative length', int(-5)],
  ['a length above the limit', int(2 ** 30)],
  ['a frame without a header', Buffer.concat([int(4), int(1)])],
])('a ZooKeeper client that sends %s loses its connection but keeps its session', async (_, bytes) => {
  const talk = await ZooKeeperWireClient.begin(cluster.zookeeper);
  talk.writeRaw(bytes);
  await talk.ended();
  const again = await ZooKeeperWireClient.begin(cluster.zookeeper, talk.connectResponse);
  expect(again.connectResponse.session).toBe(talk.connectResponse.session);
  again.close();
});

it('a ZooKeeper request with data close to the maximum node size is accepted', async () => {
  const talk = await ZooKeeperWireClient.begin(cluster.zookeeper);
  const data = 'x'.repeat(NODE_DATA_BYTES_MAX - 100);
  expect((await talk.do(...create('/large', data))).code).toBe(OK);
  expect((await talk.do(...get('/large'))).body.bytes()).toHaveLength(data.length);
  talk.close();
});

async function word(name: string): Promise<string> {
  const operator = new ZooKeeperWireClient(cluster.zookeeper);
  operator.writeRaw(Buffer.from(name));
  return operator.readRemainingText();
}

/**
 * Returns the `cons` statistics of the connection that the member has stopped reading from, or
 * undefined if there is none.
 */
async function heldBack(): Promise<
  { readonly queued: number; readonly heard: number } | undefined
> {
  const found = /\[0\]\(queued=(\d+),recved=([1-9]\d*)/.exec(await word('cons'));
  return found === null ? undefined : { queued: Number(found[1]), heard: Number(found[2]) };
}

/**
 * Sends the requests repeatedly until the member stops reading them, and returns the number of
 * rounds. The member keeps reading until the kernel's buffers are full of responses, which takes a
 * platform-dependent number of megabytes. It has stopped when its received count is unchanged
 * between two polls.
 */
async function askUntilHeldBack(
  talk: ZooKeeperWireClient,
  requests: readonly Request[],
): Promise<number> {
  let heard: number | undefined;
  for (let times = 1; ; times++) {
    talk.sendRequests(...requests);
    const before = heard;
    heard = (await heldBack())?.heard;
    if (heard !== undefined && heard === before) return times;
  }
}

it('a ZooKeeper client that does not read gets backpressure, and receives every response once it resumes', async () => {
  const talk = await ZooKeeperWireClient.begin(cluster.zookeeper);
  await talk.do(...create('/big', 'x'.repeat(500_000)));
  talk.pause();
  const large = Array.from({ length: 10 }, () => get('/big'));
  const times = await askUntilHeldBack(talk, large);
  const small = Array.from({ length: 3_000 }, () => set('/big', 'y'));
  talk.sendRequests(...small);
  expect((await heldBack())!.queued).toBeLessThanOrEqual(1_000);
  talk.resume();
  for (let xid = 2; xid <= 1 + times * large.length + small.length; xid++)
    expect(await talk.readReply()).toMatchObject({ xid, code: OK });
  talk.close();
});

it('a wchc output larger than the socket buffers is delivered completely to a client that reads it late', async () => {
  const talk = await ZooKeeperWireClient.begin(cluster.zookeeper);
  const paths = Array.from({ length: 4_000 }, (_, i) => `/${i}/${'x'.repeat(4_000)}`);
  for (let i = 0; i < paths.length; i += 200)
    await talk.do(...setWatches(0, { persistent: paths.slice(i, i + 200) }));
  const operator = new ZooKeeperWireClient(cluster.zookeeper);
  operator.writeRaw(Buffer.from('wchc'));
  operator.pause();
  // Wait longer than the time that a member allows a disconnected client to close its connection.
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  operator.resume();
  const told = (await operator.readRemainingText()).match(/^\t.*$/gm)!;
  expect(told.length).toBe(paths.length);
  expect(told.every((line, i) => line === `\t${paths[i]}`)).toBe(true);
  talk.close();
});

it('a ZooKeeper client that sends pings without reading responses gets backpressure', async () => {
  const talk = await ZooKeeperWireClient.begin(cluster.zookeeper);
  talk.pause();
  const [some, answerBytes] = [Array.from({ length: 6_000 }, () => PING), 20];
  const times = await askUntilHeldBack(talk, some);
  talk.resume();
  await talk.skip(times * some.length * answerBytes);
  expect((await talk.do(...exists('/'))).code).toBe(OK);
  talk.close();
});
