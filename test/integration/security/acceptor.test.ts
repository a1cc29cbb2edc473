/**
 * Tests that TLS handshakes stay cheap for the member, whichever client starts them: one per
 * event-loop iteration, each with a timeout, and none for clients that have already given up.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { TlsAcceptor, type TlsAcceptorOptions } from '../../../src/security/tls/acceptor.js';
import { issueMemberCertificate, mintAuthority } from '../../support/credentials.js';
import { TestCredentialSource } from '../../support/transport/support.js';

const failures: string[] = [];

/** Starts a TLS acceptor and returns its port. */
async function open(
  terms: Partial<TlsAcceptorOptions>,
  take = (_: Socket, accept: () => void) => accept(),
) {
  const ca = await mintAuthority('demo', 1);
  const acceptor = new TlsAcceptor({
    source: new TestCredentialSource(await issueMemberCertificate(ca, 'a'), ca.cert),
    timeoutMs: 5_000,
    queueTimeoutMs: 5_000,
    onSecureConnection: (socket) => void socket.end('welcome'),
    onHandshakeError: (error) => void failures.push(String(error.code)),
    ...terms,
  });
  const server = createServer((socket) => take(socket, () => acceptor.accept(socket)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    acceptor.close();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

const greeted = (port: number): Promise<string> =>
  new Promise((resolve) => {
    const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false });
    socket.once('data', (text) => resolve(String(text)));
    socket.once('error', () => resolve('nobody'));
    socket.once('close', () => resolve('nobody'));
  });

test('a client that stalls during the TLS handshake is disconnected, and the timeout is reported', async () => {
  const port = await open({ timeoutMs: 50 });
  const silent = connect(port, '127.0.0.1').resume();
  silent.write(Buffer.of(0x16, 3, 1));
  await once(silent, 'close');
  expect(failures).toEqual(['ERR_TLS_HANDSHAKE_TIMEOUT']);
});

test('a TLS handshake that has waited too long in the queue is dropped without being started', async () => {
  const turnAfter = (ms: number) => (_: Socket, accept: () => void) => {
    accept();
    const until = performance.now() + ms;
    while (performance.now() < until);
  };
  expect(await greeted(await open({ queueTimeoutMs: 20 }, turnAfter(40)))).toBe('nobody');
  expect(await greeted(await open({}, turnAfter(40)))).toBe('welcome');
});

test('TLS renegotiation is refused, because each handshake costs the member more than the client', async () => {
  const port = await open({
    onSecureConnection: (socket) => void socket.on('error', () => {}).resume(),
  });
  const terms = {
    port,
    host: '127.0.0.1',
    maxVersion: 'TLSv1.2',
    rejectUnauthorized: false,
  } as const;
  const socket = connectTls(terms);
  socket.on('error', () => {});
  await once(socket, 'secureConnect');
  const again = new Promise((resolve) => {
    socket.renegotiate({ rejectUnauthorized: false }, (error) => resolve(error ?? 'done again'));
    socket.once('error', resolve);
    socket.once('close', resolve);
  });
  expect(await again).not.toBe('done again');
  socket.destroy();
});
