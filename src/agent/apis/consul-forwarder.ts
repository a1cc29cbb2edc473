/**
 * Forwards Consul's KV, session and catalog write requests to a member, with the caller's token or
 * the default one. It caches nothing, so they fail without a leader.
 */

import type { InternalClient } from '../../client/api/internal.js';
import { isForeignCredential } from '../../common/codec/api-token.js';
import type { ForwardConsulRequest, ForwardConsulResponse } from '../../common/gen/index.js';
import { ignoreErrorCodes, isRollcallError, RollcallError } from '../../common/model/errors.js';
import { KV_ROOT } from '../../common/model/key-locks.js';
import { REQUEST_TIMEOUT_MS_DEFAULT } from '../../common/model/limits.js';
import { messageWithoutCode } from '../../common/rpc/error-conversion.js';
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
import type { AgentContext } from '../context.js';

/**
 * The timeout after a request has failed. `consul lock` retries three times before it stops its
 * command, and must do so within its lock-delay.
 */
const OUTAGE_TIMEOUT_MS = 1_000;
const WITHHELD_TOKEN =
  "the agent forwards no token in plaintext: set the members' CA with ROLLCALL_CA\n";

export class ConsulForwarder {
  readonly routes: readonly CompatRoute<unknown>[] = FORWARDED_ROUTES.map((route) => ({
    ...route,
    handle: (request) => this.#forward(route, request),
  }));
  readonly #context: AgentContext;
  /** A connection of its own, so that large values cannot delay the agent's heartbeats. */
  readonly #client: InternalClient;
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
    const { status, headers, body } = await (verb === 'GET'
      ? this.#read(message, request)
      : this.#send(message, path === RENEW_PATH ? 'repeatable' : 'once', request.signal));
    return {
      status,
      headers,
      body: isWithheld && status === 403 ? WITHHELD_TOKEN : Buffer.from(body),
    };
  }

  async #read(
    message: ForwardConsulRequest,
    request: CompatRequest,
  ): Promise<ForwardConsulResponse> {
    const query = new URLSearchParams(message.query);
    const wait = parseWaitOptions(query, 0);
    if (wait === undefined) return this.#send(message, 'read');
    if (!this.#hasConnected) await this.#findMember();
    const timeoutMs = Math.ceil(wait.waitMs) + REQUEST_TIMEOUT_MS_DEFAULT;
    const response = await request.longPoll((signal) =>
      this.#client.blockingQueries.send(message, { timeoutMs, signal }),
    );
    // A blocking query may return early. It keeps its index, so that the client sees no change.
    query.set('wait', '1ms');
    return response ?? this.#send({ ...message, query: query.toString() }, 'read');
  }

  async #send(
    message: ForwardConsulRequest,
    kind: 'read' | 'repeatable' | 'once',
    signal?: AbortSignal,
  ): Promise<ForwardConsulResponse> {
    const timeoutMs = this.#isInOutage ? OUTAGE_TIMEOUT_MS : REQUEST_TIMEOUT_MS_DEFAULT;
    try {
      const response = await this.#client.forwardConsul(message, { kind, timeoutMs, signal });
      [this.#isInOutage, this.#hasConnected] = [false, true];
      return response;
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
