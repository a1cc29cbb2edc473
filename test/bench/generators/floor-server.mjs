/** Baseline gRPC server whose only method immediately returns an empty response. */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { serveSteps } from './generator.mjs';

const EMPTY_RESPONSE = Buffer.alloc(0);
const identity = (bytes) => bytes;

const definition = {
  Nothing: {
    path: '/bench.Floor/Nothing',
    requestStream: false,
    responseStream: false,
    requestSerialize: identity,
    requestDeserialize: identity,
    responseSerialize: identity,
    responseDeserialize: identity,
  },
};

serveSteps({
  run: () =>
    new Promise((resolve, reject) => {
      const server = new Server();
      server.addService(definition, {
        Nothing: (_call, callback) => callback(null, EMPTY_RESPONSE),
      });
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
        error === null ? resolve({ port }) : reject(error),
      );
    }),
});
