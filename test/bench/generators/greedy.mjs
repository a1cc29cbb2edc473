/**
 * Load generator for a noisy neighbor: one token that uses all the resources it can get, like a
 * denial-of-service attacker. It uses raw HTTP/2, because no client library would misbehave this
 * way. It runs at low priority, as if on its own machine.
 */
import http2 from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { codec, services } from '../../../dist/rpc/service-definitions.js';
import { serveSteps, yieldToMembers } from './generator.mjs';

const MEGABYTE = 1024 * 1024 - 1024;
const RETRY_MS = 20;

yieldToMembers();

let endpoints;
let token;
let parent;

function open(options) {
  ({ endpoints, token, parent } = options);
}

function dial(i) {
  const connection = http2.connect(`http://${endpoints[i % endpoints.length]}`);
  connection.setMaxListeners(0);
  connection.on('error', () => {});
  return connection;
}

/**
 * Returns a lookup of one shared connection per member, which reconnects when the connection is
 * closed.
 */
function sharedConnections() {
  const shared = [];
  return (i) => {
    const memberIndex = i % endpoints.length;
    if (
      shared[memberIndex] === undefined ||
      shared[memberIndex].destroyed ||
      shared[memberIndex].closed
    )
      shared[memberIndex] = dial(memberIndex);
    return shared[memberIndex];
  };
}

/**
 * Makes one gRPC call and resolves when it ends, whatever the outcome. With `isRead` false, the
 * response is never read and stays in the member's send buffer.
 */
async function call(connection, { path }, message, { isRead = true, endsAfter = undefined } = {}) {
  const headers = { ':method': 'POST', ':path': path, authorization: `Bearer ${token}` };
  const grpcHeaders = { 'content-type': 'application/grpc', te: 'trailers' };
  try {
    const stream = connection.request({ ...headers, ...grpcHeaders });
    stream.on('error', () => {});
    const closed = new Promise((resolve) => stream.once('close', resolve));
    if (isRead) stream.resume();
    if (endsAfter === undefined) stream.end(message);
    else {
      stream.write(message);
      setTimeout(() => stream.close(http2.constants.NGHTTP2_CANCEL), endsAfter);
    }
    await closed;
  } catch {
    // The connection was closed, usually by the member.
    await sleep(RETRY_MS);
  }
}

function encodeGrpcFrame(name, message) {
  const bytes = codec(name).encode(message);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

const encodeSet = (path, bytes, version) =>
  encodeGrpcFrame('SetRequest', {
    path: `${parent}/${path}`,
    data: Buffer.alloc(bytes, 'x'),
    version,
  });

/** Runs `action` in `concurrency` parallel loops until the process exits. */
function runConcurrently(concurrency, action) {
  for (let i = 0; i < concurrency; i++)
    void (async () => {
      for (;;) await action(i);
    })();
}

const { Tree, Sessions } = services;

const KINDS = {
  'large values': () => {
    const connectionFor = sharedConnections();
    const message = encodeSet('large', MEGABYTE);
    runConcurrently(36, (i) => call(connectionFor(i), Tree.Set, message));
  },
  'small writes': () => {
    const connectionFor = sharedConnections();
    const message = encodeSet('small', 100);
    runConcurrently(900, (i) => call(connectionFor(i), Tree.Set, message));
  },
  'rejected writes': () => {
    const connectionFor = sharedConnections();
    const [small, large] = [100, MEGABYTE].map((bytes) => encodeSet('small', bytes, 2 ** 30));
    runConcurrently(300, (i) => call(connectionFor(i), Tree.Set, i < 12 ? large : small));
  },
  'unread responses': () => {
    const message = encodeGrpcFrame('GetRequest', { path: `${parent}/full` });
    const connect = async (i) => {
      const connection = dial(i);
      const calls = Array.from({ length: 50 }, () =>
        call(connection, Tree.Get, message, { isRead: false }),
      );
      await Promise.all(calls);
    };
    runConcurrently(180, connect);
  },
  connections: () => {
    const message = encodeGrpcFrame('GetRequest', { path: `${parent}/small` });
    runConcurrently(1500, async (i) => {
      const connection = dial(i);
      await call(connection, Tree.Get, message);
      // Keep most connections open for a while.
      await sleep(i % 50 === 0 ? 0 : 10_000);
      connection.destroy();
    });
  },
  watches: () => {
    const connectionFor = sharedConnections();
    const message = encodeGrpcFrame('WatchRequest', { path: parent, scope: 2 });
    runConcurrently(4500, (i) => call(connectionFor(i), Tree.Watch, message));
    runConcurrently(10, (i) => call(connectionFor(i), Tree.Set, encodeSet('small', 100)));
  },
  sessions: () => {
    const connectionFor = sharedConnections();
    runConcurrently(150, (i) => {
      const open = { secret: Buffer.from(`${Math.random()}`.padEnd(16, '0')), timeoutMs: 5_000 };
      const message = encodeGrpcFrame('StreamRequest', { operations: [{ id: 1, open }] });
      return call(connectionFor(i), Sessions.Stream, message, { endsAfter: 100 });
    });
  },
  'broken calls': () => {
    const connectionFor = sharedConnections();
    const truncated = encodeGrpcFrame('GetRequest', { path: `${parent}/small` }).subarray(0, 7);
    runConcurrently(600, (i) =>
      call(connectionFor(i), Tree.Get, truncated, { endsAfter: i % 10 === 0 ? 5_000 : 0 }),
    );
  },
};

function begin({ kind }) {
  const attacks = kind === 'everything' ? Object.values(KINDS) : [KINDS[kind]];
  for (const startAttack of attacks) startAttack();
}

serveSteps({ open, begin });
