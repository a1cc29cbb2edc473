/**
 * Contract tests for `Transport`, run against gRPC on loopback and against the in-memory fake. Each
 * test member has a real transport and records what it receives. Tests wait for conditions, never
 * for a fixed time.
 */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { firstHistory, type History } from '../../../src/model/cluster-epoch.js';
import { asClusterId, asIndex, asMemberId, asTerm, type MemberId } from '../../../src/model/ids.js';
import type { MembershipRequest } from '../../../src/model/membership.js';
import type {
  Forward,
  PassedQuestion,
  PeerMessage,
  Remembered,
} from '../../../src/model/peer-messages.js';
import type { ConfiguredMember } from '../../../src/model/raft-log.js';
import type {
  CheckpointChunk,
  CheckpointRequest,
  Transport,
  TransportHandler,
} from '../../../src/transport/transport.js';
import { PATIENCE_MS } from '../patience.js';

export const CLUSTER = asClusterId('c'.repeat(32));
const HISTORY = firstHistory(CLUSTER);
export const memberId = (name: string): MemberId => asMemberId(name.repeat(16).slice(0, 16));

/**
 * Opens a transport for the named member. A member that ran before listens on its previous address.
 */
export type OpenTransport = (name: string, history: History) => Promise<Transport>;

export interface TransportsUnderTest {
  readonly open: OpenTransport;
  /** Closes a transport abruptly, so that its peers see a process crash. */
  readonly kill: (transport: Transport) => Promise<void>;
  readonly dispose: () => Promise<void>;
}

export class Recorder implements TransportHandler {
  readonly received: { from: MemberId; message: PeerMessage }[] = [];
  readonly connects: MemberId[] = [];
  readonly downs: MemberId[] = [];
  readonly requests: CheckpointRequest[] = [];
  readonly successors: History[] = [];
  readonly memory = new Map<MemberId, Remembered>();
  readonly reminders: Remembered[] = [];
  chunks: () => AsyncIterable<CheckpointChunk> = async function* () {};
  respond = async ({ request }: PassedQuestion): Promise<Uint8Array> => request;

  receive(from: MemberId, messages: readonly PeerMessage[]): void {
    for (const message of messages) this.received.push({ from, message });
  }
  connected(peer: MemberId): void {
    this.connects.push(peer);
  }
  peerDown(peer: MemberId): void {
    this.downs.push(peer);
  }
  recall(peer: MemberId): Remembered | undefined {
    return this.memory.get(peer);
  }
  reminded(of: Remembered): void {
    this.reminders.push(of);
  }
  superseded(by: History): void {
    this.successors.push(by);
  }
  changeMembers(_request: MembershipRequest): void {}
  asked(question: PassedQuestion): Promise<Uint8Array> {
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
      from,
      to,
      term: asTerm(1),
      commitIndex: asIndex(0),
      round,
    },
  };
}

export const until = (fact: () => void): Promise<void> =>
  vi.waitFor(fact, { timeout: PATIENCE_MS, interval: 2 });

export async function startMember(
  made: TransportsUnderTest,
  name: string,
  history = HISTORY,
): Promise<Member> {
  const transport = await made.open(name, history);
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
export async function link(members: readonly Member[]): Promise<void> {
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
    let made: TransportsUnderTest;
    let a: Member;
    let b: Member;
    beforeEach(async () => {
      made = await create();
      a = await startMember(made, 'a');
      b = await startMember(made, 'b');
    });
    afterEach(() => made.dispose());

    const numbersAt = (member: Member): number[] =>
      member.recorder.received.flatMap(({ message }) =>
        message.type === 'forward' ? [message.first] : [],
      );

    it('delivers messages in both directions and identifies their sender', async () => {
      await link([a, b]);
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
      await link([a, b]);
      const asked: PassedQuestion[] = [];
      b.recorder.respond = async (question) => {
        asked.push(question);
        return Uint8Array.of(4, 5);
      };
      const question = {
        request: Uint8Array.of(1, 2),
        client: '10.0.0.9:4711',
        identities: ['cert:ann', 'token:web'],
        namespace: 'shop',
      };
      expect([...(await a.transport.ask(b.id, question, 5_000))]).toEqual([4, 5]);
      expect(asked).toHaveLength(1);
      const { request: bytes, ...from } = asked[0]!;
      expect({ request: Uint8Array.from(bytes), ...from }).toEqual(question);
      b.recorder.respond = () => new Promise(() => {});
      const silent = { code: 'UNAVAILABLE' };
      await expect(a.transport.ask(b.id, question, 50)).rejects.toMatchObject(silent);
    });

    it('delivers forwarded writes in order regardless of their sizes', async () => {
      await link([a, b]);
      const sizes = [10, 200_000, 1, 40_000, 32_768, 0, 1_500_000, 3];
      const count = 100;
      for (let i = 1; i <= count; i++) {
        const size = i % 10 === 0 ? sizes[(i / 10) % sizes.length]! : i;
        a.transport.send(b.id, [forward(i, size)]);
      }
      await until(() => expect(numbersAt(b)).toHaveLength(count));
      expect(numbersAt(b)).toEqual(Array.from({ length: count }, (_, i) => i + 1));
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
      await until(() => expect(numbersAt(b)).toEqual([5]));
    });

    it('silently drops messages for an unknown peer or a peer that is down', async () => {
      await link([a, b]);
      a.transport.send(memberId('x'), [forward(1)]);
      await made.kill(b.transport);
      await until(() => expect(a.recorder.downs).toEqual([b.id]));
      a.transport.send(b.id, [forward(1)]);
    });

    it('drops a message that exceeds the frame size and delivers the following ones', async () => {
      await link([a, b]);
      a.transport.send(b.id, [forward(1, 5 * 1024 * 1024)]);
      a.transport.send(b.id, [forward(2)]);
      await until(() => expect(numbersAt(b)).toEqual([2]));
    });

    it('discards Raft messages whose sender or recipient does not match the link', async () => {
      await link([a, b]);
      a.transport.send(b.id, [heartbeat(memberId('z'), b.id), heartbeat(a.id, memberId('z'))]);
      a.transport.send(b.id, [heartbeat(a.id, b.id, 77)]);
      await until(() => expect(b.recorder.received).toHaveLength(1));
      expect(b.recorder.received[0]!.message).toEqual(heartbeat(a.id, b.id, 77));
    });

    it('notifies every remaining member exactly once when a peer goes down', async () => {
      const c = await startMember(made, 'c');
      await link([a, b, c]);
      await made.kill(b.transport);
      await until(() => {
        expect(a.recorder.downs).toEqual([b.id]);
        expect(c.recorder.downs).toEqual([b.id]);
      });
      a.transport.send(c.id, [forward(1)]);
      c.transport.send(a.id, [forward(2)]);
      await until(() => expect([...numbersAt(c), ...numbersAt(a)]).toEqual([1, 2]));
      expect(a.recorder.downs).toEqual([b.id]);
      expect(c.recorder.downs).toEqual([b.id]);
    });

    it('reconnects to a restarted peer and reports it as down again when it crashes', async () => {
      await link([a, b]);
      await made.kill(b.transport);
      await until(() => expect(a.recorder.downs).toEqual([b.id]));
      const again = await startMember(made, 'b');
      again.transport.setPeers([a.configured]);
      again.transport.start(again.recorder);
      await until(() => expect(a.recorder.connects).toEqual([b.id, b.id]));
      await until(() => expect(again.recorder.connects).toEqual([a.id]));
      a.transport.send(b.id, [forward(8)]);
      await until(() => expect(numbersAt(again)).toEqual([8]));
      await made.kill(again.transport);
      await until(() => expect(a.recorder.downs).toEqual([b.id, b.id]));
    });

    it('does not report a peer as down after closing itself or removing that peer', async () => {
      const c = await startMember(made, 'c');
      await link([a, b, c]);
      a.transport.setPeers([c.configured]);
      await b.transport.close();
      // Once c reports b as down, a has had time to do so too, which it must not, because it
      // removed b.
      await until(() => expect(c.recorder.downs).toEqual([b.id]));
      a.transport.send(c.id, [forward(1)]);
      await until(() => expect(numbersAt(c)).toEqual([1]));
      expect(a.recorder.downs).toEqual([]);
      expect(b.recorder.downs).toEqual([]);
    });

    it('a closed transport receives no messages', async () => {
      await link([a, b]);
      await b.transport.close();
      const before = b.recorder.received.length;
      a.transport.send(b.id, [forward(1)]);
      await until(() => expect(a.recorder.downs).toEqual([b.id]));
      expect(b.recorder.received).toHaveLength(before);
      expect(b.recorder.downs).toEqual([]);
    });

    it('connects to a peer that is added after startup', async () => {
      const c = await startMember(made, 'c');
      await link([a, b]);
      c.transport.setPeers([a.configured, b.configured]);
      c.transport.start(c.recorder);
      a.transport.setPeers([b.configured, c.configured]);
      await until(() => expect(a.recorder.connects).toContain(c.id));
      a.transport.send(c.id, [forward(1)]);
      await until(() => expect(numbersAt(c)).toEqual([1]));
    });

    it('can reply to a peer that connected before being configured', async () => {
      a.transport.setPeers([b.configured]);
      a.transport.start(a.recorder);
      b.transport.start(b.recorder);
      await until(() => expect(b.recorder.connects).toEqual([a.id]));
      b.transport.send(a.id, [forward(3)]);
      await until(() => expect(numbersAt(a)).toEqual([3]));
    });

    it('learns of a newer cluster epoch only from members that it dials', async () => {
      const later = { ...HISTORY, generation: 2, mark: 'ab' };
      const recovered = await startMember(made, 'r', later);
      const stranger = await startMember(made, 's', { ...later, generation: 3 });
      for (const one of [recovered, stranger]) {
        one.transport.setPeers([a.configured]);
        one.transport.start(one.recorder);
      }
      a.transport.setPeers([recovered.configured, b.configured]);
      b.transport.setPeers([a.configured]);
      a.transport.start(a.recorder);
      b.transport.start(b.recorder);
      await until(() => expect(a.recorder.successors).toContainEqual(later));
      await until(() => expect(a.recorder.connects).toEqual([b.id]));
      expect(new Set(a.recorder.successors.map(({ generation }) => generation))).toEqual(
        new Set([2]),
      );
      expect([...recovered.recorder.successors, ...stranger.recorder.successors]).toEqual([]);
    });

    it('sends a dialing member its remembered log position before reporting the connection', async () => {
      const remembered = { term: asTerm(7), index: asIndex(300) };
      b.recorder.memory.set(a.id, remembered);
      a.recorder.reminded = (of) => {
        expect(a.recorder.connects).toEqual([]);
        a.recorder.reminders.push(of);
      };
      await link([a, b]);
      expect(a.recorder.reminders).toEqual([remembered]);
      expect(b.recorder.reminders).toEqual([]);
    });

    it('exchanges no messages with a member of another cluster', async () => {
      const stranger = await startMember(made, 's', firstHistory(asClusterId('d'.repeat(32))));
      stranger.transport.setPeers([a.configured, b.configured]);
      stranger.transport.start(stranger.recorder);
      a.transport.setPeers([stranger.configured, b.configured]);
      b.transport.setPeers([a.configured]);
      a.transport.start(a.recorder);
      b.transport.start(b.recorder);
      await until(() => expect(a.recorder.connects).toEqual([b.id]));
      stranger.transport.send(a.id, [forward(1)]);
      a.transport.send(stranger.id, [forward(1)]);
      a.transport.send(b.id, [forward(2)]);
      await until(() => expect(numbersAt(b)).toEqual([2]));
      expect(a.recorder.received).toEqual([]);
      expect(stranger.recorder.received).toEqual([]);
      expect(stranger.recorder.connects).toEqual([]);
    });
  });
}
