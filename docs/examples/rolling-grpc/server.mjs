/** A gRPC server that drops no calls during a restart. Arguments: endpoints, service. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Server } from '@grpc/grpc-js';
import { connect } from 'rollcall';
import { serve } from 'rollcall/servers';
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

const client = connect(endpoints);
const runningServer = await serve(client, service, server, {
  host: '127.0.0.1',
  health: () => true,
  healthNames: ['example.Echo'],
  logger: console,
});
await runningServer.registered;
process.stdout.write(`${runningServer.url}\n`);
