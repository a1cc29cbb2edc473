/**
 * Looks on between a member, its log and its links, for whoever must know what was said when and what was durable by
 * then. It changes nothing: not what passes, not when, and not in which order.
 */

import type { MemberId } from '../../../../src/model/ids.js';
import type { PeerMessage } from '../../../../src/model/peer-messages.js';
import type { LogWrite, SnapshotMeta } from '../../../../src/model/raft-log.js';
import type { LogStore, RecoveredLog } from '../../../../src/storage/wal.js';
import type { TransportHandler } from '../../../../src/transport/transport.js';
import type { Decorator } from '../../sim-member.js';

export interface MemberTap {
  /** A life begins, with this on its disk. */
  opened(recovered: RecoveredLog): void;
  /** The log is told to write this. What that answers is called once the log says that it is durable. */
  writing(write: LogWrite): () => void;
  /** The log is told to begin behind this state, which is durable. As above. */
  resetting(base: SnapshotMeta): () => void;
  sending(to: MemberId, messages: readonly PeerMessage[]): void;
}

/** What reaches a member, just before it does. */
export interface MemberEars {
  receiving(from: MemberId, messages: readonly PeerMessage[]): void;
  peerDown(peer: MemberId): void;
}

export function tapped(tap: MemberTap, ears?: MemberEars): Decorator {
  return {
    transport: (transport) => ({
      address: transport.address,
      start: (handler) => transport.start(ears === undefined ? handler : heard(handler, ears)),
      setPeers: (peers) => transport.setPeers(peers),
      disconnectMember: (member) => transport.disconnectMember(member),
      send: (to, messages) => {
        tap.sending(to, messages);
        transport.send(to, messages);
      },
      fetchCheckpoint: (from, request) => transport.fetchCheckpoint(from, request),
      forwardRequest: (member, question, timeoutMs) =>
        transport.forwardRequest(member, question, timeoutMs),
      close: () => transport.close(),
    }),
    log: (opened) => {
      tap.opened(opened.recovered);
      return { ...opened, log: tapLog(opened.log, tap) };
    },
  };
}

function heard(handler: TransportHandler, ears: MemberEars): TransportHandler {
  return {
    receive: (from, messages) => {
      ears.receiving(from, messages);
      handler.receive(from, messages);
    },
    connected: (peer) => handler.connected(peer),
    peerDown: (peer) => {
      ears.peerDown(peer);
      handler.peerDown(peer);
    },
    onSuperseded: (by) => handler.onSuperseded(by),
    getPeerRecord: (peer) => handler.getPeerRecord(peer),
    onPeerRecord: (of) => handler.onPeerRecord(of),
    changeMembers: (request, timeoutMs, answer) =>
      handler.changeMembers(request, timeoutMs, answer),
    handleForwarded: (question) => handler.handleForwarded(question),
    serveCheckpoint: (request) => handler.serveCheckpoint(request),
  };
}

function tapLog(log: LogStore, tap: MemberTap): LogStore {
  return {
    append: (write) => {
      const durable = tap.writing(write);
      return log.append(write).then(durable);
    },
    trim: (base) => log.trim(base),
    reset: (base, checkpoint) => {
      const durable = tap.resetting(base);
      return log.reset(base, checkpoint).then(durable);
    },
    quarantine: (reason, options) => log.quarantine(reason, options),
    finishStartOver: () => log.finishStartOver(),
    liftQuarantine: () => log.liftQuarantine(),
    hasCurrentSegmentFile: () => log.hasCurrentSegmentFile(),
    get sizeBytes() {
      return log.sizeBytes;
    },
    get writtenBytes() {
      return log.writtenBytes;
    },
    get segmentCount() {
      return log.segmentCount;
    },
    close: () => log.close(),
  };
}
