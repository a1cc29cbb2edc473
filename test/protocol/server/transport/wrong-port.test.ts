/**
 * Tests that joining through a member's non-peer port fails with a hint about the peer port. Uses
 * real servers that do not speak the peer protocol.
 */
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { callPeerOnce, PEER_SERVICE } from '../../../../src/server/transport/grpc/peer-service.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { freePorts } from '../../../support/network/ports.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';

const join = (port: number) =>
  callPeerOnce({
    address: `127.0.0.1:${port}`,
    method: PEER_SERVICE.Join,
    timeoutMs: WAIT_TIMEOUT_MS,
    request: {
      name: '',
      memberId: '',
      peerAddress: '',
      clusterId: '',
      generation: 1,
      nonce: '',
    },
    authenticator: undefined,
  });

test('joining through a gRPC client port fails with a hint about the peer port', async () => {
  const server = new Server();
  onTestFinished(() => server.forceShutdown());
  const port = await new Promise<number>((resolve, reject) => {
    const insecure = ServerCredentials.createInsecure();
    server.bindAsync('127.0.0.1:0', insecure, (error, boundPort) =>
      error ? reject(error) : resolve(boundPort),
    );
  });
  await expect(join(port)).rejects.toMatchObject({
    message: mentioning(`127.0.0.1:${port}`, ' 8656'),
  });
});

test('joining through the HTTP metrics port fails with a hint about the peer port', async () => {
  const server = createServer((_, response) => response.end('ok'));
  onTestFinished(() => void server.close());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await expect(join(port)).rejects.toMatchObject({
    message: mentioning(`127.0.0.1:${port}`, ' 8656'),
  });
});

test('joining through a closed port fails with only the address and the cause', async () => {
  const [port] = await freePorts(1);
  await expect(join(port!)).rejects.toMatchObject({
    message: `UNAVAILABLE: 127.0.0.1:${port}: connect ECONNREFUSED 127.0.0.1:${port}`,
  });
});

test('joining through a port that closes the connection does not call it the wrong port', async () => {
  const server = createTcpServer((socket) => socket.destroy());
  onTestFinished(() => void server.close());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  await expect(join((server.address() as AddressInfo).port)).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.not.stringContaining('peer port'),
  });
});
