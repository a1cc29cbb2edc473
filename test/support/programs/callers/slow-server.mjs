/**
 * A server that opens its port, and then loads for 10 s, as gunicorn does. Arguments: the address to
 * listen on, `http` or `grpc`, and a file that it creates at its first call. With a service and an ID
 * after those, it registers with the SDK. Otherwise SIGTERM ends it at once, so it hides no call that
 * comes too late. A request's header `work-ms` says how long its response takes.
 */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';

const BOOT_MS = 10_000;
const EMPTY_GRPC_MESSAGE = Buffer.alloc(5);

const [address, protocol, calledFile, service, id] = process.argv.slice(2);

function respondWithGrpc(request, response) {
  response.setHeader('content-type', 'application/grpc');
  response.addTrailers({ 'grpc-status': 0 });
  request.resume().on('end', () => response.end(EMPTY_GRPC_MESSAGE));
}

function respondWithHttp({ headers }, response) {
  setTimeout(() => response.end(), Number(headers['work-ms'] ?? 0));
}

function noteFirstCall() {
  server.off('request', noteFirstCall);
  writeFileSync(calledFile, '');
}

const server =
  protocol === 'grpc'
    ? createHttp2Server(respondWithGrpc)
    : createServer({ keepAliveTimeout: 0 }, respondWithHttp);
server.on('request', noteFirstCall);
await once(server.listen(8080, address), 'listening');
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BOOT_MS);
if (service === undefined) {
  // As PID 1 of a container, it would ignore the signal.
  process.on('SIGTERM', () => process.exit());
} else {
  const { connect } = await import('../../../../dist/client/index.js');
  // Dozens of servers start together, so the default deadline could pass before this one connects.
  await connect(undefined, { timeoutMs: 120_000 }).register(service, server, { id, protocol });
}
