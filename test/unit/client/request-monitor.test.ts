/** Tests when a server reports that its requests have stopped succeeding. */
import { expect, test } from 'vitest';
import { RequestMonitor } from '../../../src/client/registration/request-monitor.js';
import { SynchronousTime } from '../../support/simulation/synchronous-time.js';

let names = 0;
const createName = () => `${names++}`.replace(/\d/g, (digit) => 'abcdefghij'[Number(digit)]!);

/** Returns a monitor that has seen 40 successes, 125 ms apart. */
function setUp(getPath = (_: number) => '/') {
  const time = new SynchronousTime();
  const reports: string[] = [];
  const monitor = new RequestMonitor(time, (kind) => void reports.push(kind));
  const call = (path: string, outcome: 'ok' | 'error' | 'stuck' | 'stream', thenMs = 125) => {
    const close = monitor.onRequest(path, () => outcome === 'ok' || outcome === 'stream');
    if (outcome === 'ok' || outcome === 'error') close();
    time.advance(thenMs);
  };
  const repeat = (count: number, run: (i: number) => void) => {
    for (let i = 0; i < count; i++) run(i);
  };
  repeat(40, (i) => call(getPath(i), 'ok'));
  return { time, reports, monitor, call, repeat };
}

test.each(['error', 'stuck'] as const)('%s: it fails 250 ms after the third request', (outcome) => {
  const { time, reports, call, repeat } = setUp();
  repeat(2, () => call('/', outcome, 10_000));
  call('/', outcome, 249);
  expect(reports).toEqual([]);
  time.advance(2);
  expect(reports).toEqual(['failing']);
  call('/', 'ok', 10_000);
  expect(reports).toEqual(['failing', 'recovered']);
});

test.each([
  ['one path', () => '/'],
  ['paths with IDs', (i: number) => `/v1/users/${i}?page=${i}`],
  ['paths with names', () => `/wiki/${createName()}`],
  ['several routes', (i: number) => ['/cart', '/items', '/search'][i % 3]!],
])('a health check of any name does not hide the failures of %s', (_, getPath) => {
  const { reports, call, repeat } = setUp((i) => (i % 16 === 0 ? '/v1/check' : getPath(i)));
  repeat(100, (i) => {
    call(getPath(i), 'error');
    if (i % 8 === 1) call('/v1/check', 'ok', 0);
  });
  expect(new Set(reports)).toEqual(new Set(['failing', 'half-open']));
  call(getPath(1), 'ok');
  expect(reports.at(-1)).toBe('recovered');
});

test.each(['/', '/poison'])('poison requests to %s beside successes are no failure', (path) => {
  const { reports, call, repeat } = setUp();
  repeat(100, () => {
    repeat(12, () => call(path, 'error', 10));
    call('/', 'ok', 5);
  });
  expect(reports).toEqual([]);
});

test.each(['error', 'stuck'] as const)(
  '%s on a route without successes is no failure',
  (outcome) => {
    const { reports, call, repeat } = setUp();
    repeat(5, () => call('/poll', outcome, 5_000));
    expect(reports).toEqual([]);
  },
);

test('the success of a new route ends a failure', () => {
  const { reports, call, repeat } = setUp();
  repeat(5, () => call('/', 'error'));
  call('/items', 'ok');
  expect(reports).toEqual(['failing', 'recovered']);
});

test('if only a minor route is still used, callers avoid the server for a second', () => {
  const { reports, call, repeat } = setUp((i) => (i === 0 ? '/items' : '/import'));
  repeat(4, () => call('/import', 'error'));
  repeat(70, () => call('/items', 'ok', 1_000));
  expect(reports).toEqual(['failing', ...new Array(60).fill('half-open'), 'recovered']);
});

test.each(['error', 'stuck'] as const)(
  '%s: trial requests come at growing intervals',
  (outcome) => {
    const { time, reports, call, repeat } = setUp();
    repeat(4, () => call('/', outcome));
    const trials: number[] = [];
    for (let second = 1; second <= 60; second++) {
      time.advance(1_000);
      if (reports.at(-1) !== 'half-open') continue;
      trials.push(second);
      call('/', outcome, 0);
      expect(reports.at(-1)).toBe('failing');
    }
    expect(trials).toEqual([1, 3, 9, 24, 39, 54]);
    time.advance(15_000);
    call('/', 'ok', 0);
    expect(reports.at(-1)).toBe('recovered');
  },
);

test('a few errors of the main route are no failure while another route succeeds', () => {
  const { reports, call, repeat } = setUp((i) => (i === 0 ? '/items' : '/import'));
  repeat(3, () => call('/import', 'error', 10));
  repeat(100, () => call('/items', 'ok', 100));
  expect(reports).toEqual([]);
});

test('an outage does not hide the next one', () => {
  const { reports, call, repeat } = setUp();
  repeat(160, () => call('/', 'error'));
  repeat(200, () => call('/', 'ok'));
  expect(reports.at(-1)).toBe('recovered');
  repeat(5, () => call('/', 'error'));
  expect(reports.at(-1)).toBe('failing');
});

test('long polls are no failure once the server has seen one', () => {
  const time = new SynchronousTime();
  const reports: string[] = [];
  const monitor = new RequestMonitor(time, (kind) => void reports.push(kind));
  for (let round = 0; round < 20; round++) {
    let isDone = false;
    const polls = Array.from({ length: 10 }, () => monitor.onRequest('/poll', () => isDone));
    time.advance(30_000);
    isDone = true;
    for (const close of polls) close();
  }
  expect(reports).toEqual([]);
});

test('a server with sporadic errors needs a longer run of them', () => {
  const { reports, call, repeat } = setUp();
  for (const failures of [2, 6]) {
    repeat(failures, () => call('/', 'error', 1_000));
    call('/', 'ok');
  }
  expect(reports).toEqual([]);
  repeat(300, () => call('/', 'ok'));
  repeat(5, () => call('/', 'error'));
  expect(reports).toEqual(['failing']);
});

test('a stream succeeds with its headers', () => {
  const { time, reports, call, repeat } = setUp();
  repeat(10, () => call('/', 'stream'));
  time.advance(10_000);
  expect(reports).toEqual([]);
});

test('a failure ends if no trial request comes for a minute', () => {
  const { time, reports, call, repeat } = setUp();
  repeat(3, () => call('/', 'error'));
  time.advance(3_600_000);
  expect(reports).toEqual(['failing', ...new Array(60).fill('half-open'), 'recovered']);
});

test('a closed monitor reports nothing more', () => {
  const { time, reports, monitor, call, repeat } = setUp();
  repeat(5, () => call('/', 'error'));
  const close = monitor.onRequest('/', () => true);
  monitor.close();
  close();
  time.advance(10_000);
  expect(reports).toEqual(['failing']);
});
