/**
 * Contract tests for checkpoint transfer between members, run for every transport together with the
 * tests in transport.ts.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { asIndex, asTerm } from '../../../src/common/model/id-types.js';
import { PEER_CHUNK_BYTES } from '../../../src/server/transport/limits.js';
import type {
  CheckpointChunk,
  CheckpointRequest,
} from '../../../src/server/transport/transport.js';
import {
  linkMembers,
  type Member,
  memberId,
  startMember,
  type TransportsUnderTest,
  until,
} from './transport.js';

async function* generateChunks(count: number): AsyncGenerator<CheckpointChunk> {
  for (let i = 0; i < count; i++) {
    const done = i === count - 1;
    const chunk = { rows: Uint8Array.of(i, i), done };
    yield i === 0 ? { meta: Uint8Array.of(7), ...chunk } : chunk;
  }
}

async function collectChunks(source: AsyncIterable<CheckpointChunk>): Promise<CheckpointChunk[]> {
  const chunks: CheckpointChunk[] = [];
  for await (const { meta, rows, done } of source) {
    chunks.push(meta === undefined ? { rows, done } : { meta, rows, done });
  }
  return chunks;
}

const REQUEST: CheckpointRequest = { index: asIndex(9), term: asTerm(2), afterKey: undefined };

export function describeCheckpointTransfer(
  name: string,
  create: () => Promise<TransportsUnderTest>,
): void {
  describe(`${name} transfers a checkpoint`, () => {
    let fixture: TransportsUnderTest;
    let a: Member;
    let b: Member;
    beforeEach(async () => {
      fixture = await create();
      a = await startMember(fixture, 'a');
      b = await startMember(fixture, 'b');
    });
    afterEach(() => fixture.dispose());

    it('fetchCheckpoint delivers every chunk in order', async () => {
      await linkMembers([a, b]);
      b.recorder.chunks = () => generateChunks(20);
      const chunks = await collectChunks(a.transport.fetchCheckpoint(b.id, REQUEST));
      expect(chunks).toHaveLength(20);
      expect(chunks[0]).toEqual({
        meta: Uint8Array.of(7),
        rows: Uint8Array.of(0, 0),
        done: false,
      });
      expect(chunks.map((chunk) => chunk.rows[0])).toEqual(Array.from({ length: 20 }, (_, i) => i));
      expect(chunks.at(-1)!.done).toBe(true);
    });

    it.each([0, PEER_CHUNK_BYTES, PEER_CHUNK_BYTES + 1, 1_000_000])(
      'fetchCheckpoint delivers %i bytes of rows, and marks each fragment but the last as partial',
      async (length) => {
        await linkMembers([a, b]);
        const rows = Uint8Array.from({ length }, (_, i) => i % 251);
        b.recorder.chunks = async function* () {
          yield { meta: Uint8Array.of(7), rows, done: true };
        };
        const chunks: CheckpointChunk[] = [];
        for await (const chunk of a.transport.fetchCheckpoint(b.id, REQUEST)) chunks.push(chunk);
        expect(Buffer.concat(chunks.map((chunk) => chunk.rows)).equals(rows)).toBe(true);
        expect(chunks.map(({ meta, partial = false, done }) => [meta?.[0], partial, done])).toEqual(
          chunks.map((_, i) => [
            i === 0 ? 7 : undefined,
            i < chunks.length - 1,
            i === chunks.length - 1,
          ]),
        );
      },
    );

    it('fetchCheckpoint passes the request, including the resume key, to the source member', async () => {
      await linkMembers([a, b]);
      b.recorder.chunks = () => generateChunks(1);
      const request = { ...REQUEST, afterKey: Uint8Array.of(1, 2, 3) };
      await collectChunks(a.transport.fetchCheckpoint(b.id, REQUEST));
      await collectChunks(a.transport.fetchCheckpoint(b.id, request));
      expect(b.recorder.requests).toHaveLength(2);
      expect(b.recorder.requests[0]).toEqual(REQUEST);
      expect(b.recorder.requests[1]!.index).toBe(9);
      expect(b.recorder.requests[1]!.afterKey).toEqual(request.afterKey);
    });

    it('fetchCheckpoint fails with UNAVAILABLE when the source fails, ends early or is unknown', async () => {
      await linkMembers([a, b]);
      const unavailable = { code: 'UNAVAILABLE' };
      b.recorder.chunks = async function* () {
        yield { rows: Uint8Array.of(1), done: false };
        throw new Error('disk on fire');
      };
      const failing = collectChunks(a.transport.fetchCheckpoint(b.id, REQUEST));
      await expect(failing).rejects.toMatchObject(unavailable);
      b.recorder.chunks = async function* () {
        yield { rows: Uint8Array.of(1), done: false };
      };
      const truncated = collectChunks(a.transport.fetchCheckpoint(b.id, REQUEST));
      await expect(truncated).rejects.toMatchObject(unavailable);
      const unknownPeer = collectChunks(a.transport.fetchCheckpoint(memberId('x'), REQUEST));
      await expect(unknownPeer).rejects.toMatchObject(unavailable);
    });

    it('fetchCheckpoint stops the source when the receiver stops reading', async () => {
      await linkMembers([a, b]);
      let stopped = false;
      b.recorder.chunks = async function* () {
        try {
          for (let i = 0; ; i++) yield { rows: new Uint8Array(50_000).fill(i), done: false };
        } finally {
          stopped = true;
        }
      };
      for await (const chunk of a.transport.fetchCheckpoint(b.id, REQUEST)) {
        if (chunk.rows[0] === 3) break;
      }
      await until(() => expect(stopped).toBe(true));
    });
  });
}
