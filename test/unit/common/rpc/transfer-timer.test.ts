/** Tests the age of a message that arrives in several chunks. */
import { expect, test } from 'vitest';
import { TransferTimer } from '../../../../src/common/rpc/transfer-timer.js';

test('each message has its own age, and whole messages have none', () => {
  let nowMs = 0;
  const timer = new TransferTimer({ nowMs: () => (nowMs += 100) });
  const chunks = [
    { messages: 2, buffered: 0, ageMs: undefined },
    { messages: 1, buffered: 10, ageMs: 0 },
    { messages: 0, buffered: 20, ageMs: 100 },
    { messages: 1, buffered: 5, ageMs: 200 },
    { messages: 1, buffered: 0, ageMs: 100 },
    { messages: 1, buffered: 0, ageMs: undefined },
  ];
  for (const { messages, buffered, ageMs } of chunks)
    expect(timer.recordChunk(messages, buffered)).toBe(ageMs);
});
