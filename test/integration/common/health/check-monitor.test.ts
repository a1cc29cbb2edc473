/**
 * Tests the health check monitor with real servers and a fake registration that records state
 * updates. The runner reports each state change to the catalog once and retries an update that
 * failed. Probes never overlap, and a server that hangs counts as failing.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { CheckMonitor, type CheckSink } from '../../../../src/common/health/local/check-monitor.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import type { CheckReport } from '../../../../src/common/model/health-check.js';
import type { InstanceState } from '../../../../src/common/model/instance.js';
import type { PeriodicCheck } from '../../../../src/common/model/periodic-check.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { startHttpServer, startUnresponsiveServer } from '../../../support/cli/check/servers.js';

/** Fake registration that records the state that each write gives a started instance. */
class FakeRegistration implements CheckSink {
  readonly #abortController = new AbortController();
  readonly reportedStates: InstanceState[] = [];
  readonly checks = new Map<string, CheckReport>();
  readonly logLines: string[] = [];
  failuresLeft = 0;

  async reportCheck(check: CheckReport) {
    if (this.failuresLeft-- > 0) throw new RollcallError('TIMEOUT', 'no', { outcome: 'unknown' });
    this.checks.set(check.id, check);
    return this.reportedStates.length > 0 ? this.markStarted() : { revision: 1 };
  }

  async markStarted() {
    const isDown = [...this.checks.values()].some(({ status }) => status === 'critical');
    this.reportedStates.push(isDown ? 'DOWN' : 'UP');
    return { revision: 1 };
  }

  onRecheck(): void {}

  end(): void {
    this.#abortController.abort();
  }

  runCheck(probes: string | string[], overrides: Partial<PeriodicCheck> = {}): Promise<void> {
    const timing = { intervalMs: 10, timeoutMs: 100, successesBeforePassing: 2 };
    const monitor = new CheckMonitor({
      checks: [probes].flat().map((probe, i) => ({ ...timing, id: `c${i}`, probe, ...overrides })),
      getEndpoint: () => ({ address: '127.0.0.1', port: 1, protocol: 'http' }),
      log: (_, text) => void this.logLines.push(text),
    });
    onTestFinished(() => this.end());
    monitor.stopOn(this.#abortController.signal);
    monitor.reportTo(this);
    return monitor.start();
  }
}

const httpTarget = (port: number): string => `http://127.0.0.1:${port}/`;

it('the check monitor reports each state change once and logs the reason', async () => {
  let status = 200;
  const port = await startHttpServer((_, response) => response.writeHead(status).end());
  const registration = new FakeRegistration();
  void registration.runCheck(httpTarget(port));
  await expect.poll(() => registration.reportedStates).toEqual(['UP']);
  status = 503;
  await expect.poll(() => registration.reportedStates).toEqual(['UP', 'DOWN']);
  status = 200;
  await expect.poll(() => registration.reportedStates).toEqual(['UP', 'DOWN', 'UP']);
  expect(registration.logLines).toContainEqual(expect.stringMatching(/^DOWN\b.*\b503\b.* \d+$/));
});

it('the health check monitor keeps the instance state when results alternate too quickly to reach the consecutive success or failure threshold', async () => {
  let requestCount = 0;
  const port = await startHttpServer((_, response) => {
    requestCount++;
    response.writeHead(requestCount % 2 === 0 ? 503 : 200).end();
  });
  const registration = new FakeRegistration();
  void registration.runCheck(httpTarget(port));
  await expect.poll(() => requestCount).toBeGreaterThan(12);
  expect(registration.reportedStates).toEqual([]);
});

it('the check monitor marks a hanging server DOWN and never overlaps probes', async () => {
  let isHung = false;
  let openRequests = 0;
  let maxOpenRequests = 0;
  const port = await startHttpServer((_, response) => {
    maxOpenRequests = Math.max(maxOpenRequests, ++openRequests);
    response.once('close', () => openRequests--);
    if (!isHung) response.end();
  });
  const registration = new FakeRegistration();
  void registration.runCheck(httpTarget(port), { timeoutMs: 40 });
  await expect.poll(() => registration.reportedStates).toEqual(['UP']);
  isHung = true;
  await expect.poll(() => registration.reportedStates).toEqual(['UP', 'DOWN']);
  expect(maxOpenRequests).toBe(1);
  expect(registration.logLines.join()).toContain('40ms');
});

it('the check monitor retries a state update that timed out, and logs the error once', async () => {
  const port = await startHttpServer((_, response) => response.end());
  const registration = new FakeRegistration();
  registration.failuresLeft = 3;
  void registration.runCheck(httpTarget(port));
  await expect.poll(() => registration.reportedStates).toEqual(['UP']);
  expect(registration.logLines.filter((text) => text.includes('TIMEOUT'))).toHaveLength(1);
});

it('the check monitor sends UP again when the server recovers after a DOWN update timed out', async () => {
  let status = 200;
  const port = await startHttpServer((_, response) => response.writeHead(status).end());
  const registration = new FakeRegistration();
  void registration.runCheck(httpTarget(port));
  await expect.poll(() => registration.reportedStates).toEqual(['UP']);
  registration.failuresLeft = 1;
  status = 503;
  await expect.poll(() => registration.logLines.some((text) => text.startsWith('DOWN'))).toBe(true);
  status = 200;
  // The DOWN update that timed out may still have been applied.
  await expect.poll(() => registration.reportedStates.at(-1)).toBe('UP');
  await expect.poll(() => registration.reportedStates.length).toBeGreaterThan(1);
});

it('the check monitor logs once that a STARTING server fails, and never marks it DOWN before it was healthy', async () => {
  const port = await startUnresponsiveServer();
  const registration = new FakeRegistration();
  void registration.runCheck(httpTarget(port), { timeoutMs: 10 });
  await expect.poll(() => registration.logLines).toEqual([mentioning('STARTING', '10ms')]);
  await sleep(0);
  expect(registration.reportedStates).toEqual([]);
});

it('the check monitor logs each new failure reason once, in both STARTING and DOWN', async () => {
  let status: number | undefined;
  const port = await startHttpServer((request, response) => {
    if (status === undefined) request.destroy();
    else response.writeHead(status).end();
  });
  const registration = new FakeRegistration();
  void registration.runCheck(httpTarget(port));
  const waitForLogLine = (...values: string[]) =>
    expect.poll(() => registration.logLines.at(-1)).toEqual(mentioning(...values));
  await waitForLogLine('STARTING');
  expect(registration.logLines[0]).toMatchInlineSnapshot(
    `"is still STARTING: check c0 is critical: connection reset, rev 1"`,
  );
  status = 404;
  await waitForLogLine('STARTING', '404');
  status = 200;
  await waitForLogLine('UP');
  status = 500;
  await waitForLogLine('DOWN', '500');
  status = 503;
  await waitForLogLine('DOWN', '503');
  expect(registration.logLines.at(-1)).toMatchInlineSnapshot(
    `"is still DOWN: check c0 is critical: 503 Service Unavailable"`,
  );
  expect(registration.logLines).toHaveLength(5);
});

it('the check monitor stops during a probe when the registration ends', async () => {
  const port = await startUnresponsiveServer();
  const registration = new FakeRegistration();
  const checkLoop = registration.runCheck(httpTarget(port), { timeoutMs: 60_000 });
  registration.end();
  await checkLoop;
  expect(registration.reportedStates).toEqual([]);
});

it('an instance with two checks is STARTING until both have passed, and DOWN when one fails', async () => {
  const statuses: Record<string, number> = { '/a': 200, '/b': 503 };
  const port = await startHttpServer(({ url }, response) =>
    response.writeHead(statuses[url!]!).end(),
  );
  const registration = new FakeRegistration();
  void registration.runCheck([`:${port}/a`, `:${port}/b`]);
  await expect.poll(() => registration.checks.size).toBe(2);
  expect(registration.reportedStates).toEqual([]);
  statuses['/b'] = 429;
  await expect.poll(() => registration.reportedStates).toEqual(['UP']);
  statuses['/a'] = 500;
  await expect.poll(() => registration.reportedStates).toEqual(['UP', 'DOWN']);
  expect(Object.fromEntries(registration.checks)).toEqual({
    c0: {
      id: 'c0',
      kind: 'http',
      status: 'critical',
      output: '500 Internal Server Error',
      recheckRevision: 0,
    },
    c1: {
      id: 'c1',
      kind: 'http',
      status: 'warning',
      output: '429 Too Many Requests',
      recheckRevision: 0,
    },
  });
});

it('a report that fails does not keep the results of other checks from the registration', async () => {
  const registration = new FakeRegistration();
  const reportedIds = new Set<string>();
  registration.reportCheck = async ({ id }) => {
    reportedIds.add(id);
    throw new RollcallError('TIMEOUT', 'no', { outcome: 'unknown' });
  };
  await registration.runCheck(['', ''], { probe: () => true, successesBeforePassing: 1 });
  await expect.poll(() => [...reportedIds]).toEqual(['c0', 'c1']);
  registration.end();
});

it('a monitor that is stopped during its first report does not mark the instance UP', async () => {
  const registration = new FakeRegistration();
  registration.reportCheck = async () => {
    registration.end();
    return { revision: 1 };
  };
  await registration.runCheck('', { probe: () => true, successesBeforePassing: 1 });
  await sleep(0);
  expect(registration.reportedStates).toEqual([]);
});
