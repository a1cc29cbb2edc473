/**
 * Calls a service with the SDK, or through the local agent's proxy or DNS. Arguments: the service,
 * then the callers. It prints the caller and the response, or "failed" and why, for each call.
 */
import { Resolver } from 'node:dns/promises';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../dist/client/index.js';

/** Only a call into a network partition takes this long. */
const TIMEOUT_MS = 15_000;
const BATCH_SIZE = 5;
const BATCH_INTERVAL_MS = 200;

const [service, ...callers] = process.argv.slice(2);
const discovery = connect().discover(service);
const resolver = new Resolver();
resolver.setServers(['127.0.0.1:8600']);

const request = (options) =>
  new Promise((resolve, reject) => get(options, resolve).on('error', reject));

const CALLERS = {
  sdk: (signal) =>
    discovery.run(({ address, port }) => request({ host: address, port, signal }), { signal }),
  proxy: (signal) => {
    const host = `${service}.rollcall.internal`;
    return request({
      host: '127.0.0.1',
      port: 8658,
      signal,
      path: `http://${host}/`,
      headers: { host },
    });
  },
  dns: async (signal) => {
    const records = await resolver.resolveSrv(`${service}.service.consul`);
    const { name, port } = records[Math.floor(Math.random() * records.length)];
    const [host] = await resolver.resolve4(name);
    return request({ host, port, signal });
  },
};

async function call(caller) {
  try {
    const response = await CALLERS[caller](AbortSignal.timeout(TIMEOUT_MS));
    const body = await text(response);
    return response.statusCode === 200 ? body : `failed ${JSON.stringify(body)}`;
  } catch (error) {
    return `failed ${JSON.stringify(error.message)}`;
  }
}

async function callForever(caller) {
  for (;;) {
    const interval = sleep(BATCH_INTERVAL_MS);
    const results = await Promise.all(Array.from({ length: BATCH_SIZE }, () => call(caller)));
    console.log(results.map((result) => `${caller} ${result}`).join('\n'));
    await interval;
  }
}

await Promise.all(callers.map(callForever));
