/**
 * Tests the detection of local connections. The token in a member's data directory is valid only
 * for clients on the member's own machine.
 */
import { expect, test } from 'vitest';
import { isFromThisMachine } from '../../../src/protocols/client-listener.js';

test.each([
  ['127.0.0.1', '127.0.0.2', true],
  ['127.0.0.1', '127.0.0.1', true],
  ['::ffff:127.0.0.1', '::ffff:127.0.0.2', true],
  ['::1', '::1', true],
  ['10.0.0.1', '10.0.0.1', true],
  ['10.0.0.2', '10.0.0.1', false],
  ['::ffff:10.0.0.2', '::ffff:10.0.0.1', false],
  [undefined, undefined, false],
])('a connection from %s to %s counts as local: %s', (remoteAddress, localAddress, isLocal) => {
  expect(isFromThisMachine({ remoteAddress, localAddress })).toBe(isLocal);
});
