/**
 * Runs servers that register with the SDK: HTTP for the service `web`, and gRPC for `rpc`. Each line
 * of input is a command, as in test/compat/callers/site.ts, and is printed after `done` when it has
 * run. A server prints `call CALLER ADDRESS` for each call.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { createInterface } from 'node:readline';
import { connect } from '../../../../dist/client/index.js';

const PORT = 8080;
const EMPTY_GRPC_MESSAGE = Buffer.alloc(5);

const registrations = new Map();

function respondWithHttp(request, response) {
  console.log(`call ${request.url.slice(1)} ${request.socket.localAddress}`);
  response.end();
}

function respondWithGrpc(request, response) {
  console.log(`call rpc ${request.socket.localAddress}`);
  response.setHeader('content-type', 'application/grpc');
  response.addTrailers({ 'grpc-status': 0 });
  request.resume().on('end', () => response.end(EMPTY_GRPC_MESSAGE));
}

async function start(address, service, id, member, build, state) {
  const protocol = service === 'rpc' ? 'grpc' : 'http';
  const server =
    protocol === 'grpc'
      ? createHttp2Server(respondWithGrpc)
      : createServer({ keepAliveTimeout: 0 }, respondWithHttp);
  await once(server.listen(PORT, address), 'listening');
  const options = { id, address, protocol, state, tags: { build } };
  const client = connect(`${member}:8655`, { timeoutMs: 60_000 });
  registrations.set(address, await client.register(service, PORT, options));
}

const COMMANDS = {
  start,
  check: (address, status) => registrations.get(address).reportCheck({ id: 'database', status }),
  deregister: (address) => registrations.get(address).close(),
};

createInterface(process.stdin).on('line', async (line) => {
  const [command, ...args] = line.split(' ');
  await COMMANDS[command](...args);
  console.log(`done ${line}`);
});
