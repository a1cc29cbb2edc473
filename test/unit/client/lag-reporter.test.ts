/** Tests when and what an agent reports about its polling clients. */

import { expect, test } from 'vitest';
import { LagReporter } from '../../../src/client/discovery/lag-reporter.js';
import type { PollInterval } from '../../../src/common/gen/index.js';
import { POLL_REPORT_ROWS_MAX, POLLER_IDLE_TIMEOUT_MS } from '../../../src/common/model/limits.js';
import { createLag } from '../../support/builders/lag.js';
import { TestTime } from '../../support/client/test-time.js';

/** A lag can take two rows. */
const SERVICES_MAX = POLL_REPORT_ROWS_MAX / 2;

function createReporter() {
  const time = new TestTime();
  const link: { stream: object | undefined } = { stream: {} };
  const reports: (readonly PollInterval[])[] = [];
  const reporter = new LagReporter({
    time,
    sendReport: (takePolls) => {
      const polls = link.stream === undefined ? [] : takePolls(link.stream);
      if (polls.length > 0)
        reports.push(polls.map(({ service, intervalMs }) => ({ service, intervalMs })));
    },
  });
  /** Advances the clock, and returns the reports that were sent meanwhile. */
  const advance = (ms: number) => time.advance(ms).then(() => reports.splice(0));
  const report = (service: string, lagMs: number) => reporter.report(createLag({ service, lagMs }));
  return { report, link, advance };
}

test('the first poll is reported at once, and the slowest later one after a second', async () => {
  const { report, advance } = createReporter();
  report('web', 5_000);
  expect(await advance(0)).toEqual([[{ service: 'web', intervalMs: 5_000 }]]);
  for (const intervalMs of [400, 700, 300]) report('web', intervalMs);
  expect(await advance(999)).toEqual([]);
  expect(await advance(10_000)).toEqual([[{ service: 'web', intervalMs: 700 }]]);
});

test('a new stream gets the slowest interval again, until the clients count as gone', async () => {
  const { report, link, advance } = createReporter();
  report('web', 5_000);
  await advance(0);
  link.stream = undefined;
  report('web', 400);
  expect(await advance(3_000)).toEqual([]);
  link.stream = {};
  expect(await advance(POLLER_IDLE_TIMEOUT_MS)).toEqual([[{ service: 'web', intervalMs: 5_000 }]]);
  link.stream = {};
  expect(await advance(3_000)).toEqual([]);
});

test('services that do not fit in a report go first in the next one', async () => {
  const { report, advance } = createReporter();
  const recordAll = () => {
    for (let i = 0; i <= SERVICES_MAX; i++) report(`s${i}`, 1_000);
  };
  recordAll();
  expect((await advance(0))[0]).toHaveLength(SERVICES_MAX);
  recordAll();
  expect((await advance(1_000))[0]![0]!.service).toBe(`s${SERVICES_MAX}`);
});
