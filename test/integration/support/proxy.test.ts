import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { createSeededRandom, FaultProxy } from '../../support/fault-injection/tcp-proxy.js';

/** Starts an echo server behind a `FaultProxy` and returns the proxy. */
async function startEcho(seed = 1) {
  const server = createServer((socket) => {
    socket.on('error', () => {});
    socket.pipe(socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const target = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const proxy = await FaultProxy.start({ target, seed });
  onTestFinished(async () => {
    await proxy.close();
    server.close();
  });
  return proxy;
}

function connectToProxy(proxy: FaultProxy): Socket {
  const [host, port] = proxy.address.split(':');
  const socket = connect(Number(port), host);
  onTestFinished(() => void socket.destroy());
  return socket;
}

async function read(socket: Socket, bytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  while (Buffer.concat(chunks).length < bytes) chunks.push((await once(socket, 'data'))[0]);
  return Buffer.concat(chunks);
}

test('FaultProxy forwards bytes unchanged in both directions', async () => {
  const socket = connectToProxy(await startEcho());
  const sent = Buffer.alloc(300_000, 'abcdefg');
  socket.write(sent);
  expect((await read(socket, sent.length)).equals(sent)).toBe(true);
});

test('FaultProxy.closeConnections closes existing connections and still accepts new ones', async () => {
  const proxy = await startEcho();
  const socket = connectToProxy(proxy);
  socket.write('a');
  await read(socket, 1);
  proxy.closeConnections();
  await once(socket, 'close');
  const next = connectToProxy(proxy);
  next.write('b');
  expect((await read(next, 1)).toString()).toBe('b');
});

test('FaultProxy.refuse rejects new connections until heal is called', async () => {
  const proxy = await startEcho();
  proxy.refuse();
  const refusedSocket = connectToProxy(proxy);
  refusedSocket.on('error', () => {});
  await new Promise((resolve) => refusedSocket.once('close', resolve));
  proxy.heal();
  const socket = connectToProxy(proxy);
  socket.write('a');
  expect((await read(socket, 1)).toString()).toBe('a');
});

test('FaultProxy.blackhole holds all data without closing connections, and delivers it in order after heal', async () => {
  const proxy = await startEcho();
  const socket = connectToProxy(proxy);
  socket.write('a');
  await read(socket, 1);
  proxy.blackhole();
  socket.write('b');
  const other = connectToProxy(proxy);
  other.write('x');
  await once(other, 'connect');
  const silence = new Promise((resolve) => setTimeout(() => resolve('silence'), 50));
  const response = once(socket, 'data');
  expect(await Promise.race([response, silence])).toBe('silence');
  expect(socket.destroyed).toBe(false);
  proxy.heal();
  socket.write('c');
  expect(String((await response)[0])).toMatch(/^b/);
  expect((await read(other, 1)).toString()).toBe('x');
});

test('FaultProxy.delay preserves the order of bytes', async () => {
  const proxy = await startEcho();
  proxy.delay(1, 5);
  const socket = connectToProxy(proxy);
  socket.setNoDelay(true);
  const start = performance.now();
  for (const letter of 'abcdef') socket.write(letter);
  expect((await read(socket, 6)).toString()).toBe('abcdef');
  expect(performance.now() - start).toBeGreaterThanOrEqual(2);
});

test('FaultProxy.flipByteAt flips one bit in one direction of the next connection only', async () => {
  const proxy = await startEcho();
  proxy.flipByteAt(3);
  const socket = connectToProxy(proxy);
  socket.write('aaaaaa');
  const received = await read(socket, 6);
  const flipped = [...received].flatMap((byte, i) => (byte === 97 ? [] : [[i, byte ^ 97]]));
  expect(flipped).toHaveLength(1);
  const [offset, bits] = flipped[0]!;
  expect(offset).toBe(3);
  expect(Math.log2(bits!) % 1).toBe(0);
  const next = connectToProxy(proxy);
  next.write('aaaaaa');
  expect((await read(next, 6)).toString()).toBe('aaaaaa');
});

test('FaultProxy.flipWithinEvery flips bits throughout a connection until heal is called', async () => {
  const proxy = await startEcho();
  proxy.flipWithinEvery(1_000);
  const socket = connectToProxy(proxy);
  socket.write(Buffer.alloc(100_000, 97));
  const flipped = (await read(socket, 100_000)).filter((byte) => byte !== 97);
  expect(flipped.length).toBeGreaterThan(1);
  proxy.heal();
  socket.write(Buffer.alloc(10_000, 97));
  expect((await read(socket, 10_000)).every((byte) => byte === 97)).toBe(true);
});

test('FaultProxy.cutAt closes the connection after exactly the given number of bytes', async () => {
  const proxy = await startEcho();
  proxy.cutAt(4, 'toClient');
  const socket = connectToProxy(proxy);
  socket.on('error', () => {});
  socket.write('abcdefgh');
  const chunks: Buffer[] = [];
  socket.on('data', (chunk) => chunks.push(chunk));
  await new Promise((resolve) => socket.once('close', resolve));
  expect(Buffer.concat(chunks).toString()).toBe('abcd');
});

test('createSeededRandom returns the same sequence for the same seed', () => {
  const draw = (seed: number) => Array.from({ length: 5 }, createSeededRandom(seed));
  expect(draw(7)).toEqual(draw(7));
  expect(draw(7)).not.toEqual(draw(8));
  expect(draw(7).every((x) => x >= 0 && x < 1)).toBe(true);
});
