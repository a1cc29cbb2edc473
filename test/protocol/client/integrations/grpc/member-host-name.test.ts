/** Tests that the host name of a member is never read as the scheme of a grpc-js resolver. */
import * as grpc from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { toGrpcTarget } from '../../../../../src/common/rpc/dial-policy.js';

test.each([
  ['rollcall:8655', 'dns:rollcall:8655'],
  ['unix:8655', 'dns:unix:8655'],
  ['dns:8655', 'dns:dns:8655'],
  ['10.0.0.1:8655', 'ipv4:10.0.0.1:8655'],
  ['[::1]:8655', 'ipv6:[::1]:8655'],
])('grpc-js reads the endpoint %s as %s', (endpoint, target) => {
  // A channel dials nothing before its first call.
  const channel = new grpc.Channel(toGrpcTarget(endpoint), grpc.credentials.createInsecure(), {});
  expect(channel.getTarget()).toBe(target);
  channel.close();
});
