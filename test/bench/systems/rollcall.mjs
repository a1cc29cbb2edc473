/**
 * Runs three Rollcall members, by default from this checkout, on loopback. Like every system under
 * test it provides `members`, `leader`, a prepared call for the unary load generator, a writer, and
 * `stop`.
 */
import { readFileSync, rmSync } from 'node:fs';
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { codec, services } from '../../../dist/common/rpc/service-definitions.js';
import { root } from '../../../scripts/staleness.mjs';
import { createMemoryLimit } from '../../support/fault-injection/cgroup.mjs';
import { age } from '../aging.mjs';
import { end, freePorts, removeTempDir, start, until } from '../processes.mjs';
import { VALUE } from '../settings.mjs';
import { startOrCleanUp, startWithCrashDuringJoin } from './lifetime.mjs';

const MARKS = new URL('../stage-marks.mjs', import.meta.url).href;
const PORTS_PER_MEMBER = 8;
const NODE = '/bench-unary';
const SERVICE = 'bench-fanout';
const LONGEST_LAG = /^rollcall_nodejs_eventloop_lag_max_seconds (\S+)$/m;
/** Startup timeout of a member, sized for a million nodes on a busy machine. */
const START_MS_MAX = 120_000;

/**
 * Starts the cluster. With `profile` (a directory and a file prefix), members write CPU profiles on
 * exit. With `marks` (a directory), they write the end time of each processing stage there.
 * `listeners` names the optional listeners to open, and `checkout` is the build to run. With
 * `isSecured`, the members require TLS and enforce access control. `preload` is the URL of a module
 * that each member imports first, and `memoryBytes` is each member's memory limit.
 */
export async function startRollcall({
  dir,
  profile,
  marks,
  reached: mapPeerPorts,
  listeners = ['zookeeper'],
  memberCount = 3,
  memoryBytes = undefined,
  preload = undefined,
  checkout = root,
  isSecured = false,
}) {
  const build = await loadBuild(checkout);
  const plans = await planMembers({ dir, listeners, memberCount }, mapPeerPorts);
  return startOrCleanUp(
    new Rollcall({ dir, build, plans, profile, marks, preload, isSecured, memoryBytes }),
  );
}

/** Returns the programs, the SDK and the recommended member environment of a built checkout. */
async function loadBuild(checkout) {
  const toPath = (file) => resolve(checkout, 'dist', file);
  const toUrl = (file) => pathToFileURL(toPath(file)).href;
  const sdk = toUrl('client/index.js');
  /** @type {typeof import('../../../dist/client/index.js')} */
  const { connect } = await import(sdk);
  /** @type {typeof import('../../../dist/cli/member/process-tuning.js')} */
  const { MEMBER_ENVIRONMENT } = await import(toUrl('cli/member/process-tuning.js'));
  return {
    main: toPath('command/main.js'),
    /** The unbundled entry point, whose CPU profiles name the individual source files. */
    unbundledMain: toPath('cli/main.js'),
    sdk,
    connect,
    // A checkout's code cache depends on which commands have run in it. Without the cache, the
    // members of two builds start under the same conditions.
    environment: { ...MEMBER_ENVIRONMENT, NODE_DISABLE_COMPILE_CACHE: '1' },
  };
}

async function planMembers({ dir, listeners, memberCount }, mapPeerPorts) {
  const names = Array.from({ length: memberCount }, (_, i) => `r${i + 1}`);
  const ports = await freePorts(memberCount * PORTS_PER_MEMBER);
  const advertisedPorts = await mapPeerPorts(names.map((_, i) => ports[i * PORTS_PER_MEMBER + 1]));
  const initialMembers = names
    .map((name, i) => `${name}=127.0.0.1:${advertisedPorts[i]}`)
    .join(',');
  const clusterFlags = ['--initial-members', initialMembers];
  return names.map((name, i) =>
    planMember({ dir, name, listeners, ports: ports.slice(i * PORTS_PER_MEMBER), clusterFlags }),
  );
}

/**
 * Builds a member's configuration. `clusterFlags` holds the flags with which it bootstraps
 * the cluster.
 */
function planMember({ dir, name, listeners, ports, clusterFlags }) {
  const [client, peer, http, zooKeeperPort, consulPort, eurekaPort, dnsPort, xdsPort] = ports;
  const listenerPorts = {
    zookeeper: zooKeeperPort,
    consul: consulPort,
    eureka: eurekaPort,
    dns: dnsPort,
    xds: xdsPort,
  };
  const flags = {
    '--name': name,
    '--data-dir': join(dir, name),
    '--client-port': client,
    '--peer-port': peer,
    '--http-port': http,
    '--log-level': 'warn',
  };
  const listenerFlags = listeners.flatMap((api) => [
    `--${api}`,
    `--${api}-port`,
    listenerPorts[api],
  ]);
  const args = [...Object.entries(flags).flat(), ...listenerFlags, '--exit-with-parent'].map(
    String,
  );
  const [address, peerAddress, health] = [client, peer, http].map((port) => `127.0.0.1:${port}`);
  const consulAddress = `127.0.0.1:${consulPort}`;
  return {
    name,
    args,
    clusterFlags,
    address,
    peerAddress,
    http: health,
    zooKeeperPort,
    consulAddress,
    eurekaAddress: `127.0.0.1:${eurekaPort}`,
    dnsAddress: `127.0.0.1:${dnsPort}`,
    xdsAddress: `127.0.0.1:${xdsPort}`,
    /** @type {ReturnType<typeof start> | undefined} */
    child: undefined,
  };
}

class Rollcall {
  name = 'rollcall';
  unarySet = {
    path: services.Tree.Set.path,
    message: codec('SetRequest').encode({ path: NODE, data: VALUE }),
  };
  #dir;
  /** @type {Awaited<ReturnType<typeof loadBuild>>} */
  #build;
  #profile;
  #marks;
  #preload;
  #memoryBytes;
  #members;
  /** @type {import('../../../dist/client/index.js').Client} */
  #client;
  #isSecured;
  /** The administrator's client options, if the cluster is secured. */
  #credentials = {};

  constructor({ dir, build, plans, profile, marks, preload, isSecured, memoryBytes }) {
    this.#memoryBytes = memoryBytes;
    this.#isSecured = isSecured;
    this.#build = build;
    this.#dir = dir;
    this.#profile = profile;
    this.#marks = marks;
    this.#preload = marks === undefined ? preload : MARKS;
    this.#members = plans;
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

  /** The path of this build's `rollcall` command. */
  get main() {
    return this.#build.main;
  }

  /** The URL of this build's SDK, for load generators to import. */
  get sdk() {
    return this.#build.sdk;
  }

  /** Client for setup and status queries. It is never used for measurements. */
  get client() {
    this.#client ??= this.#build.connect(this.endpoints, this.#credentials);
    return this.#client;
  }

  async startAll() {
    const needsSecuring = this.#isSecured && this.#credentials.tls === undefined;
    if (needsSecuring) await this.#createCertificates();
    for (const member of this.#members) this.#start(member);
    await Promise.all(this.#members.map((member) => this.#untilReady(member)));
    if (needsSecuring) await this.#enforceAccessControl();
  }

  /** Adds members, which become learners. The cluster must not be secured. */
  async addLearners(count, listeners) {
    const clusterFlags = ['--join', this.#members.map(({ peerAddress }) => peerAddress).join()];
    for (let i = 0; i < count; i++) {
      const [name, ports] = [`r${this.#members.length + 1}`, await freePorts(PORTS_PER_MEMBER)];
      const member = planMember({ dir: this.#dir, name, listeners, ports, clusterFlags });
      this.#members.push(member);
      this.#start(member);
      await this.#untilReady(member);
    }
  }

  async #createCertificates() {
    const dir = join(this.#dir, 'certs');
    await this.run('cert', 'init', '--dir', dir);
    for (const { name, args } of this.#members) {
      await this.run('cert', 'member', name, '--dir', dir);
      args.push('--tls-dir', dir);
    }
    this.#credentials = { tls: { ca: readFileSync(join(dir, 'ca.crt'), 'utf8') } };
  }

  async #enforceAccessControl() {
    const anonymous = this.#build.connect(this.endpoints, this.#credentials);
    const token = await anonymous.admin.access.createToken('root', { roles: ['admin'] });
    await anonymous.close();
    this.#credentials = { ...this.#credentials, token };
    const { access } = this.client.admin;
    // The ZooKeeper protocol has no tokens, so its clients get one service without them.
    await access.setRoles('anonymous', ['service:zookeeper']);
    await access.setMode('enforce');
  }

  /** Returns client options with a new token for each name, or undefined if none are needed. */
  async createCredentials(names) {
    if (!this.#isSecured) return undefined;
    const create = (name) => this.client.admin.access.createToken(name, { roles: ['service'] });
    const tokens = await Promise.all(names.map(create));
    return tokens.map((token) => ({ ...this.#credentials, token }));
  }

  /** Returns a service's instances, and how many have ever been created in it. */
  async readService(service) {
    const options = { timeoutMs: 60_000 };
    const { instances } = await this.client.instances(service, options);
    if (instances.length === 0) return { instances, createCount: 0 };
    const { stat } = await this.client.get(`/services/${service}`, options);
    return { instances, createCount: stat.createCount };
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

  /** Starts a member that has exited, and returns its PID. */
  start({ name }) {
    const member = this.#find(name);
    this.#start(member);
    return member.child.pid;
  }

  isReady({ http }) {
    const { tls } = this.#credentials;
    const [get, scheme] = tls === undefined ? [httpGet, 'http'] : [httpsGet, 'https'];
    return new Promise((resolve) => {
      const onResponse = (response) => resolve(response.resume().statusCode === 200);
      get(`${scheme}://${http}/readyz`, { ...tls }, onResponse).on('error', () => resolve(false));
    });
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

  /** Simulates the loss of a member's disk, and replaces it with a new member. */
  async replace({ name }) {
    const member = this.#find(name);
    await end(member.child);
    rmSync(join(this.#dir, name), { recursive: true });
    await this.#join(member);
  }

  async #join(member) {
    const others = this.#members.filter((candidate) => candidate !== member);
    member.clusterFlags = ['--join', others.map(({ peerAddress }) => peerAddress).join(',')];
    await startWithCrashDuringJoin(member, (candidate) => this.#start(candidate));
    await this.#untilReady(member);
  }

  /** Starts a `rollcall` command against this cluster, and returns its process. */
  startCommand(...args) {
    const env = { ...process.env, ROLLCALL_ENDPOINTS: this.endpoints.join() };
    return start(process.execPath, [this.#build.main, ...args], { env });
  }

  /** Runs a `rollcall` command against this cluster. */
  async run(...args) {
    const child = this.startCommand(...args);
    const { code } = await child.ended;
    if (code !== 0) throw new Error(`rollcall ${args.join(' ')}: ${child.errorText}`);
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
    const client = this.#build.connect(this.endpoints);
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
    const client = this.#build.connect(address, { learnMembers: false });
    const registration = await client.register(
      SERVICE,
      { port: 80 },
      { id: 'one', signals: false },
    );
    return {
      change: (marker) => registration.set({ tags: { marker } }),
      subscription: toSubscription(SERVICE),
      library: { kind: 'sdk', service: SERVICE },
      events: {
        kind: 'events',
        addresses: this.members.map(({ http }) => http),
        message: `GET /api/v1/services/${SERVICE}?watch=true HTTP/1.1\r\nhost: localhost\r\n\r\n`,
      },
      close: () => client.close(),
    };
  }

  /** Returns functions that change the instances of a service, and the call that subscribes to it. */
  async openRegistry(service, endpoints = this.endpoints) {
    const client = this.#build.connect(endpoints, { timeoutMs: 60_000 });
    const registrations = new Map();
    return {
      register: async ({ id, address, port, tags }) => {
        registrations.set(
          id,
          await client.register(service, { address, port }, { id, tags, signals: false }),
        );
      },
      deregister: ({ id }) => registrations.get(id).close(),
      subscription: toSubscription(service),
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
    const main = needsUnbundled ? this.#build.unbundledMain : this.#build.main;
    const flags = ['--inspect-port=0', ...this.#profileFlags(member), ...this.#preloadFlags];
    const args = [...flags, main, 'serve', ...member.args, ...member.clusterFlags];
    const env = { ...this.#build.environment, ...process.env, STAGE_MARKS: this.#marks };
    const limit = this.#memoryBytes && createMemoryLimit(this.#memoryBytes);
    const [command, ...rest] = [...(limit?.prefix ?? []), process.execPath, ...args];
    // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then stops the
    // members.
    member.child = start(command, rest, { env, detached: true });
  }

  get #preloadFlags() {
    return this.#preload === undefined ? [] : ['--import', this.#preload];
  }

  #profileFlags({ name }) {
    if (this.#profile === undefined) return [];
    const { dir, prefix } = this.#profile;
    const file = `${prefix}-${name}.cpuprofile`;
    return ['--cpu-prof', '--cpu-prof-dir', dir, '--cpu-prof-name', file];
  }

  #untilReady({ name, http, child }) {
    return until(
      async () => {
        if (child.exitCode !== null || child.signalCode !== null) {
          throw new Error(`${name} exited: ${child.errorText}`);
        }
        return this.isReady({ http });
      },
      `${name} serves`,
      START_MS_MAX,
    );
  }
}

/**
 * Returns the member's longest event-loop stall since the previous call, or undefined if it does
 * not respond.
 */
async function takeLongestPauseMs({ http }) {
  const signal = AbortSignal.timeout(1_000);
  const response = await fetch(`http://${http}/metrics`, { signal }).catch(() => undefined);
  const seconds = LONGEST_LAG.exec((await response?.text()) ?? '')?.[1];
  return seconds && Number(seconds) * 1000;
}

function toSubscription(service) {
  const message = codec('SubscribeRequest').encode({ service });
  return { kind: 'subscribe', path: services.Catalog.Subscribe.path, message };
}
