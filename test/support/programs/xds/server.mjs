/**
 * A registered gRPC server that responds with its instance ID, and shuts down gracefully on SIGTERM.
 * Arguments: endpoints, and the instance as JSON. With `isFailing`, every call fails.
 */
import { Server, status } from '@grpc/grpc-js';
import { connect } from '../../../../dist/client/index.js';
import { serve } from '../../../../dist/client/integrations/servers/index.js';

const [endpoints, json] = process.argv.slice(2);
const { isFailing, ...instance } = JSON.parse(json);
const server = new Server();
const getId = (_, respond) =>
  isFailing
    ? respond({ code: status.UNAVAILABLE, details: instance.id })
    : respond(null, instance.id);
server.register('/test.Backend/GetId', getId, Buffer.from, Buffer.from, 'unary');
const options = { ...instance, host: '127.0.0.1', address: '127.0.0.1', requireRegistration: true };
await serve(connect(endpoints), 'web', server, options);
console.log('registered');
