/**
 * A sequential writer over the ZooKeeper protocol, used by the `failover` workload. Standard
 * ZooKeeper clients wait most of their session timeout before leaving a hung member. This one fails
 * over as quickly as the other writers here, so that the benchmark measures the members rather than
 * the client's timeout.
 */
import { connect } from 'node:net';
import { VALUE } from '../settings.mjs';
import { ATTEMPT_MS_MAX, createFailoverWriter } from './writer.mjs';

const NODE = '/bench-writer';
const SESSION_MS = 10_000;
const [CREATE, SET] = [1, 5];
const NODE_EXISTS = -110;
const [TIMEOUT_OFFSET, ERROR_OFFSET] = [8, 16];
const ALL_PERMISSIONS = 31;
const ANY_VERSION = -1;

const int = (value) => {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
};
const lengthPrefixed = (value) =>
  Buffer.concat([int(Buffer.byteLength(value)), Buffer.from(value)]);
const frame = (...parts) => lengthPrefixed(Buffer.concat(parts));
const request = (operation, ...parts) =>
  frame(int(1), int(operation), lengthPrefixed(NODE), ...parts);

/**
 * Connect request: protocol version 0, last zxid 0, the session timeout, no session ID, an empty
 * password, and not read-only.
 */
const CONNECT_REQUEST = frame(
  Buffer.alloc(12),
  int(SESSION_MS),
  Buffer.alloc(8),
  lengthPrefixed(Buffer.alloc(16)),
  Buffer.alloc(1),
);
const OPEN_ACL = [int(1), int(ALL_PERMISSIONS), lengthPrefixed('world'), lengthPrefixed('anyone')];
const CREATE_REQUEST = request(CREATE, lengthPrefixed(VALUE), ...OPEN_ACL, int(0));
const SET_REQUEST = request(SET, lengthPrefixed(VALUE), int(ANY_VERSION));

export async function openZooKeeperWriter(ports) {
  const links = new Map();
  const attempt = async (i, message, toleratedError = 0) => {
    try {
      if (!links.has(i)) links.set(i, await openLink(ports[i]));
      const error = (await links.get(i).exchange(message)).readInt32BE(ERROR_OFFSET);
      if (error !== 0 && error !== toleratedError) throw new Error(`ZooKeeper error code ${error}`);
    } catch (error) {
      links.get(i)?.close();
      links.delete(i);
      throw error;
    }
  };
  await createFailoverWriter(ports.length, (i) => attempt(i, CREATE_REQUEST, NODE_EXISTS))();
  return {
    write: createFailoverWriter(ports.length, (i) => attempt(i, SET_REQUEST)),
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
    const response = await link.exchange(CONNECT_REQUEST);
    if (response.readInt32BE(TIMEOUT_OFFSET) <= 0)
      throw new Error('the member rejected the session');
    return link;
  } catch (error) {
    link.close();
    throw error;
  }
}

/** Sends one frame and resolves with the response frame. */
function exchange(socket, message) {
  return new Promise((resolve, reject) => {
    let received = Buffer.alloc(0);
    const settle = (finish, result) => {
      clearTimeout(timer);
      socket.off('data', onData).off('close', onClose);
      finish(result);
    };
    const onData = (chunk) => {
      received = Buffer.concat([received, chunk]);
      if (received.length >= 4 && received.length >= 4 + received.readInt32BE())
        settle(resolve, received);
    };
    const onClose = () => settle(reject, new Error('a member closed the connection'));
    const timer = setTimeout(
      () => settle(reject, new Error('the request timed out')),
      ATTEMPT_MS_MAX,
    );
    socket.on('data', onData).on('close', onClose);
    if (socket.destroyed) onClose();
    else socket.write(message);
  });
}
