import { expect, it } from 'vitest';
import { codec } from '../../../../src/common/rpc/service-definitions.js';
import { frameWatchResponses } from '../../../../src/protocols/grpc/watch-encoder.js';

it('streams share frames only for the same watch ID and the same responses', () => {
  const responses = [1, 2].map((bookmark) => [codec('WatchResponse').encode({ bookmark })]);
  for (const [id, bookmark] of [
    [1, 1],
    [2, 1],
    [2, 2],
    [1, 2],
  ] as const) {
    const frames = frameWatchResponses(id, responses[bookmark - 1]!);
    expect(frameWatchResponses(id, responses[bookmark - 1]!)).toBe(frames);
    expect(frames.map((frame) => codec('StreamResponse').decode(frame))).toMatchObject([
      { items: [{ watch: { id, response: { bookmark } } }] },
    ]);
  }
  expect(frameWatchResponses(1, [])).toEqual([]);
});
