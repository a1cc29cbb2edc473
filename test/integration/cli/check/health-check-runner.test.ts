/**
 * Tests the health check runner with real servers and a fake registration that records state
 * updates. The runner reports each state change to the catalog once and retries an update that
 * failed. Probes never overlap, and a server that hangs counts as failing.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import {
  type CheckedRegistration,
  type CheckOptions,
  runHealthCheck,
} from '../../../../src/cli/check/health-check-runner.js';
import type { CheckTarget } from '../../../../src/cli/option-parsers.js';
import type { Instance, InstanceState } from '../../../../src/client/index.js';
import { RollcallError } from '../../../../src/model/errors.js';
import { startHttpServer, startUnresponsiveServer } from '../../../support/cli/check/servers.js';
import { mentioning } from '../../../support/errors.js';
import { instance } from '../../../support/instance.js';

/** Fake for the part of a registration that the health check runner uses. */
class FakeRegistration implements CheckedRegistration {
  readonly #abortController = new AbortController();
  readonly signal = this.#abortController.signal;
  readonly reportedStates: InstanceState[] = [];
  readonly logLines: string[] = [];
  failuresLeft = 0;

  async setState(state: InstanceState): Promise<Instance> {
    if (this.failuresLeft-- > 0) throw new RollcallError('TIMEOUT', 'no', { outcome: 'unknown' });
    this.reportedStates.push(state);
    return instance({ state });
  }

  end(): void {
    this.#abortController.abort();
  }

  runCheck(target: CheckTarget, overrides: Partial<CheckOptions> = {}): Promise<void> {
    const log = (text: string): void => void this.logLines.push(text);
    const timing = { intervalMs: 10, timeoutMs: 100, rise: 2, fall: 2 };
    onTestFinished(() => this.end());
    return runHealthCheck(
      this,
      { target, ...timing, log, ...overrides },
      new AbortController().signal,
    );
  }
}

const httpTarget = (port: number): CheckTarget => ({
  type: 'http',
  url: `http://127.0.0.1:${port}/`,
});

it('the check runner reports each state change once and logs the reason', async () => {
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

it('the health check runner keeps the instance state when results alternate too quickly to reach the consecutive success or failure threshold', async () => {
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

it('the check runner marks a hanging server DOWN and never overlaps probes', async () => {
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

it('the check runner retries a state update that timed out, and logs the error once', async () => {
  const port = await startHttpServer((_, response) => response.end());
  const registration = new FakeRegistration();
  registration.failuresLeft = 3;
  void registration.runCheck(httpTarget(port));
  await expect.poll(() => registration.reportedStates).toEqual(['UP']);
  expect(registration.logLines.filter((text) => text.includes('TIMEOUT'))).toHaveLength(1);
});

it('the check runner sends UP again when the server recovers after a DOWN update timed out', async () => {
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

it('the check runner logs once that a STARTING server fails, and never marks it DOWN before it was healthy', async () => {
  const port = await startUnresponsiveServer();
  const registration = new FakeRegistration();
  void registration.runCheck({ type: 'http', url: `http://127.0.0.1:${port}/` }, { timeoutMs: 10 });
  await expect.poll(() => registration.logLines).toEqual([mentioning('STARTING', '10ms')]);
  await sleep(0);
  expect(registration.reportedStates).toEqual([]);
});

it('the check runner logs each new failure reason once, in both STARTING and DOWN', async () => {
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
    `"is still STARTING: health check fails: connection reset"`,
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
    `"is still DOWN: health check fails: responded with status 503"`,
  );
  expect(registration.logLines).toHaveLength(5);
});

it('the check runner stops during a probe when the registration ends', async () => {
  const port = await startUnresponsiveServer();
  const registration = new FakeRegistration();
  const checkLoop = registration.runCheck(httpTarget(port), { timeoutMs: 60_000 });
  registration.end();
  await checkLoop;
  expect(registration.reportedStates).toEqual([]);
});
