/** Tests the limiter of stream resets on a real HTTP/2 connection. */
import { once } from 'node:events';
import { connect, constants, createServer, type ServerHttp2Session } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { StreamResetLimiter } from '../../../src/protocols/stream-resets.js';

const STOPPED_CLOCK = { nowMs: () => 0, wallMs: () => 0 };

test.each([constants.NGHTTP2_CANCEL, constants.NGHTTP2_NO_ERROR])(
  'too many resets with code %i cause a graceful GOAWAY, and open streams continue',
  async (code) => {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    onTestFinished(() => client.destroy());
    const [session] = (await once(server, 'session')) as [ServerHttp2Session];
    const limiter = new StreamResetLimiter(session, STOPPED_CLOCK, { burst: 2, perSecond: 1 });
    session.on('stream', (stream) => {
      stream.on('close', () => limiter.onStreamClosed(stream)).respond();
    });
    const streams = Array.from({ length: 4 }, () => client.request().resume());
    await Promise.all(streams.map((stream) => once(stream, 'response')));
    const lastStream = streams.pop()!;
    for (const stream of streams) stream.close(code);
    expect((await once(client, 'goaway'))[0]).toBe(constants.NGHTTP2_NO_ERROR);
    await promisify(session.settings).call(session, {});
    expect(lastStream.closed).toBe(false);
    lastStream.close(code);
    await once(session, 'close');
  },
);
