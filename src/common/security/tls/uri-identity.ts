/**
 * Member and client identities in certificates, encoded as the subject alternative name (SAN) URI
 * rollcall://CLUSTER/member/NAME or rollcall://CLUSTER/client/NAME. The syntax is strict because
 * some TLS clients reject an entire certificate if a URI has an unusual host or path.
 */
import { invalidArgument } from '../../model/errors.js';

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
export const ANY_MEMBER = 'any';

const CLUSTER_NAME_PATTERN = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const NAME_PATTERN = /^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/;
const SAN_URI_PATTERN = /^URI:rollcall:\/\/([^/]+)\/(member|client)\/([^/]+)$/;

/** Returns an error message if the cluster name or member name is invalid, otherwise undefined. */
export function validateMemberIdentity({ cluster, member }: MemberIdentity): string | undefined {
  return validateNames('member', cluster, member);
}

type IdentityKind = 'member' | 'client';

function validateNames(kind: IdentityKind, cluster: string, name: string): string | undefined {
  if (!CLUSTER_NAME_PATTERN.test(cluster))
    return `invalid cluster name "${cluster}": use at most 63 lowercase letters, digits and dashes`;
  if (!NAME_PATTERN.test(name))
    return `invalid ${kind} name "${name}": use at most 63 letters, digits, dots, dashes and underscores`;
  return undefined;
}

/**
 * Returns the SAN URI of a member. Throws INVALID_ARGUMENT for names that some TLS clients would
 * reject.
 */
export function memberUri({ cluster, member }: MemberIdentity): string {
  return formatIdentityUri('member', cluster, member);
}

/**
 * Returns the SAN URI of a client. Throws INVALID_ARGUMENT for names that some TLS clients would
 * reject.
 */
export function clientUri({ cluster, client }: ClientIdentity): string {
  return formatIdentityUri('client', cluster, client);
}

function formatIdentityUri(kind: IdentityKind, cluster: string, name: string): string {
  const validationError = validateNames(kind, cluster, name);
  if (validationError !== undefined) throw invalidArgument(validationError);
  return `rollcall://${cluster}/${kind}/${name}`;
}

/**
 * Extracts the member identities from `names`, which is `subjectAltName` of an X509Certificate or
 * `subjectaltname` of a socket's peer certificate. Node.js escapes commas within a name, so one
 * name cannot pose as two. Malformed URIs are ignored.
 */
export function parseMemberIdentities(names: string | undefined): MemberIdentity[] {
  return parseSanUris('member', names).map(([cluster, member]) => ({ cluster, member }));
}

/**
 * Extracts the client identities from a certificate's subject alternative names. Malformed URIs are
 * ignored.
 */
export function parseClientIdentities(names: string | undefined): ClientIdentity[] {
  return parseSanUris('client', names).map(([cluster, client]) => ({ cluster, client }));
}

function parseSanUris(expectedKind: IdentityKind, names = ''): [cluster: string, name: string][] {
  return names.split(', ').flatMap((text) => {
    const [, cluster, kind, name] = SAN_URI_PATTERN.exec(text) ?? [];
    if (kind !== expectedKind || cluster === undefined || name === undefined) return [];
    return validateNames(kind, cluster, name) === undefined ? [[cluster, name]] : [];
  });
}

/** Returns whether any of a certificate's identities authenticates the expected member. */
export function matchesMember(
  identities: readonly MemberIdentity[],
  expectedMember: MemberIdentity,
): boolean {
  return identities.some(
    ({ cluster, member }) =>
      cluster === expectedMember.cluster &&
      (member === ANY_MEMBER || member === expectedMember.member),
  );
}
