/**
 * Tests that a webhook is delivered despite transient failures, and that retries are limited. Uses
 * real HTTP servers that fail at first.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { beforeEach, expect, it, vi } from 'vitest';
import { toInstanceJson } from '../../../../src/cli/json-output.js';
import {
  type Notification,
  postWithRetries,
  type WebhookTiming,
} from '../../../../src/cli/watch/hooks.js';
import { findClosedPort, startHttpServer } from '../../../support/cli/check/servers.js';
import { mentioning } from '../../../support/errors.js';
import { instance } from '../../../support/instance.js';

const NOTICE: Notification = {
  type: 'join',
  time: '2026-01-01T00:00:00.000Z',
  revision: 7,
  service: 'web',
  instance: toInstanceJson(instance()),
  instances: [],
  urls: [],
};
const FAST_TIMING: WebhookTiming = { timeoutMs: 150, attempts: 4, backoffMs: 1, backoffMsMax: 4 };

/**
 * Stands in for the timeout signal of the current webhook attempt. It fires only when the receiver
 * hangs, so that a busy test machine cannot make other attempts time out.
 */
let attemptTimeout: AbortController;
beforeEach(() => {
  const timeout = vi.spyOn(AbortSignal, 'timeout').mockImplementation(() => {
    attemptTimeout = new AbortController();
    return attemptTimeout.signal;
  });
  return () => timeout.mockRestore();
});

interface Received {
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/**
 * Starts a webhook receiver that responds with these statuses in order and then repeats the last
 * one. `hang` sends no response.
 */
async function startReceiver(...statuses: (number | 'hang')[]) {
  const received: Received[] = [];
  const port = await startHttpServer((request, response) => {
    let body = '';
    request.setEncoding('utf8').on('data', (text: string) => (body += text));
    request.on('end', () => {
      received.push({ headers: request.headers, body });
      const nextStatus = statuses[Math.min(received.length, statuses.length) - 1]!;
      if (nextStatus === 'hang') attemptTimeout.abort(new DOMException('too late', 'TimeoutError'));
      else response.writeHead(nextStatus, { location: '/elsewhere' }).end();
    });
  });
  return { url: `http://127.0.0.1:${port}/roll`, received };
}

function post(url: string, signal = new AbortController().signal) {
  return postWithRetries(url, NOTICE, { timing: FAST_TIMING, signal });
}

it('a webhook posts the event as JSON, with revision and idempotency key headers', async () => {
  const { url, received } = await startReceiver(204);
  expect(await post(url)).toBeUndefined();
  expect(JSON.parse(received[0]!.body)).toEqual(NOTICE);
  expect(received[0]!.headers).toMatchObject({
    'content-type': 'application/json',
    'rollcall-revision': '7',
    'idempotency-key': 'web/7/join/blue',
  });
});

it('a webhook retries after a 5xx response or a timeout, with the same idempotency key', async () => {
  const { url, received } = await startReceiver(500, 'hang', 503, 200);
  expect(await post(url)).toBeUndefined();
  const keys = received.map(({ headers }) => headers['idempotency-key']);
  expect(keys).toEqual(Array(4).fill('web/7/join/blue'));
  expect(AbortSignal.timeout).toHaveBeenLastCalledWith(FAST_TIMING.timeoutMs);
});

it('a webhook gives up after the maximum number of attempts and reports the reason', async () => {
  const { url, received } = await startReceiver(500);
  expect(await post(url)).toEqual({ reason: mentioning('500'), attempts: 4 });
  expect(received).toHaveLength(4);
  const closedUrl = `http://127.0.0.1:${await findClosedPort()}/`;
  expect(await post(closedUrl)).toEqual({ reason: 'ECONNREFUSED', attempts: 4 });
});

it.each([301, 400, 404, 410, 422])(
  'a webhook does not retry after the response status %i',
  async (status) => {
    const { url, received } = await startReceiver(status, 200);
    expect(await post(url)).toEqual({ reason: mentioning(String(status)), attempts: 1 });
    expect(received).toHaveLength(1);
  },
);

it('a webhook stops retrying when its signal is aborted', async () => {
  const stop = new AbortController();
  const port = await startHttpServer((_, response) => {
    stop.abort();
    response.writeHead(500).end();
  });
  const undelivered = await post(`http://127.0.0.1:${port}/`, stop.signal);
  expect(undelivered).toEqual({ reason: mentioning('500'), attempts: 1 });
});
