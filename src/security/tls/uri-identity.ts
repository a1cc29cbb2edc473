/**
 * Who a member or a client is, as its certificate says it: the URI rollcall://CLUSTER/member/NAME or
 * rollcall://CLUSTER/client/NAME among the names of the certificate. The rules are narrow because some TLS clients refuse a
 * whole certificate for a host or a path that they find odd. Pure.
 */
import { invalid } from '../../model/errors.js';

export interface MemberIdentity {
  /** One label of DNS, in lower case. */
  readonly cluster: string;
  /** The name of a member, or ANY. */
  readonly member: string;
}

export interface ClientIdentity {
  readonly cluster: string;
  readonly client: string;
}

/** In the place of a name: the certificate is good for each member of the cluster. */
export const ANY = 'any';

const CLUSTER = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const NAME = /^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/;
const URI_NAME = /^URI:rollcall:\/\/([^/]+)\/(member|client)\/([^/]+)$/;

/** What is wrong with it; undefined: nothing. */
export function identityProblem({ cluster, member }: MemberIdentity): string | undefined {
  return nameProblem('member', cluster, member);
}

type Kind = 'member' | 'client';

function nameProblem(kind: Kind, cluster: string, name: string): string | undefined {
  if (!CLUSTER.test(cluster))
    return `the name of a cluster is a to z, 0 to 9 and dashes, at most 63, not "${cluster}"`;
  if (!NAME.test(name))
    return `the name of a ${kind} is letters, digits, dots, dashes and _, at most 63, not "${name}"`;
  return undefined;
}

/** Throws INVALID_ARGUMENT for names that some clients would refuse. */
export function memberUri({ cluster, member }: MemberIdentity): string {
  return uriOf('member', cluster, member);
}

/** As `memberUri`. */
export function clientUri({ cluster, client }: ClientIdentity): string {
  return uriOf('client', cluster, client);
}

function uriOf(kind: Kind, cluster: string, name: string): string {
  const problem = nameProblem(kind, cluster, name);
  if (problem !== undefined) throw invalid(problem);
  return `rollcall://${cluster}/${kind}/${name}`;
}

/**
 * `names`: `subjectAltName` of Node's X509Certificate, or `subjectaltname` of a socket's peer. Node writes a comma
 * within a name as an escape, so that no name can pass for two. What breaks the rules is nobody.
 */
export function identitiesOf(names: string | undefined): MemberIdentity[] {
  return named('member', names).map(([cluster, member]) => ({ cluster, member }));
}

/** As `identitiesOf`, the clients. */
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

/** Whether they prove that somebody is this member. */
export function proves(identities: readonly MemberIdentity[], wanted: MemberIdentity): boolean {
  return identities.some(
    ({ cluster, member }) =>
      cluster === wanted.cluster && (member === ANY || member === wanted.member),
  );
}
