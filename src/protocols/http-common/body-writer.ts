/**
 * Writes response bodies with backpressure. A slow client holds only its current write, because
 * decompression and TLS would otherwise make a copy of a shared body for each connection.
 */
import type { ServerResponse } from 'node:http';
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import { type Chunk, joinPlainBytes } from './gzip-blocks.js';
import { HTTP_SMALL_RESPONSE_BYTES_MAX } from './limits.js';
import type { ResponseScheduler } from './request-limits.js';
import type { ResponseBody } from './response-body.js';
import type { ResponseLease } from './response-lease.js';

/** Writes the body and ends the response. The lease must hold the body, or all of its large chunks. */
export function writeBody(
  response: ServerResponse,
  body: ResponseBody,
  lease: ResponseLease,
  scheduler: Pick<ResponseScheduler, 'wait'>,
): void {
  if (response.req.method === 'HEAD') response.end();
  else if (body.length <= HTTP_SMALL_RESPONSE_BYTES_MAX) response.end(joinPlainBytes(body.chunks));
  else writeBatches(response, body, lease, scheduler).catch((error) => response.destroy(error));
}

async function writeBatches(
  response: ServerResponse,
  { chunks, length }: ResponseBody,
  lease: ResponseLease,
  scheduler: Pick<ResponseScheduler, 'wait'>,
): Promise<void> {
  const isCopied = 'encrypted' in response.req.socket || !chunks.every(Buffer.isBuffer);
  const getBatchBytes = () => (isCopied ? lease.copyBytesMax : HTTP_IMMEDIATE_RESPONSE_BYTES_MAX);
  let [unsentBytes, unpacedBytes, wake] = [length, 0, () => {}];
  response.once('close', () => wake());
  for (const { batch, bytes } of splitBatches(chunks, getBatchBytes)) {
    if (lease.isAbandoned) return;
    unpacedBytes += bytes;
    lease.beginWrite(isCopied ? bytes : 0, () => response.destroy());
    await new Promise<void>((resolve) => {
      wake = resolve;
      const buffers = isCopied ? [joinPlainBytes(batch)] : batch;
      for (const buffer of buffers.slice(0, -1)) response.write(buffer);
      response.write(buffers.at(-1), () => resolve());
    });
    lease.endWrite();
    unsentBytes -= bytes;
    if (unpacedBytes < HTTP_IMMEDIATE_RESPONSE_BYTES_MAX || unsentBytes === 0) continue;
    // A write that the kernel takes at once completes without leaving this event-loop iteration.
    await scheduler.wait(unpacedBytes);
    unpacedBytes = 0;
  }
  response.end();
}

/** A batch exceeds its size only by a compressed chunk, which cannot be split. */
function* splitBatches(chunks: readonly Chunk[], getBatchBytes: () => number) {
  let [batch, bytes, batchBytes] = [[] as Chunk[], 0, getBatchBytes()];
  for (const chunk of chunks)
    for (let start = 0; start < chunk.length;) {
      const end = start + batchBytes - bytes;
      const isWhole = !Buffer.isBuffer(chunk) || (start === 0 && end >= chunk.length);
      const part = isWhole ? chunk : chunk.subarray(start, end);
      batch.push(part);
      start += part.length;
      bytes += part.length;
      if (bytes < batchBytes) continue;
      yield { batch, bytes };
      [batch, bytes, batchBytes] = [[], 0, getBatchBytes()];
    }
  if (bytes > 0) yield { batch, bytes };
}
