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
} from '../../../../src/cli/check/runner.js';
import type { CheckTarget } from '../../../../src/cli/parse.js';
import type { Instance, InstanceState } from '../../../../src/client/index.js';
import { RollcallError } from '../../../../src/model/errors.js';
import { startHttpServer, startUnresponsiveServer } from '../../../support/cli/check/servers.js';
import { mentioning } from '../../../support/errors.js';
import { instance } from '../../../support/instance.js';

/** Fake for the part of a registration that the health check runner uses. */
class Roll implements CheckedRegistration {
  readonly #over = new AbortController();
  readonly signal = this.#over.signal;
  readonly told: InstanceState[] = [];
  readonly said: string[] = [];
  refusals = 0;

  async setState(state: InstanceState): Promise<Instance> {
    if (this.refusals-- > 0) throw new RollcallError('TIMEOUT', 'no', { outcome: 'unknown' });
    this.told.push(state);
    return instance({ state });
  }

  end(): void {
    this.#over.abort();
  }

  follow(target: CheckTarget, terms: Partial<CheckOptions> = {}): Promise<void> {
    const log = (text: string): void => void this.said.push(text);
    const timing = { intervalMs: 10, timeoutMs: 100, rise: 2, fall: 2 };
    onTestFinished(() => this.end());
    return runHealthCheck(this, { target, ...timing, log, ...terms }, new AbortController().signal);
  }
}

const http = (port: number): CheckTarget => ({ type: 'http', url: `http://127.0.0.1:${port}/` });

it('the check runner reports each state change once and logs the reason', async () => {
  let status = 200;
  const port = await startHttpServer((_, response) => response.writeHead(status).end());
  const roll = new Roll();
  void roll.follow(http(port));
  await expect.poll(() => roll.told).toEqual(['UP']);
  status = 503;
  await expect.poll(() => roll.told).toEqual(['UP', 'DOWN']);
  status = 200;
  await expect.poll(() => roll.told).toEqual(['UP', 'DOWN', 'UP']);
  expect(roll.said).toContainEqual(expect.stringMatching(/^DOWN\b.*\b503\b.* \d+$/));
});

it('the check runner keeps the state when a server flaps faster than the rise and fall thresholds', async () => {
  let asked = 0;
  const port = await startHttpServer((_, response) => {
    asked++;
    response.writeHead(asked % 2 === 0 ? 503 : 200).end();
  });
  const roll = new Roll();
  void roll.follow(http(port));
  await expect.poll(() => asked).toBeGreaterThan(12);
  expect(roll.told).toEqual([]);
});

it('the check runner marks a hanging server DOWN and never overlaps probes', async () => {
  let isHung = false;
  let open = 0;
  let most = 0;
  const port = await startHttpServer((_, response) => {
    most = Math.max(most, ++open);
    response.once('close', () => open--);
    if (!isHung) response.end();
  });
  const roll = new Roll();
  void roll.follow(http(port), { timeoutMs: 40 });
  await expect.poll(() => roll.told).toEqual(['UP']);
  isHung = true;
  await expect.poll(() => roll.told).toEqual(['UP', 'DOWN']);
  expect(most).toBe(1);
  expect(roll.said.join()).toContain('40ms');
});

it('the check runner retries a state update that timed out, and logs the error once', async () => {
  const port = await startHttpServer((_, response) => response.end());
  const roll = new Roll();
  roll.refusals = 3;
  void roll.follow(http(port));
  await expect.poll(() => roll.told).toEqual(['UP']);
  expect(roll.said.filter((text) => text.includes('TIMEOUT'))).toHaveLength(1);
});

it('the check runner sends UP again when the server recovers after a DOWN update timed out', async () => {
  let status = 200;
  const port = await startHttpServer((_, response) => response.writeHead(status).end());
  const roll = new Roll();
  void roll.follow(http(port));
  await expect.poll(() => roll.told).toEqual(['UP']);
  roll.refusals = 1;
  status = 503;
  await expect.poll(() => roll.said.some((text) => text.startsWith('DOWN'))).toBe(true);
  status = 200;
  // The DOWN update that timed out may still have been applied.
  await expect.poll(() => roll.told.at(-1)).toBe('UP');
  await expect.poll(() => roll.told.length).toBeGreaterThan(1);
});

it('the check runner logs once that a STARTING server fails, and never marks it DOWN before it was healthy', async () => {
  const port = await startUnresponsiveServer();
  const roll = new Roll();
  void roll.follow({ type: 'http', url: `http://127.0.0.1:${port}/` }, { timeoutMs: 10 });
  await expect.poll(() => roll.said).toEqual([mentioning('STARTING', '10ms')]);
  await sleep(0);
  expect(roll.told).toEqual([]);
});

it('the check runner logs each new failure reason once, in both STARTING and DOWN', async () => {
  let status: number | undefined;
  const port = await startHttpServer((request, response) => {
    if (status === undefined) request.destroy();
    else response.writeHead(status).end();
  });
  const roll = new Roll();
  void roll.follow(http(port));
  const isSaid = (...values: string[]) =>
    expect.poll(() => roll.said.at(-1)).toEqual(mentioning(...values));
  await isSaid('STARTING');
  expect(roll.said[0]).toMatchInlineSnapshot(
    `"is still STARTING: health check fails: connection reset"`,
  );
  status = 404;
  await isSaid('STARTING', '404');
  status = 200;
  await isSaid('UP');
  status = 500;
  await isSaid('DOWN', '500');
  status = 503;
  await isSaid('DOWN', '503');
  expect(roll.said.at(-1)).toMatchInlineSnapshot(
    `"is still DOWN: health check fails: answered with status 503"`,
  );
  expect(roll.said).toHaveLength(5);
});

it('the check runner stops during a probe when the registration ends', async () => {
  const port = await startUnresponsiveServer();
  const roll = new Roll();
  const following = roll.follow(http(port), { timeoutMs: 60_000 });
  roll.end();
  await following;
  expect(roll.told).toEqual([]);
});
