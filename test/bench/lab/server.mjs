/**
 * One lab server: registers an HTTP and a gRPC service, which both behave as set by the last IPC
 * message. Its argument is JSON with its index (`place`), ports, cluster endpoints and initial
 * behavior.
 */
import { createServer } from 'node:http';
import { Server, status } from '@grpc/grpc-js';
import { connect } from '../../../dist/client/index.js';
import { serve } from '../../../dist/integrations/servers/index.js';
import { Behaviour } from './behaviour.mjs';
import { LAB } from './grpc-service.mjs';

const { place, port, grpcPort, endpoints, behaviour: first } = JSON.parse(process.argv[2]);
const behaviour = new Behaviour();
behaviour.become(first);
const text = String(place);

function answerHttp(_, response) {
  const next = behaviour.next();
  if (next === undefined) return;
  const { isError, workMs } = next;
  const end = () => response.writeHead(isError ? 500 : 200, { 'x-place': text }).end(text);
  setTimeout(end, workMs);
}

function answerGrpc(_, done) {
  const next = behaviour.next();
  if (next === undefined) return;
  const error = next.isError ? { code: status.UNAVAILABLE, details: 'as programmed' } : null;
  setTimeout(() => done(error, text), next.workMs);
}

const grpc = new Server();
grpc.addService(LAB, { ask: answerGrpc });
const http = createServer({ keepAliveTimeout: 60_000 }, answerHttp);
const roll = connect(endpoints);
const all = { host: '127.0.0.1', id: `s${place}`, takeover: true, deadlineMs: 3_000 };

process.on('message', (told) => behaviour.become(told));
process.once('disconnect', () => process.exit(1));
const served = await Promise.all([
  serve(roll, 'lab', http, { ...all, port }),
  serve(roll, 'lab-grpc', grpc, { ...all, port: grpcPort }),
]);
await Promise.all(served.map(({ registered }) => registered));
process.send({ type: 'ready' });
process.channel.unref();
