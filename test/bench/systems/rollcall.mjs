/**
 * Runs three Rollcall members, built from this repository, on loopback. Like every system under
 * test it provides `members`, `leader`, prepared calls for the unary load generators, a writer, and
 * `stop`.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { MEMBER_ENVIRONMENT } from '../../../dist/cli/member/process-tuning.js';
import { connect } from '../../../dist/client/index.js';
import { codec, services } from '../../../dist/rpc/service-definitions.js';
import { root } from '../../../scripts/staleness.mjs';
import { age } from '../aging.mjs';
import { end, freePorts, removeTempDir, start, until } from '../processes.mjs';
import { VALUE } from '../settings.mjs';
import { startOrCleanUp, startWithCrashDuringJoin } from './lifetime.mjs';

const MAIN = join(root, 'dist', 'command', 'main.js');
/** The unbundled entry point, whose CPU profiles name the individual source files. */
const UNBUNDLED_MAIN = join(root, 'dist', 'cli', 'main.js');
const MARKS = new URL('../stage-marks.mjs', import.meta.url).href;
const NODE = '/bench-unary';
const SERVICE = 'bench-fanout';
/**
 * Matches the maximum event-loop lag. Node.js samples it every 10 ms and includes that interval in
 * the value.
 */
const LONGEST_LAG = /^rollcall_nodejs_eventloop_lag_max_seconds (\S+)$/m;
const LAG_RESOLUTION_MS = 10;
/** Startup timeout of a standalone member, sized for a million nodes on a busy machine. */
const STANDALONE_START_MS_MAX = 120_000;

/**
 * Starts the cluster. With `profile` (a directory and a file prefix), members write CPU profiles on
 * exit. With `marks` (a directory), they write the end time of each processing stage there.
 */
export async function startRollcall({ dir, profile, marks, reached: mapPeerPorts }) {
  const plans = await planMembers(dir, mapPeerPorts);
  const system = new Rollcall({ dir, plans, profile, marks });
  return startOrCleanUp(system);
}

async function planMembers(dir, mapPeerPorts) {
  const ports = await freePorts(12);
  const advertisedPorts = await mapPeerPorts([ports[1], ports[5], ports[9]]);
  const names = ['r1', 'r2', 'r3'];
  const initialMembers = names
    .map((name, i) => `${name}=127.0.0.1:${advertisedPorts[i]}`)
    .join(',');
  const clusterFlags = ['--initial-members', initialMembers];
  return names.map((name, i) => planMember({ dir, name, ports: ports.slice(i * 4), clusterFlags }));
}

/**
 * Builds a member's configuration. `clusterFlags` holds the flags with which it bootstraps or joins the
 * cluster.
 */
function planMember({ dir, name, ports: [client, peer, http, zooKeeperPort], clusterFlags }) {
  const flags = {
    '--name': name,
    '--data-dir': join(dir, name),
    '--client-port': client,
    '--peer-port': peer,
    '--http-port': http,
    '--zookeeper-port': zooKeeperPort,
    '--log-level': 'warn',
  };
  const switches = ['--zookeeper', '--exit-with-parent'];
  const args = [...Object.entries(flags).flat().map(String), ...switches];
  const [address, peerAddress, health] = [client, peer, http].map((port) => `127.0.0.1:${port}`);
  return { name, args, clusterFlags, address, peerAddress, http: health, zooKeeperPort };
}

class Rollcall {
  name = 'rollcall';
  unary = {
    set: unaryCall(services.Tree.Set.path, 'SetRequest', { path: NODE, data: VALUE }),
    get: unaryCall(services.Tree.Get.path, 'GetRequest', { path: NODE }),
  };
  #dir;
  #profile;
  #marks;
  #members;
  #client;

  constructor({ dir, plans, profile, marks }) {
    this.#dir = dir;
    this.#profile = profile;
    this.#marks = marks;
    this.#members = plans.map((plan) => ({ ...plan, child: undefined }));
  }

  get members() {
    return this.#members.map((member) => ({
      ...member,
      pid: member.child?.pid,
      takeLongestPauseMs: () => takeLongestPauseMs(member),
    }));
  }

  get endpoints() {
    return this.#members.map(({ address }) => address);
  }

  /** Client for setup and status queries. It is never used for measurements. */
  get client() {
    this.#client ??= connect(this.endpoints);
    return this.#client;
  }

  async startAll() {
    for (const member of this.#members) this.#start(member);
    await Promise.all(this.#members.map((member) => this.#untilReady(member)));
  }

  async leader() {
    return until(async () => {
      const members = await this.client.members().catch(() => []);
      const leader = members.find(({ role }) => role === 'leader');
      return this.members.find(({ name }) => name === leader?.name);
    }, 'a leader');
  }

  signal({ name }, signal) {
    this.#find(name).child.kill(signal);
  }

  /** Restarts a member, and returns the milliseconds from its start until it is ready. */
  async restart({ name }) {
    const member = this.#find(name);
    await end(member.child);
    const startMs = performance.now();
    this.#start(member);
    await this.#untilReady(member);
    return performance.now() - startMs;
  }

  async restartAll() {
    await Promise.all(this.#members.map(({ child }) => end(child)));
    const startMs = performance.now();
    await this.startAll();
    return performance.now() - startMs;
  }

  /** Adds a member, and resolves when it is a voter. */
  async add(name) {
    const ports = await freePorts(4);
    const member = { ...planMember({ dir: this.#dir, name, ports }), child: undefined };
    this.#members.push(member);
    await this.#join(member);
    await until(() => this.#tryPromote(member), `${name} votes`);
  }

  /** Simulates the loss of a member's disk, and replaces it with a new member. */
  async replace({ name }) {
    const member = this.#find(name);
    await end(member.child);
    rmSync(join(this.#dir, name), { recursive: true });
    await this.#join(member);
  }

  async remove({ name }) {
    const member = this.#find(name);
    await this.client.admin.changeMember('remove', name);
    this.#members = this.#members.filter((candidate) => candidate !== member);
    await member.child.ended;
  }

  async #join(member) {
    const others = this.#members.filter((candidate) => candidate !== member);
    member.clusterFlags = ['--join', others.map(({ peerAddress }) => peerAddress).join(',')];
    await startWithCrashDuringJoin(member, (candidate) => this.#start(candidate));
    await this.#untilReady(member);
  }

  /**
   * Returns true if the member is a voter, and otherwise requests its promotion. A third member is
   * promoted automatically.
   */
  async #tryPromote({ name }) {
    const members = await this.client.members();
    if (members.some((member) => member.name === name && member.voter)) return true;
    await this.client.admin.changeMember('promote', name).catch(() => {});
    return false;
  }

  /** Runs a `rollcall` command against this cluster. */
  async run(...args) {
    const env = { ...process.env, ROLLCALL_ENDPOINTS: this.endpoints.join() };
    const child = start(process.execPath, [MAIN, ...args], { env });
    const { code } = await child.ended;
    if (code !== 0) throw new Error(`rollcall ${args.join(' ')}: ${child.errorText}`);
  }

  /** Starts a separate single-member cluster, with its data directory at `dir/name`. */
  async startAlone(name, dir) {
    const ports = await freePorts(4);
    const clusterFlags = ['--initial-members', `${name}=127.0.0.1:${ports[1]}`];
    const member = { ...planMember({ dir, name, ports, clusterFlags }), child: undefined };
    this.#start(member);
    return { child: member.child, serving: this.#untilReady(member, STANDALONE_START_MS_MAX) };
  }

  async prepareUnary() {
    await this.client.create(NODE, VALUE);
  }

  /**
   * Returns how many times the node was set, which proves that the responses were not rejections.
   */
  async writes() {
    const { stat } = await this.client.get(NODE);
    return stat.version;
  }

  /** Opens a writer that writes one value at a time through the SDK, as an application would. */
  async openWriter() {
    const client = connect(this.endpoints);
    const { path } = await client.create('/bench-writer-', '', { sequential: true });
    return { write: () => client.set(path, VALUE), close: () => client.close() };
  }

  /** Puts the members' compiled code into the state it has after an idle hour. */
  async rest() {
    for (const member of this.members) await age(member);
  }

  /**
   * Registers one instance, and returns a function that changes it and the ways to subscribe to its
   * service.
   */
  async prepareFanout() {
    const { address } = await this.leader();
    const client = connect(address, { learnMembers: false });
    const registration = await client.register(SERVICE, { port: 80 }, { id: 'one' });
    return {
      change: (marker) => registration.set({ tags: { marker } }),
      subscription: {
        kind: 'subscribe',
        path: services.Catalog.Subscribe.path,
        message: codec('SubscribeRequest').encode({ service: SERVICE }),
      },
      library: { kind: 'sdk', service: SERVICE },
      events: {
        kind: 'events',
        addresses: this.members.map(({ http }) => http),
        message: `GET /api/v1/services/${SERVICE}?watch=true HTTP/1.1\r\nhost: localhost\r\n\r\n`,
      },
      close: () => client.close(),
    };
  }

  async stop() {
    await this.#client?.close();
    const writesOnExit = this.#profile !== undefined || this.#marks !== undefined;
    const signal = writesOnExit ? 'SIGTERM' : 'SIGKILL';
    // Resume stopped members, so that they can handle the signal.
    for (const { child } of this.#members) child.kill('SIGCONT');
    await Promise.all(this.#members.map(({ child }) => end(child, signal)));
    removeTempDir(this.#dir);
  }

  #find(name) {
    return this.#members.find((member) => member.name === name);
  }

  #start(member) {
    const needsUnbundled = this.#profile !== undefined || this.#marks !== undefined;
    const main = needsUnbundled ? UNBUNDLED_MAIN : MAIN;
    const flags = ['--inspect-port=0', ...this.#profileFlags(member), ...this.#marksFlags];
    const args = [...flags, main, 'serve', ...member.args, ...member.clusterFlags];
    const env = { ...MEMBER_ENVIRONMENT, ...process.env, STAGE_MARKS: this.#marks };
    // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then stops the
    // members.
    member.child = start(process.execPath, args, { env, detached: true });
  }

  get #marksFlags() {
    return this.#marks === undefined ? [] : ['--import', MARKS];
  }

  #profileFlags({ name }) {
    if (this.#profile === undefined) return [];
    const { dir, prefix } = this.#profile;
    const file = `${prefix}-${name}.cpuprofile`;
    return ['--cpu-prof', '--cpu-prof-dir', dir, '--cpu-prof-name', file];
  }

  #untilReady({ name, http, child }, timeoutMs) {
    return until(
      async () => {
        if (child.exitCode !== null || child.signalCode !== null) {
          throw new Error(`${name} exited: ${child.errorText}`);
        }
        const response = await fetch(`http://${http}/readyz`).catch(() => undefined);
        await response?.text();
        return response?.ok;
      },
      `${name} serves`,
      timeoutMs,
    );
  }
}

/**
 * Returns the member's longest event-loop stall since the previous call, or undefined if it does
 * not respond.
 */
export async function takeLongestPauseMs({ http }) {
  const signal = AbortSignal.timeout(1_000);
  const response = await fetch(`http://${http}/metrics`, { signal }).catch(() => undefined);
  const seconds = LONGEST_LAG.exec((await response?.text()) ?? '')?.[1];
  return seconds && Math.max(0, Number(seconds) * 1000 - LAG_RESOLUTION_MS);
}

function unaryCall(path, type, message) {
  return { path, message: codec(type).encode(message) };
}
