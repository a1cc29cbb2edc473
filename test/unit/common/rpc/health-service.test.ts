import type { ServiceDefinition } from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { expect, test } from 'vitest';
import { healthService } from '../../../../src/common/rpc/health-service.js';
import { ProtoPackage } from '../../../../src/common/rpc/proto-package.js';

const schema = new ProtoPackage('grpc.health.v1').loadAll().toJSON();
const definitions = fromJSON(schema, { enums: String, defaults: true });
const reference = definitions['grpc.health.v1.Health'] as ServiceDefinition;

test.each([
  ['Check', { service: 'orders' }, { status: 'SERVING' }],
  ['Check', {}, {}],
  ['Watch', { service: '' }, { status: 'SERVICE_UNKNOWN' }],
  ['Watch', { service: 'é' }, { status: 9 }],
  ['List', {}, { statuses: { '': { status: 'NOT_SERVING' }, orders: { status: 'SERVING' } } }],
])('the health method %s converts %j and %j as proto-loader does', (name, request, response) => {
  const [actual, expected] = [healthService(), reference].map((service) => {
    const method = service[name]!;
    const { path, originalName, requestStream, responseStream } = method;
    const bytes = [method.requestSerialize(request), method.responseSerialize(response)] as const;
    const messages = [method.requestDeserialize(bytes[0]), method.responseDeserialize(bytes[1])];
    return { path, originalName, requestStream, responseStream, bytes, messages };
  });
  expect(actual).toEqual(expected);
});
