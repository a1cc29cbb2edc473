/** The part of the ZooKeeper protocol that a client with one request in flight needs. */

const SESSION_MS = 10_000;
const OPERATION = { create: 1, set: 5, ping: 11 };
const PING_XID = -2;
const ALL_PERMISSIONS = 31;
const ANY_VERSION = -1;
const [TIMEOUT_OFFSET, SESSION_OFFSET] = [8, 12];
export const ERROR_OFFSET = 16;

const int = (value) => {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
};
const lengthPrefixed = (value) =>
  Buffer.concat([int(Buffer.byteLength(value)), Buffer.from(value)]);
const frame = (...parts) => lengthPrefixed(Buffer.concat(parts));
const request = (operation, path, data, ...parts) =>
  frame(int(1), int(operation), lengthPrefixed(path), lengthPrefixed(data), ...parts);

const OPEN_ACL = [int(1), int(ALL_PERMISSIONS), lengthPrefixed('world'), lengthPrefixed('anyone')];
/** The session ID and the password that request a new session. */
const NO_SESSION = Buffer.concat([Buffer.alloc(8), lengthPrefixed(Buffer.alloc(16))]);

export const PING = frame(int(PING_XID), int(OPERATION.ping));

/** Encodes protocol version 0, last zxid 0, the timeout, the session, and not read-only. */
export function encodeConnect(session = NO_SESSION) {
  return frame(Buffer.alloc(12), int(SESSION_MS), session, Buffer.alloc(1));
}

/** Returns the session ID and password of a connect response, or undefined if it is a rejection. */
export function readSession(response) {
  if (response.readInt32BE(TIMEOUT_OFFSET) <= 0) return undefined;
  return response.subarray(SESSION_OFFSET, SESSION_OFFSET + NO_SESSION.length);
}

export function encodeCreate(path, data, { isEphemeral = false } = {}) {
  return request(OPERATION.create, path, data, ...OPEN_ACL, int(isEphemeral ? 1 : 0));
}

export function encodeSet(path, data) {
  return request(OPERATION.set, path, data, int(ANY_VERSION));
}

/** Sends one frame and resolves with the response frame. */
export function exchange(socket, message, timeoutMs) {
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
    const timer = setTimeout(() => settle(reject, new Error('the request timed out')), timeoutMs);
    socket.on('data', onData).on('close', onClose);
    if (socket.destroyed) onClose();
    else socket.write(message);
  });
}
