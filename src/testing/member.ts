/**
 * One member of a cluster in memory: the production member, log, checkpoints and doors, over a disk, a
 * state database and a network that live in this process. It can be stopped, killed and started again;
 * what it had not made durable is lost with it. It refuses nothing by itself: the cluster checks names.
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
  /** Names of those that open. */
  readonly doors: readonly (keyof typeof DOORS)[];
}

interface RelayedDoor {
  readonly name: string;
  readonly relay: Relay;
  readonly open: DoorOpener;
}

/** By name. The package for programs carries no other: the list of all doors would bring them along. */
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
  /** While it runs; what it says is what it believes. */
  member: Member | undefined;
  /** It had to stop by itself, which no test asks for. */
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

  /** HOST:PORT of a door; empty for one that does not open. */
  addressOf(door: string): string {
    return this.#relayed.find(({ name }) => name === door)?.relay.address ?? '';
  }

  get isStopped(): boolean {
    return this.#process.isStopped;
  }

  /** On what its disk holds; a member that runs stays as it is. */
  start(): Promise<void> {
    return this.#inTurn(() => this.#start());
  }

  /** At once; only what is about to start is waited for. */
  kill(): Promise<void> {
    return this.#inTurn(() => this.#kill());
  }

  restart(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#kill();
      await this.#start();
    });
  }

  /** One start or end after the other: a life that ends while it begins would leave a half of it behind. */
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

  /** Connections first: nobody may see the door of a member that no longer counts. */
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
    // Nobody can reach a port for members that there is not.
    const peerAuth = 'required' as const;
    return { id, name, pid: process.pid, version: VERSION, ...addresses, peerAuth };
  }
}

/** What comes over the network reaches the member through its process, and waits while that is stopped. */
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
 * How fast a cluster for tests decides. Its members share one event loop, so what stalls it stalls all of
 * them: short election timeouts, of 80 to 160 ms, cannot be missed by one alone, and a test waits less for a new leader.
 * What a client is promised, as the shortest session timeout and the age of STALE, is as in production.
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
 * The address of a member's door for its clients: takes connections on a port of its own, which stays the same
 * through every restart, and passes their bytes on to the door of the member's present life. A
 * stopped member's connections stand still, new ones included; a dead one's are reset.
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
  /** Arrived while the member is stopped. */
  readonly #waiting = new Set<Socket>();
  /** Ends that the stopped member has not noticed. */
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

  /** The member serves behind this port from now on. */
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

  /** The process behind it is gone: so are its connections. */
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
   * What one side has sent before it closed still reaches the other, unless it closed by an error. A pair is
   * kept until both are closed: the other may never close by itself.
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

/** A connection that breaks is closed; that is all there is to know. */
function ignore(): void {}
