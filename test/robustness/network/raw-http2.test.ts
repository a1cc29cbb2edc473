/**
 * F14, E16: tests hostile HTTP/2 traffic that no library would send. Only the offending connection
 * may be affected: the member stays up, its memory stays bounded, and it serves its other clients.
 * The test floods the leader of a real cluster with raw frames under steady writes
 * (test/integration/protocols/grpc/hostile checks that broken connections are closed). It also
 * tests the SDK against a server that floods it with such frames.
 */
import { readFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { WriteLoad } from '../../support/load/write-load.js';
import {
  END_HEADERS,
  END_STREAM,
  encodeHeaderBlock,
  encodeRawFrame,
  GRPC_HEADERS,
  openRawHttp2,
  type RawConnection,
} from '../../support/protocols/grpc/raw-http2.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
const MIB = 1024 * 1024;
/** Allowed memory growth, far below what any of the floods would take if it were buffered. */
const GROWTH_BYTES_MAX = 96 * MIB;
const FLOOD_BYTES = 24 * MIB;
const CHUNK_FRAMES = 1_000;
const PAGE_BYTES = 4_096;

let cluster: ProcessCluster;
let client: Client;
let load: WriteLoad;
let leader: string;
let pid: number | undefined;
const cleanups: (() => Promise<void>)[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.start({ onEnd: (close) => void cleanups.push(close) });
  client = connect(cluster.endpoints);
  cleanups.push(() => client.close());
  load = await WriteLoad.start(client, { perSecond: 100 });
  leader = await cluster.untilLeader();
  pid = member().pid;
});

afterAll(async () => {
  await load.stop();
  for (const close of cleanups.reverse()) await close();
});

const member = () => cluster.members.find(({ name }) => name === leader)!;

function residentBytes(): number {
  const pages = readFileSync(`/proc/${member().pid}/statm`, 'utf8').split(' ')[1];
  return Number(pages) * PAGE_BYTES;
}

/** Sends generated frames until the flood limit is reached or the connection is closed. */
async function flood(connection: RawConnection, makeFrame: (i: number) => Buffer): Promise<void> {
  let sent = 0;
  for (let i = 0; sent < FLOOD_BYTES && i < 400 * CHUNK_FRAMES;) {
    const chunk = Buffer.concat(Array.from({ length: CHUNK_FRAMES }, () => makeFrame(i++)));
    sent += chunk.length;
    if (!(await connection.send(chunk))) return;
  }
}

const HEADERS = encodeHeaderBlock(GRPC_HEADERS);
const openStreamFrame = (stream: number, flags = END_HEADERS) =>
  encodeRawFrame({ type: 'headers', flags, stream, payload: HEADERS });
const uint32 = (value: number): Buffer => {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
};

type Attack = (connection: RawConnection) => Promise<void>;

const ATTACKS: readonly (readonly [string, Attack])[] = [
  [
    'bad HPACK',
    async (connection) => {
      const payload = Buffer.alloc(64, 0xff);
      await connection.send(
        encodeRawFrame({ type: 'headers', flags: END_HEADERS, stream: 1, payload }),
      );
    },
  ],
  [
    'an endless header in CONTINUATION frames',
    async (connection) => {
      await connection.send(encodeRawFrame({ type: 'headers', stream: 1, payload: HEADERS }));
      const filler = encodeHeaderBlock({ x: 'y'.repeat(8_000) });
      await flood(connection, () =>
        encodeRawFrame({ type: 'continuation', stream: 1, payload: filler }),
      );
      await until(() => connection.isClosed, 'it is closed');
    },
  ],
  [
    'empty CONTINUATION frames',
    async (connection) => {
      await connection.send(encodeRawFrame({ type: 'headers', stream: 1, payload: HEADERS }));
      await flood(connection, () => encodeRawFrame({ type: 'continuation', stream: 1 }));
      await until(() => connection.isClosed, 'it is closed');
    },
  ],
  [
    'a flow-control window overflow',
    async (connection) => {
      const update = encodeRawFrame({ type: 'windowUpdate', payload: uint32(0x7fff_ffff) });
      await connection.send(Buffer.concat([update, update]));
      await until(() => connection.isClosed, 'it is closed');
    },
  ],
  [
    'streams opened and reset at once',
    (connection) => flood(connection, (i) => openAndReset(1 + 2 * i)),
  ],
  [
    'a PING flood',
    (connection) =>
      flood(connection, () => encodeRawFrame({ type: 'ping', payload: Buffer.alloc(8) })),
  ],
  [
    'a SETTINGS flood',
    (connection) =>
      flood(connection, () => encodeRawFrame({ type: 'settings', payload: headerTableSetting() })),
  ],
  [
    'PRIORITY frames for unknown streams',
    (connection) =>
      flood(connection, (i) =>
        encodeRawFrame({ type: 'priority', stream: 1 + 2 * i, payload: Buffer.alloc(5) }),
      ),
  ],
  [
    'DATA frames for streams that were never opened',
    (connection) =>
      flood(connection, (i) =>
        encodeRawFrame({ type: 'data', stream: 1 + 2 * i, payload: Buffer.alloc(64) }),
      ),
  ],
  [
    'empty data on an open stream',
    async (connection) => {
      await connection.send(openStreamFrame(1));
      await flood(connection, () => encodeRawFrame({ type: 'data', stream: 1 }));
    },
  ],
  [
    'thousands of idle streams',
    (connection) => flood(connection, (i) => openStreamFrame(1 + 2 * i)),
  ],
  [
    'a frame longer than is allowed',
    async (connection) => {
      await connection.send(Buffer.from([0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1]));
    },
  ],
  [
    'frames of no known type',
    (connection) =>
      flood(connection, () => Buffer.from([0, 0, 4, 0xbb, 0, 0, 0, 0, 0, 1, 2, 3, 4])),
  ],
  [
    'a GOAWAY flood',
    (connection) =>
      flood(connection, () => encodeRawFrame({ type: 'goaway', payload: Buffer.alloc(8) })),
  ],
  [
    'an ORIGIN flood',
    (connection) =>
      flood(connection, () => encodeRawFrame({ type: 'origin', payload: Buffer.alloc(64) })),
  ],
];

/** Returns a SETTINGS_HEADER_TABLE_SIZE entry, which forces the peer to do some work. */
const headerTableSetting = () => Buffer.from([0, 1, 0, 0, 0x10, 0]);

function openAndReset(stream: number): Buffer {
  const reset = encodeRawFrame({ type: 'reset', stream, payload: uint32(8) });
  return Buffer.concat([openStreamFrame(stream, END_HEADERS | END_STREAM), reset]);
}

describe('F14: hostile HTTP/2 traffic sent to a member', () => {
  it.each(ATTACKS)(
    'a member keeps serving other clients with bounded memory when one client sends %s',
    { timeout: 40_000 },
    async (_, attack) => {
      const before = residentBytes();
      const initialWriteCount = load.count;
      const connection = await openRawHttp2(member().clientAddress);
      onTestFinished(() => void connection.socket.destroy());
      await attack(connection);
      await until(() => load.count > initialWriteCount + 20, 'others write on');
      connection.socket.destroy();
      expect(residentBytes() - before).toBeLessThan(GROWTH_BYTES_MAX);
      expect(member().pid).toBe(pid);
      expect(load.failures).toEqual([]);
    },
  );

  it("E16: 400 idle HTTP/2 connections do not block writes or exhaust the member's memory", async () => {
    const before = residentBytes();
    const connections = await Promise.all(
      Array.from({ length: 400 }, () => openRawHttp2(member().clientAddress)),
    );
    onTestFinished(() => connections.forEach(({ socket }) => void socket.destroy()));
    const initialWriteCount = load.count;
    await until(() => load.count > initialWriteCount + 50, 'others write on');
    for (const { socket } of connections) socket.destroy();
    expect(residentBytes() - before).toBeLessThan(GROWTH_BYTES_MAX);
    expect(member().pid).toBe(pid);
  });

  it('every write acknowledged during the HTTP/2 attacks is stored exactly once', async () => {
    await load.stop();
    expect(await load.compare(client)).toEqual(NO_DISCREPANCIES);
    expect(load.failures).toEqual([]);
  });
});

/**
 * Starts a server that sends SETTINGS and then a flood of frames to every client. Returns its
 * address.
 */
async function startHostileServer(makeFrame: (i: number) => Buffer): Promise<string> {
  const sockets = new Set<Socket>();
  const server: Server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => {}).resume();
    socket.write(encodeRawFrame({ type: 'settings' }));
    void streamFrames(socket, makeFrame);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = server.address();
  return `127.0.0.1:${typeof address === 'object' && address !== null ? address.port : 0}`;
}

async function streamFrames(socket: Socket, makeFrame: (i: number) => Buffer): Promise<void> {
  for (let i = 0; i < 100 * CHUNK_FRAMES && !socket.destroyed;) {
    const chunk = Buffer.concat(Array.from({ length: CHUNK_FRAMES }, () => makeFrame(i++)));
    if (!socket.write(chunk)) await sleep(5);
  }
}

const statusHeaders = (code: string) => encodeHeaderBlock({ ':status': code });

describe('F14: hostile HTTP/2 traffic sent to the SDK client', () => {
  it.each([
    ['ORIGIN frames', () => encodeRawFrame({ type: 'origin', payload: Buffer.alloc(64) })],
    ['SETTINGS frames', () => encodeRawFrame({ type: 'settings', payload: headerTableSetting() })],
    ['PING frames', () => encodeRawFrame({ type: 'ping', payload: Buffer.alloc(8) })],
    [
      'bad HPACK',
      () =>
        encodeRawFrame({
          type: 'headers',
          flags: END_HEADERS,
          stream: 1,
          payload: Buffer.alloc(64, 0xff),
        }),
    ],
    [
      'informational responses',
      () =>
        encodeRawFrame({
          type: 'headers',
          flags: END_HEADERS,
          stream: 1,
          payload: statusHeaders('103'),
        }),
    ],
    [
      'PUSH_PROMISE frames',
      () =>
        encodeRawFrame({
          type: 'pushPromise',
          flags: END_HEADERS,
          stream: 1,
          payload: Buffer.concat([uint32(2), HEADERS]),
        }),
    ],
    ['HTTP/1.1 responses', () => Buffer.from('HTTP/1.1 200 OK\r\n\r\n')],
  ])(
    'an SDK call fails in time with an error code when the server floods it with %s',
    async (_, makeFrame) => {
      const sdkClient = connect([await startHostileServer(makeFrame)], { timeoutMs: 1_500 });
      onTestFinished(() => sdkClient.close());
      const before = process.memoryUsage.rss();
      const failure = await sdkClient.get('/').catch((error: unknown) => error);
      expect((failure as { code?: string }).code).toMatch(/^(UNAVAILABLE|TIMEOUT|PROTOCOL)$/);
      expect(process.memoryUsage.rss() - before).toBeLessThan(GROWTH_BYTES_MAX);
    },
  );
});
