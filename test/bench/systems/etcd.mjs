/**
 * Runs three etcd members on loopback for comparison, with the same disk, fsync and load
 * generators.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { root as projectRoot } from '../../../scripts/staleness.mjs';
import { end, freePorts, removeTempDir, start, until } from '../processes.mjs';
import { VALUE } from '../settings.mjs';
import { openChannel } from './channel.mjs';
import { startOrCleanUp } from './lifetime.mjs';
import { ATTEMPT_MS_MAX, createFailoverWriter } from './writer.mjs';

const QUOTA_BYTES = 8_000_000_000;
const CHANGE_MS_MAX = 60_000;
const KEY = Buffer.from('/bench-unary');
const WATCHED = Buffer.from('/bench-fanout');
const PUT = '/etcdserverpb.KV/Put';
const RANGE = '/etcdserverpb.KV/Range';
const DELETE = '/etcdserverpb.KV/DeleteRange';
const STATUS = '/etcdserverpb.Maintenance/Status';
const WATCH = '/etcdserverpb.Watch/Watch';

/** The subset of etcd's public API messages that the benchmarks use. */
const { root } = protobuf.parse(`syntax = "proto3";
  message PutRequest { bytes key = 1; bytes value = 2; }
  message RangeRequest { bytes key = 1; bytes range_end = 2; }
  message DeleteRangeRequest { bytes key = 1; }
  message RangeResponse { repeated KeyValue kvs = 2; }
  message KeyValue { bytes key = 1; int64 create_revision = 2; int64 version = 4; }
  message StatusRequest {}
  message StatusResponse { Header header = 1; uint64 leader = 4; }
  message Header { uint64 member_id = 2; }
  message WatchCreate { bytes key = 1; bytes range_end = 2; }
  message WatchRequest { WatchCreate create_request = 1; }`);

function encode(type, message) {
  return Buffer.from(root.lookupType(type).encode(message).finish());
}

function decode(type, bytes) {
  const messageType = root.lookupType(type);
  return messageType.toObject(messageType.decode(bytes), {
    longs: String,
    arrays: true,
    defaults: true,
  });
}

/** Returns the version printed as "etcd Version: 3.4.23". Throws if etcd is not installed. */
export function etcdVersion() {
  try {
    return /\d+\.\d+\.\d+/.exec(execFileSync('etcd', ['--version'], { encoding: 'utf8' }))[0];
  } catch {
    throw new Error('etcd cannot be run (Debian: etcd-server)');
  }
}

/** With `isSecured`, clients and peers use TLS, and peers present certificates. */
export async function startEtcd({ dir, reached: mapPeerPorts, isSecured = false }) {
  const certsDir = isSecured ? createCertificates(dir) : undefined;
  const ca = certsDir && readFileSync(join(certsDir, 'ca.crt'), 'utf8');
  return startOrCleanUp(new Etcd(dir, await planMembers(dir, mapPeerPorts, certsDir), ca));
}

/** Uses Rollcall's command, so that both systems have the same kind of key. */
function createCertificates(dir) {
  const certsDir = join(dir, 'certs');
  const main = join(projectRoot, 'dist/command/main.js');
  for (const args of [['init'], ['member', 'etcd']])
    execFileSync(process.execPath, [main, 'cert', ...args, '--dir', certsDir], { stdio: 'ignore' });
  return certsDir;
}

async function planMembers(dir, mapPeerPorts, certsDir) {
  const ports = await freePorts(6);
  const advertisedPorts = await mapPeerPorts([ports[1], ports[3], ports[5]]);
  return ['n1', 'n2', 'n3'].map((name, i) =>
    planMember(dir, name, [...ports.slice(i * 2, i * 2 + 2), advertisedPorts[i]], certsDir),
  );
}

/**
 * Builds a member's configuration. `advertisedPort` is the peer port at which the other members
 * reach it.
 */
function planMember(dir, name, ports, certsDir) {
  const [client, peer, advertisedPort] = ports;
  const url = (port) => `${certsDir ? 'https' : 'http'}://127.0.0.1:${port}`;
  const flags = {
    '--name': name,
    '--data-dir': join(dir, name),
    '--listen-client-urls': url(client),
    '--advertise-client-urls': url(client),
    '--listen-peer-urls': url(peer),
    '--initial-advertise-peer-urls': url(advertisedPort),
    '--quota-backend-bytes': QUOTA_BYTES,
    ...(certsDir && {
      '--cert-file': join(certsDir, 'etcd.crt'),
      '--key-file': join(certsDir, 'etcd.key'),
      '--peer-cert-file': join(certsDir, 'etcd.crt'),
      '--peer-key-file': join(certsDir, 'etcd.key'),
      '--peer-trusted-ca-file': join(certsDir, 'ca.crt'),
    }),
  };
  const address = `127.0.0.1:${client}`;
  return {
    name,
    address,
    peerUrl: url(advertisedPort),
    args: Object.entries(flags).flat().map(String),
  };
}

class Etcd {
  name = 'etcd';
  unarySet = { path: PUT, message: encode('PutRequest', { key: KEY, value: VALUE }) };
  #dir;
  #members;
  #ca;

  constructor(dir, plans, ca) {
    this.#dir = dir;
    this.#ca = ca;
    this.#members = plans.map((plan) => withChannel(plan, ca));
  }

  /** Returns what each of the named clients needs for TLS, or undefined without TLS. */
  async createCredentials(names) {
    return this.#ca && names.map(() => ({ tls: { ca: this.#ca } }));
  }

  get members() {
    return this.#members.map((member) => ({ ...member, pid: member.child?.pid }));
  }

  get endpoints() {
    return this.#members.map(({ address }) => address);
  }

  async startAll() {
    for (const member of this.#members) this.#start(member);
    await this.leader();
  }

  async leader() {
    return until(async () => {
      const statuses = await Promise.all(this.#members.map(status));
      const isAwaited = ({ child }, i) => child.signalCode === null && statuses[i] === undefined;
      return !this.#members.some(isAwaited) && this.#leaderIn(statuses);
    }, 'etcd has a leader');
  }

  #leaderIn(statuses) {
    const isLeader = (memberStatus) =>
      memberStatus !== undefined && memberStatus.leader === memberStatus.header.memberId;
    return this.members.find((_, i) => isLeader(statuses[i]));
  }

  signal({ name }, signal) {
    this.#find(name).child.kill(signal);
  }

  /** Starts a member that has exited, and returns its PID. */
  start({ name }) {
    const member = this.#find(name);
    this.#start(member);
    return member.child.pid;
  }

  async isReady({ address }) {
    const response = await fetch(`http://${address}/health`).catch(() => undefined);
    await response?.text();
    return response?.ok;
  }

  async readService(service) {
    const { channel } = await this.leader();
    const [key, rangeEnd] = ['/', '0'].map((last) => Buffer.from(`/services/${service}${last}`));
    const response = await channel.call(
      RANGE,
      encode('RangeRequest', { key, rangeEnd }),
      CHANGE_MS_MAX,
    );
    const { kvs } = decode('RangeResponse', response);
    return {
      instances: kvs.map((kv) => ({ id: String(kv.key), createRevision: kv.createRevision })),
    };
  }

  async restart({ name }) {
    const member = this.#find(name);
    await end(member.child);
    this.#start(member);
    await this.leader();
  }

  async prepareUnary() {
    await this.#members[0].channel.call(PUT, this.unarySet.message);
  }

  async writes() {
    const response = await this.#members[0].channel.call(
      RANGE,
      encode('RangeRequest', { key: KEY }),
    );
    return Number(decode('RangeResponse', response).kvs[0].version);
  }

  async openWriter() {
    const channels = this.#members.map(({ address }) => openChannel(address));
    const attempt = (i) => channels[i].call(PUT, this.unarySet.message, ATTEMPT_MS_MAX);
    return {
      write: createFailoverWriter(channels.length, attempt),
      close: () => closeAll(channels),
    };
  }

  /** Creates a key for subscribers to watch, and returns a function that changes it. */
  async prepareFanout() {
    const { channel } = await this.leader();
    const change = (marker) =>
      channel.call(PUT, encode('PutRequest', { key: WATCHED, value: Buffer.from(marker) }));
    await change('before');
    const message = encode('WatchRequest', { createRequest: { key: WATCHED } });
    return {
      change,
      subscription: { kind: 'bidiStream', path: WATCH, message },
      library: { kind: 'etcd3', key: String(WATCHED) },
      close: () => {},
    };
  }

  /** Returns functions that change the instances of a service, and the call that watches them. */
  async openRegistry(service) {
    const { channel } = await this.leader();
    const toKey = (suffix) => Buffer.from(`/services/${service}${suffix}`);
    const call = (path, type, message) => channel.call(path, encode(type, message), CHANGE_MS_MAX);
    // The range of a prefix ends at its successor, and '0' follows '/'.
    const createRequest = { key: toKey('/'), rangeEnd: toKey('0') };
    const message = encode('WatchRequest', { createRequest });
    return {
      register: (instance) => {
        const value = Buffer.from(JSON.stringify(instance));
        return call(PUT, 'PutRequest', { key: toKey(`/${instance.id}`), value });
      },
      deregister: ({ id }) => call(DELETE, 'DeleteRangeRequest', { key: toKey(`/${id}`) }),
      subscription: { kind: 'bidiStream', path: WATCH, message },
      close: () => {},
    };
  }

  async stop() {
    closeAll(this.#members.map(({ channel }) => channel));
    await Promise.all(this.#members.map(({ child }) => end(child)));
    removeTempDir(this.#dir);
  }

  #find(name) {
    return this.#members.find((member) => member.name === name);
  }

  #start(member) {
    const env = { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch };
    const initialCluster = this.#members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
    const args = [
      ...member.args,
      '--initial-cluster',
      initialCluster,
      '--initial-cluster-state',
      'new',
    ];
    member.child = start('etcd', args, { env, detached: true });
  }
}

function withChannel(plan, ca) {
  return { ...plan, child: undefined, channel: openChannel(plan.address, ca) };
}

function closeAll(channels) {
  for (const channel of channels) channel.close();
}

async function status({ channel }) {
  try {
    return decode('StatusResponse', await channel.call(STATUS, Buffer.alloc(0), 500));
  } catch {
    return undefined;
  }
}
