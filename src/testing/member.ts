/**
 * One member of an in-memory cluster: the production member, log, checkpoints and protocol servers,
 * on an in-process disk, state database and network. It can be paused, killed and restarted, and
 * loses unsynced data when killed. It does not validate arguments; the cluster does.
 */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { VERSION } from '../gen/version.js';
import type { Logger, Random } from '../lib/environment.js';
import { ownTimers, systemTime } from '../lib/time/system-clock.js';
import type { History } from '../model/cluster-epoch.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { assembleMember, type Member } from '../server/member.js';
import type { DoorMetrics, DoorOpener, OpenDoor } from '../server/protocol.js';
import { DEFAULT_TUNING, type Tuning } from '../server/tuning.js';
import { MemoryDisk } from '../storage/memory-disk.js';
import { MemoryStateDatabases } from '../storage/memory-state-database.js';
import { type MemberStorage, openMemoryStorage } from '../storage/open.js';
import type { MemoryNetwork } from '../transport/memory-network.js';
import type { Transport, TransportHandler } from '../transport/transport.js';
import { Stoppable } from './fake-process.js';

export interface ClusterPlan {
  readonly history: History;
  readonly founders: readonly ConfiguredMember[];
  readonly network: MemoryNetwork;
  readonly random: Random;
  readonly tuning: Tuning;
  /** Names of the protocols that each member serves. */
  readonly doors: readonly (keyof typeof DOORS)[];
}

interface RelayedDoor {
  readonly name: string;
  readonly relay: Relay;
  readonly open: DoorOpener;
}

/**
 * Loaders for the supported protocols, by name. The full protocol list is not imported, because it
 * would pull all adapters into the SDK package.
 */
const DOORS = {
  client: async (): Promise<DoorOpener> =>
    (await import('../protocols/grpc/server.js')).openGrpcDoor,
  zookeeper: async (): Promise<DoorOpener> =>
    (await import('../protocols/zookeeper/server.js')).openZooKeeperDoor,
};

const SEGMENT_BYTES = 1024 * 1024;
const ALLOCATE_BYTES = 64 * 1024;

const logger: Logger = { debug() {}, info() {}, warn() {}, error() {} };
const metrics: DoorMetrics = {
  request() {},
  slow() {},
  inFlight() {},
  door() {},
  plaintext() {},
  loginFailed() {},
  asked() {},
};
const registry = { contentType: 'text/plain', metrics: async () => '' };

export class MemoryMember {
  readonly id: ConfiguredMember['id'];
  readonly name: string;
  readonly #peerAddress: string;
  readonly #plan: ClusterPlan;
  readonly #relayed: readonly RelayedDoor[];
  readonly #disk: MemoryDisk;
  readonly #states: MemoryStateDatabases;
  #process = new Stoppable();
  #acts: Promise<void> = Promise.resolve();
  #doors: readonly OpenDoor[] = [];
  /** The running member, or undefined while it is killed. */
  member: Member | undefined;
  /** The error with which the member crashed unexpectedly, if any. */
  failure: Error | undefined;

  static async create(self: ConfiguredMember, plan: ClusterPlan): Promise<MemoryMember> {
    const relayed = plan.doors.map(async (name) => {
      return { name, relay: await Relay.open(), open: await DOORS[name]() };
    });
    return new MemoryMember(self, plan, await Promise.all(relayed));
  }

  private constructor(self: ConfiguredMember, plan: ClusterPlan, relayed: readonly RelayedDoor[]) {
    this.id = self.id;
    this.name = self.name;
    this.#peerAddress = self.peerAddress;
    this.#plan = plan;
    this.#relayed = relayed;
    const schedule = (_: unknown, complete: () => void): void =>
      ownTimers.queueMicrotask(() => this.#process.run(complete));
    this.#disk = new MemoryDisk({ schedule });
    this.#states = new MemoryStateDatabases({ schedule });
  }

  /**
   * Returns the HOST:PORT of a protocol's listener, or an empty string if the protocol is not
   * enabled.
   */
  addressOf(door: string): string {
    return this.#relayed.find(({ name }) => name === door)?.relay.address ?? '';
  }

  get isStopped(): boolean {
    return this.#process.isStopped;
  }

  /** Starts the member from the data on its disk. Does nothing if it is already running. */
  start(): Promise<void> {
    return this.#inTurn(() => this.#start());
  }

  /** Kills the member immediately, after any start in progress has finished. */
  kill(): Promise<void> {
    return this.#inTurn(() => this.#kill());
  }

  restart(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#kill();
      await this.#start();
    });
  }

  /**
   * Serializes starts and kills, because a kill during startup would leak half-started resources.
   */
  #inTurn(act: () => Promise<void>): Promise<void> {
    const done = this.#acts.then(act);
    this.#acts = done.catch(() => {});
    return done;
  }

  async #start(): Promise<void> {
    if (this.member !== undefined) return;
    const process = new Stoppable();
    this.#process = process;
    const storage = await this.#openStorage(process);
    const member = await this.#assemble(storage, process);
    const context = {
      service: member,
      metrics,
      registry,
      logger,
      time: systemTime,
      listen: '127.0.0.1:0',
    };
    const doors = await Promise.all(this.#relayed.map(({ open }) => open(context)));
    this.#doors = doors;
    this.member = member;
    for (const [i, { address }] of doors.entries())
      this.#relayed[i]!.relay.leadTo(Number(address.split(':')[1]));
    void member.failed.then((error) => {
      if (process !== this.#process) return;
      this.failure = error;
      void this.kill();
    });
  }

  stop(): void {
    for (const { relay } of this.#relayed) relay.hold();
    this.#process.stop();
  }

  goOn(): void {
    this.#process.goOn();
    for (const { relay } of this.#relayed) relay.release();
  }

  /** Resets connections first, so that no client can reach a member that has been killed. */
  async #kill(): Promise<void> {
    const doors = this.#doors;
    for (const { relay } of this.#relayed) relay.cut();
    this.#process.end();
    this.#plan.network.kill(this.id);
    this.member?.stop();
    this.member = undefined;
    this.#doors = [];
    this.#disk.crash(this.#plan.random);
    this.#states.crash(this.#plan.random);
    await Promise.all(doors.map((door) => door.close(0)));
  }

  async close(): Promise<void> {
    await this.kill();
    await Promise.all(this.#relayed.map(({ relay }) => relay.close()));
  }

  async #openStorage(process: Stoppable): Promise<MemberStorage> {
    const { random, history, founders, tuning } = this.#plan;
    const storage = await openMemoryStorage({
      disk: this.#disk,
      databases: this.#states,
      random,
      clock: process,
      segmentBytes: SEGMENT_BYTES,
      allocateBytes: ALLOCATE_BYTES,
      timer: process,
    });
    if (storage.identity === undefined) {
      const configuration = { voters: founders, learners: [] };
      const identity = { memberId: this.id, history, founders: configuration, boot: 1 };
      await storage.writeIdentity({ ...identity, version: tuning.maxSupportedVersion });
    }
    return storage;
  }

  async #assemble(storage: MemberStorage, process: Stoppable): Promise<Member> {
    const { history, network, random, tuning } = this.#plan;
    const self = { id: this.id, name: this.name };
    const { member } = await assembleMember({
      self: this.id,
      boot: storage.identity!.boot,
      history,
      storage,
      transport: stoppable(network.join({ self, history }), process),
      clock: process,
      random,
      logger,
      tuning,
      describeSelf: () => this.#describe(),
      sessionEnded: () => {},
      lacked: () => {},
      pushed: () => {},
    });
    return member;
  }

  #describe() {
    const { id, name } = this;
    const clientAddress = this.addressOf('client');
    const addresses = { peerAddress: this.#peerAddress, clientAddress, httpAddress: '' };
    // Report peer authentication as required, because there is no peer port that could be reached.
    const peerAuth = 'required' as const;
    return { id, name, pid: process.pid, version: VERSION, ...addresses, peerAuth };
  }
}

/**
 * Wraps a transport so that inbound traffic goes through the fake process, and is queued while it
 * is paused.
 */
function stoppable(transport: Transport, process: Stoppable): Transport {
  const inbound = (handler: TransportHandler): TransportHandler => ({
    receive: (from, messages) => process.runUnlessFull(() => handler.receive(from, messages)),
    connected: (peer) => process.run(() => handler.connected(peer)),
    peerDown: (peer) => process.run(() => handler.peerDown(peer)),
    superseded: (by) => process.run(() => handler.superseded(by)),
    recall: (peer) => handler.recall(peer),
    reminded: (of) => process.run(() => handler.reminded(of)),
    changeMembers: (request, timeoutMs, answer) =>
      process.run(() => handler.changeMembers(request, timeoutMs, answer)),
    asked: (question) => process.turn().then(() => handler.asked(question)),
    serveCheckpoint: (request) => paced(handler.serveCheckpoint(request), process),
  });
  return {
    address: transport.address,
    start: (handler) => transport.start(inbound(handler)),
    setPeers: (peers) => transport.setPeers(peers),
    dismiss: (member) => transport.dismiss(member),
    send: (to, messages) => transport.send(to, messages),
    fetchCheckpoint: (from, request) => paced(transport.fetchCheckpoint(from, request), process),
    ask: (member, question, timeoutMs) => transport.ask(member, question, timeoutMs),
    close: () => transport.close(),
  };
}

async function* paced<T>(chunks: AsyncIterable<T>, process: Stoppable): AsyncGenerator<T> {
  for await (const chunk of chunks) {
    await process.turn();
    yield chunk;
  }
}

/**
 * Timing for test clusters. All members share one event loop, so a stall affects them equally, and
 * short election timeouts (80 to 160 ms) are safe and make failover fast. Client-visible
 * guarantees, such as the minimum session timeout and the STALE threshold, are the same as in
 * production.
 */
export const TEST_TUNING: Tuning = {
  ...DEFAULT_TUNING,
  raftTickMs: 10,
  heartbeatTicks: 2,
  electionTicksMin: 8,
  electionTicksMax: 16,
  bookmarkMs: 200,
  statusMs: 100,
  readRetryMs: 50,
  forwardRetryMs: 100,
};

/**
 * Host of the TCP proxies in front of the members. Each proxy keeps its port across restarts and
 * forwards to the member's current protocol server. While the member is paused, all connections
 * stall, including new ones. When it is killed, they are reset.
 */
const HOST = '127.0.0.1';

interface Pair {
  readonly outer: Socket;
  readonly inner: Socket;
}

class Relay {
  readonly address: string;
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  /** Connections that arrived while the member was paused. */
  readonly #waiting = new Set<Socket>();
  /** Sockets to destroy on resume, because their counterpart closed while the member was paused. */
  #unnoticed: Socket[] = [];
  #port: number | undefined;
  #isHeld = false;

  static async open(): Promise<Relay> {
    const server = createServer({ noDelay: true, pauseOnConnect: true });
    await once(server.listen(0, HOST), 'listening');
    return new Relay(server);
  }

  private constructor(server: Server) {
    this.#server = server;
    this.address = `${HOST}:${(server.address() as AddressInfo).port}`;
    server.on('connection', (socket) => this.#take(socket));
  }

  /** Forwards new connections to this port from now on. */
  leadTo(port: number): void {
    this.#port = port;
  }

  hold(): void {
    this.#isHeld = true;
    for (const { outer, inner } of this.#pairs) {
      outer.unpipe(inner).pause();
      inner.unpipe(outer).pause();
    }
  }

  release(): void {
    if (!this.#isHeld) return;
    this.#isHeld = false;
    for (const pair of this.#pairs) join(pair);
    for (const socket of this.#unnoticed.splice(0)) socket.destroy();
    for (const socket of this.#waiting) this.#connect(socket);
    this.#waiting.clear();
  }

  /** Destroys all connections, as if the member's process had died. */
  cut(): void {
    this.#port = undefined;
    this.#isHeld = false;
    this.#unnoticed = [];
    for (const { outer, inner } of this.#pairs) {
      outer.destroy();
      inner.destroy();
    }
    for (const socket of this.#waiting) socket.destroy();
    this.#waiting.clear();
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #take(socket: Socket): void {
    socket.on('error', ignore);
    if (this.#port === undefined) {
      socket.resetAndDestroy();
    } else if (this.#isHeld) {
      this.#waiting.add(socket);
      socket.once('close', () => this.#waiting.delete(socket));
    } else {
      this.#connect(socket);
    }
  }

  #connect(outer: Socket): void {
    const inner = connect({ host: HOST, port: this.#port!, noDelay: true });
    inner.on('error', ignore);
    const pair = { outer, inner };
    this.#pairs.add(pair);
    outer.once('close', () => this.#closed(pair, inner));
    inner.once('close', () => this.#closed(pair, outer));
    join(pair);
  }

  /**
   * Handles one side of a pair closing. Data that it already sent still reaches the other side,
   * unless it closed with an error. The pair is tracked until both are closed, because the other
   * side may never close by itself.
   */
  #closed(pair: Pair, other: Socket): void {
    if (other.closed) this.#pairs.delete(pair);
    if (this.#isHeld) this.#unnoticed.push(other);
    else if (!other.writableEnded) other.destroy();
  }
}

function join({ outer, inner }: Pair): void {
  outer.pipe(inner);
  inner.pipe(outer);
}

/** Ignores socket errors. The 'close' event that follows is sufficient. */
function ignore(): void {}
