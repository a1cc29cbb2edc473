/**
 * Wraps a member's transport so that input is queued while its process is paused, as in a socket's
 * receive buffer.
 */
import type { Transport, TransportHandler } from '../../src/transport/transport.js';
import type { SimProcess } from './process.js';

export function stoppable(transport: Transport, process: SimProcess): Transport {
  return {
    address: transport.address,
    start: (handler: TransportHandler) =>
      transport.start({
        receive: (from, messages) => process.run(() => handler.receive(from, messages)),
        connected: (peer) => process.run(() => handler.connected(peer)),
        peerDown: (peer) => process.run(() => handler.peerDown(peer)),
        onSuperseded: (by) => process.run(() => handler.onSuperseded(by)),
        getPeerRecord: (peer) => handler.getPeerRecord(peer),
        onPeerRecord: (of) => process.run(() => handler.onPeerRecord(of)),
        changeMembers: (request, timeoutMs, answer) =>
          process.run(() => handler.changeMembers(request, timeoutMs, answer)),
        handleForwarded: (question) => process.turn().then(() => handler.handleForwarded(question)),
        serveCheckpoint: (request) => inTurns(handler.serveCheckpoint(request), process),
      }),
    setPeers: (peers) => transport.setPeers(peers),
    disconnectMember: (member) => transport.disconnectMember(member),
    send: (to, messages) => transport.send(to, messages),
    fetchCheckpoint: (from, request) => inTurns(transport.fetchCheckpoint(from, request), process),
    forwardRequest: (member, question, timeoutMs) =>
      transport.forwardRequest(member, question, timeoutMs),
    close: () => transport.close(),
  };
}

async function* inTurns<T>(items: AsyncIterable<T>, process: SimProcess): AsyncGenerator<T> {
  for await (const item of items) {
    await process.turn();
    yield item;
  }
}
