/**
 * Calls services through every integration of the package, then closes only what must be closed.
 * Argument: endpoints. The services `web` (HTTP) and `names` (gRPC) must be registered.
 */
import http from 'node:http';
import { text } from 'node:stream/consumers';
import * as grpc from '@grpc/grpc-js';
import { connect } from '../../../dist/client/index.js';
import { installResolver } from '../../../dist/client/integrations/grpc/index.js';
import { createAgent } from '../../../dist/client/integrations/http/agent/index.js';
import { createDispatcher, createFetch } from '../../../dist/client/integrations/http/index.js';

const client = connect(process.argv[2]);
const web = client.discover('web');

installResolver(client, { health: true });
const names = new grpc.Client('rollcall:///names', grpc.credentials.createInsecure());
const identity = (bytes) => bytes;
const name = await new Promise((resolve, reject) => {
  const deadline = Date.now() + 5_000;
  names.makeUnaryRequest(
    '/test.Names/Who',
    identity,
    identity,
    Buffer.alloc(0),
    { deadline },
    (error, response) => (error === null ? resolve(String(response)) : reject(error)),
  );
});
names.close();

const request = { origin: 'http://web.rollcall', path: '/', method: 'GET' };
const dispatched = await (await createDispatcher(client).request(request)).body.text();
const fetched = await (await createFetch(web)('/')).text();
const viaAgent = await new Promise((resolve, reject) => {
  const httpRequest = http.get('http://web/', { agent: createAgent(web) }, (response) =>
    resolve(text(response)),
  );
  httpRequest.on('error', reject);
});
console.log([name, dispatched, fetched, viaAgent].join());
await client.close();
