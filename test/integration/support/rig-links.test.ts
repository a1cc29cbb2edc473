import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { RigLinks } from '../../support/rig-links.js';
import { holdsPort } from '../../support/socket-owner.js';

/** Starts an echo server named "b", which "a" reaches through the fault rig's links. */
async function startEcho() {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {});
    socket.pipe(socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const target = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const links = new RigLinks(1);
  // Other processes on this machine may still connect to the port's previous owner, so attribute
  // only this process's connections to "a".
  const identifyPort = (port: number) => (holdsPort(process.pid, port) ? 'a' : undefined);
  const place = await links.listen({ target, to: 'b', identifyPort });
  onTestFinished(async () => {
    await links.close();
    server.close();
  });
  return { links, place };
}

function open(place: string): Socket {
  const [host, port] = place.split(':');
  const socket = connect({ host: host!, port: Number(port), allowHalfOpen: true });
  socket.on('error', () => {});
  onTestFinished(() => void socket.destroy());
  return socket;
}

function collect(socket: Socket): { text: string } {
  const got = { text: '' };
  socket.setEncoding('utf8').on('data', (piece: string) => {
    got.text += piece;
  });
  return got;
}

async function untilText(got: { text: string }, wanted: string): Promise<void> {
  while (got.text !== wanted) await sleep(5);
}

test('RigLinks forwards bytes unchanged and propagates a half-close', async () => {
  const { place } = await startEcho();
  const socket = open(place);
  const got = collect(socket);
  const sent = 'abcdefg'.repeat(50_000);
  socket.end(sent);
  await once(socket, 'end');
  expect(got.text).toBe(sent);
});

test('RigLinks holds back responses in one direction and delivers them when the rule is removed', async () => {
  const { links, place } = await startEcho();
  const socket = open(place);
  const got = collect(socket);
  socket.write('1');
  await untilText(got, '1');
  const undo = links.addRule([['b', 'a']], { isHeld: true });
  socket.write('2');
  await sleep(100);
  expect(got.text).toBe('1');
  undo();
  await untilText(got, '12');
});

test('RigLinks does not propagate a disconnect while the link is held', async () => {
  const { links, place } = await startEcho();
  const socket = open(place);
  socket.write('1');
  await once(socket, 'data');
  const both = [
    ['a', 'b'],
    ['b', 'a'],
  ] as const;
  const undo = links.addRule(both, { isHeld: true });
  socket.destroy();
  // The client's side closes immediately. The server's side closes only after the rule is removed.
  while (links.connections > 1) await sleep(5);
  await sleep(100);
  expect(links.connections).toBe(1);
  undo();
  while (links.connections > 0) await sleep(5);
});

test('RigLinks cuts a connection at the given byte offset, and a new connection is unaffected', async () => {
  const { links, place } = await startEcho();
  const socket = open(place);
  const got = collect(socket);
  links.addRule([['b', 'a']], { cutAtByte: 3 });
  socket.write('12345');
  await once(socket, 'end');
  expect(got.text).toBe('123');
  const next = open(place);
  const after = collect(next);
  next.write('67890');
  await untilText(after, '67890');
});

test('RigLinks rules combine, and each can be removed independently', async () => {
  const { links, place } = await startEcho();
  const slow = links.addRule([['a', 'b']], { delayMs: [60, 60] });
  const held = links.addRule([['a', 'b']], { isHeld: true });
  const socket = open(place);
  const got = collect(socket);
  socket.write('1');
  await sleep(80);
  expect(got.text).toBe('');
  held();
  await untilText(got, '1');
  const startMs = performance.now();
  socket.write('2');
  await untilText(got, '12');
  expect(performance.now() - startMs).toBeGreaterThan(55);
  slow();
});

test('RigLinks rejects new connections on a refused link, and cut returns the number of connections closed', async () => {
  const { links, place } = await startEcho();
  const socket = open(place);
  socket.write('1');
  await once(socket, 'data');
  let ends = 0;
  links.onEnd.set('a', () => {
    ends++;
  });
  links.addRule([['a', 'b']], { isRefused: true });
  const refused = open(place);
  await new Promise((resolve) => refused.once('close', resolve));
  expect(links.cut('a', 'b')).toBe(1);
  while (ends === 0) await sleep(5);
  expect(ends).toBe(1);
});
