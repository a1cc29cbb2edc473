/**
 * A server whose application code handles SIGTERM itself, as frameworks and shutdown libraries do.
 * Arguments: endpoints, service, and the kind of server.
 */
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import Fastify from 'fastify';
import { connect } from '../../../dist/client/index.js';
import { createGrpcTarget } from '../../../dist/client/integrations/grpc/index.js';
import { ECHO } from '../../../docs/examples/rolling-grpc/echo.mjs';

const [endpoints, service, kind] = process.argv.slice(2);
const client = connect(endpoints);
const work = () => sleep(Math.random() < 0.02 ? 400 : 2 + Math.random() * 8);
const startHttpServer = () =>
  createServer(async (_, response) => {
    await work();
    response.end('hello');
  }).listen(0, '127.0.0.1');

const KINDS = {
  async http() {
    const server = startHttpServer();
    await client.register(service, server);
    process.once('SIGTERM', () => server.close(() => process.exit(0)));
  },
  /**
   * Emulates NestJS's `enableShutdownHooks()`: runs the hooks, closes the server, then re-raises
   * the signal.
   */
  async nest() {
    const server = startHttpServer();
    await client.register(service, server);
    process.once('SIGTERM', async () => {
      await Promise.resolve();
      await new Promise((resolve) => server.close(resolve));
      process.kill(process.pid, 'SIGTERM');
    });
  },
  async fastify() {
    const app = Fastify();
    app.get('/', async () => {
      await work();
      return 'hello';
    });
    await app.listen({ port: 0, host: '127.0.0.1' });
    await client.register(service, app.server);
    process.once('SIGTERM', async () => {
      await app.close();
      process.exit(0);
    });
  },
  async grpc() {
    const server = new Server();
    server.addService(ECHO, {
      echo: async ({ request }, done) => {
        await work();
        done(null, request);
      },
    });
    const port = await promisify(server.bindAsync).call(
      server,
      '127.0.0.1:0',
      ServerCredentials.createInsecure(),
    );
    await client.register(service, createGrpcTarget(server, port));
    process.once('SIGTERM', () => server.tryShutdown(() => process.exit(0)));
  },
};

await KINDS[kind]();
process.stdout.write('registered\n');
