import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { RigLinks } from '../../support/fault-injection/links.js';
import { holdsPort } from '../../support/network/socket-owner.js';

/**
 * Starts an echo server named "b" behind `RigLinks`, the fault-injecting proxy between test
 * processes. This process connects to it as "a".
 */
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
  const address = await links.listen({ target, to: 'b', identifyPort });
  onTestFinished(async () => {
    await links.close();
    server.close();
  });
  return { links, address };
}

function openSocket(address: string): Socket {
  const [host, port] = address.split(':');
  const socket = connect({ host: host!, port: Number(port), allowHalfOpen: true });
  socket.on('error', () => {});
  onTestFinished(() => void socket.destroy());
  return socket;
}

function collect(socket: Socket): { text: string } {
  const received = { text: '' };
  socket.setEncoding('utf8').on('data', (chunk: string) => {
    received.text += chunk;
  });
  return received;
}

async function untilText(received: { text: string }, expected: string): Promise<void> {
  while (received.text !== expected) await sleep(5);
}

test('the RigLinks fault proxy forwards bytes unchanged and propagates a half-close', async () => {
  const { address } = await startEcho();
  const socket = openSocket(address);
  const received = collect(socket);
  const sent = 'abcdefg'.repeat(50_000);
  socket.end(sent);
  await once(socket, 'end');
  expect(received.text).toBe(sent);
});

test('the RigLinks fault proxy holds back data in one direction and delivers it when the hold is removed', async () => {
  const { links, address } = await startEcho();
  const socket = openSocket(address);
  const received = collect(socket);
  socket.write('1');
  await untilText(received, '1');
  const undo = links.addRule([['b', 'a']], { isHeld: true });
  socket.write('2');
  await sleep(100);
  expect(received.text).toBe('1');
  undo();
  await untilText(received, '12');
});

test("the RigLinks fault proxy does not propagate a disconnect while it is holding back a link's traffic", async () => {
  const { links, address } = await startEcho();
  const socket = openSocket(address);
  socket.write('1');
  await once(socket, 'data');
  const bothDirections = [
    ['a', 'b'],
    ['b', 'a'],
  ] as const;
  const undo = links.addRule(bothDirections, { isHeld: true });
  socket.destroy();
  // The client's side closes immediately. The server's side closes only after the rule is removed.
  while (links.connections > 1) await sleep(5);
  await sleep(100);
  expect(links.connections).toBe(1);
  undo();
  while (links.connections > 0) await sleep(5);
});

test('the RigLinks fault proxy cuts a connection at the given byte offset, and a new connection is unaffected', async () => {
  const { links, address } = await startEcho();
  const socket = openSocket(address);
  const received = collect(socket);
  links.addRule([['b', 'a']], { cutAtByte: 3 });
  socket.write('12345');
  await once(socket, 'end');
  expect(received.text).toBe('123');
  const next = openSocket(address);
  const receivedNext = collect(next);
  next.write('67890');
  await untilText(receivedNext, '67890');
});

test('a delay and a hold on the same link of the RigLinks fault proxy both apply, and can be removed independently', async () => {
  const { links, address } = await startEcho();
  const undoDelay = links.addRule([['a', 'b']], { delayMs: [60, 60] });
  const undoHold = links.addRule([['a', 'b']], { isHeld: true });
  const socket = openSocket(address);
  const received = collect(socket);
  socket.write('1');
  await sleep(80);
  expect(received.text).toBe('');
  undoHold();
  await untilText(received, '1');
  const startMs = performance.now();
  socket.write('2');
  await untilText(received, '12');
  expect(performance.now() - startMs).toBeGreaterThan(55);
  undoDelay();
});

test('the RigLinks fault proxy rejects new connections on a link set to refuse, and cut() returns how many existing connections it closed', async () => {
  const { links, address } = await startEcho();
  const socket = openSocket(address);
  socket.write('1');
  await once(socket, 'data');
  let endCount = 0;
  links.onEnd.set('a', () => {
    endCount++;
  });
  links.addRule([['a', 'b']], { isRefused: true });
  const refusedSocket = openSocket(address);
  await new Promise((resolve) => refusedSocket.once('close', resolve));
  expect(links.cut('a', 'b')).toBe(1);
  while (endCount === 0) await sleep(5);
  expect(endCount).toBe(1);
});
