/**
 * Tests misbehaving ZooKeeper clients and clients of other protocols. The member disconnects or
 * throttles them without affecting other clients.
 */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { NODE_DATA_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { OK } from '../../../../src/protocols/zookeeper/jute/error-codes.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import {
  create,
  exists,
  get,
  PING,
  type Request,
  set,
  setWatches,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

let cluster: TestCluster;
let healthyClient: ZooKeeperWireClient;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
  healthyClient = await ZooKeeperWireClient.begin(cluster.zookeeper, { timeoutMs: 60_000 });
});
afterEach(async () => {
  expect((await healthyClient.do(...exists('/'))).code).toBe(OK);
});
afterAll(() => cluster.close());

const encodeInt = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
};

it.each([
  ['an HTTP request', Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n')],
  ['a TLS handshake', Buffer.from([0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00])],
  ['a negative length', encodeInt(-1)],
  ['a length above the limit', encodeInt(1024 * 1024 + 1)],
  ['an empty frame', encodeInt(0)],
  ['a frame that is too short to connect', Buffer.concat([encodeInt(4), encodeInt(0)])],
])('the ZooKeeper listener closes a new connection that sends %s', async (_, bytes) => {
  const connection = new ZooKeeperWireClient(cluster.zookeeper);
  connection.writeRaw(bytes);
  await connection.ended();
});

it.each([
  ['a negative length', encodeInt(-5)],
  ['a length above the limit', encodeInt(2 ** 30)],
  ['a frame without a header', Buffer.concat([encodeInt(4), encodeInt(1)])],
])(
  'a ZooKeeper client that sends %s loses its connection but keeps its session',
  async (_, bytes) => {
    const connection = await ZooKeeperWireClient.begin(cluster.zookeeper);
    connection.writeRaw(bytes);
    await connection.ended();
    const reconnected = await ZooKeeperWireClient.begin(
      cluster.zookeeper,
      connection.connectResponse,
    );
    expect(reconnected.connectResponse.session).toBe(connection.connectResponse.session);
    reconnected.close();
  },
);

it('a ZooKeeper request with data close to the maximum node size is accepted', async () => {
  const connection = await ZooKeeperWireClient.begin(cluster.zookeeper);
  const data = 'x'.repeat(NODE_DATA_BYTES_MAX - 100);
  expect((await connection.do(...create('/large', data))).code).toBe(OK);
  expect((await connection.do(...get('/large'))).body.bytes()).toHaveLength(data.length);
  connection.close();
});

async function sendFourLetterCommand(name: string): Promise<string> {
  const operator = new ZooKeeperWireClient(cluster.zookeeper);
  operator.writeRaw(Buffer.from(name));
  return operator.readRemainingText();
}

/**
 * Returns the `cons` statistics of the connection that the member has stopped reading from, or
 * undefined if there is none.
 */
async function findThrottledConnection(): Promise<
  { readonly queued: number; readonly received: number } | undefined
> {
  const match = /\[0\]\(queued=(\d+),recved=([1-9]\d*)/.exec(await sendFourLetterCommand('cons'));
  return match === null ? undefined : { queued: Number(match[1]), received: Number(match[2]) };
}

/**
 * Sends the requests repeatedly until the member stops reading them, and returns the number of
 * rounds. The member keeps reading until the kernel's buffers are full of responses, which takes a
 * platform-dependent number of megabytes. It has stopped when its received count is unchanged
 * between two polls.
 */
async function sendUntilThrottled(
  connection: ZooKeeperWireClient,
  requests: readonly Request[],
): Promise<number> {
  let received: number | undefined;
  for (let rounds = 1; ; rounds++) {
    connection.sendRequests(...requests);
    const previousReceived = received;
    received = (await findThrottledConnection())?.received;
    if (received !== undefined && received === previousReceived) return rounds;
  }
}

it('a ZooKeeper client that does not read gets backpressure, and receives every response once it resumes', async () => {
  const connection = await ZooKeeperWireClient.begin(cluster.zookeeper);
  await connection.do(...create('/big', 'x'.repeat(500_000)));
  connection.pause();
  const largeReads = Array.from({ length: 10 }, () => get('/big'));
  const rounds = await sendUntilThrottled(connection, largeReads);
  const smallWrites = Array.from({ length: 3_000 }, () => set('/big', 'y'));
  connection.sendRequests(...smallWrites);
  expect((await findThrottledConnection())!.queued).toBeLessThanOrEqual(1_000);
  connection.resume();
  for (let xid = 2; xid <= 1 + rounds * largeReads.length + smallWrites.length; xid++)
    expect(await connection.readReply()).toMatchObject({ xid, code: OK });
  connection.close();
});

it('the output of the ZooKeeper `wchc` command is delivered completely when it exceeds the socket buffers and the client reads it late', async () => {
  const connection = await ZooKeeperWireClient.begin(cluster.zookeeper);
  const paths = Array.from({ length: 4_000 }, (_, i) => `/${i}/${'x'.repeat(4_000)}`);
  for (let i = 0; i < paths.length; i += 200)
    await connection.do(...setWatches(0, { persistent: paths.slice(i, i + 200) }));
  const operator = new ZooKeeperWireClient(cluster.zookeeper);
  operator.writeRaw(Buffer.from('wchc'));
  operator.pause();
  // Wait longer than the time that a member allows a disconnected client to close its connection.
  await new Promise((resolve) => setTimeout(resolve, 1_500));
  operator.resume();
  const listedPaths = (await operator.readRemainingText()).match(/^\t.*$/gm)!;
  expect(listedPaths.length).toBe(paths.length);
  expect(listedPaths.every((line, i) => line === `\t${paths[i]}`)).toBe(true);
  connection.close();
});

it('a ZooKeeper client that sends pings without reading responses gets backpressure', async () => {
  const connection = await ZooKeeperWireClient.begin(cluster.zookeeper);
  connection.pause();
  const [pings, responseBytes] = [Array.from({ length: 6_000 }, () => PING), 20];
  const rounds = await sendUntilThrottled(connection, pings);
  connection.resume();
  await connection.skip(rounds * pings.length * responseBytes);
  expect((await connection.do(...exists('/'))).code).toBe(OK);
  connection.close();
});
