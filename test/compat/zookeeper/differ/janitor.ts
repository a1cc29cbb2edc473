/**
 * A helper client outside the comparison. It creates the root node of a sequence, checks whether
 * nodes exist, and cleans up. It authenticates as all test users, so that almost no ACL keeps it
 * out.
 */

import { RawClient } from '../../../support/zookeeper/raw-client.js';
import type { ZkAclEntry, ZkRequest } from '../../../support/zookeeper/requests.js';
import type { Fields, Value } from '../../../support/zookeeper/responses.js';

const USERS = ['alice', 'bob', 'janitor'] as const;
export const OPEN_ACL: readonly ZkAclEntry[] = [{ perms: 31, scheme: 'world', id: 'anyone' }];

const HANDSHAKE = {
  session: 0n,
  password: Buffer.alloc(16),
  timeoutMs: 60_000,
  lastZxid: 0n,
  isReadOnly: false,
};

export const credentialOf = (user: string): string => `${user}:${user}-secret`;

interface OperationResult {
  readonly error: number;
  readonly result: Value;
}

export class Janitor {
  readonly #connection: RawClient;
  #lastResponse: OperationResult | undefined;

  private constructor(port: number) {
    this.#connection = new RawClient(port, {
      nameSession: String,
      onObservation: (message) => {
        this.#lastResponse =
          message.what === 'answer' ? (message.body as unknown as OperationResult) : undefined;
      },
    });
  }

  /** Returns whether the server accepts new sessions. */
  static async acceptsSessions(port: number): Promise<boolean> {
    const janitor = new Janitor(port);
    const handshakeResponse = await janitor.#connection.sendHandshake(HANDSHAKE);
    if (handshakeResponse !== undefined) await janitor.#closeSession();
    return handshakeResponse !== undefined;
  }

  /**
   * Returns whether the server distinguishes null from empty data. A new cluster stores null only
   * once all members are known to support it.
   */
  static async preservesNull(port: number): Promise<boolean> {
    const janitor = new Janitor(port);
    await janitor.#connection.sendHandshake(HANDSHAKE);
    // Use a path that does not change the root's child counter.
    const path = '/zookeeper/quota/null';
    await janitor.#send({ op: 'create', path, data: null, acl: OPEN_ACL, flags: 0 });
    const { result } = await janitor.#send({ op: 'getData', path, watch: false });
    await janitor.#send({ op: 'delete', path, version: -1 });
    await janitor.#closeSession();
    return result !== null && (result as Fields).data === null;
  }

  static async connect(port: number, root: string): Promise<Janitor> {
    const janitor = new Janitor(port);
    await janitor.#connection.sendHandshake(HANDSHAKE);
    for (const user of USERS) {
      await janitor.#send({ op: 'auth', scheme: 'digest', credential: credentialOf(user) });
    }
    await janitor.#send({ op: 'create', path: root, data: '', acl: OPEN_ACL, flags: 0 });
    return janitor;
  }

  async exists(path: string): Promise<boolean> {
    return (await this.#send({ op: 'exists', path, watch: false })).error === 0;
  }

  /** Deletes all nodes except /zookeeper, then closes the session. */
  async cleanUp(): Promise<void> {
    const topLevelNames = await this.#children('/');
    for (const name of topLevelNames) if (name !== 'zookeeper') await this.#delete(`/${name}`);
    await this.#closeSession();
  }

  async #closeSession(): Promise<void> {
    await this.#send({ op: 'closeSession' });
    await this.#connection.untilClosed();
  }

  async #delete(path: string): Promise<void> {
    for (const name of await this.#children(path)) await this.#delete(`${path}/${name}`);
    await this.#send({ op: 'delete', path, version: -1 });
  }

  async #children(path: string): Promise<readonly string[]> {
    const { result } = await this.#send({ op: 'getChildren', path, watch: false });
    return (result ?? []) as readonly string[];
  }

  async #send(request: ZkRequest): Promise<OperationResult> {
    await this.#connection.ask([request], () => 0n);
    if (this.#lastResponse === undefined)
      throw new Error(`no response to ${JSON.stringify(request)}`);
    return this.#lastResponse;
  }
}
