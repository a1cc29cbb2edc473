/**
 * Fan-out: sends a member-local request to all other members. Each of them authorizes the request
 * itself.
 */
import type * as wire from '../../common/gen/index.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import { codec, services } from '../../common/rpc/service-definitions.js';
import type { AttachOptions, MemberApi } from '../../server/member/member-api.js';

type ClusterMethod = Exclude<keyof wire.Services['Cluster'], 'Backup'>;
export type RequestOf<MethodName extends ClusterMethod> =
  wire.Services['Cluster'][MethodName] extends Method<infer Request, infer _Response>
    ? Request
    : never;
export type ResponseOf<MethodName extends ClusterMethod> =
  wire.Services['Cluster'][MethodName] extends Method<infer _Request, infer Response>
    ? Response
    : never;

export interface FanOutResult<Response> {
  readonly responses: readonly Response[];
  /** Names of the members that did not respond successfully. */
  readonly unreachableMembers: readonly string[];
}

export type Principal = Pick<AttachOptions, 'identities' | 'namespace'>;

export interface RequestContext {
  readonly principal: Principal;
  /** The client's timeout, or 0 for the default. */
  readonly timeoutMs: number;
  /** Aborts when the client has disconnected or cancelled the request. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Sends the request to all other members and collects their responses. It does not wait for members
 * that are known to be unreachable, or for any member longer than `timeoutMs`.
 */
export async function fanOutToMembers<MethodName extends ClusterMethod>(
  service: MemberApi,
  {
    name,
    request,
  }: { readonly name: MethodName; readonly request: Outgoing<RequestOf<MethodName>> },
  { principal, timeoutMs }: RequestContext,
): Promise<FanOutResult<ResponseOf<MethodName>>> {
  const method = services.Cluster[name] as unknown as Method<
    RequestOf<MethodName>,
    ResponseOf<MethodName>
  >;
  const self = service.status().self.name;
  const members = service.members().filter(({ status }) => status.name !== self);
  const encodedRequest = method.requestSerialize(request);
  const unreachableMembers: string[] = [];
  const responses = await Promise.all(
    members.map(async ({ status: { name: member } }) => {
      const forwardRequest = { member, method: name, request: encodedRequest };
      const request = codec('ForwardToMemberRequest').encode(forwardRequest);
      const { identities } = principal;
      try {
        const forwardedRequest = { request, ...toForwardedPrincipal(principal) };
        const encodedResponse = await service.memberForwarder.forward(member, forwardedRequest, {
          identities,
          timeoutMs,
        });
        const { response, error } = codec('ForwardToMemberResponse').decode(encodedResponse);
        if (error !== undefined) throw fromErrorDetail(error);
        return [method.responseDeserialize(Buffer.from(response!))];
      } catch {
        unreachableMembers.push(member);
        return [];
      }
    }),
  );
  return { responses: responses.flat(), unreachableMembers: unreachableMembers.sort() };
}

/**
 * Converts a client's principal to the form that is forwarded to other members, with the IP address
 * separated from the authenticated identities. The address is empty if the principal has no IP
 * identity.
 */
export function toForwardedPrincipal({ identities, namespace = '' }: Principal) {
  const isAddress = (identity: string): boolean => identity.startsWith('ip:');
  const address = identities.find(isAddress)?.slice('ip:'.length) ?? '';
  const authenticatedIdentities = identities.filter((identity) => !isAddress(identity));
  return { client: `[${address}]:0`, identities: authenticatedIdentities, namespace };
}
