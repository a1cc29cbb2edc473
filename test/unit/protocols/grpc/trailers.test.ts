import { expect, test } from 'vitest';
import { toTrailers } from '../../../../src/protocols/grpc-common/server-call.js';

test('a status message that was cut inside a surrogate pair is still encoded in the gRPC trailers', () => {
  const details = `no node /${'👋'.slice(0, 1)}`;
  expect(toTrailers({ code: 5, details })).toEqual({
    'grpc-status': 5,
    'grpc-message': 'no%20node%20/%EF%BF%BD',
  });
});
