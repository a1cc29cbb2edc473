/**
 * A `--verify` command: each instance of the new version must respond to 20 requests, successfully
 * and sooner than a slow server of servers.mjs does. The argument is the protocol.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get } from 'node:http';
import { connect } from 'node:http2';

const REQUESTS = 20;
const TIMEOUT_MS = 1_900;

async function checkHttp(origin, signal) {
  const [response] = await once(get(origin, { signal }), 'response');
  assert.equal(response.resume().statusCode, 200);
}

async function checkGrpc(origin, signal) {
  const session = connect(origin);
  const stream = session.request({ ':method': 'POST', ':path': '/test.Backend/GetVersion' });
  const [trailers] = await once(stream.end(Buffer.alloc(5)).resume(), 'trailers', { signal });
  assert.equal(trailers['grpc-status'], '0');
  session.close();
}

const check = process.argv[2] === 'grpc' ? checkGrpc : checkHttp;
for (const url of process.env.ROLLCALL_URLS.split(' '))
  for (let i = 0; i < REQUESTS; i++)
    await check(`http://${new URL(url).host}`, AbortSignal.timeout(TIMEOUT_MS));
