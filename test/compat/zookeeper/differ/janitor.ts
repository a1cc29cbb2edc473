/**
 * A helper client outside the comparison. It creates the root node of a sequence, checks whether
 * nodes exist, and cleans up. It authenticates as all test users, so that almost no ACL keeps it
 * out.
 */
import type { Fields, Value } from '../../../support/zookeeper/answers.js';
import type { ZkAclEntry, ZkRequest } from '../../../support/zookeeper/asks.js';
import { RawClient } from '../../../support/zookeeper/raw-client.js';

const USERS = ['alice', 'bob', 'janitor'] as const;
export const OPEN: readonly ZkAclEntry[] = [{ perms: 31, scheme: 'world', id: 'anyone' }];

const HANDSHAKE = {
  session: 0n,
  password: Buffer.alloc(16),
  timeoutMs: 60_000,
  lastZxid: 0n,
  isReadOnly: false,
};

export const credentialOf = (user: string): string => `${user}:${user}-secret`;

interface Answered {
  readonly error: number;
  readonly result: Value;
}

export class Janitor {
  readonly #connection: RawClient;
  #answer: Answered | undefined;

  private constructor(port: number) {
    this.#connection = new RawClient(port, {
      nameSession: String,
      onObservation: (heard) => {
        this.#answer = heard.what === 'answer' ? (heard.body as unknown as Answered) : undefined;
      },
    });
  }

  /** Returns whether the server accepts new sessions. */
  static async isWelcome(port: number): Promise<boolean> {
    const janitor = new Janitor(port);
    const welcome = await janitor.#connection.sendHandshake(HANDSHAKE);
    if (welcome !== undefined) await janitor.#leave();
    return welcome !== undefined;
  }

  /**
   * Returns whether the server distinguishes null from empty data. A new cluster stores null only
   * once all members are known to support it.
   */
  static async keepsNull(port: number): Promise<boolean> {
    const janitor = new Janitor(port);
    await janitor.#connection.sendHandshake(HANDSHAKE);
    // Use a path that does not change the root's child counter.
    const path = '/zookeeper/quota/null';
    await janitor.#ask({ op: 'create', path, data: null, acl: OPEN, flags: 0 });
    const { result } = await janitor.#ask({ op: 'getData', path, watch: false });
    await janitor.#ask({ op: 'delete', path, version: -1 });
    await janitor.#leave();
    return result !== null && (result as Fields).data === null;
  }

  static async hire(port: number, root: string): Promise<Janitor> {
    const janitor = new Janitor(port);
    await janitor.#connection.sendHandshake(HANDSHAKE);
    for (const user of USERS) {
      await janitor.#ask({ op: 'auth', scheme: 'digest', credential: credentialOf(user) });
    }
    await janitor.#ask({ op: 'create', path: root, data: '', acl: OPEN, flags: 0 });
    return janitor;
  }

  async exists(path: string): Promise<boolean> {
    return (await this.#ask({ op: 'exists', path, watch: false })).error === 0;
  }

  /** Deletes all nodes except /zookeeper, then closes the session. */
  async cleanUp(): Promise<void> {
    const top = await this.#children('/');
    for (const name of top) if (name !== 'zookeeper') await this.#delete(`/${name}`);
    await this.#leave();
  }

  async #leave(): Promise<void> {
    await this.#ask({ op: 'closeSession' });
    await this.#connection.untilClosed();
  }

  async #delete(path: string): Promise<void> {
    for (const name of await this.#children(path)) await this.#delete(`${path}/${name}`);
    await this.#ask({ op: 'delete', path, version: -1 });
  }

  async #children(path: string): Promise<readonly string[]> {
    const { result } = await this.#ask({ op: 'getChildren', path, watch: false });
    return (result ?? []) as readonly string[];
  }

  async #ask(ask: ZkRequest): Promise<Answered> {
    await this.#connection.ask([ask], () => 0n);
    if (this.#answer === undefined) throw new Error(`no response to ${JSON.stringify(ask)}`);
    return this.#answer;
  }
}
