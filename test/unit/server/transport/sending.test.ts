/**
 * Tests peer link framing, the per-peer send queue and the link writer, without sockets: message
 * priority, chunking, dropping, and how much bulk data can be queued ahead of a heartbeat.
 */
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { encodeHello } from '../../../../src/common/codec/peer-messages.js';
import { asSessionId } from '../../../../src/common/model/id-types.js';
import type { PeerMessage } from '../../../../src/common/model/peer-messages.js';
import {
  PEER_BULK_QUEUE_BYTES_MAX,
  PEER_CHUNK_BYTES,
  PEER_FRAME_BYTES_MAX,
  PEER_WINDOW_BYTES,
  PEER_WINDOW_BYTES_MIN,
  PEER_WINDOW_UPDATE_BYTES,
} from '../../../../src/server/transport/limits.js';
import {
  LinkReader,
  type LinkReaderHandler,
} from '../../../../src/server/transport/link/connection.js';
import {
  type CloseReason,
  encodeEnd,
  encodeFrame,
  FragmentReassembler,
  type Frame,
  type FrameKind,
  FrameReader,
  PREFACE,
} from '../../../../src/server/transport/link/frame.js';
import { LinkWriter, SendQueue } from '../../../../src/server/transport/link/link-writer.js';
import { encodePayloads } from '../../../../src/server/transport/transport.js';
import { forward, heartbeat, memberId } from '../../../support/contract/transport.js';
import { collectGarbage } from '../../../support/runner/garbage-collection.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';

const A = memberId('a');
const B = memberId('b');

/**
 * Fake socket that collects the written frames. The test decides when the OS has accepted them and
 * when the peer has read them.
 */
class SlowSink {
  readonly frames: Frame[] = [];
  bytes = 0;
  readonly #writeCallbacks: (() => void)[] = [];
  readonly #reader = new FrameReader((frame) => void this.frames.push(frame));

  constructor() {
    this.#reader.push(PREFACE);
  }

  write(frames: Buffer, onWritten?: () => void): void {
    this.bytes += frames.length;
    this.#reader.push(frames);
    if (onWritten !== undefined) this.#writeCallbacks.push(onWritten);
  }

  /** Completes all pending writes, as if the OS had accepted them. */
  settle(): void {
    for (const onWritten of this.#writeCallbacks.splice(0)) onWritten();
  }

  /**
   * Simulates a peer that reads and acknowledges bytes until the writer has nothing more to send.
   */
  readAll(linkWriter: LinkWriter): void {
    for (let before = -1; before < this.bytes;) {
      before = this.bytes;
      linkWriter.onAck(this.bytes);
    }
  }
}

const NOOP_HANDLER: LinkReaderHandler = {
  hello: () => undefined,
  messages: () => expect.fail('no message should have been delivered'),
  ping: () => {},
  pong: () => {},
  onAck: () => {},
  end: () => {},
};
const HELLO = encodeFrame('hello', [
  encodeHello({
    clusterEpoch: undefined,
    memberId: A,
    name: 'a',
    minProtocolVersion: 1,
    maxProtocolVersion: 1,
    proof: '',
  }),
]);

function createReaderAfterHello(handler: Partial<LinkReaderHandler> = {}): LinkReader {
  const linkReader = new LinkReader({ ...NOOP_HANDLER, ...handler });
  expect(linkReader.push(Buffer.concat([PREFACE, HELLO]))).toBeUndefined();
  return linkReader;
}

function decodeMessages(frames: readonly Frame[]): PeerMessage[] {
  const messages: PeerMessage[] = [];
  const linkReader = createReaderAfterHello({ messages: (more) => messages.push(...more) });
  for (const { kind, payload } of frames)
    expect(linkReader.push(encodeFrame(kind, [payload]))).toBeUndefined();
  return messages;
}

/**
 * Feeds the bytes to a frame reader in chunks of `size`, and returns the parsed frames and the
 * first error.
 */
function parseFrames(
  bytes: Uint8Array,
  size = bytes.length,
): { frames: Frame[]; problem?: string } {
  const frames: Frame[] = [];
  const reader = new FrameReader((frame) => void frames.push(frame));
  for (const chunk of [PREFACE, bytes])
    for (let offset = 0; offset < chunk.length; offset += size) {
      const problem = reader.push(chunk.subarray(offset, offset + size));
      if (problem !== undefined) return { frames, problem };
    }
  return { frames };
}

/**
 * Polls the memory held in array buffers until `check` passes. Another thread frees collected
 * buffers shortly after garbage collection, and earlier tests may still hold some.
 */
function waitForBufferMemory(check: (bytes: number) => void): Promise<void> {
  return vi.waitFor(
    () => {
      collectGarbage();
      check(process.memoryUsage().arrayBuffers);
    },
    { timeout: WAIT_TIMEOUT_MS, interval: 50 },
  );
}

describe('peer link frames', () => {
  it('frames are decoded unchanged, however the byte stream is split into chunks', async () => {
    const payloads = fc.array(fc.uint8Array({ maxLength: 3_000 }), { maxLength: 5 });
    await fc.assert(
      fc.property(payloads, fc.integer({ min: 1, max: 4_000 }), (sent, size) => {
        const bytes = sent.map((payload) =>
          encodeFrame('messages', [payload.subarray(0, 5), payload.subarray(5)]),
        );
        const { frames, problem } = parseFrames(Buffer.concat(bytes), size);
        expect(problem).toBeUndefined();
        expect(frames.map(({ payload }) => Buffer.from(payload))).toEqual(
          sent.map((payload) => Buffer.from(payload)),
        );
      }),
    );
  });

  it('a frame with any bit flipped is rejected, at the latest when the next frame arrives', () => {
    const next = encodeFrame('ping');
    const bytes = encodeFrame('messages', [Uint8Array.from({ length: 60 }, (_, i) => i)]);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const damaged = Buffer.concat([bytes, next]);
      damaged[bit >> 3]! ^= 1 << (bit & 7);
      expect(parseFrames(damaged), `bit ${bit}`).toEqual({
        frames: [],
        problem: expect.any(String),
      });
    }
  });

  it('a frame longer than PEER_CHUNK_BYTES is rejected as soon as its length is read', () => {
    const long = encodeFrame('messages', [new Uint8Array(PEER_CHUNK_BYTES + 1)]);
    expect(parseFrames(long.subarray(0, 4)).problem).toMatchInlineSnapshot(
      `"a frame was corrupted in transit"`,
    );
  });

  it('a partially received frame does not retain the buffer in which it arrived', async () => {
    const reader = new FrameReader(() => undefined);
    const bytes = encodeFrame('messages', [new Uint8Array(100)]);
    const before = process.memoryUsage().arrayBuffers;
    const readers = Array.from({ length: 200 }, () => new FrameReader(() => undefined));
    for (const frameReader of [reader, ...readers]) {
      const chunk = new Uint8Array(2 ** 22);
      chunk.set(PREFACE);
      chunk.set(bytes, PREFACE.length);
      frameReader.push(chunk.subarray(0, PREFACE.length + 50));
    }
    await waitForBufferMemory((bytes) => expect(bytes - before).toBeLessThan(2 ** 25));
    expect(readers).toHaveLength(200);
  });

  it('reassembling a chunked message fails with "tooLong" beyond the maximum message size', () => {
    const joiner = new FragmentReassembler();
    const chunk = new Uint8Array(PEER_FRAME_BYTES_MAX / 4);
    for (let i = 0; i < 4; i++) expect(joiner.push(chunk, false)).toBeUndefined();
    expect(joiner.push(Uint8Array.of(1), false)).toBe('tooLong');
  });

  it('the chunks of a partially received message do not retain the buffers in which they arrived', async () => {
    const joiner = new FragmentReassembler();
    const before = process.memoryUsage().arrayBuffers;
    for (let i = 0; i < 1000; i++)
      joiner.push(new Uint8Array(4 * 2 ** 20).subarray(0, i % 2), false);
    await waitForBufferMemory((bytes) => expect(bytes - before).toBeLessThan(2 ** 25));
    expect(joiner.push(Uint8Array.of(1), true)).toHaveLength(501);
  });
});

describe('peer link reader', () => {
  it('the link reader requires exactly one hello frame, before any messages', () => {
    const first = new LinkReader(NOOP_HANDLER);
    expect(first.push(Buffer.concat([PREFACE, encodeFrame('messages')]))).toMatchInlineSnapshot(
      `"hello must be the first frame and must be sent only once"`,
    );
    expect(createReaderAfterHello().push(HELLO)).toMatchInlineSnapshot(
      `"hello must be the first frame and must be sent only once"`,
    );
  });

  it("the link reader rejects a connection that does not start with the peer protocol's preface", () => {
    for (const greeting of ['GET / HTTP/1.1', 'Rollcall', 'R'])
      expect(new LinkReader(NOOP_HANDLER).push(Buffer.from(`${greeting}\r\n\r\n`))).toMatchSnapshot(
        greeting,
      );
  });

  it('the link reader delivers no message from a payload with trailing garbage', () => {
    const good = encodePayloads([forward(1)])[0]!.bytes;
    const bad = encodeFrame('messages', [good, Uint8Array.of(255)]);
    expect(createReaderAfterHello().push(bad)).toMatchInlineSnapshot(`"malformed messages frame"`);
  });

  it('the link reader ignores frames after the end frame', () => {
    const ends: CloseReason[] = [];
    const endNotice = { reason: 'why', isRefused: true };
    const linkReader = createReaderAfterHello({ end: (end) => ends.push(end) });
    const more = encodeFrame('messages', [encodePayloads([forward(1)])[0]!.bytes]);
    expect(linkReader.push(Buffer.concat([encodeEnd(endNotice), more]))).toMatchInlineSnapshot(
      `"the peer closed the link"`,
    );
    expect(ends).toEqual([endNotice]);
  });

  it('the link reader never throws on arbitrary bytes', async () => {
    const kinds = fc.constantFrom('messages', 'fragment', 'lastFragment', 'ack', 'end', 'hello');
    const frames = fc.array(fc.tuple(kinds, fc.uint8Array({ maxLength: 60 })));
    await fc.assert(
      fc.property(frames, fc.uint8Array({ maxLength: 60 }), (sent, rest) => {
        const linkReader = createReaderAfterHello({ messages: () => {} });
        for (const [kind, payload] of sent)
          linkReader.push(encodeFrame(kind as FrameKind, [payload]));
        linkReader.push(rest);
      }),
    );
  });
});

describe('per-peer send queue', () => {
  it('the send queue sends heartbeats ahead of bulk messages, which stay in order', () => {
    const queue = new SendQueue();
    for (const payload of encodePayloads([forward(1), heartbeat(A, B), forward(2)])) {
      queue.push(payload);
    }
    expect(decodeMessages(parseFrames(queue.takeUrgentFrame()).frames)).toEqual([heartbeat(A, B)]);
    expect(decodeMessages(parseFrames(queue.takeBulkFrame()).frames)).toEqual([
      forward(1),
      forward(2),
    ]);
    expect(queue.hasUrgent || queue.hasBulk).toBe(false);
  });

  it.for([
    { sessions: 100, priority: 'urgent' },
    { sessions: 1_000, priority: 'bulk' },
  ])('a report of $sessions sessions is $priority', ({ sessions, priority }) => {
    const touched = Array.from({ length: sessions }, (_, i) => ({
      session: asSessionId(i + 1),
      epoch: 1,
    }));
    const report: PeerMessage = { type: 'sessionReport', number: 1, touched, closed: [] };
    expect(encodePayloads([report])).toMatchObject([{ priority }]);
  });

  it('the send queue splits large messages and batches small ones, preserving their order', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(100_000), { minLength: 1, maxLength: 12 }), (sizes) => {
        const queue = new SendQueue();
        const sent = sizes.map((size, i) => forward(i + 1, size));
        for (const message of sent) for (const p of encodePayloads([message])) queue.push(p);
        const frames: Buffer[] = [];
        while (queue.hasBulk) frames.push(queue.takeBulkFrame());
        for (const frame of frames) expect(frame.length).toBeLessThan(PEER_CHUNK_BYTES + 16);
        expect(
          decodeMessages(parseFrames(Buffer.concat(frames)).frames).map(
            (m) => m.type === 'forward' && m.first,
          ),
        ).toEqual(sent.map((m) => m.first));
      }),
      { numRuns: 30 },
    );
  });

  it('a full send queue drops bulk messages but accepts heartbeats, and recovers as it drains', () => {
    const queue = new SendQueue();
    const [payload] = encodePayloads([forward(1, 1024 * 1024)]);
    let acceptedCount = 0;
    while (queue.push(payload!)) acceptedCount++;
    expect(acceptedCount).toBe(Math.floor(PEER_BULK_QUEUE_BYTES_MAX / payload!.bytes.length));
    expect(queue.push(encodePayloads([heartbeat(A, B)])[0]!)).toBe(true);
    for (let i = 0; i < 33; i++) queue.takeBulkFrame();
    expect(queue.push(payload!)).toBe(true);
  });
});

describe('peer link writer', () => {
  it('the peer link writer sends at most one flow-control window of bulk data ahead of a heartbeat, and resumes on acks', () => {
    const sink = new SlowSink();
    const linkWriter = new LinkWriter(sink);
    for (let i = 1; i <= 20; i++) linkWriter.send(encodePayloads([forward(i, 300_000)]));
    expect(sink.bytes).toBeLessThan(PEER_WINDOW_BYTES + PEER_CHUNK_BYTES + 16);
    linkWriter.send(encodePayloads([heartbeat(A, B)]));
    expect(decodeMessages(sink.frames.slice(-1))).toEqual([heartbeat(A, B)]);
    sink.readAll(linkWriter);
    const forwards = decodeMessages(sink.frames).filter((message) => message.type === 'forward');
    expect(forwards.map((message) => message.first)).toEqual(
      Array.from({ length: 20 }, (_, i) => i + 1),
    );
  });

  it.for([
    { bytesPerSecond: 50_000, windowBytes: PEER_WINDOW_BYTES_MIN },
    { bytesPerSecond: 1_000_000, windowBytes: PEER_WINDOW_BYTES },
  ])(
    'at $bytesPerSecond bytes per second, the window is $windowBytes bytes',
    ({ bytesPerSecond, windowBytes }) => {
      let nowMs = 0;
      let ackedBytes = 0;
      const sink = new SlowSink();
      const linkWriter = new LinkWriter(sink, () => nowMs);
      linkWriter.send(encodePayloads([forward(1, 3_000_000)]));
      for (; nowMs < 2_000; nowMs += 50) {
        ackedBytes += bytesPerSecond / 20;
        linkWriter.onAck(ackedBytes);
      }
      expect(sink.bytes - ackedBytes).toBeGreaterThanOrEqual(windowBytes);
      expect(sink.bytes - ackedBytes).toBeLessThan(windowBytes + PEER_CHUNK_BYTES + 16);
    },
  );

  it('the link writer sends a heartbeat between the chunks of one large message', () => {
    const sink = new SlowSink();
    const linkWriter = new LinkWriter(sink);
    linkWriter.send(encodePayloads([forward(1, 1_000_000)]));
    linkWriter.send(encodePayloads([heartbeat(A, B)]));
    sink.readAll(linkWriter);
    expect(decodeMessages(sink.frames).map((message) => message.type)).toEqual(['raft', 'forward']);
  });

  it('the link writer acknowledges received bytes once per quarter of the flow-control window', () => {
    const sink = new SlowSink();
    const linkWriter = new LinkWriter(sink);
    for (let bytes = 0; bytes <= 3 * PEER_WINDOW_UPDATE_BYTES; bytes += 1000) {
      linkWriter.onBytesRead(bytes);
      sink.settle();
    }
    const counts: number[] = [];
    const linkReader = createReaderAfterHello({ onAck: (bytes) => counts.push(bytes) });
    for (const { kind, payload } of sink.frames) linkReader.push(encodeFrame(kind, [payload]));
    expect(counts).toEqual([66_000, 132_000]);
  });

  it('the link writer coalesces 1,000 pongs into two while the socket is blocked', () => {
    const sink = new SlowSink();
    const linkWriter = new LinkWriter(sink);
    for (let i = 0; i < 1000; i++) linkWriter.sendControlFrame('pong');
    expect(sink.frames).toHaveLength(1);
    sink.settle();
    expect(sink.frames).toHaveLength(2);
    sink.settle();
    linkWriter.sendControlFrame('pong');
    linkWriter.sendControlFrame('ping');
    expect(sink.frames).toHaveLength(4);
  });

  it('a closed link writer sends nothing more and rejects new messages', () => {
    const sink = new SlowSink();
    const linkWriter = new LinkWriter(sink);
    linkWriter.send(encodePayloads([forward(1, 1_000_000)]));
    const before = sink.bytes;
    linkWriter.close();
    sink.readAll(linkWriter);
    expect(linkWriter.send(encodePayloads([forward(2)]))).toBe(false);
    expect(sink.bytes).toBe(before);
  });
});
