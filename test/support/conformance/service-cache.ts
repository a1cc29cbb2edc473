/**
 * Emulates Curator's ServiceCache over the ZooKeeper protocol: reads a service's children and each
 * child once, and rereads a node only after its watch has fired.
 */
import { NO_NODE, OK } from '../../../src/protocols/zookeeper/jute/error-codes.js';
import {
  children,
  exists,
  get,
  type ReplyFrame,
  ZooKeeperWireClient,
} from '../protocols/zookeeper/wire-client.js';

const NOTIFICATION_XID = -1;
const SESSION_TIMEOUT_MS = 40_000;
const PING_EVERY_MS = 2_000;

interface ServiceInstance {
  readonly address: string;
  readonly port: number;
  readonly enabled?: boolean;
}

export class ServiceCache {
  readonly #connection: ZooKeeperWireClient;
  readonly #path: string;
  /** Paths that have no active watch and must be read again. */
  readonly #stale: Set<string>;
  readonly #instances = new Map<string, ServiceInstance>();
  readonly #pingTimer = setInterval(() => this.read().catch(() => {}), PING_EVERY_MS);
  #pendingRead: Promise<unknown> = Promise.resolve();
  #hasList = false;

  private constructor(connection: ZooKeeperWireClient, path: string) {
    this.#connection = connection;
    this.#path = path;
    this.#stale = new Set([path]);
  }

  static async open(address: string, path: string): Promise<ServiceCache> {
    return new ServiceCache(
      await ZooKeeperWireClient.begin(address, { timeoutMs: SESSION_TIMEOUT_MS }),
      path,
    );
  }

  /** Returns the enabled instances, after applying all notifications received so far. */
  async read(): Promise<{ address: string; port: number }[]> {
    this.#pendingRead = this.#pendingRead.then(() =>
      this.#refresh().catch((error) => {
        // Curator keeps its list while it is disconnected, but does not start without one.
        if (!this.#connection.isClosed || !this.#hasList) throw error;
      }),
    );
    await this.#pendingRead;
    return [...this.#instances.values()]
      .filter(({ enabled }) => enabled !== false)
      .map(({ address, port }) => ({ address, port }));
  }

  close(): void {
    clearInterval(this.#pingTimer);
    this.#connection.close();
  }

  async #refresh(): Promise<void> {
    await this.#request(exists('/'));
    for (const path of this.#stale) {
      this.#stale.delete(path);
      await (path === this.#path ? this.#readChildren() : this.#readInstance(path));
    }
    this.#hasList = true;
  }

  async #readChildren(): Promise<void> {
    const { code, body } = await this.#request(children(this.#path, true));
    if (code === NO_NODE) await this.#request(exists(this.#path, true));
    const count = code === OK ? body.int() : 0;
    const paths = Array.from({ length: count }, () => `${this.#path}/${body.text()}`);
    for (const path of this.#instances.keys())
      if (!paths.includes(path)) this.#instances.delete(path);
    for (const path of paths) if (!this.#instances.has(path)) this.#stale.add(path);
  }

  async #readInstance(path: string): Promise<void> {
    const { code, body } = await this.#request(get(path, true));
    if (code === NO_NODE) this.#instances.delete(path);
    else this.#instances.set(path, JSON.parse(Buffer.from(body.bytes()).toString()));
  }

  async #request(request: ReturnType<typeof get>): Promise<ReplyFrame> {
    let frame = await this.#connection.do(...request);
    for (; frame.xid === NOTIFICATION_XID; frame = await this.#connection.readReply()) {
      // Skip the event type and the session state.
      frame.body.int();
      frame.body.int();
      this.#stale.add(frame.body.text());
    }
    if (frame.code === OK || frame.code === NO_NODE) return frame;
    throw new Error(`a request for ${this.#path} failed with code ${frame.code}`);
  }
}
