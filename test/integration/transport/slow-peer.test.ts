/**
 * A peer that stops reading, over a real connection: what waits stays in this member's queue, where a heartbeat
 * goes first, instead of in the connection's buffers.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { initialEpoch } from '../../../src/model/cluster-epoch.js';
import { PEER_CHUNK_BYTES, PEER_WINDOW_BYTES } from '../../../src/model/limits.js';
import { createSocketTransport } from '../../../src/transport/socket-transport.js';
import {
  CLUSTER,
  forward,
  heartbeat,
  memberId,
  Recorder,
  until,
} from '../../support/contract/transport.js';
import { helloFrame, RawLink } from '../../support/raw-link.js';
import { silentLogger } from '../../support/transport/support.js';

const A = memberId('a');
const B = memberId('b');
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Greets as member b and reads nothing more until told to. */
async function startStallingPeer(): Promise<{ port: number; link: () => RawLink }> {
  let link: RawLink | undefined;
  const server = createServer((socket) => {
    link = new RawLink(socket);
    link.send(helloFrame({ history: initialEpoch(CLUSTER), memberId: B }));
    link.pause();
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  cleanups.push(() => {
    link?.close();
    server.close();
  });
  return { port: (server.address() as AddressInfo).port, link: () => link! };
}

it('sends a heartbeat ahead of megabytes that wait for a slow peer', async () => {
  const peer = await startStallingPeer();
  const transport = await createSocketTransport({
    listen: '127.0.0.1:0',
    self: { id: A, name: 'a' },
    logger: silentLogger,
  });
  cleanups.push(() => transport.close());
  await transport.bootstrap({
    initialMembers: [],
    existingCluster: { history: initialEpoch(CLUSTER), founders: [], version: 10 },
  });
  const recorder = new Recorder();
  transport.setPeers([{ id: B, name: 'b', peerAddress: `127.0.0.1:${peer.port}` }]);
  transport.start(recorder);
  await until(() => expect(recorder.connects).toEqual([B]));
  for (let i = 1; i <= 10; i++) transport.send(B, [forward(i, 1_000_000)]);
  // Long enough for the connection to take all that it is going to take.
  for (let turn = 0; turn < 500; turn++) await new Promise(setImmediate);
  transport.send(B, [heartbeat(A, B)]);
  const link = peer.link();
  link.resume();
  // Slow, not dead: it says nothing of how much it has read, so no more than one window comes.
  await until(() => expect(link.receivedKinds).toContain('messages'));
  // The only whole frame among the pieces is the heartbeat's.
  expect(link.receivedKinds.indexOf('messages')).toBeLessThanOrEqual(
    PEER_WINDOW_BYTES / PEER_CHUNK_BYTES + 1,
  );
  expect(link.receivedKinds).not.toContain('lastPiece');
});
