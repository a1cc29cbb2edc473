/**
 * Load generator for a noisy neighbor: one token that uses all the resources it can get, like a
 * denial-of-service attacker. It uses raw HTTP/2, because no client library would misbehave this
 * way. It runs at low priority, as if on its own machine.
 */
import http2 from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { codec, services } from '../../../dist/rpc/definitions.js';
import { serveSteps, yieldToMembers } from './generator.mjs';

const MEGABYTE = 1024 * 1024 - 1024;
const RETRY_MS = 20;

yieldToMembers();

let endpoints;
let token;
let parent;

function open(terms) {
  ({ endpoints, token, parent } = terms);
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
    const at = i % endpoints.length;
    if (shared[at] === undefined || shared[at].destroyed || shared[at].closed)
      shared[at] = dial(at);
    return shared[at];
  };
}

/**
 * Makes one gRPC call and resolves when it ends, whatever the outcome. With `isRead` false, the
 * response is never read and stays in the member's send buffer.
 */
async function call(connection, { path }, message, { isRead = true, endsAfter } = {}) {
  const headers = { ':method': 'POST', ':path': path, authorization: `Bearer ${token}` };
  const kind = { 'content-type': 'application/grpc', te: 'trailers' };
  try {
    const stream = connection.request({ ...headers, ...kind });
    stream.on('error', () => {});
    const ended = new Promise((resolve) => stream.once('close', resolve));
    if (isRead) stream.resume();
    if (endsAfter === undefined) stream.end(message);
    else {
      stream.write(message);
      setTimeout(() => stream.close(http2.constants.NGHTTP2_CANCEL), endsAfter);
    }
    await ended;
  } catch {
    // The connection was closed, usually by the member.
    await sleep(RETRY_MS);
  }
}

function framed(name, message) {
  const bytes = codec(name).encode(message);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}

const setOf = (path, bytes, version) =>
  framed('SetRequest', { path: `${parent}/${path}`, data: Buffer.alloc(bytes, 'x'), version });

/** Runs `action` in `concurrency` parallel loops until the process exits. */
function crowd(width, act) {
  for (let i = 0; i < width; i++)
    void (async () => {
      for (;;) await act(i);
    })();
}

const { Tree, Sessions } = services;

const KINDS = {
  'large values': () => {
    const at = sharedConnections();
    const message = setOf('large', MEGABYTE);
    crowd(36, (i) => call(at(i), Tree.Set, message));
  },
  'small writes': () => {
    const at = sharedConnections();
    const message = setOf('small', 100);
    crowd(900, (i) => call(at(i), Tree.Set, message));
  },
  'refused writes': () => {
    const at = sharedConnections();
    const [small, large] = [100, MEGABYTE].map((bytes) => setOf('small', bytes, 2 ** 30));
    crowd(300, (i) => call(at(i), Tree.Set, i < 12 ? large : small));
  },
  'unread answers': () => {
    const message = framed('GetRequest', { path: `${parent}/full` });
    const connect = async (i) => {
      const connection = dial(i);
      const calls = Array.from({ length: 50 }, () =>
        call(connection, Tree.Get, message, { isRead: false }),
      );
      await Promise.all(calls);
    };
    crowd(180, connect);
  },
  connections: () => {
    const message = framed('GetRequest', { path: `${parent}/small` });
    crowd(1500, async (i) => {
      const connection = dial(i);
      await call(connection, Tree.Get, message);
      // Keep most connections open for a while.
      await sleep(i % 50 === 0 ? 0 : 10_000);
      connection.destroy();
    });
  },
  watches: () => {
    const at = sharedConnections();
    const message = framed('WatchRequest', { path: parent, scope: 2 });
    crowd(4500, (i) => call(at(i), Tree.Watch, message));
    crowd(10, (i) => call(at(i), Tree.Set, setOf('small', 100)));
  },
  sessions: () => {
    const at = sharedConnections();
    crowd(150, (i) => {
      const open = { secret: Buffer.from(`${Math.random()}`.padEnd(16, '0')), timeoutMs: 5_000 };
      const message = framed('StreamRequest', { operations: [{ id: 1, open }] });
      return call(at(i), Sessions.Stream, message, { endsAfter: 100 });
    });
  },
  'broken calls': () => {
    const at = sharedConnections();
    const half = framed('GetRequest', { path: `${parent}/small` }).subarray(0, 7);
    crowd(600, (i) => call(at(i), Tree.Get, half, { endsAfter: i % 10 === 0 ? 5_000 : 0 }));
  },
};

function begin({ kind }) {
  const begun = kind === 'everything' ? Object.values(KINDS) : [KINDS[kind]];
  for (const take of begun) take();
}

serveSteps({ open, begin });
