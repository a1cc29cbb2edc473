/**
 * A passive tap between a member and its log and transport, for checkers that need to know what was
 * sent when, and what was durable by then. It does not change the content, timing or order of any
 * call.
 */

import type { MemberId } from '../../../../src/common/model/id-types.js';
import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import type { LogWrite, SnapshotMeta } from '../../../../src/common/model/raft-log.js';
import type { LogStore, RecoveredLog } from '../../../../src/server/storage/wal.js';
import type { TransportHandler } from '../../../../src/server/transport/transport.js';
import type { Decorator } from '../../sim-member.js';

export interface MemberTap {
  /** Called when the member boots, with the log that it recovered from disk. */
  opened(recovered: RecoveredLog): void;
  /**
   * Called when a write is submitted to the log. The returned callback runs when the log reports
   * the write as durable.
   */
  writing(write: LogWrite): () => void;
  /**
   * Called when the log is reset to start after a durable snapshot. The returned callback runs when
   * the reset is durable.
   */
  resetting(base: SnapshotMeta): () => void;
  sending(to: MemberId, messages: readonly PeerMessage[]): void;
}

/** Observes a member's inbound messages and peer events, just before the member handles them. */
export interface InboundTap {
  receiving(from: MemberId, messages: readonly PeerMessage[]): void;
  peerDown(peer: MemberId): void;
}

export function createTapDecorator(tap: MemberTap, inboundTap?: InboundTap): Decorator {
  return {
    transport: (transport) => ({
      address: transport.address,
      start: (handler) =>
        transport.start(inboundTap === undefined ? handler : tapHandler(handler, inboundTap)),
      setPeers: (peers) => transport.setPeers(peers),
      disconnectMember: (member) => transport.disconnectMember(member),
      send: (to, messages) => {
        tap.sending(to, messages);
        transport.send(to, messages);
      },
      fetchCheckpoint: (from, request) => transport.fetchCheckpoint(from, request),
      forwardRequest: (member, request, timeoutMs) =>
        transport.forwardRequest(member, request, timeoutMs),
      close: () => transport.close(),
    }),
    log: (opened) => {
      tap.opened(opened.recovered);
      return { ...opened, log: tapLog(opened.log, tap) };
    },
  };
}

function tapHandler(handler: TransportHandler, inboundTap: InboundTap): TransportHandler {
  return {
    receive: (from, messages) => {
      inboundTap.receiving(from, messages);
      handler.receive(from, messages);
    },
    connected: (peer) => handler.connected(peer),
    peerDown: (peer) => {
      inboundTap.peerDown(peer);
      handler.peerDown(peer);
    },
    onSuperseded: (by) => handler.onSuperseded(by),
    getPeerRecord: (peer) => handler.getPeerRecord(peer),
    onPeerRecord: (reminder) => handler.onPeerRecord(reminder),
    changeMembers: (request, timeoutMs, respond) =>
      handler.changeMembers(request, timeoutMs, respond),
    handleForwarded: (request) => handler.handleForwarded(request),
    serveCheckpoint: (request) => handler.serveCheckpoint(request),
  };
}

function tapLog(log: LogStore, tap: MemberTap): LogStore {
  return {
    append: (write) => {
      const onDurable = tap.writing(write);
      return log.append(write).then(onDurable);
    },
    trim: (base) => log.trim(base),
    reset: (base, checkpoint) => {
      const onDurable = tap.resetting(base);
      return log.reset(base, checkpoint).then(onDurable);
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
