/**
 * One lab server: registers an HTTP and a gRPC service, which both behave as set by the last IPC
 * message. Its argument is JSON with its index (`slot`), ports, cluster endpoints and initial
 * behavior.
 */
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import { connect } from '../../../dist/client/index.js';
import { createGrpcTarget } from '../../../dist/client/integrations/grpc/index.js';
import { Behaviour } from './behaviour.mjs';
import { LAB } from './grpc-service.mjs';

const {
  slot,
  port,
  grpcPort,
  endpoints,
  behaviour: initialBehaviour,
} = JSON.parse(process.argv[2]);
const behaviour = new Behaviour();
behaviour.become(initialBehaviour);
const text = String(slot);

function handleHttp(_, response) {
  const next = behaviour.next();
  if (next === undefined) return;
  const { isError, workMs } = next;
  const end = () => response.writeHead(isError ? 500 : 200, { 'x-slot': text }).end(text);
  setTimeout(end, workMs);
}

function handleGrpc(_, done) {
  const next = behaviour.next();
  if (next === undefined) return;
  const error = next.isError ? { code: status.UNAVAILABLE, details: 'as programmed' } : null;
  setTimeout(() => done(error, text), next.workMs);
}

const grpc = new Server();
grpc.addService(LAB, { request: handleGrpc });
const http = createServer({ keepAliveTimeout: 60_000 }, handleHttp);
const client = connect(endpoints);
const options = { address: '127.0.0.1', id: `s${slot}`, takeover: true, shutdownTimeoutMs: 3_000 };

process.on('message', (overrides) => behaviour.become(overrides));
process.once('disconnect', () => process.exit(1));
await promisify(grpc.bindAsync).call(
  grpc,
  `127.0.0.1:${grpcPort}`,
  ServerCredentials.createInsecure(),
);
const registrations = await Promise.all([
  client.register('lab', http.listen(port, '127.0.0.1'), { ...options, retry: 'transient' }),
  client.register('lab-grpc', createGrpcTarget(grpc, grpcPort), { ...options, retry: 'transient' }),
]);
await Promise.all(registrations.map((registration) => registration.ready()));
process.send({ type: 'ready' });
process.channel.unref();
