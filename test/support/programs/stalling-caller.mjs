/**
 * A caller whose event loop is blocked most of the time. After each stall it sends POST requests to
 * `web` before it reads any socket, so it uses an outdated instance list and its idle connections.
 * It prints the errors of each round as a JSON array. Arguments: the path and the content type.
 */
import { connect } from '../../../dist/client/index.js';
import { createFetch } from '../../../dist/client/integrations/http/index.js';

const STALL_MS = 1_500;
const CALLS = 10;
const [path, contentType] = process.argv.slice(2);
const fetchWeb = createFetch(await connect().discover('web').ready());
const body = JSON.stringify({ item: 'stalled' });

async function call() {
  const headers = { 'content-type': contentType };
  const text = await (await fetchWeb(path, { method: 'POST', headers, body })).text();
  if (text !== body) throw new Error(`unexpected response: ${text}`);
}

for (;;) {
  const calls = Array.from({ length: CALLS }, () =>
    call().catch((error) => `after a stall: ${error.cause ?? error}`),
  );
  console.log(JSON.stringify((await Promise.all(calls)).filter(Boolean)));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STALL_MS);
}
