/**
 * Tests the ZooKeeper reply writer: bytes taken from it are never overwritten by later writes, and
 * it can encode any safe integer as a zxid (transaction ID).
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ReplyWriter } from '../../../../../src/protocols/zookeeper/jute/reply-writer.js';
import { readReply } from '../../../../support/protocols/zookeeper/jute.js';

const GET_CHILDREN = 8;
const SYNC = 9;

function writeTextReply(writer: ReplyWriter, xid: number, text: string): void {
  writer.reply(xid, 1);
  writer.text(text);
  writer.end();
}

/** Splits the bytes into frames, without their length prefixes. */
function splitFrames(bytes: Uint8Array): Uint8Array[] {
  const frames: Uint8Array[] = [];
  const view = Buffer.from(bytes);
  for (let offset = 0; offset < view.length;) {
    const end = offset + 4 + view.readInt32BE(offset);
    frames.push(bytes.subarray(offset + 4, end));
    offset = end;
  }
  return frames;
}

const readTexts = (bytes: Uint8Array) =>
  splitFrames(bytes).map((frame) => readReply(frame, SYNC).fields[0]);

describe('the ZooKeeper reply writer', () => {
  it('the reply writer encodes text of any content and length', async () => {
    const anyText = fc.array(fc.string({ unit: 'grapheme', maxLength: 200 }));
    await fc.assert(
      fc.property(anyText, (texts) => {
        const writer = new ReplyWriter();
        for (const [i, text] of texts.entries()) writeTextReply(writer, i, text);
        const expected = texts.map((value) => ({ type: 'text', value }));
        expect(readTexts(writer.take())).toEqual(expected);
      }),
    );
  });

  it('the reply writer never overwrites bytes that were already taken', () => {
    const writer = new ReplyWriter();
    const texts = Array.from({ length: 3_000 }, (_, i) => `/${'x'.repeat(i % 90)}/${i}`);
    const takenBuffers = texts.map((text, i) => {
      writeTextReply(writer, i, text);
      return writer.take();
    });
    expect(takenBuffers.flatMap(readTexts)).toEqual(
      texts.map((value) => ({ type: 'text', value })),
    );
    expect(writer.take().length).toBe(0);
  });

  it('the reply writer grows its buffer in the middle of a frame without corrupting it', () => {
    const names = Array.from({ length: 20_000 }, (_, i) => `instance-${i}`);
    const writer = new ReplyWriter();
    writeTextReply(writer, 1, 'before');
    writer.take();
    writeTextReply(writer, 2, 'first');
    writer.reply(3, 1);
    writer.names(names);
    writer.end();
    const [first, second] = splitFrames(writer.take());
    expect(readReply(first!, SYNC)).toMatchObject({ xid: 2, fields: [{ value: 'first' }] });
    expect(readReply(second!, GET_CHILDREN)).toMatchObject({ xid: 3, fields: [{ value: names }] });
  });

  it('the reply writer starts a clean frame after an unfinished one was discarded', () => {
    const writer = new ReplyWriter();
    writer.reply(1, 1);
    writer.text('half');
    writer.take();
    writeTextReply(writer, 2, 'whole');
    expect(readTexts(writer.take())).toEqual([{ type: 'text', value: 'whole' }]);
  });

  it('the reply writer encodes any safe integer as a zxid', async () => {
    await fc.assert(
      fc.property(fc.maxSafeInteger(), (zxid) => {
        const writer = new ReplyWriter();
        writer.error(1, zxid, -101);
        expect(readReply(splitFrames(writer.take())[0]!, 1)).toMatchObject({ zxid, code: -101 });
      }),
    );
  });
});
