/** API operations on hosts, and the dry run of a drain. */
import { validateAddress } from '../../common/codec/instance-address.js';
import type * as wire from '../../common/gen/index.js';
import { invalidArgument, type RollcallError } from '../../common/model/errors.js';
import { type Host, validateHostName } from '../../common/model/hosts.js';
import { resolveNamespaceRoot } from '../../common/model/namespace.js';
import { validateName } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { toInstanceMessage } from '../../common/rpc/proto-conversions.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { Query, QueryResult } from '../../server/member/read-query-types.js';
import { decodePage } from './cache/page-decoder.js';
import {
  type Operation,
  type OperationsOf,
  type RequestHeader,
  readOperation,
  revisionResponse,
  toRejectionError,
  toWriteRequest,
  writeOperation,
} from './operation.js';

type HostMethod = 'Hosts' | 'DrainHost' | 'UndrainHost' | 'RemoveHost' | 'PreviewDrain';
type ListedHosts = Extract<QueryResult, { readonly type: 'hosts' }>['hosts'];

export const HOST_OPERATIONS: OperationsOf<Pick<wire.Services['Catalog'], HostMethod>> = {
  Hosts: createHostsOperation((host) => ({
    ...host,
    instances: host.instances.map(toInstanceMessage),
  })),
  DrainHost: writeOperation(({ host, actor, reason, until, force, overrideRevision }) => {
    return { kind: 'drainHost', host, actor, reason, until, force, overrideRevision };
  }, revisionResponse),
  UndrainHost: writeOperation(
    ({ host, actor, reason, overrideRevision }) => ({
      kind: 'undrainHost',
      host,
      actor,
      reason,
      overrideRevision,
    }),
    revisionResponse,
  ),
  RemoveHost: writeOperation(
    ({ host, actor, reason, overrideRevision }) => ({
      kind: 'removeHost',
      host,
      actor,
      reason,
      overrideRevision,
    }),
    revisionResponse,
  ),
  PreviewDrain: readOperation('drainPreview', toPreviewQuery, ({ preview }) =>
    'type' in preview ? toRejectionError(preview) : { ...preview },
  ),
};

/**
 * Returns the operation that lists a page of hosts. `convert` returns the message of a host, or its
 * serialized JSON if the response is for REST.
 */
export function createHostsOperation(
  convert: (host: Host) => Outgoing<wire.Host> | string,
): Operation<wire.HostsRequest, wire.HostsResponse> {
  return readOperation('hosts', toHostsQuery, ({ hosts, next }, request, member, principal) => {
    const root = resolveNamespaceRoot(principal);
    const key = JSON.stringify(['hosts', root, request.host, request.after]);
    return {
      hosts: decodeHosts(hosts, member, key).map(convert) as Outgoing<wire.Host>[],
      nextAfter: next === undefined ? '' : Buffer.from(next.join('\0')).toString('base64url'),
    };
  });
}

function decodeHosts(hosts: ListedHosts, member: MemberApi, key: string): Host[] {
  const pageNodes = hosts.flatMap(({ nodes }) => nodes);
  const pageInstances = decodePage(pageNodes, member, key);
  let end = 0;
  // The page has only nodes that are instances, so both lists have the same positions.
  return hosts.map(({ name, agents, drain, nodes }) => {
    end += nodes.length;
    const instances = pageInstances.slice(end - nodes.length, end);
    return drain === undefined ? { name, agents, instances } : { name, agents, drain, instances };
  });
}

/** Builds the announcement of a host. It is available only within a session. */
export function toAnnounceRequest(
  { host, agentId, address, problems, refusals }: wire.AnnounceHostRequest,
  header: RequestHeader,
) {
  const error = validateAddress(address);
  if (error !== undefined) return invalidArgument(error);
  return toWriteRequest(
    { kind: 'announceHost', host, agentId, address, problems, refusals },
    header,
  );
}

function toHostsQuery({
  host,
  after,
  limit,
  refusedService,
  recordsOnly,
}: wire.HostsRequest): Query | RollcallError {
  const error = host === '' ? undefined : validateHostName(host);
  if (error !== undefined) return invalidArgument(error);
  const serviceError = refusedService ? validateName(refusedService) : undefined;
  if (serviceError !== undefined) return invalidArgument(`refused_service: ${serviceError}`);
  const query = { type: 'hosts', name: host, recordsOnly, limit, refusedService } as const;
  if (after === '') return { ...query, after: undefined };
  const text = Buffer.from(after, 'base64url').toString();
  // A path cannot contain the separator.
  const separator = text.lastIndexOf('\0');
  if (separator < 0) return invalidArgument('after must be the next_after of a previous response');
  return { ...query, after: [text.slice(0, separator), text.slice(separator + 1)] };
}

function toPreviewQuery({ host, service, ids }: wire.PreviewDrainRequest): Query | RollcallError {
  if (host === '' ? service === '' : service !== '' || ids.length > 0)
    return invalidArgument('specify either host, or service and ids');
  const nameError = host === '' ? [service, ...ids].map(validateName).find(Boolean) : undefined;
  if (nameError !== undefined) return invalidArgument(`service or id: ${nameError}`);
  const hostError = host === '' ? undefined : validateHostName(host);
  if (hostError !== undefined) return invalidArgument(hostError);
  return { type: 'previewDrain', host, service, ids };
}
