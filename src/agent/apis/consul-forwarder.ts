/**
 * Forwards Consul's KV, session and catalog write requests to a member, with the caller's token or
 * the default one. It caches nothing, so they fail without a leader. Identical queries with the
 * same token share a call, but no client gets the response to one that was sent before its request.
 */

import type { InternalClient } from '../../client/api/internal.js';
import { isForeignCredential } from '../../common/codec/api-token.js';
import type { ForwardConsulRequest, ForwardConsulResponse } from '../../common/gen/agent.js';
import {
  ignoreErrorCodes,
  isRollcallError,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import { KV_ROOT } from '../../common/model/key-locks.js';
import { REQUEST_TIMEOUT_MS_DEFAULT } from '../../common/model/limits.js';
import { FORWARDED_ROUTES } from '../../protocols/consul/forwarded-requests.js';
import { readLimitedBody } from '../../protocols/consul/kv/routes.js';
import { CONSUL_PROTOCOL } from '../../protocols/consul/protocol.js';
import { parseWaitOptions } from '../../protocols/consul/query-options.js';
import { RENEW_PATH } from '../../protocols/consul/sessions.js';
import type {
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../../protocols/http-common/compat-api.js';
import { internBody } from '../../protocols/http-common/response-body-cache.js';
import type { AgentContext } from '../context.js';

/**
 * The timeout after a request has failed. `consul lock` retries three times before it stops its
 * command, and must do so within its lock-delay.
 */
const OUTAGE_TIMEOUT_MS = 1_000;
const WITHHELD_TOKEN =
  "the agent forwards no token in plaintext: set the members' CA with ROLLCALL_CA\n";

interface SharedRead {
  readonly response: Promise<CompatResponse>;
  /** The read that follows it, for the requests that have arrived meanwhile. */
  next?: Promise<CompatResponse>;
}

interface SharedWait {
  readonly controller: AbortController;
  readonly waiters: Set<(response?: CompatResponse) => void>;
}

function toResponse({ status, headers, body }: ForwardConsulResponse): CompatResponse {
  return { status, headers, body: internBody(body) };
}

export class ConsulForwarder {
  readonly routes: readonly CompatRoute<unknown>[] = FORWARDED_ROUTES.map((route) => ({
    ...route,
    handle: (request) => this.#forward(route, request),
  }));
  readonly #context: AgentContext;
  /** A connection of its own, so that large values cannot delay the agent's heartbeats. */
  readonly #client: InternalClient;
  readonly #reads = new Map<string, SharedRead>();
  readonly #waits = new Map<string, SharedWait>();
  #isInOutage = false;
  #hasConnected = false;
  #probe: Promise<void> | undefined;

  constructor(context: AgentContext) {
    this.#context = context;
    this.#client = context.connect({});
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #forward({ verb, path }: CompatRoute, request: CompatRequest): Promise<CompatResponse> {
    const { settings, readConsulToken } = this.#context;
    const authorization =
      CONSUL_PROTOCOL.getAuthorization(request) ||
      (readConsulToken ? `Bearer ${readConsulToken()}` : '');
    // Without access control, a request with a leftover token must still succeed.
    const isWithheld = authorization !== '' && !this.#client.canForwardTokens;
    // Without its own token, a request would have another owner, and possibly another namespace.
    if (isWithheld && !isForeignCredential(authorization))
      return { status: 403, body: WITHHELD_TOKEN };
    const query = new URLSearchParams(request.query);
    query.delete('token');
    const message = {
      route: `${verb} ${path}`,
      pathParams: { name: request.pathParams.name ?? '' },
      rawPath: request.rawPath,
      query: query.toString(),
      body: verb === 'PUT' ? await readLimitedBody(request) : Buffer.alloc(0),
      authorization: isWithheld ? '' : authorization,
      host: settings.host,
    };
    const response = await (verb === 'GET'
      ? this.#read(message, request)
      : this.#send(message, path === RENEW_PATH ? 'repeatable' : 'once', request.signal));
    return isWithheld && response.status === 403 ? { ...response, body: WITHHELD_TOKEN } : response;
  }

  async #read(message: ForwardConsulRequest, request: CompatRequest): Promise<CompatResponse> {
    const query = new URLSearchParams(message.query);
    const wait = parseWaitOptions(query, 0);
    if (wait === undefined) return this.#readShared(message);
    if (!this.#hasConnected) await this.#findMember();
    const timeoutMs = Math.ceil(wait.waitMs) + REQUEST_TIMEOUT_MS_DEFAULT;
    const response = await request.longPoll((signal) =>
      this.#waitShared(message, timeoutMs, signal).then((result) => {
        if (result?.status === 200) request.lease.hold(internBody(result.body!));
        return result;
      }),
    );
    request.lease.throwIfAbandoned();
    // A blocking query may return early. It keeps its index, so that the client sees no change.
    query.set('wait', '1ms');
    return response ?? this.#readShared({ ...message, query: query.toString() });
  }

  /** A request fails with the read that it waits for, so that an outage is reported no later. */
  #readShared(message: ForwardConsulRequest): Promise<CompatResponse> {
    const key = JSON.stringify(message);
    const running = this.#reads.get(key);
    if (running !== undefined) {
      running.next ??= running.response.then(() => this.#readShared(message));
      return running.next;
    }
    const response = this.#send(message, 'read').finally(() => this.#reads.delete(key));
    this.#reads.set(key, { response });
    return response;
  }

  /** Waits until the blocking query ends. Only the request that has sent it gets its response. */
  #waitShared(message: ForwardConsulRequest, timeoutMs: number, signal: AbortSignal) {
    const key = JSON.stringify(message);
    const running = this.#waits.get(key);
    const { controller, waiters }: SharedWait = running ?? {
      controller: new AbortController(),
      waiters: new Set(),
    };
    return new Promise<CompatResponse | undefined>((resolve) => {
      if (signal.aborted) return resolve(undefined);
      const leave = () => finish();
      const finish = (response?: CompatResponse) => {
        signal.removeEventListener('abort', leave);
        resolve(running === undefined ? response : undefined);
        waiters.delete(finish);
        if (waiters.size > 0) return;
        this.#waits.delete(key);
        controller.abort();
      };
      waiters.add(finish);
      signal.addEventListener('abort', leave);
      if (running !== undefined) return;
      this.#waits.set(key, { controller, waiters });
      const options = { timeoutMs, signal: controller.signal };
      void this.#client.blockingQueries.send(message, options).then((result) => {
        const response = result && toResponse(result);
        for (const notify of waiters) notify(response);
      });
    });
  }

  async #send(
    message: ForwardConsulRequest,
    kind: 'read' | 'repeatable' | 'once',
    signal?: AbortSignal,
  ): Promise<CompatResponse> {
    const timeoutMs = this.#isInOutage ? OUTAGE_TIMEOUT_MS : undefined;
    try {
      const response = await this.#client.forwardConsul(message, { kind, timeoutMs, signal });
      [this.#isInOutage, this.#hasConnected] = [false, true];
      return toResponse(response);
    } catch (error) {
      if (!isRollcallError(error) || error.code === 'ABORTED') throw error;
      this.#isInOutage = true;
      void this.#findMember();
      // Even a refusal concerns the agent, and not the caller's token.
      throw new RollcallError(
        'UNAVAILABLE',
        `No cluster leader, or none that serves this agent: ${messageWithoutCode(error)}`,
      );
    }
  }

  /** Makes a linearizable read with the full timeout, which moves the client to a healthy member. */
  #findMember(): Promise<void> {
    this.#probe ??= this.#client
      .get(KV_ROOT, { consistency: 'linearizable', timeoutMs: REQUEST_TIMEOUT_MS_DEFAULT })
      .catch(ignoreErrorCodes('DENIED'))
      .then(
        () => {
          [this.#isInOutage, this.#hasConnected] = [false, true];
        },
        () => {},
      )
      .finally(() => {
        this.#probe = undefined;
      });
    return this.#probe;
  }
}
