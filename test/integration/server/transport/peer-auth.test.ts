/**
 * Tests peer authentication: a member accepts messages only from authenticated peers, both sides
 * report why a connection was rejected, and legitimate members are unaffected. Uses real socket
 * transports configured with different secrets, different names, or no credentials.
 */
import { connect, createServer } from 'node:net';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import { initialEpoch } from '../../../../src/common/model/cluster-epoch.js';
import { isMemberRunning, probeMember } from '../../../../src/server/transport/bootstrap.js';
import { callPeerOnce, PEER_SERVICE } from '../../../../src/server/transport/grpc/peer-service.js';
import { PEER_CONNECTIONS_MAX } from '../../../../src/server/transport/limits.js';
import { encodeFrame, PREFACE } from '../../../../src/server/transport/link/frame.js';
import {
  computeSecretProof,
  encodeIntroduction,
  type PeerAuthenticator,
  proofsMatch,
} from '../../../../src/server/transport/peer-auth.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { redact } from '../../../support/assertions/redact.js';
import { CLUSTER, forward, memberId, until } from '../../../support/contract/transport.js';
import { FaultProxy } from '../../../support/fault-injection/tcp-proxy.js';
import { createAuthority } from '../../../support/security/certificates.js';
import { issueClientCertificate } from '../../../support/security/credentials.js';
import { helloFrame, RawLink } from '../../../support/transport/raw-link.js';
import {
  createSecretAuthenticator,
  startTransport,
  TestCredentialSource,
  TlsCluster,
} from '../../../support/transport/support.js';

const anonymousMember = {
  name: 'x',
  memberId: '',
  clusterId: '',
  initialMembers: [],
  minProtocolVersion: 1,
  maxProtocolVersion: 1,
  version: 13,
};
const request = { ...anonymousMember, generation: 1, nonce: '', clusterName: '' };

const CERTIFICATE_DATE = /\w{3} +\d+ [\d:]{8} \d{4} GMT/g;

const sendBootstrapRequest = (address: string, authenticator?: PeerAuthenticator) =>
  callPeerOnce({
    address,
    method: PEER_SERVICE.Bootstrap,
    request,
    timeoutMs: 2_000,
    authenticator,
  });

/**
 * Sends a bootstrap request that the peer is expected to reject, and returns the error message with
 * the address and dates redacted.
 */
const getRejection = (address: string, authenticator?: PeerAuthenticator) =>
  sendBootstrapRequest(address, authenticator).then(
    () => expect.unreachable(),
    (error) => redact(String(error), { address, date: CERTIFICATE_DATE }),
  );

describe('a peer port that requires a join secret', () => {
  it.each([
    [
      'a peer with a different secret',
      createSecretAuthenticator('b', { secret: 'another secret' }),
    ],
    ['a member of another cluster', createSecretAuthenticator('b', { cluster: 'staging' })],
    ['a peer without a secret', undefined],
  ])(
    'a peer port with a join secret rejects %s, and both sides log the reason',
    async (_description, authenticator) => {
      const a = await startTransport('a', createSecretAuthenticator('a'));
      const b = await startTransport('b', authenticator);
      b.transport.setPeers([a]);
      const reason = await a.firstRejection();
      expect(reason).toMatchSnapshot();
      await until(() => expect(b.logMessages).toContainEqual(mentioning(reason)));
      b.transport.send(a.id, [forward(1)]);
      await expect(sendBootstrapRequest(a.peerAddress, authenticator)).rejects.toThrow(reason);
      expect(a.recorder.connects).toEqual([]);
      expect(a.recorder.received).toEqual([]);
    },
  );

  it('a member with a join secret is notified when its peer has none', async () => {
    const a = await startTransport('a');
    const b = await startTransport('b', createSecretAuthenticator('b'));
    b.transport.setPeers([a]);
    const reason = await a.firstRejection();
    expect(reason).toMatchInlineSnapshot(
      `"b has a join secret and a has none: start both with the same --join-secret-file"`,
    );
    await until(() => expect(b.logMessages).toContainEqual(reason));
  });

  it.each([
    [undefined, 'accept'],
    ['accept', 'accept'],
    ['accept', 'require'],
  ] as const)(
    'a join secret can be rolled out one member at a time: mode %s connects with mode %s',
    async (modeA, modeB) => {
      const a = await startTransport('a', modeA && createSecretAuthenticator('a', { mode: modeA }));
      const b = await startTransport('b', createSecretAuthenticator('b', { mode: modeB }));
      a.transport.setPeers([b]);
      b.transport.setPeers([a]);
      await until(() => expect(a.recorder.connects).toEqual([b.id]));
      await until(() => expect(b.recorder.connects).toEqual([a.id]));
      const [authenticatorA, authenticatorB] = [
        modeA && createSecretAuthenticator('a', { mode: modeA }),
        createSecretAuthenticator('b', { mode: modeB }),
      ];
      expect(await sendBootstrapRequest(a.peerAddress, authenticatorB)).toMatchObject({
        name: 'a',
      });
      expect(await sendBootstrapRequest(b.peerAddress, authenticatorA)).toMatchObject({
        name: 'b',
      });
      expect([...a.logMessages, ...b.logMessages].join('')).toBe('');
    },
  );

  it('a peer with the wrong join secret is admitted with a warning when authentication is optional, and rejected when it is required', async () => {
    const errors: string[] = [];
    const a = await startTransport(
      'a',
      createSecretAuthenticator('a', { mode: 'accept', unproven: (p) => errors.push(p) }),
    );
    const wrongSecretAuthenticator = createSecretAuthenticator('b', {
      mode: 'accept',
      secret: 'another secret',
    });
    expect(await sendBootstrapRequest(a.peerAddress, wrongSecretAuthenticator)).toMatchObject({
      name: 'a',
    });
    expect(errors).toMatchInlineSnapshot(`
      [
        "b and a have different join secrets: start both with the same --join-secret-file",
      ]
    `);
    const strictMember = await startTransport('a', createSecretAuthenticator('a'));
    await expect(
      sendBootstrapRequest(strictMember.peerAddress, wrongSecretAuthenticator),
    ).rejects.toThrow(errors[0]);
  });

  it('when peer authentication is optional, a peer with the wrong join secret is admitted but not treated as authenticated', async () => {
    const [host, port] = (
      await startTransport('a', createSecretAuthenticator('a', { mode: 'accept' }))
    ).peerAddress.split(':');
    const dial = async (authenticator: PeerAuthenticator) => {
      const { socket, peer } = await authenticator.dial(connect(Number(port), host));
      socket.destroy();
      return peer?.name;
    };
    expect(await dial(createSecretAuthenticator('b', { mode: 'accept' }))).toBe('a');
    expect(
      await dial(createSecretAuthenticator('b', { mode: 'accept', secret: 'another secret' })),
    ).toBe(undefined);
  });

  it('a connection that only probes the peer port and closes is not logged', async () => {
    const a = await startTransport('a', createSecretAuthenticator('a'));
    const link = new RawLink(a.peerAddress);
    link.close();
    await link.ended;
    expect(await sendBootstrapRequest(a.peerAddress, createSecretAuthenticator('b'))).toMatchObject(
      { name: 'a' },
    );
    expect(a.logMessages).toEqual([]);
  });

  it('an unauthenticated liveness probe of a member that requires a join secret reports a closed connection, not a timeout', async () => {
    const a = await startTransport('a', createSecretAuthenticator('a'));
    expect(await probeMember(a)).toBe('closed');
    expect(await isMemberRunning(a)).toBe(false);
    expect(await isMemberRunning(a, createSecretAuthenticator('b'))).toBe(true);
  });

  it('a peer reconnects successfully after the network corrupts its authentication handshake', async () => {
    const a = await startTransport('a', createSecretAuthenticator('a'));
    const b = await startTransport('b', createSecretAuthenticator('b'));
    const proxy = await FaultProxy.start({ target: a.peerAddress });
    onTestFinished(() => proxy.close());
    proxy.flipByteAt(40);
    b.transport.setPeers([{ ...a, peerAddress: proxy.address }]);
    await until(() => expect(b.logMessages.filter(Boolean)).not.toEqual([]));
    expect(b.logMessages.find(Boolean)).toMatchInlineSnapshot(`"a frame was corrupted in transit"`);
    await until(() => expect(a.recorder.connects).toEqual([b.id]));
  });

  it('an authenticated peer receives the reason when its link is closed', async () => {
    const b = await startTransport('b', createSecretAuthenticator('b'));
    const links: RawLink[] = [];
    const server = createServer(async (connection) => {
      const { socket } = await createSecretAuthenticator('a').authenticateInbound(connection);
      links.push(new RawLink(socket));
      socket.resume();
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void server.close());
    const peerAddress = `127.0.0.1:${(server.address() as { port: number }).port}`;
    b.transport.setPeers([{ id: memberId('a'), name: 'a', peerAddress }]);
    await until(() => expect(links[0]?.receivedKinds).toContain('hello'));
    await b.transport.close();
    expect((await links[0]!.ended).reason).toMatchInlineSnapshot(`"the member closed its link"`);
  });

  it('peer authentication times out and closes the socket when the other side never responds', async () => {
    const silentServer = createServer(() => {});
    await new Promise<void>((resolve) => silentServer.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => void silentServer.close());
    const socket = connect((silentServer.address() as { port: number }).port, '127.0.0.1');
    await expect(
      createSecretAuthenticator('a').dial(socket, { timeoutMs: 50 }),
    ).rejects.toThrowErrorMatchingInlineSnapshot(`[Error: peer authentication timed out]`);
    expect(socket.destroyed).toBe(true);
  });
});

describe('a peer port with TLS', () => {
  const cluster = new TlsCluster();
  const untrustedCluster = new TlsCluster();

  /**
   * Dials with the given authenticator and snapshots the rejection reason that each side reports.
   */
  async function expectRejected(
    authenticator: PeerAuthenticator | undefined,
    redactions: Record<string, RegExp> = {},
  ): Promise<void> {
    const a = await startTransport('a', await cluster.createAuthenticator('a'));
    const b = await startTransport('b', authenticator);
    b.transport.setPeers([a]);
    const reasons = [
      await b.firstRejection(),
      await a.firstRejection(),
      await getRejection(a.peerAddress, authenticator),
    ];
    const [dialer, listener, request] = reasons.map((text) =>
      redact(text, { ...redactions, date: CERTIFICATE_DATE }),
    );
    expect({ dialer, listener, request }).toMatchSnapshot();
    expect(a.recorder.connects).toEqual([]);
  }

  it('a TLS peer port rejects a certificate from another CA', async () => {
    const authenticator = cluster.createAuthenticatorWith(
      'b',
      await untrustedCluster.createSource('b'),
    );
    // Neither side trusts the other, so the reason may name either member.
    await expectRejected(authenticator, { name: /\b[ab]\b(?! CA)/g });
  });

  it('a TLS peer port rejects another member’s certificate and a certificate for another cluster', async () => {
    const otherMemberSource = await cluster.createSource('b', await cluster.certificate('c'));
    await expectRejected(cluster.createAuthenticatorWith('b', otherMemberSource));
    const staging = await cluster.certificate('b', { cluster: 'staging' });
    const foreignAuthenticator = cluster.createAuthenticatorWith(
      'b',
      await cluster.createSource('b', staging),
    );
    await expectRejected(foreignAuthenticator);
  });

  it('a TLS peer port rejects a client certificate issued by the cluster’s own CA', async () => {
    const { authority, name } = cluster;
    const web = await issueClientCertificate(await authority, 'b', { cluster: name });
    const authenticator = cluster.createAuthenticatorWith(
      'b',
      await cluster.createSource('b', web),
    );
    const a = await startTransport('a', await cluster.createAuthenticator('a'));
    expect(await getRejection(a.peerAddress, authenticator)).toMatchInlineSnapshot(
      `"RollcallError: UNAVAILABLE: <address>: the certificate presented by b is for no member: member b needs a certificate for rollcall://rollcall/member/b; create one with \`rollcall cert member\`"`,
    );
  });

  it('a TLS peer port rejects a client certificate from another trusted CA', async () => {
    const clients = createAuthority('clients');
    const { certificate: cert, key } = clients.issue('b');
    const trustedCas = `${(await cluster.authority).cert}\n${clients.certificate}`;
    const a = await startTransport(
      'a',
      cluster.createAuthenticatorWith(
        'a',
        new TestCredentialSource(await cluster.certificate('a'), trustedCas),
      ),
    );
    const authenticator = cluster.createAuthenticatorWith(
      'b',
      new TestCredentialSource({ cert, key }, trustedCas),
    );
    expect(await getRejection(a.peerAddress, authenticator)).toMatchInlineSnapshot(
      `"RollcallError: UNAVAILABLE: <address>: the certificate presented by b is for no member: member b needs a certificate for rollcall://rollcall/member/b; create one with \`rollcall cert member\`"`,
    );
  });

  it('a TLS peer port rejects an expired certificate', async () => {
    const expiredSource = await cluster.createSource(
      'b',
      await cluster.certificate('b', { days: -1 }),
    );
    await expectRejected(cluster.createAuthenticatorWith('b', expiredSource));
  });

  it('a TLS mismatch between peers is rejected in both directions with a clear reason', async () => {
    await expectRejected(undefined);
    await expectRejected(createSecretAuthenticator('b'));
    const a = await startTransport('a');
    const b = await startTransport('b', await cluster.createAuthenticator('b'));
    b.transport.setPeers([a]);
    expect(redact(await b.firstRejection())).toMatchInlineSnapshot(
      `"127.0.0.1:<port> does not use TLS: enable TLS there or disable it here, and check that this is the peer port (8656 by default)"`,
    );
    expect(await a.firstRejection()).toMatchInlineSnapshot(
      `"the peer uses TLS, but this member does not"`,
    );
  });

  it('a TLS peer port stays available to members during a flood of stalled handshakes', async () => {
    const a = await startTransport('a', await cluster.createAuthenticator('a'));
    const b = await startTransport('b', await cluster.createAuthenticator('b'));
    b.transport.setPeers([a]);
    await until(() => expect(a.recorder.connects).toEqual([b.id]));
    const [host, port] = a.peerAddress.split(':');
    const stalledSockets = Array.from({ length: 3 * PEER_CONNECTIONS_MAX }, () => {
      const socket = connect(Number(port), host);
      socket.on('error', () => {});
      socket.write(Buffer.of(0x16, 3, 1));
      // Read from the socket so that it detects when the member closes it.
      return socket.resume();
    });
    onTestFinished(() => {
      for (const socket of stalledSockets) socket.destroy();
    });
    const countOpen = () => stalledSockets.filter(({ destroyed }) => !destroyed).length;
    await until(() => expect(countOpen()).toBeLessThan(PEER_CONNECTIONS_MAX));
    const c = await startTransport('c', await cluster.createAuthenticator('c'));
    c.transport.setPeers([a]);
    await until(() => expect(a.recorder.connects).toEqual([b.id, c.id]));
  });

  it('reloaded certificates apply to new peer links, and existing links stay up', async () => {
    const source = await cluster.createSource('a');
    const a = await startTransport('a', cluster.createAuthenticatorWith('a', source));
    const b = await startTransport('b', await cluster.createAuthenticator('b'));
    b.transport.setPeers([a]);
    await until(() => expect(a.recorder.connects).toEqual([b.id]));
    const c = await startTransport('c', await untrustedCluster.createAuthenticator('c'));
    c.transport.setPeers([a]);
    await until(() => expect(c.logMessages).not.toEqual([]));
    source.replace(
      await untrustedCluster.certificate('a'),
      (await untrustedCluster.authority).cert,
    );
    await until(() => expect(a.recorder.connects).toEqual([b.id, c.id]));
    b.transport.send(a.id, [forward(1)]);
    await until(() => expect(a.recorder.received).toHaveLength(1));
  });

  it.each([
    [undefined, 'accept'],
    ['accept', 'accept'],
    ['accept', 'prefer'],
    ['prefer', 'prefer'],
    ['prefer', 'require'],
  ] as const)(
    'peer TLS can be rolled out one member at a time: mode %s connects with mode %s',
    async (modeA, modeB) => {
      const a = await startTransport('a', modeA && (await cluster.createAuthenticator('a', modeA)));
      const b = await startTransport('b', await cluster.createAuthenticator('b', modeB));
      a.transport.setPeers([b]);
      b.transport.setPeers([a]);
      await until(() => expect(a.recorder.connects).toEqual([b.id]));
      await until(() => expect(b.recorder.connects).toEqual([a.id]));
      expect(
        await sendBootstrapRequest(a.peerAddress, await cluster.createAuthenticator('b', modeB)),
      ).toMatchObject({
        name: 'a',
      });
    },
  );
});

it.each([
  ['a secret', async (name: string) => createSecretAuthenticator(name)],
  [
    'certificates',
    (() => {
      const cluster = new TlsCluster();
      return (name: string) => cluster.createAuthenticator(name);
    })(),
  ],
])('a peer authenticated by %s cannot act as another member', async (_description, create) => {
  const [a, authenticator] = [await startTransport('a', await create('a')), await create('b')];
  const [host, port] = a.peerAddress.split(':');
  const { socket } = await authenticator.dial(connect(Number(port), host));
  const link = new RawLink(socket);
  link.send(
    helloFrame({ clusterEpoch: initialEpoch(CLUSTER), memberId: memberId('c'), name: 'c' }),
  );
  socket.resume();
  const { reason } = await link.ended;
  expect(reason).toEqual(mentioning(memberId('b'), memberId('c')));
  const join = { ...request, name: 'c', memberId: memberId('c'), peerAddress: 'c:1' };
  const callOptions = { address: a.peerAddress, method: PEER_SERVICE.Join, request: join };
  const joinCall = callPeerOnce({ ...callOptions, timeoutMs: 2_000, authenticator });
  await expect(joinCall).rejects.toThrow(reason);
});

it('an authenticating peer port survives random bytes and connections that break at any point', async () => {
  const cluster = new TlsCluster();
  const listeners = [
    await startTransport('a', createSecretAuthenticator('a')),
    await startTransport('a', await cluster.createAuthenticator('a')),
  ];
  const prefixes = fc.constantFrom(PREFACE, Buffer.of(0x16, 3, 1), Buffer.from('PRI * HTTP/2.0'));
  const rest = fc.oneof(
    fc.uint8Array({ maxLength: 200 }),
    fc.uint8Array({ maxLength: 99 }).map((bytes) => encodeFrame('introduction', [bytes])),
  );
  const arbitraryInput = fc.record({ beginning: prefixes, rest, isReset: fc.boolean() });
  await fc.assert(
    fc.property(
      fc.constantFrom(...listeners),
      arbitraryInput,
      async (a, { beginning, rest, isReset }) => {
        const [host, port] = a.peerAddress.split(':');
        const socket = connect(Number(port), host);
        socket.on('error', () => {});
        await new Promise((resolve) => socket.write(Buffer.concat([beginning, rest]), resolve));
        if (isReset) socket.resetAndDestroy();
        else socket.destroy();
      },
    ),
    { numRuns: 200 },
  );
  expect(
    await sendBootstrapRequest(listeners[0]!.peerAddress, createSecretAuthenticator('b')),
  ).toMatchObject({
    name: 'a',
  });
  const authenticator = await cluster.createAuthenticator('b');
  expect(await sendBootstrapRequest(listeners[1]!.peerAddress, authenticator)).toMatchObject({
    name: 'a',
  });
});

describe('a join secret proof', () => {
  const createIntroduction = (name: string, nonce: number) =>
    encodeIntroduction({
      cluster: 'rollcall',
      memberId: memberId(name),
      name,
      expectedName: '',
      hasSecret: true,
      nonce: new Uint8Array(32).fill(nonce),
    });
  const bothSides = { dialing: createIntroduction('a', 1), dialed: createIntroduction('b', 2) };
  const secret = Buffer.from('secret');
  const proof = computeSecretProof(secret, 'dialing', bothSides);

  it('the handshake proof derived from the join secret does not match for a different secret, connection, member or direction', () => {
    expect(proofsMatch(computeSecretProof(secret, 'dialing', { ...bothSides }), proof)).toBe(true);
    const invalidProofs = [
      computeSecretProof(Buffer.from('other'), 'dialing', bothSides),
      computeSecretProof(secret, 'dialed', bothSides),
      computeSecretProof(secret, 'dialing', { ...bothSides, dialed: createIntroduction('b', 3) }),
      computeSecretProof(secret, 'dialing', { ...bothSides, dialing: createIntroduction('c', 1) }),
      computeSecretProof(secret, 'dialing', {
        dialing: bothSides.dialed,
        dialed: bothSides.dialing,
      }),
      proof.subarray(1),
      new Uint8Array(),
    ];
    for (const other of invalidProofs) expect(proofsMatch(other, proof)).toBe(false);
  });
});
