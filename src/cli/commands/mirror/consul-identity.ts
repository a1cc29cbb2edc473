/**
 * Determines the identity with which the mirror reads Consul. It includes the token's rules, because
 * Consul filters its lists by them, and they can change while the token stays the same.
 */

import { type ConsulClient, ConsulStatusError } from './consul-client.js';
import { toDigest } from './source-identity.js';

/** A token, a role or a policy. */
interface AclObject {
  readonly AccessorID?: string;
  readonly ModifyIndex?: number;
  readonly Policies?: readonly { readonly ID: string }[] | null;
  readonly Roles?: readonly { readonly ID: string }[] | null;
  readonly Rules?: string;
  readonly Datacenters?: unknown;
  readonly ServiceIdentities?: unknown;
  readonly NodeIdentities?: unknown;
  readonly TemplatedPolicies?: unknown;
}

export interface ConsulIdentity {
  readonly description: string;
  /** Unlike the description, this also differs after a change that was reverted. */
  readonly version: string;
  readonly hasUnreadableRules: boolean;
}

/** Consul without ACLs responds with 401. Other implementations of its API lack the routes. */
export const NO_ACL_STATUSES = [401, 404, 501];

export async function readConsulIdentity(
  consul: ConsulClient,
  signal: AbortSignal,
): Promise<ConsulIdentity> {
  let token: AclObject | undefined;
  try {
    token = await consul.find('/v1/acl/token/self', signal, NO_ACL_STATUSES);
  } catch (error) {
    // Without a token, the response is the default token of Consul's agent, or else 403.
    if (consul.token || !(error instanceof ConsulStatusError && error.status === 403)) throw error;
    return { description: 'anonymous', version: 'anonymous', hasUnreadableRules: true };
  }
  if (token === undefined) {
    const holder = consul.token ? `token ${toDigest(consul.token)}` : 'anonymous';
    return { description: `${holder} without ACLs`, version: '', hasUnreadableRules: false };
  }
  const objects = new Map<string, AclObject | undefined>([['token', token]]);
  const readLinks = async (kind: string, links: AclObject['Roles']) => {
    for (const path of (links ?? []).map(({ ID }) => `/v1/acl/${kind}/${encodeURIComponent(ID)}`))
      if (!objects.has(path)) objects.set(path, await consul.find(path, signal, [403, 404]));
  };
  await readLinks('role', token.Roles);
  for (const holder of [...objects.values()]) await readLinks('policy', holder?.Policies);
  const paths = [...objects.keys()].sort();
  const rules = toDigest(paths.map((path) => [path, listPermissions(objects.get(path) ?? {})]));
  const description = `token ${token.AccessorID} with rules ${rules}`;
  return {
    description,
    version: [description, ...paths.map((path) => objects.get(path)?.ModifyIndex)].join(),
    hasUnreadableRules: [...objects.values()].includes(undefined),
  };
}

function listPermissions(object: AclObject): readonly unknown[] {
  const { Rules, Datacenters, ServiceIdentities, NodeIdentities, TemplatedPolicies } = object;
  return [Rules, Datacenters, ServiceIdentities, NodeIdentities, TemplatedPolicies];
}
