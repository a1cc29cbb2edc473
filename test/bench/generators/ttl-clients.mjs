/**
 * Load generator of clients that stay registered without the SDK: with a ZooKeeper session, a REST
 * registration or a Consul TTL check, each of 10 s. Every client has its own connection, and moves
 * to the next member when a request fails.
 */
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';
import {
  ERROR_OFFSET,
  encodeConnect,
  encodeCreate,
  exchange,
  PING,
  readSession,
} from '../systems/zookeeper-wire.mjs';
import { serveSteps } from './generator.mjs';

const TTL_MS = 10_000;
const HEARTBEAT_MS = TTL_MS / 3;
const HTTP_TIMEOUT_MS = 2_000;
/**
 * The timing of ZooKeeper's Java client with three servers. The npm client is not used, because it
 * never leaves a hung server and has no TLS.
 */
const ZOOKEEPER_TIMEOUT_MS = TTL_MS / 3;
const RETRY_JITTER_MS = 1_000;

/** Each opener registers an instance, and returns a function that sends a heartbeat to a member. */
const OPENERS = { zookeeper: openZooKeeper, rest: openRest, consul: openConsul };

async function run({ members, count, credentials = { tls: undefined } }) {
  for (const [protocol, open] of Object.entries(OPENERS)) {
    const addresses = members.map((member) => member[protocol]);
    for (let i = 0; i < count; i++) {
      const instance = { service: protocol, id: `i-${i}`, port: 1024 + i };
      const sendHeartbeat = await open(addresses[i % addresses.length], instance, credentials);
      setTimeout(() => keepAlive(sendHeartbeat, addresses, i), (HEARTBEAT_MS * i) / count);
    }
  }
}

async function keepAlive(sendHeartbeat, addresses, firstMember) {
  for (let member = firstMember; ;) {
    const interval = sleep(HEARTBEAT_MS);
    try {
      await sendHeartbeat(addresses[member % addresses.length]);
      await interval;
    } catch {
      member++;
      await sleep(Math.random() * RETRY_JITTER_MS);
    }
  }
}

async function openRest(firstAddress, { service, id, port }, credentials) {
  const put = createHttpClient(credentials);
  const path = `/api/v1/services/${service}/instances/${id}?ttl=${TTL_MS}ms`;
  await put(firstAddress, path, { port }, TTL_MS);
  return (address) => put(address, path, { port });
}

async function openConsul(firstAddress, { service, id, port }, credentials) {
  const put = createHttpClient(credentials);
  const check = { TTL: `${TTL_MS}ms`, Status: 'passing' };
  const body = { Name: service, ID: id, Port: port, Check: check };
  await put(firstAddress, '/v1/agent/service/register', body, TTL_MS);
  const path = `/v1/agent/check/pass/service:${id}`;
  // The first heartbeat changes the check, which must not be mistaken for an expiry later.
  await put(firstAddress, path, undefined, TTL_MS);
  return (address) => put(address, path);
}

/** Returns a function that sends a PUT request, and rejects unless it succeeds in time. */
function createHttpClient({ tls: tlsOptions, token }) {
  const { Agent, request } = tlsOptions ? https : http;
  const agent = new Agent({ keepAlive: true, ...tlsOptions });
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  return (address, path, body, timeout = HTTP_TIMEOUT_MS) =>
    new Promise((resolve, reject) => {
      const call = request({
        ...parseAddress(address),
        method: 'PUT',
        path,
        agent,
        headers,
        timeout,
      });
      call.on('error', reject).on('timeout', () => call.destroy());
      call.on('response', (response) => {
        response.resume();
        if (response.statusCode < 300) resolve(undefined);
        else reject(new Error(`PUT ${path} returned status ${response.statusCode}`));
      });
      call.end(JSON.stringify(body));
    });
}

async function openZooKeeper(firstAddress, { service, id, port }, { tls: tlsOptions }) {
  let socket;
  let session;
  const send = (message) =>
    exchange(socket, message, ZOOKEEPER_TIMEOUT_MS).catch((error) => {
      socket.destroy();
      socket = undefined;
      throw error;
    });
  const connect = async (address) => {
    const options = { ...parseAddress(address), ...tlsOptions };
    socket = tlsOptions ? tls.connect(options) : net.connect(options);
    socket.on('error', () => {});
    session = readSession(await send(encodeConnect(session)));
  };
  await connect(firstAddress);
  for (const parent of ['/services', `/services/${service}`]) await send(encodeCreate(parent, ''));
  const data = JSON.stringify({ address: '127.0.0.1', port });
  const response = await send(
    encodeCreate(`/services/${service}/${id}`, data, { isEphemeral: true }),
  );
  const error = response.readInt32BE(ERROR_OFFSET);
  if (error !== 0) throw new Error(`ZooKeeper error code ${error}`);
  return async (address) => {
    // An expired session is not replaced, so its node stays absent.
    if (session !== undefined) await (socket === undefined ? connect(address) : send(PING));
  };
}

function parseAddress(address) {
  const [host, port] = address.split(':');
  return { host, port: Number(port) };
}

serveSteps({ run });
