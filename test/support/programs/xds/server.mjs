/**
 * A registered gRPC server that responds with its instance ID, and shuts down gracefully on SIGTERM.
 * Arguments: endpoints, and the instance as JSON. With `isFailing`, every call fails.
 */
import { promisify } from 'node:util';
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import { connect } from '../../../../dist/client/index.js';
import { createGrpcTarget } from '../../../../dist/client/integrations/grpc/index.js';

const [endpoints, json] = process.argv.slice(2);
const { isFailing, ...instance } = JSON.parse(json);
const server = new Server();
const getId = (_, respond) =>
  isFailing
    ? respond({ code: status.UNAVAILABLE, details: instance.id })
    : respond(null, instance.id);
server.register('/test.Backend/GetId', getId, Buffer.from, Buffer.from, 'unary');
const port = await promisify(server.bindAsync).call(
  server,
  '127.0.0.1:0',
  ServerCredentials.createInsecure(),
);
await connect(endpoints).register('web', createGrpcTarget(server, port), {
  ...instance,
  address: '127.0.0.1',
});
console.log('registered');
