/**
 * Tests that malformed or malicious input on a member's client or peer port does not crash the
 * member, change the catalog, or disrupt other clients.
 */
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { credentials, Client as GrpcClient, type ServiceError, status } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import { encodeFrame } from '../../../../src/server/transport/link/frame.js';
import { logEvents } from '../../../support/assertions/process-output.js';
import { connect } from '../../../support/client/connect.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { seed, until } from '../../../support/fault-injection/drill.js';
import { createSeededRandom } from '../../../support/fault-injection/tcp-proxy.js';
import { LiveInstances } from '../../../support/load/live-instances.js';
import { WriteLoad } from '../../../support/load/write-load.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';
import { RawLink } from '../../../support/transport/raw-link.js';

const NO_DISCREPANCIES = { lost: [], twice: [], unwanted: [] };
const random = createSeededRandom(seed);
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const passThrough = (bytes: Buffer): Buffer => bytes;

let cluster: ProcessCluster;
let client: Client;
let catalog: LiveInstances;
let pids: (number | undefined)[];
const cleanups: (() => Promise<void>)[] = [];

beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => void cleanups.push(close);
  cluster = await ProcessCluster.start({ onEnd });
  const { endpoints } = cluster;
  client = connect(endpoints);
  onEnd(() => client.close());
  catalog = await LiveInstances.start({ endpoints, clients: 3, onEnd });
  await until(() => catalog.size === 3, 'the watcher sees all instances');
  pids = cluster.members.map(({ pid }) => pid);
});

afterAll(async () => {
  for (const close of cleanups.reverse()) await close();
});

const randomBytes = (length: number): Buffer =>
  Buffer.from(Array.from({ length }, () => random() * 256));
const encodeField = (number: number, value: Buffer): Buffer => {
  const head = [(number << 3) | 2];
  for (let rest = value.length; ; rest >>>= 7) {
    head.push(rest > 127 ? (rest & 127) | 128 : rest);
    if (rest <= 127) break;
  }
  return Buffer.concat([Buffer.from(head), value]);
};

/** Connects, writes `garbage` and disconnects, ignoring any response. */
async function sendGarbage(address: string, garbage: Buffer): Promise<void> {
  const [host, port] = address.split(':');
  const socket = connectTcp(Number(port), host);
  socket.on('error', () => {});
  socket.resume();
  await once(socket, 'connect');
  socket.write(garbage);
  // Do not use `once` here: it would reject on a connection reset, which is an acceptable outcome.
  const closed = new Promise((resolve) => socket.once('close', resolve));
  await Promise.race([closed, sleep(100)]);
  socket.destroy();
}

function dial(address: string): GrpcClient {
  const options = { 'grpc.max_send_message_length': -1, 'grpc.use_local_subchannel_pool': 1 };
  const grpcClient = new GrpcClient(address, credentials.createInsecure(), options);
  onTestFinished(() => grpcClient.close());
  return grpcClient;
}

/** Makes a unary gRPC call with a raw body and returns its status code. */
function call(target: GrpcClient, path: string, body: Buffer): Promise<status> {
  return new Promise((resolve) => {
    const deadline = Date.now() + WAIT_TIMEOUT_MS;
    target.makeUnaryRequest(path, passThrough, passThrough, body, { deadline }, (error) =>
      resolve(error?.code ?? status.OK),
    );
  });
}

function stream(target: GrpcClient, path: string, frames: readonly Buffer[]): Promise<status> {
  return new Promise((resolve) => {
    const deadline = Date.now() + 1_000;
    const bidiStream = target.makeBidiStreamRequest(path, passThrough, passThrough, { deadline });
    bidiStream.on('data', () => {});
    bidiStream.on('error', ({ code }: ServiceError) => resolve(code));
    bidiStream.on('end', () => resolve(status.OK));
    for (const frame of frames) bidiStream.write(frame);
    bidiStream.end();
  });
}

/**
 * Runs `action` under write load, then checks that no write was lost, no member restarted and no
 * instance was deregistered.
 */
async function expectNoDisruption(parent: string, action: () => Promise<unknown>): Promise<void> {
  const load = await WriteLoad.start(client, { parent });
  onTestFinished(() => load.stop());
  await action();
  const count = load.count;
  await until(() => load.count > count, 'writes go on');
  await load.stop();
  expect(await load.compare()).toEqual(NO_DISCREPANCIES);
  expect(load.failures).toEqual([]);
  await Promise.all(cluster.members.map(({ name }) => cluster.untilReady(name)));
  expect(cluster.members.map(({ pid }) => pid)).toEqual(pids);
  expect([...catalog.leaves, ...catalog.disruptions]).toEqual([]);
  for (const { log } of cluster.members) {
    expect(logEvents(log)).not.toContain('member.failed');
    expect(log).not.toContain('Unhandled');
  }
}

const clientPorts = () => cluster.members.map(({ clientAddress }) => clientAddress);
const peerPorts = () => cluster.members.map(({ peerPort }) => `127.0.0.1:${peerPort}`);

test('members keep serving when garbage bytes are sent to the client, peer and HTTP ports', async () => {
  const http = cluster.members.map(({ httpAddress }) => httpAddress);
  const garbage = [
    randomBytes(1),
    randomBytes(3_000),
    Buffer.alloc(100_000, 0xff),
    Buffer.from('GET / HTTP/1.1\r\n\r\n'),
    Buffer.from('\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03', 'latin1'),
    PREFACE,
    Buffer.concat([PREFACE, randomBytes(500)]),
    Buffer.concat([PREFACE, Buffer.from([0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1]), randomBytes(500)]),
  ];
  await expectNoDisruption('/raw', async () => {
    for (const payload of garbage) {
      const ports = [...clientPorts(), ...peerPorts(), ...http];
      await Promise.all(ports.map((port) => sendGarbage(port, payload)));
    }
  });
});

test('rejects oversized, too deeply nested, malformed and unknown requests with the matching gRPC status', async () => {
  const grpcClients = clientPorts().map(dial);
  const longPath = Buffer.from(`/${'x'.repeat(1024 * 1024)}`);
  const deepPath = Buffer.from('/a'.repeat(3_000));
  const invalidRequests = [
    ['/rollcall.v1.Tree/Create', Buffer.alloc(8 * 1024 * 1024), status.RESOURCE_EXHAUSTED],
    ['/rollcall.v1.Tree/Create', encodeField(1, longPath), status.INVALID_ARGUMENT],
    ['/rollcall.v1.Tree/Get', encodeField(1, deepPath), status.INVALID_ARGUMENT],
    ['/rollcall.v1.Tree/Create', encodeField(1, Buffer.from('no/slash')), status.INVALID_ARGUMENT],
    [
      '/rollcall.v1.Tree/Create',
      encodeField(1, Buffer.from([0xc3, 0x28])),
      status.INVALID_ARGUMENT,
    ],
    [
      '/rollcall.v1.Catalog/Register',
      encodeField(1, Buffer.from('../..')),
      status.INVALID_ARGUMENT,
    ],
    ['/rollcall.v1.Tree/NoSuchCall', Buffer.alloc(0), status.UNIMPLEMENTED],
    ['/rollcall.peer.v1.Peer/Bootstrap', Buffer.alloc(0), status.UNIMPLEMENTED],
  ] as const;
  await expectNoDisruption('/typed', async () => {
    for (const [path, body, expectedCode] of invalidRequests) {
      const codes = await Promise.all(
        grpcClients.map((grpcClient) => call(grpcClient, path, body)),
      );
      expect([path, ...codes]).toEqual([path, expectedCode, expectedCode, expectedCode]);
    }
  });
});

test('members keep serving when public API requests consist of random bytes', async () => {
  const [target] = clientPorts().map(dial);
  const unary = ['Tree/Create', 'Tree/Set', 'Tree/Transact', 'Tree/List', 'Catalog/Register'];
  const otherMethods = ['Catalog/Instances', 'Sessions/Get', 'Sessions/Revoke', 'Cluster/Status'];
  await expectNoDisruption('/random', async () => {
    for (const path of [...unary, ...otherMethods]) {
      const bodies = Array.from({ length: 20 }, (_, i) => randomBytes(i * 7));
      await Promise.all(bodies.map((body) => call(target!, `/rollcall.v1.${path}`, body)));
    }
    const frames = Array.from({ length: 20 }, (_, i) => [randomBytes(i * 11), randomBytes(40)]);
    await Promise.all(frames.map((pair) => stream(target!, '/rollcall.v1.Sessions/Stream', pair)));
  });
});

test('random and misdirected messages on the peer port change neither the leader nor the term', async () => {
  const grpcClients = peerPorts().map(dial);
  const leader = await cluster.untilLeader();
  const { term } = await client.status();
  const hello = encodeFrame('hello', [randomBytes(60)]);
  const messages = encodeFrame('messages', [randomBytes(200)]);
  const bootstrapRequest = Buffer.concat([
    encodeField(1, Buffer.from('r1')),
    encodeField(2, randomBytes(16)),
    encodeField(4, randomBytes(5)),
  ]);
  await expectNoDisruption('/peers', async () => {
    for (const [i, grpcClient] of grpcClients.entries()) {
      const links = [
        [hello, messages],
        [messages],
        [randomBytes(300)],
        [Buffer.alloc(6 * 1024 * 1024)],
      ];
      for (const frames of links) {
        const link = new RawLink(peerPorts()[i]!);
        link.send(...frames);
        expect(await link.ended).toBeDefined();
        expect(link.receivedKinds).not.toContain('hello');
      }
      await call(grpcClient, '/rollcall.peer.v1.Peer/Bootstrap', bootstrapRequest);
      await call(grpcClient, '/rollcall.peer.v1.Peer/FetchCheckpoint', randomBytes(50));
      await call(
        grpcClient,
        '/rollcall.v1.Tree/Create',
        encodeField(1, Buffer.from('/via-the-peer-port')),
      );
    }
  });
  expect(await client.get('/via-the-peer-port')).toBeUndefined();
  expect(await cluster.untilLeader()).toBe(leader);
  expect((await client.status()).term).toBe(term);
});
