/** Tests when a client reports the requests that a drain waits for. */
import { expect, test } from 'vitest';
import { ActiveRequestReporter } from '../../../src/client/discovery/active-request-reporter.js';
import { ACTIVE_REPORT_TTL_MS } from '../../../src/common/model/limits.js';
import { TestTime } from '../../support/client/test-time.js';

function setUp(requests: number) {
  const time = new TestTime();
  const state = { requests, stream: {} as object | undefined, reads: 0 };
  const sent: number[] = [];
  const reporter = new ActiveRequestReporter({
    time,
    getStream: () => state.stream,
    sendReport: (rows) => sent.push(rows[0]?.requests ?? 0),
  });
  const source = () => {
    state.reads++;
    const { requests } = state;
    return requests === 0 ? [] : [{ service: 'web', id: 'a', requests, responding: 0 }];
  };
  reporter.track(source);
  return { time, state, sent, reporter, source };
}

test('requests are reported at once and when they change, and nothing runs after the last', async () => {
  const { time, state, sent } = setUp(2);
  await time.advance(0);
  expect(sent).toEqual([2]);
  for (state.requests of [1, 0]) await time.advance(1_000);
  const { reads } = state;
  await time.advance(60_000);
  expect([sent, state.reads]).toEqual([[2, 1, 0], reads]);
});

test('a change of the list that leaves no request behind sends nothing', async () => {
  const { time, sent, reporter } = setUp(0);
  await time.advance(60_000);
  reporter.close();
  expect(sent).toEqual([]);
});

test('a report is renewed before it expires, and repeated on a new stream', async () => {
  const { time, state, sent } = setUp(1);
  await time.advance(ACTIVE_REPORT_TTL_MS / 2);
  expect(sent.splice(0)).toEqual([1, 1, 1]);
  state.stream = undefined;
  await time.advance(250);
  state.stream = {};
  await time.advance(250);
  expect(sent).toEqual([1]);
});

test('a thousand changes in a second cause about ten reports', async () => {
  const { time, state, sent, reporter, source } = setUp(1);
  for (; state.requests < 1_000; state.requests++) {
    reporter.track(source);
    await time.advance(1);
  }
  expect(sent).toHaveLength(10);
});

test('a client that closes after its last request withdraws its report', async () => {
  const { time, state, sent, reporter } = setUp(1);
  await time.advance(0);
  state.requests = 0;
  reporter.close();
  expect(sent).toEqual([1, 0]);
});
