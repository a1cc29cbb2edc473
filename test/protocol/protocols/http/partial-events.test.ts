/**
 * A large server-sent event is written in parts, with other work in between. Tests that nothing is
 * inserted between the parts.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Context } from 'hono';
import { expect, onTestFinished, test } from 'vitest';
import { ClientMemory } from '../../../../src/common/admission/client-memory.js';
import { SharedBudget } from '../../../../src/common/admission/fair-share.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import type { SharedTicker } from '../../../../src/protocols/api/shared-ticker.js';
import type { HttpEnv } from '../../../../src/protocols/http/auth.js';
import { EventStream } from '../../../../src/protocols/http/sse-stream.js';
import { LongPollLimiter } from '../../../../src/protocols/http-common/request-limits.js';

const FIRST_PART = 'event: snapshot\ndata: [1';

/** Returns the response body of a stream that `use` writes to and ends. */
async function readStream(use: (stream: EventStream, heartbeat: () => void) => void) {
  const server = createServer((incoming, outgoing) => {
    let heartbeat = (): void => {};
    const add: SharedTicker['add'] = (_, callback) => {
      heartbeat = callback;
      return () => {};
    };
    const context = {
      req: { query: () => undefined },
      env: { incoming, outgoing },
      get: () => ({ identities: [] }),
    };
    const stream = new EventStream(context as unknown as Context<HttpEnv>, {
      deps: { nowMs: () => 0, wallMs: () => 0 },
      ticker: { add } as SharedTicker,
      longPollLimiter: new LongPollLimiter(new ClientMemory(Infinity)),
      sendBufferBudget: new SharedBudget(1_000_000),
    });
    use(stream, heartbeat);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).text();
}

test('a heartbeat is sent between events, but not inside one', async () => {
  const body = await readStream((stream, heartbeat) => {
    stream.write(FIRST_PART);
    heartbeat();
    stream.write(',2]\n\n');
    heartbeat();
    stream.end('');
  });
  expect(body).toBe(`${FIRST_PART},2]\n\n: alive\n\n`);
});

test('a failure inside an event leaves it incomplete, so that the client discards it', async () => {
  const body = await readStream((stream) => {
    stream.write(FIRST_PART);
    stream.fail(new RollcallError('UNAVAILABLE', 'the member is shutting down'));
  });
  expect(body).toBe(FIRST_PART);
});
