/**
 * Registers an instance through the raw gRPC registration stream without specifying an address, and
 * prints the address that the catalog assigned.
 */
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { services } from '../../../dist/common/rpc/service-definitions.js';

const [endpoint] = process.argv.slice(2);
const { path, requestSerialize, responseDeserialize } = services.Catalog.RegisterStream;
const call = new Client(endpoint, credentials.createInsecure()).makeServerStreamRequest(
  path,
  requestSerialize,
  responseDeserialize,
  { service: 'held', port: 80 },
  new Metadata({ waitForReady: true }),
);
call.on('data', ({ instance }) => console.log(JSON.stringify({ address: instance.address })));
call.on('error', (error) => console.log(JSON.stringify({ refused: error.message })));
