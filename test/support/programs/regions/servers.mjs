/**
 * Registers two servers for each service, which respond with the name of their region. The service
 * `rpc` uses gRPC, and the others HTTP. Arguments: the region, then the services.
 */
import { createServer } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { connect } from '../../../../dist/client/index.js';

const [region, ...services] = process.argv.slice(2);
const client = connect({ timeoutMs: 60_000 });

function respondWithGrpc(request, response) {
  const message = [0x0a, region.length, ...Buffer.from(region)];
  response.setHeader('content-type', 'application/grpc');
  response.addTrailers({ 'grpc-status': 0 });
  request
    .resume()
    .on('end', () => response.end(Buffer.from([0, 0, 0, 0, message.length, ...message])));
}

for (const service of [...services, ...services]) {
  const protocol = service === 'rpc' ? 'grpc' : 'http';
  const server =
    protocol === 'grpc'
      ? createHttp2Server(respondWithGrpc)
      : createServer({ keepAliveTimeout: 0 }, (_, response) => response.end(region));
  // On a busy machine, the default session could expire and cause a failover.
  await client.register(service, server.listen(0), {
    protocol,
    sessionTimeoutMs: 60_000,
    graceMs: 0,
  });
}
console.log('registered');
