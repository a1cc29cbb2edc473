/**
 * Contract tests for `Transport`, run against gRPC on loopback and against the in-memory fake. Each
 * test member has a real transport and records what it receives. Tests wait for conditions, never
 * for a fixed time.
 */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type ClusterEpoch, initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import {
  asClusterId,
  asIndex,
  asMemberId,
  asTerm,
  type MemberId,
} from '../../../src/common/model/id-types.js';
import type { MembershipRequest } from '../../../src/common/model/membership.js';
import type {
  Forward,
  ForwardedRequest,
  PeerMessage,
  RememberedProgress,
} from '../../../src/common/model/peer-messages.js';
import type { ConfiguredMember } from '../../../src/common/model/raft-log.js';
import type {
  CheckpointChunk,
  CheckpointRequest,
  Transport,
  TransportHandler,
} from '../../../src/server/transport/transport.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

export const CLUSTER = asClusterId('c'.repeat(32));
const CLUSTER_EPOCH = initialEpoch(CLUSTER);
export const memberId = (name: string): MemberId => asMemberId(name.repeat(16).slice(0, 16));

/**
 * Opens a transport for the named member. A member that ran before listens on its previous address.
 */
export type OpenTransport = (name: string, clusterEpoch: ClusterEpoch) => Promise<Transport>;

export interface TransportsUnderTest {
  readonly open: OpenTransport;
  /** Closes a transport abruptly, so that its peers see a process crash. */
  readonly kill: (transport: Transport) => Promise<void>;
  readonly dispose: () => Promise<void>;
}

export class Recorder implements TransportHandler {
  readonly received: { from: MemberId; message: PeerMessage }[] = [];
  readonly connects: MemberId[] = [];
  readonly downPeers: MemberId[] = [];
  readonly requests: CheckpointRequest[] = [];
  readonly successors: ClusterEpoch[] = [];
  readonly rememberedPositions = new Map<MemberId, RememberedProgress>();
  readonly reminders: RememberedProgress[] = [];
  chunks: () => AsyncIterable<CheckpointChunk> = async function* () {};
  respond = async ({ request }: ForwardedRequest): Promise<Uint8Array> => request;

  receive(from: MemberId, messages: readonly PeerMessage[]): void {
    for (const message of messages) this.received.push({ from, message });
  }
  connected(peer: MemberId): void {
    this.connects.push(peer);
  }
  peerDown(peer: MemberId): void {
    this.downPeers.push(peer);
  }
  getPeerRecord(peer: MemberId): RememberedProgress | undefined {
    return this.rememberedPositions.get(peer);
  }
  onPeerRecord(position: RememberedProgress): void {
    this.reminders.push(position);
  }
  onSuperseded(successor: ClusterEpoch): void {
    this.successors.push(successor);
  }
  changeMembers(_request: MembershipRequest): void {}
  handleForwarded(question: ForwardedRequest): Promise<Uint8Array> {
    return this.respond(question);
  }
  serveCheckpoint(request: CheckpointRequest): AsyncIterable<CheckpointChunk> {
    this.requests.push(request);
    return this.chunks();
  }
}

export interface Member {
  readonly name: string;
  readonly id: MemberId;
  readonly transport: Transport;
  readonly recorder: Recorder;
  readonly configured: ConfiguredMember;
}

export function forward(first: number, size = 10): Forward {
  const bytes = new Uint8Array(size).fill(first % 251);
  return {
    type: 'forward',
    sentAt: { boot: 1, ms: 0 },
    timeoutsMs: [5_000],
    usesSeq: [false],
    boot: 1,
    first,
    batch: { count: 1, offsets: Uint32Array.of(0, size), bytes },
  };
}

export function heartbeat(from: MemberId, to: MemberId, round = 1): PeerMessage {
  return {
    type: 'raft',
    message: {
      type: 'heartbeat',
      termStartIndex: asIndex(0),
      excessIndex: asIndex(0),
      from,
      to,
      term: asTerm(1),
      commitIndex: asIndex(0),
      round,
    },
  };
}

export const until = (assertion: () => void): Promise<void> =>
  vi.waitFor(assertion, { timeout: WAIT_TIMEOUT_MS, interval: 2 });

export async function startMember(
  fixture: TransportsUnderTest,
  name: string,
  clusterEpoch = CLUSTER_EPOCH,
): Promise<Member> {
  const transport = await fixture.open(name, clusterEpoch);
  const id = memberId(name);
  const recorder = new Recorder();
  return {
    name,
    id,
    transport,
    recorder,
    configured: { id, name, peerAddress: transport.address },
  };
}

/** Starts all members and waits until each is connected to every other. */
export async function linkMembers(members: readonly Member[]): Promise<void> {
  for (const member of members) {
    member.transport.setPeers(members.map((other) => other.configured));
    member.transport.start(member.recorder);
  }
  await until(() => {
    for (const member of members) {
      const others = members.filter((other) => other !== member).map((other) => other.id);
      expect([...member.recorder.connects].sort()).toEqual(others.sort());
    }
  });
}

export function describeTransport(name: string, create: () => Promise<TransportsUnderTest>): void {
  describe(`${name} satisfies the Transport contract`, () => {
    let fixture: TransportsUnderTest;
    let a: Member;
    let b: Member;
    beforeEach(async () => {
      fixture = await create();
      a = await startMember(fixture, 'a');
      b = await startMember(fixture, 'b');
    });
    afterEach(() => fixture.dispose());

    const forwardNumbersAt = (member: Member): number[] =>
      member.recorder.received.flatMap(({ message }) =>
        message.type === 'forward' ? [message.first] : [],
      );

    it('delivers messages in both directions and identifies their sender', async () => {
      await linkMembers([a, b]);
      a.transport.send(b.id, [heartbeat(a.id, b.id), forward(1)]);
      b.transport.send(a.id, [forward(2)]);
      await until(() => {
        expect(b.recorder.received).toHaveLength(2);
        expect(a.recorder.received).toHaveLength(1);
      });
      expect(b.recorder.received).toContainEqual({ from: a.id, message: forward(1) });
      expect(b.recorder.received).toContainEqual({
        from: a.id,
        message: heartbeat(a.id, b.id),
      });
      expect(a.recorder.received[0]).toEqual({ from: b.id, message: forward(2) });
    });

    it('forwards a client request with its identities to another member, and fails with UNAVAILABLE if it does not respond', async () => {
      await linkMembers([a, b]);
      const receivedRequests: ForwardedRequest[] = [];
      b.recorder.respond = async (question) => {
        receivedRequests.push(question);
        return Uint8Array.of(4, 5);
      };
      const question = {
        request: Uint8Array.of(1, 2),
        client: '10.0.0.9:4711',
        identities: ['cert:ann', 'token:web'],
        namespace: 'shop',
      };
      expect([...(await a.transport.forwardRequest(b.id, question, 5_000))]).toEqual([4, 5]);
      expect(receivedRequests).toHaveLength(1);
      const { request: bytes, ...from } = receivedRequests[0]!;
      expect({ request: Uint8Array.from(bytes), ...from }).toEqual(question);
      b.recorder.respond = () => new Promise(() => {});
      const unavailable = { code: 'UNAVAILABLE' };
      await expect(a.transport.forwardRequest(b.id, question, 50)).rejects.toMatchObject(
        unavailable,
      );
    });

    it('delivers forwarded writes in order regardless of their sizes', async () => {
      await linkMembers([a, b]);
      const sizes = [10, 200_000, 1, 40_000, 32_768, 0, 1_500_000, 3];
      const count = 100;
      for (let i = 1; i <= count; i++) {
        const size = i % 10 === 0 ? sizes[(i / 10) % sizes.length]! : i;
        a.transport.send(b.id, [forward(i, size)]);
      }
      await until(() => expect(forwardNumbersAt(b)).toHaveLength(count));
      expect(forwardNumbersAt(b)).toEqual(Array.from({ length: count }, (_, i) => i + 1));
      const sixtieth = b.recorder.received[59]!.message as Forward;
      expect(sixtieth.batch.bytes.length).toBe(1_500_000);
      expect(sixtieth.batch.bytes.every((byte) => byte === 60)).toBe(true);
    });

    it('can send to a peer from within the connected callback', async () => {
      a.recorder.connected = (peer) => a.transport.send(peer, [forward(5)]);
      a.transport.setPeers([b.configured]);
      b.transport.setPeers([a.configured]);
      b.transport.start(b.recorder);
      a.transport.start(a.recorder);
      await until(() => expect(forwardNumbersAt(b)).toEqual([5]));
    });

    it('silently drops messages for an unknown peer or a peer that is down', async () => {
      await linkMembers([a, b]);
      a.transport.send(memberId('x'), [forward(1)]);
      await fixture.kill(b.transport);
      await until(() => expect(a.recorder.downPeers).toEqual([b.id]));
      a.transport.send(b.id, [forward(1)]);
    });

    it('drops a message that exceeds the frame size and delivers the following ones', async () => {
      await linkMembers([a, b]);
      a.transport.send(b.id, [forward(1, 5 * 1024 * 1024)]);
      a.transport.send(b.id, [forward(2)]);
      await until(() => expect(forwardNumbersAt(b)).toEqual([2]));
    });

    it('discards Raft messages whose sender or recipient does not match the link', async () => {
      await linkMembers([a, b]);
      a.transport.send(b.id, [heartbeat(memberId('z'), b.id), heartbeat(a.id, memberId('z'))]);
      a.transport.send(b.id, [heartbeat(a.id, b.id, 77)]);
      await until(() => expect(b.recorder.received).toHaveLength(1));
      expect(b.recorder.received[0]!.message).toEqual(heartbeat(a.id, b.id, 77));
    });

    it('notifies every remaining member exactly once when a peer goes down', async () => {
      const c = await startMember(fixture, 'c');
      await linkMembers([a, b, c]);
      await fixture.kill(b.transport);
      await until(() => {
        expect(a.recorder.downPeers).toEqual([b.id]);
        expect(c.recorder.downPeers).toEqual([b.id]);
      });
      a.transport.send(c.id, [forward(1)]);
      c.transport.send(a.id, [forward(2)]);
      await until(() => expect([...forwardNumbersAt(c), ...forwardNumbersAt(a)]).toEqual([1, 2]));
      expect(a.recorder.downPeers).toEqual([b.id]);
      expect(c.recorder.downPeers).toEqual([b.id]);
    });

    it('reconnects to a restarted peer and reports it as down again when it crashes', async () => {
      await linkMembers([a, b]);
      await fixture.kill(b.transport);
      await until(() => expect(a.recorder.downPeers).toEqual([b.id]));
      const restarted = await startMember(fixture, 'b');
      restarted.transport.setPeers([a.configured]);
      restarted.transport.start(restarted.recorder);
      await until(() => expect(a.recorder.connects).toEqual([b.id, b.id]));
      await until(() => expect(restarted.recorder.connects).toEqual([a.id]));
      a.transport.send(b.id, [forward(8)]);
      await until(() => expect(forwardNumbersAt(restarted)).toEqual([8]));
      await fixture.kill(restarted.transport);
      await until(() => expect(a.recorder.downPeers).toEqual([b.id, b.id]));
    });

    it('does not report a peer as down after closing itself or removing that peer', async () => {
      const c = await startMember(fixture, 'c');
      await linkMembers([a, b, c]);
      a.transport.setPeers([c.configured]);
      await b.transport.close();
      // Once c reports b as down, a has had time to do so too, which it must not, because it
      // removed b.
      await until(() => expect(c.recorder.downPeers).toEqual([b.id]));
      a.transport.send(c.id, [forward(1)]);
      await until(() => expect(forwardNumbersAt(c)).toEqual([1]));
      expect(a.recorder.downPeers).toEqual([]);
      expect(b.recorder.downPeers).toEqual([]);
    });

    it('a closed transport receives no messages', async () => {
      await linkMembers([a, b]);
      await b.transport.close();
      const before = b.recorder.received.length;
      a.transport.send(b.id, [forward(1)]);
      await until(() => expect(a.recorder.downPeers).toEqual([b.id]));
      expect(b.recorder.received).toHaveLength(before);
      expect(b.recorder.downPeers).toEqual([]);
    });

    it('connects to a peer that is added after startup', async () => {
      const c = await startMember(fixture, 'c');
      await linkMembers([a, b]);
      c.transport.setPeers([a.configured, b.configured]);
      c.transport.start(c.recorder);
      a.transport.setPeers([b.configured, c.configured]);
      await until(() => expect(a.recorder.connects).toContain(c.id));
      a.transport.send(c.id, [forward(1)]);
      await until(() => expect(forwardNumbersAt(c)).toEqual([1]));
    });

    it('can reply to a peer that connected before being configured', async () => {
      a.transport.setPeers([b.configured]);
      a.transport.start(a.recorder);
      b.transport.start(b.recorder);
      await until(() => expect(b.recorder.connects).toEqual([a.id]));
      b.transport.send(a.id, [forward(3)]);
      await until(() => expect(forwardNumbersAt(a)).toEqual([3]));
    });

    it('learns of a newer cluster epoch only from members that it dials', async () => {
      const laterEpoch = { ...CLUSTER_EPOCH, generation: 2, nonce: 'ab' };
      const recovered = await startMember(fixture, 'r', laterEpoch);
      const unknownMember = await startMember(fixture, 's', { ...laterEpoch, generation: 3 });
      for (const member of [recovered, unknownMember]) {
        member.transport.setPeers([a.configured]);
        member.transport.start(member.recorder);
      }
      a.transport.setPeers([recovered.configured, b.configured]);
      b.transport.setPeers([a.configured]);
      a.transport.start(a.recorder);
      b.transport.start(b.recorder);
      await until(() => expect(a.recorder.successors).toContainEqual(laterEpoch));
      await until(() => expect(a.recorder.connects).toEqual([b.id]));
      expect(new Set(a.recorder.successors.map(({ generation }) => generation))).toEqual(
        new Set([2]),
      );
      expect([...recovered.recorder.successors, ...unknownMember.recorder.successors]).toEqual([]);
    });

    it('sends a dialing member its remembered log position before reporting the connection', async () => {
      const remembered = { term: asTerm(7), index: asIndex(300) };
      b.recorder.rememberedPositions.set(a.id, remembered);
      a.recorder.onPeerRecord = (position) => {
        expect(a.recorder.connects).toEqual([]);
        a.recorder.reminders.push(position);
      };
      await linkMembers([a, b]);
      expect(a.recorder.reminders).toEqual([remembered]);
      expect(b.recorder.reminders).toEqual([]);
    });

    it('exchanges no messages with a member of another cluster', async () => {
      const foreignMember = await startMember(
        fixture,
        's',
        initialEpoch(asClusterId('d'.repeat(32))),
      );
      foreignMember.transport.setPeers([a.configured, b.configured]);
      foreignMember.transport.start(foreignMember.recorder);
      a.transport.setPeers([foreignMember.configured, b.configured]);
      b.transport.setPeers([a.configured]);
      a.transport.start(a.recorder);
      b.transport.start(b.recorder);
      await until(() => expect(a.recorder.connects).toEqual([b.id]));
      foreignMember.transport.send(a.id, [forward(1)]);
      a.transport.send(foreignMember.id, [forward(1)]);
      a.transport.send(b.id, [forward(2)]);
      await until(() => expect(forwardNumbersAt(b)).toEqual([2]));
      expect(a.recorder.received).toEqual([]);
      expect(foreignMember.recorder.received).toEqual([]);
      expect(foreignMember.recorder.connects).toEqual([]);
    });
  });
}
