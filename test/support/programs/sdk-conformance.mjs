/**
 * The conformance program of the Node.js SDK, and the reference for those of other languages.
 * docs/internals/sdks.md defines its requests and events.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import grpc from '@grpc/grpc-js';
import { connect, isRollcallError } from 'rollcall';
import { installResolver } from 'rollcall/grpc';
import { createDispatcher } from 'rollcall/http';
import { request } from 'undici';

const warn = (_, message) => process.stderr.write(`${message}\n`);
const client = connect(undefined, { logger: { debug() {}, info() {}, warn, error: warn } });
installResolver(client);

/** What the requests have opened, by their IDs. Each entry has a `close`. */
const handles = new Map();

const print = (message) => process.stdout.write(`${JSON.stringify(message)}\n`);
const now = Date.now;
const decode = (bytes) => Buffer.from(bytes ?? '').toString();
const toNode = ({ path, data, stat }) => ({ path, data: decode(data), version: stat.version });
const toInstance = ({ id, address, port, url, state, weight, tags }) => {
  return { id, address, port, url, state, weight, tags };
};
const isStale = ({ state }) => state !== 'LIVE' && state !== 'CONFIRMED_EMPTY';

function toError(error) {
  const found = [error, error.cause].find((it) => isRollcallError(it));
  const { code = 'OTHER', reason = '', outcome } = found ?? {};
  return { code, reason, outcome, message: error.message };
}

/** Runs `work` until its handle is closed. */
function runInBackground(id, work, fields = {}) {
  const controller = new AbortController();
  const done = work(controller.signal).catch((error) => warn({}, error.message));
  const close = async () => {
    controller.abort();
    await done;
  };
  handles.set(id, { ...fields, close });
}

/** Emits the events of a watch, with `live` only after `stale`. */
function forward(id, emit, open, onData) {
  runInBackground(id, async (signal) => {
    let wasStale = false;
    for await (const event of open(signal)) {
      if (event.type !== 'stale' && event.type !== 'live') onData(event);
      else if (wasStale !== (event.type === 'stale')) {
        wasStale = !wasStale;
        emit(event.type);
      }
    }
  });
}

/** Emits `lost` when the signal aborts, unless the handle was closed. */
function keepUntilLost(id, emit, signal, release) {
  const onLost = () => emit('lost', { at: now() });
  signal.addEventListener('abort', onLost);
  const close = () => {
    signal.removeEventListener('abort', onLost);
    return release();
  };
  handles.set(id, { close });
}

async function callOnce(view, dispatcher, { method = 'GET', path = '/', portName }) {
  const options = { method, body: ['POST', 'PUT'].includes(method) ? 'x' : undefined };
  const { statusCode, body } = await (portName === undefined
    ? request(`http://${view.service}${path}`, { ...options, dispatcher })
    : view.run(({ address, ports }) => request(`http://${address}:${ports[portName]}${path}`)));
  return { status: statusCode, body: await body.text() };
}

const OPERATIONS = {
  async register({ id, service, instanceId, port, starting, checks = [], probe, ...fields }, emit) {
    const { tags, weight, protocol, basePath, ports, timeoutMs } = fields;
    const flag = { isPassing: probe };
    const probes = probe === undefined ? [] : [{ id: 'probe', probe: () => flag.isPassing }];
    const server = port ? undefined : createServer((_, response) => response.end('ok'));
    const options = { id: instanceId, tags, weight, protocol, basePath, ports, timeoutMs };
    const registering = client.register(service, server?.listen(0, '127.0.0.1') ?? port, {
      ...options,
      state: starting ? 'STARTING' : undefined,
      checks: [...checks, ...probes.map((it) => ({ ...it, intervalMs: 100 }))],
      close: server ? undefined : () => {},
    });
    const registration = await registering.catch((error) => {
      server?.close();
      throw error;
    });
    const onEnded = () => emit('ended', { code: registration.reason?.code });
    registration.signal.addEventListener('abort', onEnded);
    const close = async () => {
      registration.signal.removeEventListener('abort', onEnded);
      await registration.shutdown();
      server?.close();
    };
    handles.set(id, { registration, flag, close });
    return toInstance(registration.instance);
  },
  setProbe({ handle, passing }) {
    handles.get(handle).flag.isPassing = passing;
  },
  async setReady({ handle }) {
    await handles.get(handle).registration.setState('UP');
  },
  async reportCheck({ handle, checkId, status, output }) {
    await handles.get(handle).registration.reportCheck({ id: checkId, status, output });
  },
  async discover({ id, service, tags, timeoutMs }) {
    const view = client.discover(service, { filter: tags && { tags } });
    handles.set(id, view);
    await view.ready({ min: 0, timeoutMs });
  },
  instances({ handle }) {
    const view = handles.get(handle);
    return { instances: view.instances.map(toInstance), stale: isStale(view) };
  },
  async call({ handle, count = 1, key, keys = Array(count).fill(key), ca, ...options }) {
    const view = handles.get(handle);
    const responses = [];
    const dispatcher = createDispatcher(view, {
      pick: () => ({ key: keys[responses.length] }),
      pool: ca && { connect: { ca: readFileSync(ca) } },
    });
    const toFailure = (error) => ({ error: toError(error).code });
    for (const _ of keys)
      responses.push(await callOnce(view, dispatcher, options).catch(toFailure));
    await dispatcher.close();
    return { responses };
  },
  async grpcCall({ service, count }) {
    const channel = new grpc.Client(`rollcall:///${service}`, grpc.credentials.createInsecure());
    const call = ['/grpc.health.v1.Health/Check', (it) => it, (it) => it, Buffer.alloc(0)];
    let failures = 0;
    for (let i = 0; i < count; i++)
      if (await new Promise((resolve) => channel.makeUnaryRequest(...call, resolve))) failures++;
    channel.close();
    return { failures };
  },
  watchInstances({ id, service }, emit) {
    const open = (signal) => client.watchInstances(service, { signal });
    forward(id, emit, open, ({ type, instance, instances }) =>
      emit(
        type,
        instances ? { instances: instances.map(toInstance) } : { instance: toInstance(instance) },
      ),
    );
  },
  async get({ path, timeoutMs }) {
    const node = await client.get(path, { timeoutMs });
    return { node: node ? toNode(node) : null };
  },
  async put({ path, data, version, timeoutMs }) {
    const { stat } = await (version === undefined
      ? client.put(path, data, { timeoutMs })
      : client.set(path, data, { version, timeoutMs }));
    return { version: stat.version };
  },
  async create({ path, data, sequential, timeoutMs }) {
    const created = await client.create(path, data, { sequential, timeoutMs, parents: true });
    return { path: created.path };
  },
  async delete({ path, version, recursive, timeoutMs }) {
    await client.delete(path, { version, recursive, timeoutMs });
  },
  async list({ path, timeoutMs }) {
    const nodes = [];
    let after;
    do {
      const page = await client.list(path, { after, withData: true, timeoutMs });
      nodes.push(...page.nodes.map(toNode));
      after = page.next;
    } while (after !== undefined);
    return { nodes };
  },
  watch({ id, path, scope }, emit) {
    const open = (signal) => client.watch(path, { scope, signal });
    forward(id, emit, open, ({ nodes, changes = [] }) => {
      if (nodes) emit('snapshot', { nodes: nodes.map(toNode) });
      for (const { type, node } of changes) emit(type, { node: toNode(node) });
    });
  },
  async value({ id, path, timeoutMs }) {
    handles.set(id, client.value(path));
    await handles.get(id).ready({ timeoutMs });
  },
  readValue({ handle }) {
    const value = handles.get(handle);
    return { data: value.value ?? null, stale: isStale(value) };
  },
  async ephemeral({ id, path, data, sequential }, emit) {
    const session = await client.session();
    const created = await session.create(path, data, { sequential, parents: true });
    keepUntilLost(id, emit, session.signal, () => session.close());
    return { path: created.path };
  },
  async hold({ id, kind, path, limit, value = '', timeoutMs }, emit) {
    const held = await {
      lock: () => client.lock(path).acquire({ timeoutMs }),
      semaphore: () => client.semaphore(path, { limit }).acquire({ timeoutMs }),
      election: () => client.election(path).campaign(value, { timeoutMs }),
    }[kind]();
    keepUntilLost(id, emit, held.signal, () => held[Symbol.asyncDispose]());
    return { fencingToken: held.fencingToken, at: now() };
  },
  async leader({ path, timeoutMs }) {
    const leader = await client.election(path).leader({ timeoutMs });
    return { value: leader ? decode(leader.value) : null };
  },
  share({ id, path, keys }, emit) {
    const group = client.group(path);
    const work = async ({ key, fencingToken, stopped }) => {
      emit('start', { key, fencingToken, at: now() });
      await stopped;
      await sleep(20);
      emit('stop', { key, fencingToken, at: now() });
    };
    runInBackground(id, (signal) => group.share(keys, work, { signal }), { group });
  },
  setKeys({ handle, keys }) {
    handles.get(handle).group.setKeys(keys);
  },
  async close({ handle }) {
    const opened = handles.get(handle);
    handles.delete(handle);
    await opened.close();
  },
};

async function respond(message) {
  const { id, op } = message;
  const emit = (event, fields) => print({ handle: id, event, ...fields });
  try {
    print({ id, result: (await OPERATIONS[op](message, emit)) ?? {} });
  } catch (error) {
    print({ id, error: toError(error) });
  }
}

print({ event: 'started' });
const lines = createInterface({ input: process.stdin });
lines.on('line', (line) => void respond(JSON.parse(line)));
await once(lines, 'close');
// Unlike in the other SDKs, closing the client does not drain its registrations.
await Promise.all(handles.values().flatMap((it) => (it.registration ? [it.close()] : [])));
await client.close();
