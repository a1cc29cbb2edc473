/**
 * Tests draining an HTTP server: in-flight requests, requests still in transit, and idle
 * connections.
 */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { HttpDrain, isHttpServer } from '../../../src/lifecycle/http-drain.js';

const GET = 'GET / HTTP/1.1\r\nHost: a\r\n\r\n';
const QUIET_MS = 60;

async function setUp(listener: RequestListener) {
  const server = createServer(listener);
  const drain = new HttpDrain(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { server, drain };
}

/**
 * Opens a connection. Returns the socket, the text received so far, and a promise that resolves
 * with all text when the socket closes.
 */
async function open(server: Server) {
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  await once(socket, 'connect');
  onTestFinished(() => void socket.destroy());
  let text = '';
  socket.setEncoding('latin1').on('data', (part: string) => {
    text += part;
  });
  socket.on('error', () => undefined);
  const ended = once(socket, 'close').then(() => text);
  return { socket, ended, text: () => text };
}

const answers = (text: string) => text.split('HTTP/1.1 200 OK').length - 1;
const isClosing = (text: string) => /^Connection: close\r$/m.test(text);

async function answered(line: { socket: Socket; text: () => string }, count: number) {
  while (answers(line.text()) < count) await once(line.socket, 'data');
}

test('draining closes idle connections after the quiet period and then closes the server', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  const [used, fresh] = [await open(server), await open(server)];
  used.socket.write(GET);
  await answered(used, 1);
  await drain.finish(QUIET_MS);
  expect(answers(await used.ended)).toBe(1);
  expect(await fresh.ended).toBe('');
});

test('a request that arrives on an idle connection during a drain still gets a response', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  const line = await open(server);
  line.socket.write(GET);
  await answered(line, 1);
  expect(isClosing(line.text())).toBe(false);
  const finished = drain.finish(QUIET_MS);
  line.socket.write(GET);
  const text = await line.ended;
  expect(answers(text)).toBe(2);
  expect(isClosing(text)).toBe(true);
  await finished;
});

test('a caller that sends requests back to back gets "Connection: close" and does not delay the drain', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  const line = await open(server);
  let asked = 0;
  const ask = () => {
    asked++;
    line.socket.write(GET);
  };
  line.socket.on('data', () => {
    if (!isClosing(line.text())) ask();
  });
  ask();
  await answered(line, 3);
  drain.begin();
  const text = await line.ended;
  expect(answers(text)).toBe(asked);
  await drain.finish(QUIET_MS);
});

test('draining waits for an in-flight request and closes its connection after the response', async () => {
  const waiting: ServerResponse[] = [];
  const { server, drain } = await setUp((_, response) => void waiting.push(response));
  const line = await open(server);
  line.socket.write(GET);
  await once(server, 'request');
  const finished = drain.finish(QUIET_MS);
  await new Promise((resolve) => setTimeout(resolve, QUIET_MS * 2));
  expect(server.listening).toBe(false);
  waiting[0]!.end('late');
  expect(await line.ended).toContain('late');
  expect(isClosing(line.text())).toBe(true);
  await finished;
});

test('draining responds to all pipelined requests and sends "Connection: close" only with the last', async () => {
  const waiting: ServerResponse[] = [];
  const { server, drain } = await setUp((_, response) => void waiting.push(response));
  const line = await open(server);
  line.socket.write(GET + GET + GET);
  while (waiting.length < 2) await once(server, 'request');
  const finished = drain.finish(QUIET_MS);
  while (waiting.length < 3) await once(server, 'request');
  line.socket.write(GET);
  await once(server, 'request');
  for (const response of waiting) response.end('a');
  const text = await line.ended;
  expect(answers(text)).toBe(4);
  expect(text.match(/Connection: close/g)).toHaveLength(1);
  await finished;
});

test('draining waits for a partially received request', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  const line = await open(server);
  line.socket.write(GET.slice(0, 20));
  await new Promise((resolve) => setTimeout(resolve, 30));
  const finished = drain.finish(QUIET_MS);
  await new Promise((resolve) => setTimeout(resolve, QUIET_MS * 3));
  line.socket.write(GET.slice(20));
  expect(answers(await line.ended)).toBe(1);
  await finished;
});

test('cut() force-closes hanging and upgraded connections during a drain', async () => {
  const { server, drain } = await setUp(() => undefined);
  server.on('upgrade', (_request, socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\n'));
  const [hung, upgraded] = [await open(server), await open(server)];
  hung.socket.write(GET);
  upgraded.socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n');
  await once(upgraded.socket, 'data');
  const finished = drain.finish(QUIET_MS);
  drain.forceClose();
  await finished;
  expect(answers(await hung.ended)).toBe(0);
  await upgraded.ended;
});

test('draining also closes connections opened before the HttpDrain was attached', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  drain.detach();
  const before = await open(server);
  before.socket.write(GET);
  await answered(before, 1);
  const late = new HttpDrain(server);
  await late.finish(QUIET_MS);
  expect(answers(await before.ended)).toBe(1);
});

test('cut() completes a drain even with an untracked upgraded connection that it cannot close', async () => {
  const { server, drain } = await setUp(() => undefined);
  drain.detach();
  server.on('upgrade', (_request, socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\n'));
  const before = await open(server);
  before.socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n');
  await once(before.socket, 'data');
  const late = new HttpDrain(server);
  const finished = late.finish(QUIET_MS);
  late.forceClose();
  await finished;
  expect(server.listening).toBe(false);
});

test('after detach() the server has no drain listeners and keeps connections alive as before', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  drain.detach();
  expect(server.listenerCount('request')).toBe(1);
  const line = await open(server);
  line.socket.write(GET + GET);
  await answered(line, 2);
  expect(isClosing(line.text())).toBe(false);
});

test('draining a server that is not listening completes immediately', async () => {
  await new HttpDrain(createServer()).finish(QUIET_MS);
  expect(isHttpServer(createServer())).toBe(true);
  expect(isHttpServer({ close() {} })).toBe(false);
});

test('during a drain, an idle connection that other code closes stays open for a request in transit', async () => {
  const { server, drain } = await setUp((_, response) => response.end('a'));
  const there = new Set<Socket>();
  server.on('connection', (socket) => there.add(socket));
  const line = await open(server);
  line.socket.write(GET);
  await answered(line, 1);
  drain.begin();
  server.on('connection', (socket) => socket.destroy());
  for (const socket of there) socket.end().destroy();
  const late = await open(server);
  for (const { socket } of [line, late]) socket.write(GET);
  expect([answers(await line.ended), answers(await late.ended)]).toEqual([2, 1]);
  await drain.finish(QUIET_MS);
});
