/**
 * Authorizes a local client's token. Only the cluster can do that, so the agent watches each
 * service's node with the token: the watch carries no instances, and the cluster ends it when the
 * token loses its permission.
 */

import type { InternalClient } from '../../client/api/internal.js';
import type { Client } from '../../client/index.js';
import type { Time } from '../../common/lib/environment.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { AgentContext } from '../context.js';
import { type Lease, Pool, type PooledResource } from './pool.js';

const GRANTS_PER_TOKEN_MAX = 4_096;

/** The cluster's decision on whether one token may read one path. */
export class Grant implements PooledResource {
  readonly listeners = new Set<() => void>();
  /** The last rejection. It stays in force until the cluster accepts the token again. */
  denial: RollcallError | undefined;
  /** True until the cluster has responded to the first request, or to a retry after a denial. */
  isPending = true;
  readonly #client: Client;
  readonly #path: string;
  #watch: Disposable | undefined;

  constructor(client: Client, path: string) {
    this.#client = client;
    this.#path = path;
    this.#request();
  }

  retryIfDenied(): void {
    if (this.#watch !== undefined) return;
    // An invalid token rarely becomes valid, and the SDK delays its reconnections.
    this.isPending = this.denial?.code !== 'UNAUTHENTICATED';
    this.#request();
  }

  /** Asks the cluster again. The last decision applies in the meantime. */
  renew(): void {
    if (this.#watch === undefined) return;
    this.close();
    this.#request();
  }

  close(): void {
    this.#watch?.[Symbol.dispose]();
  }

  #request(): void {
    this.#watch = this.#client.watch(this.#path).subscribe(
      ({ type }) => {
        if (type === 'snapshot') this.#decide(undefined);
      },
      (error) => {
        if (error === undefined) return;
        this.#watch = undefined;
        this.#decide(error);
      },
    );
  }

  #decide(denial: RollcallError | undefined): void {
    this.denial = denial;
    this.isPending = false;
    for (const listener of [...this.listeners]) listener();
  }
}

export class TokenAuthorizer implements PooledResource {
  /** A client that has only this token. */
  readonly client: InternalClient;
  readonly #grants: Pool<Grant>;

  constructor(context: Pick<AgentContext, 'connect'> & { readonly time: Time }, token: string) {
    const { time } = context;
    this.client = context.connect({ token });
    this.#grants = new Pool({ time, sizeMax: GRANTS_PER_TOKEN_MAX, name: 'services per token' });
    void this.#renewOnDisconnect();
  }

  acquire(path: string): Lease<Grant> {
    const lease = this.#grants.acquire(path, () => new Grant(this.client, path));
    lease.resource.retryIfDenied();
    return lease;
  }

  sweep(idleMs: number): void {
    this.#grants.sweep(idleMs);
  }

  close(): void {
    this.#grants.close();
    void this.client.close();
  }

  /**
   * The cluster closes the stream of a revoked token. The SDK then keeps its established watches,
   * and reports the error only to new ones.
   */
  async #renewOnDisconnect(): Promise<void> {
    for await (const state of this.client.states())
      if (state === 'DEGRADED') for (const grant of this.#grants) grant.renew();
  }
}
