/** A gRPC server that drops no calls during a restart. Arguments: endpoints, service. */
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { connect } from 'rollcall';
import { createGrpcTarget } from 'rollcall/grpc';
import { ECHO } from './echo.mjs';

const [endpoints, service] = process.argv.slice(2);
const server = new Server();

// Simulated work. Most calls are short, but some outlast the time that callers need to learn that a
// server is shutting down.
server.addService(ECHO, {
  echo: async ({ request }, done) => {
    await sleep(Math.random() < 0.02 ? 400 : 2 + Math.random() * 8);
    done(null, request);
  },
});

const port = await promisify(server.bindAsync).call(
  server,
  '127.0.0.1:0',
  ServerCredentials.createInsecure(),
);
const target = createGrpcTarget(server, port, ['example.Echo']);
const registration = await connect(endpoints).register(service, target, {
  checks: [{ id: 'health', probe: () => true }],
});
process.stdout.write(`${registration.url}\n`);
