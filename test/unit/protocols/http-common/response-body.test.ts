/** Tests how large responses are assembled, compressed and time-sliced. */

import type { ServerResponse } from 'node:http';
import { PassThrough } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { runInSlices, TIME_SLICE_MS } from '../../../../src/common/lib/time/time-slicing.js';
import { writeBody } from '../../../../src/protocols/http-common/body-writer.js';
import { joinPlainBytes } from '../../../../src/protocols/http-common/gzip-blocks.js';
import {
  cachePart,
  encodeInSlices,
  joinLazily,
} from '../../../../src/protocols/http-common/response-body.js';
import { createLease } from '../../../support/protocols/response-lease.js';

test('any mix of text and cached parts, empty or large, is joined and compressed correctly', async () => {
  const text = fc
    .tuple(fc.string({ unit: 'grapheme', maxLength: 4 }), fc.constantFrom(0, 1, 127, 128, 40_000))
    .map(([unit, count]) => unit.repeat(count));
  const items = fc.array(fc.record({ text, isCached: fc.boolean() }));
  const property = fc.property(items, async (list) => {
    const serialize = (item: (typeof list)[number]) =>
      item.isCached ? cachePart(item, 'test', () => ['', item.text]) : item.text;
    const expected = list.flatMap((item) => item.text || []).join();
    for (const _ of ['first', 'cached']) {
      const body = await encodeInSlices(
        joinLazily(list, serialize, ','),
        systemTime,
        createLease(),
      );
      expect(String(body)).toBe(expected);
      expect(String(joinPlainBytes(body.chunks))).toBe(expected);
      expect(
        String(
          gunzipSync(
            Buffer.concat((await body.gzip(systemTime, createLease())).chunks as Buffer[]),
          ),
        ),
      ).toBe(expected);
    }
  });
  await fc.assert(property, { numRuns: 25 });
});

test('a part is serialized once for each list and format', async () => {
  const [list, serialize] = [{}, vi.fn(() => ['x'])];
  for (const key of ['json', 'xml', 'json'])
    await encodeInSlices(cachePart(list, key, serialize), systemTime, createLease());
  expect(serialize).toHaveBeenCalledTimes(2);
});

test('long computations take turns, pause after each slice, and survive the failure of one', async () => {
  let [nowMs, trace] = [0, ''];
  const timers: (() => void)[] = [];
  const after = (ms: number, run: () => void) => {
    timers.push(() => {
      trace += '.'.repeat(ms);
      run();
    });
    return () => {};
  };
  const time = { nowMs: () => nowMs, after };
  function* compute(name: string, stepCount: number) {
    for (let i = 0; i < stepCount; i++) {
      nowMs += TIME_SLICE_MS / 2;
      trace += name;
      yield;
    }
    if (name === 'b') throw new Error('failed');
    return name;
  }
  const results = Promise.allSettled(
    [compute('a', 5), compute('b', 3), compute('c', 1)].map((steps) => runInSlices(steps, time)),
  );
  while (timers.length === 1) timers.pop()!();
  expect(trace).toBe('aabbc..aa..b..a');
  expect(await results).toMatchObject([{ value: 'a' }, { status: 'rejected' }, { value: 'c' }]);
});

test('cached parts are decompressed only as fast as the client reads, until it leaves', async () => {
  const pieces = Array.from({ length: 30 }, (_, i) => `${i % 10}`.repeat(40_000));
  const body = await encodeInSlices(
    cachePart({}, 'test', () => pieces),
    systemTime,
    createLease(),
  );
  const [reader, leaver] = [new PassThrough(), new PassThrough()];
  for (const stream of [reader, leaver]) {
    const lease = createLease();
    const response = Object.assign(stream, { req: { socket: {} } }).on('close', () =>
      lease.close(),
    );
    writeBody(response as unknown as ServerResponse, body, lease, { wait: async () => {} });
  }
  expect(await readText(reader)).toBe(pieces.join(''));
  expect(leaver.writableLength).toBeLessThan(body.length / 3);
  const write = vi.spyOn(leaver, 'write');
  leaver.destroy();
  await new Promise(setImmediate);
  expect(write).not.toHaveBeenCalled();
});
