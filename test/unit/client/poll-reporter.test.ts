/** Tests when and what an agent reports about its polling clients. */
import { expect, test } from 'vitest';
import { PollReporter } from '../../../src/client/discovery/poll-reporter.js';
import type { PollInterval } from '../../../src/common/gen/index.js';
import { POLL_REPORT_ROWS_MAX, POLLER_IDLE_TIMEOUT_MS } from '../../../src/common/model/limits.js';
import { TestTime } from '../../support/client/test-time.js';

function createReporter() {
  const time = new TestTime();
  const link: { stream: object | undefined } = { stream: {} };
  const reports: (readonly PollInterval[])[] = [];
  const reporter = new PollReporter({
    time,
    sendReport: (takePolls) => {
      const polls = link.stream === undefined ? [] : takePolls(link.stream);
      if (polls.length > 0) reports.push(polls);
    },
  });
  /** Advances the clock, and returns the reports that were sent meanwhile. */
  const advance = (ms: number) => time.advance(ms).then(() => reports.splice(0));
  return { reporter, link, advance };
}

test('the first poll is reported at once, and the slowest later one after a second', async () => {
  const { reporter, advance } = createReporter();
  reporter.record('web', 5_000);
  expect(await advance(0)).toEqual([[{ service: 'web', intervalMs: 5_000 }]]);
  for (const intervalMs of [400, 699.5, 300]) reporter.record('web', intervalMs);
  for (const intervalMs of [250, Number.POSITIVE_INFINITY]) reporter.record('db', intervalMs);
  expect(await advance(999)).toEqual([]);
  expect(await advance(10_000)).toEqual([[{ service: 'web', intervalMs: 700 }]]);
});

test('a new stream gets the slowest interval again, until the clients count as gone', async () => {
  const { reporter, link, advance } = createReporter();
  reporter.record('web', 5_000);
  await advance(0);
  link.stream = undefined;
  reporter.record('web', 400);
  expect(await advance(3_000)).toEqual([]);
  link.stream = {};
  expect(await advance(POLLER_IDLE_TIMEOUT_MS)).toEqual([[{ service: 'web', intervalMs: 5_000 }]]);
  link.stream = {};
  expect(await advance(3_000)).toEqual([]);
});

test('services that do not fit in a report go first in the next one', async () => {
  const { reporter, advance } = createReporter();
  const recordAll = () => {
    for (let i = 0; i <= POLL_REPORT_ROWS_MAX; i++) reporter.record(`s${i}`, 1_000);
  };
  recordAll();
  expect((await advance(0))[0]).toHaveLength(POLL_REPORT_ROWS_MAX);
  recordAll();
  expect((await advance(1_000))[0]![0]!.service).toBe(`s${POLL_REPORT_ROWS_MAX}`);
});
