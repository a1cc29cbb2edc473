/**
 * Runs three etcd members on loopback for comparison, with the same disk, fsync and load
 * generators.
 */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { end, freePorts, removeFolder, start, until } from '../processes.mjs';
import { VALUE } from '../settings.mjs';
import { openChannel } from './channel.mjs';
import { startedOrStopped, startKilledOnce } from './lifetime.mjs';
import { ATTEMPT_MS_MAX, steadyWriter } from './writer.mjs';

const QUOTA_BYTES = 8_000_000_000;
const CHANGE_MS_MAX = 60_000;
const KEY = Buffer.from('/bench-unary');
const WATCHED = Buffer.from('/bench-fanout');
const PUT = '/etcdserverpb.KV/Put';
const RANGE = '/etcdserverpb.KV/Range';
const STATUS = '/etcdserverpb.Maintenance/Status';
const MEMBERS = '/etcdserverpb.Cluster/MemberList';
const ADD = '/etcdserverpb.Cluster/MemberAdd';
const REMOVE = '/etcdserverpb.Cluster/MemberRemove';
const PROMOTE = '/etcdserverpb.Cluster/MemberPromote';
const WATCH = '/etcdserverpb.Watch/Watch';

/** The subset of etcd's public API messages that the benchmarks use. */
const { root } = protobuf.parse(`syntax = "proto3";
  message PutRequest { bytes key = 1; bytes value = 2; }
  message RangeRequest { bytes key = 1; }
  message RangeResponse { repeated KeyValue kvs = 2; }
  message KeyValue { bytes key = 1; int64 version = 4; }
  message StatusRequest {}
  message StatusResponse { Header header = 1; uint64 leader = 4; }
  message Header { uint64 member_id = 2; }
  message Member { uint64 id = 1; string name = 2; repeated string peer_urls = 3; }
  message MembersResponse { repeated Member members = 2; }
  message AddRequest { repeated string peer_urls = 1; bool is_learner = 2; }
  message AddResponse { Member member = 2; }
  message MemberRequest { uint64 id = 1; }
  message WatchCreate { bytes key = 1; }
  message WatchRequest { WatchCreate create_request = 1; }`);

function encode(type, message) {
  return Buffer.from(root.lookupType(type).encode(message).finish());
}

function decode(type, bytes) {
  const found = root.lookupType(type);
  return found.toObject(found.decode(bytes), { longs: String, arrays: true, defaults: true });
}

/** Returns the version printed as "etcd Version: 3.4.23". Throws if etcd is not installed. */
export function etcdVersion() {
  try {
    return /\d+\.\d+\.\d+/.exec(execFileSync('etcd', ['--version'], { encoding: 'utf8' }))[0];
  } catch {
    throw new Error('etcd cannot be run (Debian: etcd-server)');
  }
}

export async function startEtcd({ folder, reached }) {
  const system = new Etcd(folder, await planMembers(folder, reached));
  return startedOrStopped(system);
}

async function planMembers(folder, reached) {
  const ports = await freePorts(6);
  const outer = await reached([ports[1], ports[3], ports[5]]);
  return ['n1', 'n2', 'n3'].map((name, i) =>
    planMember(folder, name, [...ports.slice(i * 2, i * 2 + 2), outer[i]]),
  );
}

/**
 * Builds a member's configuration. `advertisedPort` is the peer port at which the other members
 * reach it.
 */
function planMember(folder, name, [client, peer, outer = peer]) {
  const url = (port) => `http://127.0.0.1:${port}`;
  const flags = {
    '--name': name,
    '--data-dir': join(folder, name),
    '--listen-client-urls': url(client),
    '--advertise-client-urls': url(client),
    '--listen-peer-urls': url(peer),
    '--initial-advertise-peer-urls': url(outer),
    '--quota-backend-bytes': QUOTA_BYTES,
  };
  const address = `127.0.0.1:${client}`;
  return { name, address, peerUrl: url(outer), args: Object.entries(flags).flat().map(String) };
}

class Etcd {
  name = 'etcd';
  unary = {
    set: { path: PUT, message: encode('PutRequest', { key: KEY, value: VALUE }) },
    get: { path: RANGE, message: encode('RangeRequest', { key: KEY }) },
  };
  #folder;
  #members;

  constructor(folder, plans) {
    this.#folder = folder;
    this.#members = plans.map(withChannel);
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
      return statuses.every(Boolean) && this.#leaderIn(statuses);
    }, 'etcd has a leader');
  }

  #leaderIn(statuses) {
    const leads = (found) => found !== undefined && found.leader === found.header.memberId;
    return this.members.find((_, i) => leads(statuses[i]));
  }

  signal({ name }, signal) {
    this.#find(name).child.kill(signal);
  }

  async restart({ name }) {
    const member = this.#find(name);
    await end(member.child);
    this.#start(member);
    await this.leader();
  }

  /** Adds a member, and resolves when it is a voter. */
  async add(name) {
    const member = withChannel(planMember(this.#folder, name, await freePorts(2)));
    this.#members.push(member);
    await this.#join(member);
  }

  /** Simulates the loss of a member's disk, and replaces it with a new member. */
  async replace({ name }) {
    const member = this.#find(name);
    await end(member.child);
    rmSync(join(this.#folder, name), { recursive: true });
    await this.#change(REMOVE, 'MemberRequest', { id: await this.#idOf(member) });
    await this.#join(member);
  }

  async remove({ name }) {
    const member = this.#find(name);
    await this.#change(REMOVE, 'MemberRequest', { id: await this.#idOf(member) });
    this.#members = this.#members.filter((one) => one !== member);
    await end(member.child);
    member.channel.close();
  }

  async #join(member) {
    const wish = { peerUrls: [member.peerUrl], isLearner: true };
    const added = decode('AddResponse', await this.#change(ADD, 'AddRequest', wish));
    await startKilledOnce(member, (one) => this.#start(one, 'existing'));
    await this.#change(PROMOTE, 'MemberRequest', { id: added.member.id });
  }

  /**
   * Sends a membership request to the leader and retries it. etcd rejects changes while a member
   * was recently down or is lagging.
   */
  #change(path, type, message) {
    let refusal;
    const ask = async () => {
      const statuses = await Promise.all(this.#members.map(status));
      const call = this.#leaderIn(statuses)?.channel.call(path, encode(type, message));
      return call?.catch((error) => {
        refusal = error;
      });
    };
    return until(ask, `etcd: ${path}`, CHANGE_MS_MAX).catch((error) => {
      throw new Error(error.message, { cause: refusal });
    });
  }

  async #idOf({ peerUrl }) {
    const { members } = decode('MembersResponse', await this.#change(MEMBERS, 'StatusRequest', {}));
    return members.find(({ peerUrls }) => peerUrls.includes(peerUrl)).id;
  }

  async prepareUnary() {
    await this.#members[0].channel.call(PUT, this.unary.set.message);
  }

  async writes() {
    const answer = await this.#members[0].channel.call(RANGE, this.unary.get.message);
    return Number(decode('RangeResponse', answer).kvs[0].version);
  }

  async openWriter() {
    const channels = this.#members.map(({ address }) => openChannel(address));
    const attempt = (i) => channels[i].call(PUT, this.unary.set.message, ATTEMPT_MS_MAX);
    return { write: steadyWriter(channels.length, attempt), close: () => closeAll(channels) };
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
      subscription: { kind: 'converse', path: WATCH, message },
      library: { kind: 'etcd3', key: String(WATCHED) },
      close: () => {},
    };
  }

  async stop() {
    closeAll(this.#members.map(({ channel }) => channel));
    await Promise.all(this.#members.map(({ child }) => end(child)));
    removeFolder(this.#folder);
  }

  #find(name) {
    return this.#members.find((member) => member.name === name);
  }

  #start(member, state = 'new') {
    const env = { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch };
    const known = this.#members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');
    const args = [...member.args, '--initial-cluster', known, '--initial-cluster-state', state];
    member.child = start('etcd', args, { env, detached: true });
  }
}

function withChannel(plan) {
  return { ...plan, child: undefined, channel: openChannel(plan.address) };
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
