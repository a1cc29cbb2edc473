/**
 * Tests Jute framing: the same frames are decoded however the network splits the bytes, and a
 * claimed length never triggers a large allocation.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { FrameDecoder } from '../../../../../src/protocols/zookeeper/jute/framing.js';
import { frame, int } from '../../../../support/protocols/zookeeper/jute.js';

const BYTES_MAX = 1_000;

function readFrames(frames: FrameDecoder, chunks: readonly Uint8Array[]): Uint8Array[] {
  const decodedFrames: Uint8Array[] = [];
  for (const chunk of chunks) {
    frames.add(chunk);
    for (let nextFrame = frames.next(); nextFrame !== undefined; nextFrame = frames.next())
      decodedFrames.push(nextFrame);
  }
  return decodedFrames;
}

function splitAt(bytes: Uint8Array, offsets: readonly number[]): Uint8Array[] {
  const ends = [...offsets.map((offset) => offset % (bytes.length + 1)), bytes.length];
  const sorted = ends.sort((a, b) => a - b);
  return sorted.map((end, i) => bytes.subarray(sorted[i - 1] ?? 0, end));
}

describe('a stream of frames', () => {
  it('the frame decoder yields the same frames however the bytes are chunked', async () => {
    const messages = fc.array(fc.uint8Array({ maxLength: 50 }), { maxLength: 10 });
    await fc.assert(
      fc.property(messages, fc.array(fc.nat(), { maxLength: 12 }), (sent, offsets) => {
        const bytes = new Uint8Array(Buffer.concat(sent.map((message) => frame(message))));
        expect(readFrames(new FrameDecoder(BYTES_MAX), splitAt(bytes, offsets))).toEqual(sent);
      }),
    );
  });

  it('a frame that arrives in one chunk is not copied', () => {
    const chunk = frame(Buffer.from('whole'));
    const [decodedFrame] = readFrames(new FrameDecoder(BYTES_MAX), [chunk]);
    expect(decodedFrame!.buffer).toBe(chunk.buffer);
  });

  it('a reassembled frame is not overwritten while later frames are reassembled', () => {
    const [firstFrame, secondFrame] = [frame(Buffer.from('one')), frame(Buffer.from('two'))];
    const chunks = [...firstFrame, ...secondFrame].map((byte) => Uint8Array.of(byte));
    const decodedFrames = readFrames(new FrameDecoder(BYTES_MAX), chunks);
    expect(decodedFrames.map((bytes) => Buffer.from(bytes).toString())).toEqual(['one', 'two']);
  });

  it.each([-1, BYTES_MAX + 1, 2 ** 31 - 1, -(2 ** 31)])(
    'the frame decoder stops at the invalid frame length %d',
    (length) => {
      for (const offsets of [[], [1], [2, 3]]) {
        const frames = new FrameDecoder(BYTES_MAX);
        const bytes = Buffer.concat([
          frame(Buffer.from('good')),
          int(length),
          frame(Buffer.from('x')),
        ]);
        expect(readFrames(frames, splitAt(bytes, offsets)).length).toBe(1);
        expect(frames.rejectedLength).toBe(length);
        expect(readFrames(frames, [frame(Buffer.from('later'))])).toEqual([]);
      }
    },
  );

  it('the frame decoder accepts a frame of exactly the maximum size', () => {
    const sent = new Uint8Array(BYTES_MAX).fill(7);
    expect(readFrames(new FrameDecoder(BYTES_MAX), splitAt(frame(sent), [500]))[0]).toEqual(sent);
  });
});
