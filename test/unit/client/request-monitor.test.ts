/** Tests when a server reports that its requests have stopped succeeding. */
import { expect, test } from 'vitest';
import { RequestMonitor } from '../../../src/client/registration/request-monitor.js';
import { SynchronousTime } from '../../support/simulation/synchronous-time.js';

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
  time.advance(2_001);
  expect(reports).toEqual(['failing', 'failing', 'failing']);
  call('/', 'ok', 10_000);
  expect(reports.slice(3)).toEqual(['recovered']);
});

test.each([
  ['one path', () => '/'],
  ['paths with IDs', (i: number) => `/v1/users/${i}?page=${i}`],
  ['several routes', (i: number) => ['/cart', '/items', '/search'][i % 3]!],
])('a health check of any name does not hide the failures of %s', (_, getPath) => {
  const { reports, call, repeat } = setUp((i) => (i % 16 === 0 ? '/v1/check' : getPath(i)));
  repeat(100, (i) => {
    call(getPath(i), 'error');
    call('/v1/check', 'ok', 0);
  });
  expect(new Set(reports)).toEqual(new Set(['failing']));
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

test('after poison requests to an idle server, the success of any route ends the failure', () => {
  const { reports, call, repeat } = setUp();
  repeat(5, () => call('/poison', 'error'));
  call('/rare', 'ok');
  expect(reports).toEqual(['failing', 'recovered']);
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

test('a failure ends after a minute, so that an idle server is tried again', () => {
  const { time, reports, call, repeat } = setUp();
  repeat(3, () => call('/', 'error'));
  time.advance(3_600_000);
  expect(reports).toEqual([...new Array(60).fill('failing'), 'recovered']);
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
