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
import { watchHealthyConnections } from '../redis/watch.mjs';
import { decidePromotion } from './verdict.mjs';

const RETRY_DELAY_MS = 50;
/**
 * A dead address. A server that replicates from it rejects client writes and receives no replicated
 * writes.
 */
const UNREACHABLE_PRIMARY = ['127.0.0.1', 1];

class RedisSidecar {
  #id;
  #servers;
  #registration;
  #discovery;
  #election;
  #redis;
  /** Fencing token of the newest election that this sidecar has seen. */
  #promisedToken = 0;
  /**
   * Fencing token of the primary that the server replicates from, or 0. A token identifies exactly
   * one primary.
   */
  #followedToken = 0;
  /** Fencing token under which this server is the primary, or 0 if it is not the primary. */
  #primaryToken = 0;
  #queueTail = Promise.resolve();

  constructor({ id, servers, registration, discovery, election }) {
    this.#id = id;
    this.#servers = servers;
    this.#registration = registration;
    this.#discovery = discovery;
    this.#election = election;
    discovery.subscribe(() => this.#enqueueInBackground(() => this.#follow()));
  }

  /**
   * Watches the election and fences the server at every new result. Each election deposes the
   * previous primary, regardless of the winner.
   */
  async observeElections() {
    for await (const leader of this.#election.observe()) {
      if (leader !== undefined) this.#enqueueInBackground(() => this.#fence(leader.fencingToken));
    }
  }

  /**
   * Manages the Redis server until `signal` aborts, which happens when the server stops responding.
   */
  async serve(redis, signal) {
    this.#redis = redis;
    while (!signal.aborted) {
      try {
        await this.#startAsReplica();
        await this.#campaign(signal);
      } catch (error) {
        if (!signal.aborted) process.stderr.write(`${this.#id}: ${error.message}\n`);
      }
      if (!signal.aborted) await sleep(RETRY_DELAY_MS);
    }
    await this.#enqueue(() => {
      this.#redis = undefined;
      this.#primaryToken = 0;
      return this.#registration.set({ state: 'DOWN', tags: { role: 'replica' } });
    });
  }

  /**
   * Starts the server as a replica without a primary, regardless of its previous role, and then
   * attaches it to the current primary.
   */
  async #startAsReplica() {
    const leader = await this.#election.leader();
    await this.#enqueue(() => {
      this.#promisedToken = Math.max(this.#promisedToken, leader?.fencingToken ?? 0);
      return this.#detach();
    });
    await this.#enqueue(() => this.#follow());
  }

  /**
   * Campaigns and, once elected, promotes the server. Returns when leadership is lost or another
   * server turns out to have more recent data.
   */
  async #campaign(signal) {
    const leadership = await this.#election.campaign(this.#id, { signal });
    const { fencingToken: token } = leadership;
    const stopSignal = AbortSignal.any([signal, leadership.signal]);
    try {
      await this.#enqueue(() => this.#fence(token));
      if ((await this.#awaitPromotionDecision(token, stopSignal)) !== 'lead') return;
      await this.#enqueue(() => (stopSignal.aborted ? undefined : this.#promote(token)));
      if (!stopSignal.aborted) await once(stopSignal, 'abort');
    } finally {
      await leadership.resign();
    }
  }

  /**
   * Resolves with the decision whether to promote this server, as soon as a majority of servers is
   * fenced off from older primaries.
   */
  #awaitPromotionDecision(token, stopSignal) {
    return new Promise((resolve) => {
      const candidate = { id: this.#id, token, servers: this.#servers };
      const evaluate = ({ instances }) => {
        const verdict = stopSignal.aborted ? 'over' : decidePromotion(instances, candidate);
        if (verdict === 'wait') return;
        queueMicrotask(() => subscription[Symbol.dispose]());
        resolve(verdict);
      };
      const subscription = this.#discovery.subscribe(evaluate);
      stopSignal.addEventListener('abort', () => evaluate(this.#discovery), { once: true });
    });
  }

  async #promote(token) {
    if (token < this.#promisedToken) return;
    await this.#redis.call(['REPLICAOF', 'NO', 'ONE']);
    await this.#redis.call(['SET', 'token', token]);
    this.#primaryToken = token;
    await this.#registration.set({ tags: { role: 'primary', token: `${token}` } });
  }

  async #fence(token) {
    if (token <= this.#promisedToken) return;
    this.#promisedToken = token;
    if (this.#redis !== undefined) await this.#detach();
  }

  /**
   * Detaches the server from its primary, then publishes the promised fencing token and the
   * replication position as instance tags.
   */
  async #detach() {
    this.#primaryToken = 0;
    this.#followedToken = 0;
    await this.#redis.call(['REPLICAOF', ...UNREACHABLE_PRIMARY]);
    const held = (await this.#redis.call(['GET', 'token'])) ?? '0';
    const info = await this.#redis.call(['INFO', 'replication']);
    const offset = /^master_repl_offset:(\d+)/m.exec(info)[1];
    const tags = { role: 'replica', promised: `${this.#promisedToken}`, held, offset };
    await this.#registration.set({ state: 'UP', tags });
  }

  async #follow() {
    if (this.#primaryToken !== 0 || this.#redis === undefined) return;
    const primaries = this.#discovery.instances.filter(({ tags }) => tags.role === 'primary');
    const primary = primaries.find(({ tags }) => Number(tags.token) === this.#promisedToken);
    if (primary === undefined || primary.id === this.#id) return;
    if (this.#followedToken === this.#promisedToken) return;
    await this.#redis.call(['REPLICAOF', primary.address, primary.port]);
    this.#followedToken = this.#promisedToken;
  }

  /**
   * Queues a task and ignores its failure. If the task fails because the server is down, the work
   * is redone when the server is back.
   */
  #enqueueInBackground(task) {
    this.#enqueue(task).catch(() => undefined);
  }

  /** Runs a task after all previously queued tasks have finished. */
  #enqueue(task) {
    const result = this.#queueTail.then(task);
    this.#queueTail = result.catch(() => undefined);
    return result;
  }
}

const [endpoints, service, id, port, servers] = process.argv.slice(2);
const client = connect(endpoints);
const options = { id, address: '127.0.0.1', protocol: 'redis', state: 'STARTING' };
const registration = await client.register(
  service,
  { port: Number(port) },
  { ...options, signals: false },
);
const sidecar = new RedisSidecar({
  id,
  servers: Number(servers),
  registration,
  discovery: await client.discover(service).ready({ min: 0 }),
  election: client.election(`/elections/${service}`),
});
process.stdout.write(`${registration.url}\n`);
void sidecar.observeElections();
for await (const { redis, signal } of watchHealthyConnections(Number(port)))
  await sidecar.serve(redis, signal);
