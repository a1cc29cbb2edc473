/**
 * A sequential writer over the ZooKeeper protocol, used by the `failover` workload. Standard
 * ZooKeeper clients wait most of their session timeout before leaving a hung member. This one fails
 * over as quickly as the other writers here, so that the benchmark measures the members rather than
 * the client's timeout.
 */
import { connect } from 'node:net';
import { VALUE } from '../settings.mjs';
import { ATTEMPT_MS_MAX, createFailoverWriter } from './writer.mjs';
import {
  ERROR_OFFSET,
  encodeConnect,
  encodeCreate,
  encodeSet,
  exchange,
  readSession,
} from './zookeeper-wire.mjs';

const NODE = '/bench-writer';
const NODE_EXISTS = -110;
const CREATE_REQUEST = encodeCreate(NODE, VALUE);
const SET_REQUEST = encodeSet(NODE, VALUE);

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
    exchange: (message) => exchange(socket, message, ATTEMPT_MS_MAX),
    close: () => socket.destroy(),
  };
  socket.on('error', () => {});
  try {
    const response = await link.exchange(encodeConnect());
    if (readSession(response) === undefined) throw new Error('the member rejected the session');
    return link;
  } catch (error) {
    link.close();
    throw error;
  }
}
