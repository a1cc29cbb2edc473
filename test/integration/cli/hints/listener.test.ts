/**
 * Tests the diagnosis of an address where no member serves clients. The CLI must identify what is
 * listening there instead of guessing.
 */
import { once } from 'node:events';
import { createServer as createHttp } from 'node:http';
import { createServer as createHttp2 } from 'node:http2';
import { type AddressInfo, createServer as createTcp, type Server } from 'node:net';
import { createServer as createTls } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { FIND_MEMBERS_HINT } from '../../../../src/cli/errors.js';
import {
  diagnoseEndpoints,
  identifyListener,
} from '../../../../src/cli/hints/connection-failure.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { connect } from '../../../support/client/connect.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { createAuthority } from '../../../support/security/certificates.js';

async function listen(server: Server): Promise<string> {
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/**
 * Creates a gRPC server that returns UNIMPLEMENTED for every call, as a member's peer port does for
 * the client API.
 */
function createPeerLikeGrpcServer(): Server {
  const server = createHttp2();
  server.on('stream', (stream) => {
    const trailersOnly = {
      ':status': 200,
      'content-type': 'application/grpc',
      'grpc-status': '12',
    };
    stream.respond(trailersOnly, { endStream: true });
  });
  return server as unknown as Server;
}

function createTlsServer(): Server {
  const { key, certificate: cert } = createAuthority('the authority').issue('member.test');
  const server = createTls({ key, cert });
  server.on('tlsClientError', () => undefined);
  return server;
}

const metrics = createHttp((_, response) => response.end('# HELP rollcall_term The term.\n'));
const NON_MEMBER_SERVERS: readonly (readonly [string, () => Server])[] = [
  ['a peer port', createPeerLikeGrpcServer],
  ['a metrics port', () => metrics],
  ['an HTTP server', () => createHttp((_, response) => response.end('hi'))],
  ['a TLS server', createTlsServer],
  ['a server that closes the connection', () => createTcp((socket) => void socket.destroy())],
];

test.each(NON_MEMBER_SERVERS)(
  'the endpoint diagnosis recognizes that %s is not a member’s client port',
  async (_description, create) => {
    const endpoint = await listen(create());
    const listener = await identifyListener(endpoint);
    expect(listener?.isOtherProgram).toBe(true);
    expect(listener?.reason).toMatchSnapshot();
  },
);

test('the endpoint diagnosis reports a server that never responds as a possibly hung member', async () => {
  const endpoint = await listen(createTcp(() => undefined));
  const listener = await identifyListener(endpoint);
  expect(listener?.isOtherProgram).toBe(false);
  expect(listener?.reason).toMatchInlineSnapshot(
    `"it accepts connections but does not respond: a hung or overloaded member, or another program"`,
  );
  expect((await diagnoseEndpoints([endpoint]))!.hint).toBe(FIND_MEMBERS_HINT);
});

test('the endpoint diagnosis identifies a ZooKeeper port, and reports no problem for a member’s client port', async () => {
  await using cluster = await startTestCluster({ members: 1, zookeeper: true });
  const listener = await identifyListener(cluster.zookeeper);
  expect(listener?.reason).toContain('ZooKeeper');
  expect(await identifyListener(cluster.endpoints[0]!)).toBeUndefined();
  expect(await diagnoseEndpoints(['127.0.0.1:1', cluster.endpoints[0]!])).toBeUndefined();
});

test('the connection failure message diagnoses each address separately and gives a hint', async () => {
  const peerPortEndpoint = await listen(createPeerLikeGrpcServer());
  const exit = (await diagnoseEndpoints(['127.0.0.1:1', peerPortEndpoint, 'nobody.invalid:1']))!;
  const lines = exit.message.split('\n');
  expect(lines[0]).toContain(`127.0.0.1:1, ${peerPortEndpoint}, nobody.invalid:1`);
  expect(lines[1]).toMatchInlineSnapshot(`"  127.0.0.1:1: connection refused"`);
  // The resolver's error depends on the machine, but it is never "connection refused".
  expect(lines[3]).toMatch(/^ {2}nobody\.invalid:1: .*host name/);
  expect(exit.code).toBe(3);
  expect(exit.hint).toMatchInlineSnapshot(
    `"specify the client addresses (port 8655) of the members with --endpoints or ROLLCALL_ENDPOINTS"`,
  );
});

test('a client fails over to the next endpoint when its first endpoint is a peer port', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const peerPortEndpoint = await listen(createPeerLikeGrpcServer());
  for (let i = 0; i < 4; i++) {
    await using client = connect([peerPortEndpoint, cluster.endpoints[0]!], {
      learnMembers: false,
    });
    expect(await client.members()).toHaveLength(1);
    expect(await client.get('/')).toBeDefined();
  }
  await using misconfiguredClient = connect(peerPortEndpoint, { failFast: true });
  const failure = {
    code: 'UNAVAILABLE',
    message: mentioning('8655'),
  };
  await expect(misconfiguredClient.get('/')).rejects.toMatchObject(failure);
  await expect(misconfiguredClient.members()).rejects.toMatchObject(failure);
});
