/**
 * Reads nodes for the agent's REST API. Every read goes to the cluster with the client's own token.
 * Values can be secrets, so the agent never lends its credentials for them, and caches none.
 */

import type { InternalClient } from '../../client/api/internal.js';
import type { ClientMemory } from '../../common/admission/client-memory.js';
import { quotaKey } from '../../common/admission/fair-share.js';
import { overloadedError, RollcallError } from '../../common/model/errors.js';
import { SEND_BYTES_GUARANTEED } from '../../common/model/limits.js';
import { toNodeMessage } from '../../common/rpc/proto-conversions.js';
import { toJson } from '../../common/rpc/proto-json.js';
import { sendJson } from '../../protocols/http/response-writer.js';
import type { NodeReader } from '../../protocols/http/routes/node-reads.js';
import { getPrincipal, type Request } from '../../protocols/http/routes/request-params.js';
import type { EventStreamDeps } from '../../protocols/http/sse-stream.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { Lease } from '../catalog/pool.js';
import { ForwardedWatch } from './forwarded-watch.js';

export interface NodeReaderDeps {
  readonly authorizers: Pick<AgentCatalog, 'acquireAuthorizer'>;
  /** The client for requests without a token. */
  readonly defaultClient: InternalClient;
  readonly memory: ClientMemory;
  readonly streams: EventStreamDeps;
}

export function createAgentNodeReader(c: Request, deps: NodeReaderDeps): NodeReader {
  const acquireClient = (): Lease<{ readonly client: InternalClient }> =>
    deps.authorizers.acquireAuthorizer(getPrincipal(c)) ?? {
      resource: { client: deps.defaultClient },
      release: () => {},
    };
  const read = async <Result>(
    call: (client: InternalClient, options: { signal: AbortSignal }) => Promise<Result>,
  ) => {
    const { signal } = c.req.raw;
    const { resource, release } = acquireClient();
    try {
      return await call(resource.client, { signal });
    } catch (error) {
      // The SDK rejects with the signal's reason if the client has disconnected.
      throw signal.aborted ? new RollcallError('UNAVAILABLE', 'the request was aborted') : error;
    } finally {
      release();
    }
  };
  return {
    async get(path) {
      const node = await read((client, options) => client.get(path, options));
      if (node === undefined) return undefined;
      chargeUntilSent(c, deps.memory, node.data.length);
      return { data: node.data, revision: node.stat.modifyRevision };
    },
    async history(path) {
      const values = await read((client, options) => client.history(path, options));
      const bytes = values.reduce((sum, { data }) => sum + data.length, 0);
      chargeUntilSent(c, deps.memory, bytes);
      return { values };
    },
    async sendList({ path, after, limit, withData, recursive }) {
      const page = { after: after || undefined, limit: limit || undefined, withData, recursive };
      const { nodes, revision, next } = await read((client, options) =>
        client.list(path, { ...page, ...options }),
      );
      const response = { nodes: nodes.map(toNodeMessage), revision, nextAfter: next };
      return sendJson(c, toJson('ListResponse', response));
    },
    stream: (target) => new ForwardedWatch(c, { ...deps, acquireClient }, target).response,
  };
}

/** Each request has its own copy of a value, which may have to wait for the send buffers. */
function chargeUntilSent(c: Request, memory: ClientMemory, bytes: number): void {
  if (bytes <= SEND_BYTES_GUARANTEED || c.req.raw.signal.aborted) return;
  const key = quotaKey(c.get('client').identities);
  if (!memory.admits(key)) throw overloadedError(memory.describeRejection(key));
  memory.add(key, bytes);
  c.env.outgoing!.once('close', () => memory.add(key, -bytes));
}
