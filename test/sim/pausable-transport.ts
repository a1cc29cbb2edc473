/**
 * Wraps a member's transport so that input is queued while its process is paused, as in a socket's
 * receive buffer, and so that the process is charged for every frame.
 */
import type { Transport, TransportHandler } from '../../src/server/transport/transport.js';
import { COSTS } from './cpu.js';
import type { SimProcess } from './process.js';

export function createPausableTransport(transport: Transport, process: SimProcess): Transport {
  return {
    address: transport.address,
    start: (handler: TransportHandler) =>
      transport.start({
        receive: (from, messages) =>
          process.run(() => {
            process.charge(COSTS.peerFrame);
            handler.receive(from, messages);
          }),
        connected: (peer) => process.run(() => handler.connected(peer)),
        peerDown: (peer) => process.run(() => handler.peerDown(peer)),
        onSuperseded: (by) => process.run(() => handler.onSuperseded(by)),
        getPeerRecord: (peer) => handler.getPeerRecord(peer),
        onPeerRecord: (reminder) => process.run(() => handler.onPeerRecord(reminder)),
        changeMembers: (request, timeoutMs, onResponse) =>
          process.run(() => handler.changeMembers(request, timeoutMs, onResponse)),
        handleForwarded: (request) => process.turn().then(() => handler.handleForwarded(request)),
        serveCheckpoint: (request) => yieldWhileRunning(handler.serveCheckpoint(request), process),
      }),
    setPeers: (peers) => transport.setPeers(peers),
    disconnectMember: (member) => transport.disconnectMember(member),
    send: (to, messages) => {
      process.charge(COSTS.peerFrame);
      transport.send(to, messages);
    },
    fetchCheckpoint: (from, request) =>
      yieldWhileRunning(transport.fetchCheckpoint(from, request), process),
    forwardRequest: (member, request, timeoutMs) =>
      transport.forwardRequest(member, request, timeoutMs),
    close: () => transport.close(),
  };
}

async function* yieldWhileRunning<T>(
  items: AsyncIterable<T>,
  process: SimProcess,
): AsyncGenerator<T> {
  for await (const item of items) {
    await process.turn();
    yield item;
  }
}
