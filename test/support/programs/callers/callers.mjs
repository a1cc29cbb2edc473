/**
 * Calls the service `web` at a constant rate. Arguments: the calls per second, then the callers, each
 * a key of CALLERS or the name of a local reverse proxy, and a port, as in `nginx:8001`. The path of
 * a request is the caller's name. It prints `NAME failed REASON` if a call fails.
 */
import { lookup } from 'node:dns/promises';
import { get } from 'node:http';
import { connect } from '../../../../dist/client/index.js';

const TIMEOUT_MS = 5_000;
const NAME = 'web.rollcall.internal';

const [rate, ...callers] = process.argv.slice(2);
const discovery = callers.includes('sdk') && (await connect().discover('web').ready());

const request = (options) =>
  new Promise((resolve, reject) => get(options, resolve).on('error', reject));

const CALLERS = {
  sdk: ({ path, signal }) => {
    const send = ({ address, port }) => request({ host: address, port, path, signal });
    return discovery.run(send, { signal });
  },
  proxy: (options) => request({ ...options, headers: { host: NAME } }),
  // `lookup` calls getaddrinfo for both address families, and returns its first result.
  getaddrinfo: async (options) => request({ ...options, host: (await lookup(NAME)).address }),
};

async function call(name, port) {
  const send = CALLERS[name.split('-')[0]] ?? request;
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = { host: '127.0.0.1', port, path: `/${name}`, headers: { host: 'web' }, signal };
  const result = await send(options).then((response) => response.resume().statusCode, String);
  if (result !== 200) console.log(`${name} failed ${result}`);
}

for (const caller of callers) setInterval(call, 1000 / Number(rate), ...caller.split(':'));
