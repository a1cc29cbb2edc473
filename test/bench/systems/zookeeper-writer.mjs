/**
 * A sequential writer over the ZooKeeper protocol, used by the `failover` workload. Standard
 * ZooKeeper clients wait most of their session timeout before leaving a hung member. This one fails
 * over as quickly as the other writers here, so that the benchmark measures the members rather than
 * the client's timeout.
 */
import { connect } from 'node:net';
import { VALUE } from '../settings.mjs';
import { ATTEMPT_MS_MAX, steadyWriter } from './writer.mjs';

const NODE = '/bench-writer';
const SESSION_MS = 10_000;
const [CREATE, SET] = [1, 5];
const NODE_EXISTS = -110;
const [TIMEOUT_AT, ERROR_AT] = [8, 16];
const ALL_PERMISSIONS = 31;
const ANY_VERSION = -1;

const int = (value) => {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
};
const sized = (value) => Buffer.concat([int(Buffer.byteLength(value)), Buffer.from(value)]);
const frame = (...parts) => sized(Buffer.concat(parts));
const request = (operation, ...parts) => frame(int(1), int(operation), sized(NODE), ...parts);

/**
 * Connect request: protocol version 0, last zxid 0, the session timeout, no session ID, an empty
 * password, and not read-only.
 */
const GREETING = frame(
  Buffer.alloc(12),
  int(SESSION_MS),
  Buffer.alloc(8),
  sized(Buffer.alloc(16)),
  Buffer.alloc(1),
);
const ACCESS = [int(1), int(ALL_PERMISSIONS), sized('world'), sized('anyone')];
const CREATION = request(CREATE, sized(VALUE), ...ACCESS, int(0));
const WRITE = request(SET, sized(VALUE), int(ANY_VERSION));

export async function openZooKeeperWriter(ports) {
  const links = new Map();
  const attempt = async (i, message, allowed = 0) => {
    try {
      if (!links.has(i)) links.set(i, await openLink(ports[i]));
      const error = (await links.get(i).exchange(message)).readInt32BE(ERROR_AT);
      if (error !== 0 && error !== allowed) throw new Error(`ZooKeeper error code ${error}`);
    } catch (error) {
      links.get(i)?.close();
      links.delete(i);
      throw error;
    }
  };
  await steadyWriter(ports.length, (i) => attempt(i, CREATION, NODE_EXISTS))();
  return {
    write: steadyWriter(ports.length, (i) => attempt(i, WRITE)),
    close: () => {
      for (const link of links.values()) link.close();
    },
  };
}

/** Opens a connection with its own session. */
async function openLink(port) {
  const socket = connect(port, '127.0.0.1').setNoDelay();
  const link = {
    exchange: (message) => exchange(socket, message),
    close: () => socket.destroy(),
  };
  socket.on('error', () => {});
  try {
    const answer = await link.exchange(GREETING);
    if (answer.readInt32BE(TIMEOUT_AT) <= 0) throw new Error('the member rejected the session');
    return link;
  } catch (error) {
    link.close();
    throw error;
  }
}

/** Sends one frame and resolves with the response frame. */
function exchange(socket, message) {
  return new Promise((resolve, reject) => {
    let held = Buffer.alloc(0);
    const settle = (finish, result) => {
      clearTimeout(timer);
      socket.off('data', take).off('close', lose);
      finish(result);
    };
    const take = (part) => {
      held = Buffer.concat([held, part]);
      if (held.length >= 4 && held.length >= 4 + held.readInt32BE()) settle(resolve, held);
    };
    const lose = () => settle(reject, new Error('a member closed the connection'));
    const timer = setTimeout(() => settle(reject, new Error('the request timed out')), ATTEMPT_MS_MAX);
    socket.on('data', take).on('close', lose);
    if (socket.destroyed) lose();
    else socket.write(message);
  });
}
