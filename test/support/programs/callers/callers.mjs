/**
 * Calls services at a constant rate. Arguments: the calls per second, then the callers. Each is a key
 * of CALLERS or the name of a local reverse proxy, a service and a port, as in `nginx:web:8001`. The
 * path of a request is the caller's name. It prints `NAME failed REASON` if a call fails. With the
 * variable WORK_MS, each call is a POST, which is never repeated, and takes the server that long.
 */
import { lookup } from 'node:dns/promises';
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../dist/client/index.js';

const WORK_MS = Number(process.env.WORK_MS ?? 0);
const TIMEOUT_MS = WORK_MS + 5_000;
const TIMEOUT_STEPS = 20;
const DOMAIN = 'rollcall.internal';

const [rate, ...args] = process.argv.slice(2);
const callers = args.map((arg) => arg.split(':'));
const sdkService = callers.find(([name]) => name === 'sdk')?.[1];
const discovery = sdkService && (await connect().discover(sdkService).ready());

function request(options) {
  const work = WORK_MS > 0 && {
    method: 'POST',
    headers: { ...options.headers, 'work-ms': WORK_MS },
  };
  return new Promise((resolve, reject) =>
    get({ ...options, ...work }, resolve).on('error', reject),
  );
}

const CALLERS = {
  sdk: ({ path, signal }) => {
    const send = ({ address, port }) => request({ host: address, port, path, signal });
    return discovery.run(send, { signal });
  },
  proxy: (options, host) => request({ ...options, headers: { host } }),
  // `lookup` calls getaddrinfo for both address families, and returns its first result.
  getaddrinfo: async (options, host) => request({ ...options, host: (await lookup(host)).address }),
};

/**
 * Returns a signal that aborts when this process has run for `TIMEOUT_MS`. If it gets no CPU for
 * longer than that, one timer would fail the calls whose responses are waiting to be read.
 */
function startTimeout() {
  const controller = new AbortController();
  void (async () => {
    for (let step = 0; step < TIMEOUT_STEPS; step++) await sleep(TIMEOUT_MS / TIMEOUT_STEPS);
    controller.abort();
  })();
  return controller.signal;
}

async function call(name, service, port) {
  const send = CALLERS[name.split('-')[0]] ?? request;
  const signal = startTimeout();
  const options = { host: '127.0.0.1', port, path: `/${name}`, headers: { host: service }, signal };
  const result = await send(options, `${service}.${DOMAIN}`).then(
    (response) => response.resume().statusCode,
    String,
  );
  if (result !== 200) console.log(`${name} failed ${result}`);
}

for (const caller of callers) setInterval(call, 1000 / Number(rate), ...caller);
