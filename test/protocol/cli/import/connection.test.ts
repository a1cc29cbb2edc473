/**
 * Tests that the ZooKeeper import client matches responses to their requests, whatever else the
 * server sends in between.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ZooKeeperConnection } from '../../../../src/cli/import/zookeeper/connection.js';
import { Secret } from '../../../../src/common/lib/secret.js';
import { FrameDecoder } from '../../../../src/protocols/zookeeper/jute/framing.js';
import { GET_DATA, PING_XID } from '../../../../src/protocols/zookeeper/jute/opcodes.js';

/** An empty secret: the client connects without a user or password. */
const NO_CREDENTIALS = new Secret('');

const TIMEOUT_MS = 60;

function frame(...ints: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 + ints.length * 4);
  bytes.writeInt32BE(ints.length * 4);
  for (const [i, int] of ints.entries()) bytes.writeInt32BE(int, 4 + i * 4);
  return bytes;
}

/**
 * Starts a fake ZooKeeper server that delays each response until it has responded to a later ping,
 * as Rollcall members may.
 */
async function startServer(): Promise<string> {
  const server = createServer((socket) => {
    const frames = new FrameDecoder(1024);
    const pendingXids: number[] = [];
    let isHandshakeDone = false;
    socket.on('data', (chunk) => {
      frames.add(chunk);
      for (let next = frames.next(); next !== undefined; next = frames.next()) {
        const xid = Buffer.from(next).readInt32BE();
        if (!isHandshakeDone) socket.write(frame(0, TIMEOUT_MS, 0, 1, 0));
        else if (xid !== PING_XID) pendingXids.push(xid);
        else {
          socket.write(frame(PING_XID, 0, 0, 0));
          for (const pendingXid of pendingXids.splice(0))
            socket.write(frame(pendingXid, 0, 0, 0, 4711));
        }
        isHandshakeDone = true;
      }
    });
    socket.on('error', () => {});
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a ping response that overtakes an earlier request is not mistaken for that request's response", async () => {
  // Freeze the clock, so that a slow test machine does not make the server appear to time out.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const connection = await ZooKeeperConnection.open([await startServer()], NO_CREDENTIALS);
  onTestFinished(() => connection.close());
  const response = await connection.request(GET_DATA, (writer) => writer.text('/a'));
  expect(response.int()).toBe(4711);
});
