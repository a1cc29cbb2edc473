/** Calls the production routes of Consul's API without HTTP. */

import { isRollcallError } from '../../../../src/common/model/errors.js';
import { CONSUL_PROTOCOL } from '../../../../src/protocols/consul/protocol.js';
import type {
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../../../../src/protocols/http-common/compat-api.js';
import { createLease } from '../../../support/protocols/response-lease.js';

export interface ConsulRequest {
  /** The method and the path, up to the parameter at its end if it has one. */
  readonly route: `${'GET' | 'PUT'} /v1/${string}`;
  readonly parameter?: string;
  readonly query?: string;
  readonly body?: object;
  readonly token?: string | undefined;
}

export interface ConsulBackend<Deps> {
  readonly routes: readonly CompatRoute<Deps>[];
  readonly deps: Deps;
  /** Returns the identities of the client, or rejects if it may not use the API. */
  identify(token: string | undefined, address: string): Promise<readonly string[]>;
}

export async function serveConsul<Deps>(
  { routes, deps, identify }: ConsulBackend<Deps>,
  { route, parameter = '', query = '', body, token }: ConsulRequest,
  address: string,
): Promise<CompatResponse> {
  const { handle } = routes.find(({ verb, path }) => `${verb} ${path.split('/:')[0]}` === route)!;
  try {
    const request: CompatRequest = {
      pathParams: { id: parameter, name: parameter },
      rawPath: `${route.slice(4)}/${parameter}`,
      query: new URLSearchParams(query),
      headers: {},
      identities: await identify(token, address),
      address,
      lease: createLease(),
      text: async () => JSON.stringify(body),
      bytes: async () => Buffer.from(JSON.stringify(body)),
      longPoll: (task) => task(new AbortController().signal),
    };
    return { status: 200, ...(await handle(request, deps)) };
  } catch (error) {
    if (!isRollcallError(error)) throw error;
    return CONSUL_PROTOCOL.toErrorResponse(error);
  }
}
