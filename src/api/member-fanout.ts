/**
 * Fan-out: sends a member-local request to all other members. Each of them authorizes the request
 * itself.
 */
import type * as wire from '../gen/index.js';
import { codec, services } from '../rpc/definitions.js';
import { errorFrom } from '../rpc/failure.js';
import type { Method, Outgoing } from '../rpc/message-types.js';
import type { AttachOptions, Service } from '../server/service.js';

type Name = Exclude<keyof wire.Services['Cluster'], 'Backup'>;
export type RequestOf<Asked extends Name> =
  wire.Services['Cluster'][Asked] extends Method<infer Request, infer _Response> ? Request : never;
export type ResponseOf<Asked extends Name> =
  wire.Services['Cluster'][Asked] extends Method<infer _Request, infer Response> ? Response : never;

export interface Others<Answer> {
  readonly answers: readonly Answer[];
  /** Names of the members that did not respond successfully. */
  readonly silent: readonly string[];
}

export type Party = Pick<AttachOptions, 'identities' | 'namespace'>;

export interface Questioner {
  readonly party: Party;
  /** The client's timeout, or 0 for the default. */
  readonly timeoutMs: number;
}

/**
 * Sends the request to all other members and collects their responses. It does not wait for members
 * that are known to be unreachable, or for any member longer than `timeoutMs`.
 */
export async function askOthers<Asked extends Name>(
  service: Service,
  { name, request }: { readonly name: Asked; readonly request: Outgoing<RequestOf<Asked>> },
  { party, timeoutMs }: Questioner,
): Promise<Others<ResponseOf<Asked>>> {
  const method = services.Cluster[name] as unknown as Method<RequestOf<Asked>, ResponseOf<Asked>>;
  const self = service.status().self.name;
  const members = service.members().filter(({ status }) => status.name !== self);
  const encoded = method.requestSerialize(request);
  const silent: string[] = [];
  const answers = await Promise.all(
    members.map(async ({ status: { name: member } }) => {
      const asked = { member, method: name, request: encoded };
      const request = codec('ForwardToMemberRequest').encode(asked);
      const { identities } = party;
      try {
        const passed = { request, ...asPassed(party) };
        const answer = await service.questions.ask(member, passed, { identities, timeoutMs });
        const { response, error } = codec('ForwardToMemberResponse').decode(answer);
        if (error !== undefined) throw errorFrom(error);
        return [method.responseDeserialize(Buffer.from(response!))];
      } catch {
        silent.push(member);
        return [];
      }
    }),
  );
  return { answers: answers.flat(), silent: silent.sort() };
}

/**
 * Converts a principal to its forwarded form. A request for data that all clients share has no
 * client address.
 */
function asPassed({ identities, namespace = '' }: Party) {
  const isAddress = (identity: string): boolean => identity.startsWith('ip:');
  const address = identities.find(isAddress)?.slice('ip:'.length) ?? '';
  const proven = identities.filter((identity) => !isAddress(identity));
  return { client: `[${address}]:0`, identities: proven, namespace };
}
