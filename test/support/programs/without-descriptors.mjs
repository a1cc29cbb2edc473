/**
 * Calls the service `web` while this process has run out of file descriptors, and again after they
 * are freed. Arguments: the member endpoints and the call method. Prints the result of each call
 * and the number of circuit breakers that are not closed at the end.
 */
import { closeSync, openSync } from 'node:fs';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { Client, credentials } from '@grpc/grpc-js';
import { connect } from 'rollcall';
import { installResolver } from 'rollcall/grpc';
import { createFetch } from 'rollcall/http';
import { createAgent } from 'rollcall/http/agent';

/** Enough calls to trip the circuit breaker of each of five servers. */
const CALLS = 150;
const [endpoints, callMethod] = process.argv.slice(2);
const client = connect(endpoints.split(','));
const web = await client.discover('web').ready({ min: 5 });

const httpGet = (url, agent) =>
  new Promise((resolve, reject) => {
    const call = get(url, { agent }, (response) => text(response).then(resolve, reject));
    call.on('error', reject);
  });
const fetchFromWeb = createFetch(web);
const agent = createAgent(web);
installResolver(client);
const identity = (bytes) => bytes;
/**
 * Counter that makes each gRPC channel's options unique, so that it cannot reuse an existing
 * connection.
 */
let channelCount = 0;
const CALL_METHODS = {
  run: () => web.run(async ({ url }) => (await fetch(url)).text()),
  reported: async () => {
    const pickHandle = web.acquire();
    try {
      const body = await httpGet(pickHandle.instance.url, false);
      pickHandle.report('ok');
      return body;
    } catch (error) {
      pickHandle.reportError(error);
      throw error;
    }
  },
  dispatcher: async () => (await fetchFromWeb('/')).text(),
  agent: () => httpGet('http://web/', agent),
  grpc: () =>
    new Promise((resolve, reject) => {
      const names = new Client('rollcall:///names', credentials.createInsecure(), {
        channel: channelCount++,
      });
      const deadline = Date.now() + 5_000;
      const onResponse = (error, body) => {
        names.close();
        return error === null ? resolve(String(body)) : reject(error);
      };
      names.makeUnaryRequest(
        '/test.Names/Who',
        identity,
        identity,
        Buffer.alloc(0),
        { deadline },
        onResponse,
      );
    }),
};

const formatError = (error) => [error, error.cause].map((link) => link?.message ?? '').join(' ');
const call = () => CALL_METHODS[callMethod]().catch(formatError);

// Warm up first, because modules that load lazily on the first call need file descriptors too.
await httpGet('http://127.0.0.1:1', false).catch(() => {});
await fetch('data:,').then((response) => response.text());
const openDescriptors = [];
try {
  for (;;) openDescriptors.push(openSync('/dev/null'));
} catch (error) {
  if (error.code !== 'EMFILE') throw error;
}
const without = await Promise.all(Array.from({ length: CALLS }, call));
for (const descriptor of openDescriptors) closeSync(descriptor);
const after = [];
for (let i = 0; i < 20; i++) after.push(await call());
const trippedInstances = web.describe().instances.filter(({ breaker }) => breaker !== 'CLOSED');
process.stdout.write(JSON.stringify({ without, after, tripped: trippedInstances.length }));
agent.destroy();
await client.close();
process.exit();
