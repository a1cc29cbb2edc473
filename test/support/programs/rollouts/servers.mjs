/**
 * Runs HTTP and gRPC servers that respond with their version, or have a fault. The argument is a
 * JSON list of `{ service, version, protocol, fault }`, and the first output line lists their ports.
 * The input line `SERVICE VERSION FAULT` changes a fault, and is echoed.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { createInterface } from 'node:readline';

const SLOW_MS = 2_000;
const GRPC_CODES = { 200: 0, 404: 5, 500: 13 };

function handle(instance, respond, socket) {
  const { fault } = instance;
  if (fault === '500' || fault === '404') respond(Number(fault));
  else if (fault === 'slow') setTimeout(respond, SLOW_MS, 200);
  else if (fault === 'resetting') socket.resetAndDestroy();
  else if (fault !== 'hanging' || ++instance.requests % 2 === 1) respond(200);
}

const passesChecks = ({ fault }) => fault !== 'failing-checks';

function createHttpServer(instance) {
  return createServer({ keepAliveTimeout: 0 }, ({ url, socket }, response) => {
    const respond = (statusCode) => Object.assign(response, { statusCode }).end(instance.version);
    if (url === '/health') respond(passesChecks(instance) ? 200 : 503);
    else handle(instance, respond, socket);
  });
}

/** This uses node:http2, because grpc-js does not expose the socket that a fault resets. */
function createGrpcServer(instance) {
  const sockets = new Map();
  const server = createHttp2Server((request, response) => {
    const respond = (status, message = [0x0a, 1, instance.version.charCodeAt(0)]) => {
      response.setHeader('content-type', 'application/grpc');
      response.addTrailers({ 'grpc-status': GRPC_CODES[status] });
      response.end(Buffer.from([0, 0, 0, 0, message.length, ...message]));
    };
    const socket = sockets.get(request.socket.remotePort);
    request.resume().on('end', () => {
      if (request.url.endsWith('/Check')) respond(200, [0x08, passesChecks(instance) ? 1 : 2]);
      else if (socket?.destroyed === false) handle(instance, respond, socket);
    });
  });
  return server.on('connection', (socket) => sockets.set(socket.remotePort, socket));
}

const instances = JSON.parse(process.argv[2]).map((instance) => ({ ...instance, requests: 0 }));
const ports = [];
for (const instance of instances) {
  const server = (instance.protocol === 'grpc' ? createGrpcServer : createHttpServer)(instance);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ports.push(/** @type {import('node:net').AddressInfo} */ (server.address()).port);
}
console.log(JSON.stringify(ports));
for await (const line of createInterface(process.stdin)) {
  const [service, version, fault] = line.split(' ');
  for (const instance of instances)
    if (instance.service === service && instance.version === version) instance.fault = fault;
  console.log(line);
}
process.exit();
