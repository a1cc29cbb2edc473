/**
 * Member and client identities in certificates, encoded as the subject alternative name (SAN) URI
 * rollcall://CLUSTER/member/NAME or rollcall://CLUSTER/client/NAME. The syntax is strict because
 * some TLS clients reject an entire certificate if a URI has an unusual host or path.
 */
import { invalid } from '../../model/errors.js';

export interface MemberIdentity {
  /** The cluster name: a single lowercase DNS label. */
  readonly cluster: string;
  /** The member name, or ANY_MEMBER. */
  readonly member: string;
}

export interface ClientIdentity {
  readonly cluster: string;
  readonly client: string;
}

/** Wildcard member name: the certificate is valid for every member of the cluster. */
export const ANY = 'any';

const CLUSTER = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const NAME = /^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/;
const URI_NAME = /^URI:rollcall:\/\/([^/]+)\/(member|client)\/([^/]+)$/;

/** Returns an error message if the cluster name or member name is invalid, otherwise undefined. */
export function identityProblem({ cluster, member }: MemberIdentity): string | undefined {
  return nameProblem('member', cluster, member);
}

type Kind = 'member' | 'client';

function nameProblem(kind: Kind, cluster: string, name: string): string | undefined {
  if (!CLUSTER.test(cluster))
    return `invalid cluster name "${cluster}": use at most 63 lowercase letters, digits and dashes`;
  if (!NAME.test(name))
    return `invalid ${kind} name "${name}": use at most 63 letters, digits, dots, dashes and underscores`;
  return undefined;
}

/**
 * Returns the SAN URI of a member. Throws INVALID_ARGUMENT for names that some TLS clients would
 * reject.
 */
export function memberUri({ cluster, member }: MemberIdentity): string {
  return uriOf('member', cluster, member);
}

/**
 * Returns the SAN URI of a client. Throws INVALID_ARGUMENT for names that some TLS clients would
 * reject.
 */
export function clientUri({ cluster, client }: ClientIdentity): string {
  return uriOf('client', cluster, client);
}

function uriOf(kind: Kind, cluster: string, name: string): string {
  const problem = nameProblem(kind, cluster, name);
  if (problem !== undefined) throw invalid(problem);
  return `rollcall://${cluster}/${kind}/${name}`;
}

/**
 * Extracts the member identities from `names`, which is `subjectAltName` of an X509Certificate or
 * `subjectaltname` of a socket's peer certificate. Node.js escapes commas within a name, so one
 * name cannot pose as two. Malformed URIs are ignored.
 */
export function identitiesOf(names: string | undefined): MemberIdentity[] {
  return named('member', names).map(([cluster, member]) => ({ cluster, member }));
}

/**
 * Extracts the client identities from a certificate's subject alternative names. Malformed URIs are
 * ignored.
 */
export function clientsOf(names: string | undefined): ClientIdentity[] {
  return named('client', names).map(([cluster, client]) => ({ cluster, client }));
}

function named(wanted: Kind, names = ''): [cluster: string, name: string][] {
  return names.split(', ').flatMap((text) => {
    const [, cluster, kind, name] = URI_NAME.exec(text) ?? [];
    if (kind !== wanted || cluster === undefined || name === undefined) return [];
    return nameProblem(kind, cluster, name) === undefined ? [[cluster, name]] : [];
  });
}

/** Returns whether any of a certificate's identities authenticates the expected member. */
export function proves(identities: readonly MemberIdentity[], wanted: MemberIdentity): boolean {
  return identities.some(
    ({ cluster, member }) =>
      cluster === wanted.cluster && (member === ANY || member === wanted.member),
  );
}
