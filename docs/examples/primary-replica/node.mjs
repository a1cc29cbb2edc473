/**
 * Sidecar for one Redis server. It registers the server with its current role, campaigns in the
 * leader election, and makes the server replicate from the elected primary. Only the sidecar
 * changes the server's role. After it has fenced the server for a newer primary, it never accepts
 * an older one.
 *
 * Arguments: endpoints, service, id, port, number of servers.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'rollcall';
import { healthy } from '../redis/watch.mjs';
import { verdictOn } from './verdict.mjs';

const AGAIN_MS = 50;
/**
 * A dead address. A server that replicates from it rejects client writes and receives no replicated
 * writes.
 */
const NOBODY = ['127.0.0.1', 1];

class Node {
  #id;
  #servers;
  #registration;
  #discovery;
  #election;
  #redis;
  /** Fencing token of the newest election that this sidecar has seen. */
  #promised = 0;
  /**
   * Fencing token of the primary that the server replicates from, or 0. A token identifies exactly
   * one primary.
   */
  #following = 0;
  /** Fencing token under which this server is the primary, or 0 if it is not the primary. */
  #leading = 0;
  #turn = Promise.resolve();

  constructor({ id, servers, registration, discovery, election }) {
    this.#id = id;
    this.#servers = servers;
    this.#registration = registration;
    this.#discovery = discovery;
    this.#election = election;
    discovery.subscribe(() => this.#later(() => this.#follow()));
  }

  /**
   * Watches the election and fences the server at every new result. Each election deposes the
   * previous primary, regardless of the winner.
   */
  async heed() {
    for await (const leader of this.#election.observe()) {
      if (leader !== undefined) this.#later(() => this.#promise(leader.fencingToken));
    }
  }

  /**
   * Manages the Redis server until `signal` aborts, which happens when the server stops responding.
   */
  async serve(redis, signal) {
    this.#redis = redis;
    while (!signal.aborted) {
      try {
        await this.#arrive();
        await this.#stand(signal);
      } catch (error) {
        if (!signal.aborted) process.stderr.write(`${this.#id}: ${error.message}\n`);
      }
      if (!signal.aborted) await sleep(AGAIN_MS);
    }
    await this.#inTurn(() => {
      this.#redis = undefined;
      this.#leading = 0;
      return this.#registration.set({ state: 'DOWN', tags: { role: 'replica' } });
    });
  }

  /**
   * Starts the server as a replica without a primary, regardless of its previous role, and then
   * attaches it to the current primary.
   */
  async #arrive() {
    const leader = await this.#election.leader();
    await this.#inTurn(() => {
      this.#promised = Math.max(this.#promised, leader?.fencingToken ?? 0);
      return this.#detach();
    });
    await this.#inTurn(() => this.#follow());
  }

  /**
   * Campaigns and, once elected, promotes the server. Returns when leadership is lost or another
   * server turns out to have more recent data.
   */
  async #stand(signal) {
    const leadership = await this.#election.campaign(this.#id, { signal });
    const { fencingToken: token } = leadership;
    const over = AbortSignal.any([signal, leadership.signal]);
    try {
      await this.#inTurn(() => this.#promise(token));
      if ((await this.#verdict(token, over)) !== 'lead') return;
      await this.#inTurn(() => (over.aborted ? undefined : this.#promote(token)));
      if (!over.aborted) await once(over, 'abort');
    } finally {
      await leadership.resign();
    }
  }

  /**
   * Resolves with the decision whether to promote this server, as soon as a majority of servers is
   * fenced off from older primaries.
   */
  #verdict(token, over) {
    return new Promise((resolve) => {
      const terms = { id: this.#id, token, servers: this.#servers };
      const look = ({ instances }) => {
        const verdict = over.aborted ? 'over' : verdictOn(instances, terms);
        if (verdict === 'wait') return;
        queueMicrotask(() => listening[Symbol.dispose]());
        resolve(verdict);
      };
      const listening = this.#discovery.subscribe(look);
      over.addEventListener('abort', () => look(this.#discovery), { once: true });
    });
  }

  async #promote(token) {
    if (token < this.#promised) return;
    await this.#redis.call(['REPLICAOF', 'NO', 'ONE']);
    await this.#redis.call(['SET', 'token', token]);
    this.#leading = token;
    await this.#registration.set({ tags: { role: 'primary', token: `${token}` } });
  }

  async #promise(token) {
    if (token <= this.#promised) return;
    this.#promised = token;
    if (this.#redis !== undefined) await this.#detach();
  }

  /**
   * Detaches the server from its primary, then publishes the promised fencing token and the
   * replication position as instance tags.
   */
  async #detach() {
    this.#leading = 0;
    this.#following = 0;
    await this.#redis.call(['REPLICAOF', ...NOBODY]);
    const held = (await this.#redis.call(['GET', 'token'])) ?? '0';
    const info = await this.#redis.call(['INFO', 'replication']);
    const offset = /^master_repl_offset:(\d+)/m.exec(info)[1];
    const tags = { role: 'replica', promised: `${this.#promised}`, held, offset };
    await this.#registration.set({ state: 'UP', tags });
  }

  async #follow() {
    if (this.#leading !== 0 || this.#redis === undefined) return;
    const primaries = this.#discovery.instances.filter(({ tags }) => tags.role === 'primary');
    const primary = primaries.find(({ tags }) => Number(tags.token) === this.#promised);
    if (primary === undefined || primary.id === this.#id) return;
    if (this.#following === this.#promised) return;
    await this.#redis.call(['REPLICAOF', primary.address, primary.port]);
    this.#following = this.#promised;
  }

  /**
   * Queues a task and ignores its failure. If the task fails because the server is down, the work
   * is redone when the server is back.
   */
  #later(act) {
    this.#inTurn(act).catch(() => undefined);
  }

  /** Runs a task after all previously queued tasks have finished. */
  #inTurn(act) {
    const done = this.#turn.then(act);
    this.#turn = done.catch(() => undefined);
    return done;
  }
}

const [endpoints, service, id, port, servers] = process.argv.slice(2);
const roll = connect(endpoints);
const options = { id, address: '127.0.0.1', protocol: 'redis', state: 'STARTING' };
const registration = await roll.register(service, { port: Number(port) }, options);
const node = new Node({
  id,
  servers: Number(servers),
  registration,
  discovery: await roll.discover(service).ready({ min: 0 }),
  election: roll.election(`/elections/${service}`),
});
process.stdout.write(`${registration.url}\n`);
void node.heed();
for await (const { redis, signal } of healthy(Number(port))) await node.serve(redis, signal);
