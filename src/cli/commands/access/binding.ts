/** `rollcall access grant` and `revoke`: manage the role bindings of identities. */

import { Option } from 'commander';
import type { Client } from '../../../client/index.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { findIssuerName } from '../../../common/model/access.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { DEFAULT_NAMESPACE, toNamespaceRoot } from '../../../common/model/namespace.js';
import { parseLocalTokenName } from '../../../server/state/commands/rbac-rules.js';
import { type Command, openClient, resolveNamespace } from '../../command-helpers.js';
import { CAUSES, Failure, rethrowWithHint } from '../../errors.js';
import { warnOfUnknownIssuer } from '../../hints/unknown-issuer.js';
import { printText } from '../../output.js';
import { withUnknownRoleHint } from './role.js';
import {
  type ChangeFlags,
  FORCE_OPTION,
  noteStaticInstances,
  previewChange,
  REASON_OPTION,
  rethrowUnknownRule,
  toChangeOptions,
} from './rule-changes.js';

export const IDENTITY_HELP =
  'cert:NAME, token:NAME, jwt:ISSUER:SUBJECT, group:ISSUER:GROUP, digest:USER:HASH, ip:RANGE, or anonymous for all clients';

export function addBindings(group: Command): void {
  group
    .child('grant', 'give roles to an identity; one that has other roles needs --add or --replace')
    .argument('<identity>', IDENTITY_HELP)
    .argument('<role...>', 'admin, operator, service:NAME, service, caller, or a custom role')
    .addOption(new Option('--add', 'keep its other roles').conflicts('replace'))
    .option('--replace', 'take its other roles away')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction((client, identity: string, roles: string[], options: GrantFlags) =>
      grantRoles(client, { identity, roles, ...options }),
    )
    .examples([
      ['cert:ann admin', 'clients that present the certificate `ann`'],
      ['cert:web service:web', 'may register instances of web, but of no other service'],
      ['ip:10.0.0.0/8 caller', 'all clients in that network'],
      ['token:web deployer --add', 'give a token one more role'],
      ['token:web caller --replace', 'leave it only this role'],
    ]);
  group
    .child('revoke', 'revoke all roles of an identity, or revoke a token')
    .argument('<identity>', IDENTITY_HELP)
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(revokeRoles)
    .examples([
      ['cert:ann', 'in all namespaces; immediately, also on open connections'],
      ['cert:ann --namespace default', 'only in that namespace'],
    ]);
}

interface GrantFlags extends ChangeFlags {
  readonly add?: true;
  readonly replace?: true;
}

interface GrantOptions extends GrantFlags {
  readonly identity: string;
  readonly roles: readonly string[];
}

/** Each failed attempt means that another change of the same identity has succeeded. */
const GRANT_ATTEMPTS_MAX = 20;

export async function grantRoles(client: Client, options: GrantOptions): Promise<void> {
  const { access } = client.admin;
  const namespace = resolveNamespace((await access.signInInfo()).identities);
  if (namespace === DEFAULT_NAMESPACE) await checkIssuerName(client, options.identity);
  for (let attempt = 1; ; attempt++) {
    const held = await readRoles(client, options.identity, namespace);
    try {
      return await writeRoles(client, held, options);
    } catch (error) {
      if (!isRollcallError(error, 'BAD_VERSION') || attempt === GRANT_ATTEMPTS_MAX) throw error;
    }
  }
}

async function readRoles({ admin }: Client, identity: string, namespace: string) {
  const token = parseLocalTokenName(identity, toNamespaceRoot(namespace));
  const [kind, name] = token === undefined ? ['holder', identity] : ['token', token];
  const rules = await admin.access.rules();
  return rules.find((rule) => rule.kind === kind && rule.name === name)?.roles ?? [];
}

/** Fails with BAD_VERSION if the identity no longer has the roles `held`. */
async function writeRoles(
  client: Client,
  held: readonly string[],
  options: GrantOptions,
): Promise<void> {
  const { identity } = options;
  const roles = [...new Set([...(options.add ? held : []), ...options.roles])];
  const lost = held.filter((role) => !roles.includes(role)).join(', ');
  if (lost !== '' && !options.replace)
    throw new Failure(
      `${identity} would lose the role ${lost}`,
      `keep it with ${inlineCommand`rollcall access grant ${identity} ${roles} --add`}, or take it away with --replace`,
    );
  const staticInstances = await previewChange(client, { kind: 'holder', name: identity, roles });
  const changeOptions = { ...toChangeOptions(options), expectedRoles: held };
  const assignRoles = () => client.admin.access.setRoles(identity, roles, changeOptions);
  const revision = await withUnknownRoleHint(client, roles, assignRoles).catch(async (error) => {
    const isUnknown =
      isRollcallError(error, 'INVALID_ARGUMENT') && (await isUnknownToken(client, identity));
    return isUnknown ? rethrowWithHint(CAUSES.unknownToken)(error) : Promise.reject(error);
  });
  const loss = lost && ` and no longer ${lost}`;
  printText(`${identity} has role ${roles.join(', ')}${loss}, revision ${revision}`);
  noteStaticInstances(staticInstances);
}

async function checkIssuerName({ admin: { access } }: Client, identity: string): Promise<void> {
  if (findIssuerName(identity) === undefined) return;
  const issuers = (await access.rules()).flatMap(({ kind, name }) =>
    kind === 'issuer' ? name : [],
  );
  warnOfUnknownIssuer(identity, issuers);
}

/** Whether `identity` names a single token of this namespace that does not exist. */
async function isUnknownToken({ admin }: Client, identity: string): Promise<boolean> {
  const [, token] = /^token:([^/*]+)$/.exec(identity) ?? [];
  if (token === undefined) return false;
  const rules = await admin.access.rules().catch(() => undefined);
  return rules?.some(({ kind, name }) => kind === 'token' && name === token) === false;
}

/**
 * Revokes the roles in the selected namespace, or in all if none is selected. The client's own
 * namespace comes last, because the identity may be the client's.
 */
export async function revokeRoles(
  client: Client,
  identity: string,
  flags: ChangeFlags,
  command: Command,
): Promise<void> {
  const revoke = async (scoped: Client, where: string): Promise<void> => {
    const staticInstances = await previewChange(scoped, {
      kind: 'holder',
      name: identity,
      removed: true,
    });
    const revision = await scoped.admin.access.remove('holder', identity, toChangeOptions(flags));
    printText(`revoked all roles of ${identity}${where}, revision ${revision}`);
    noteStaticInstances(staticInstances);
  };
  let hasRevoked = false;
  for (const namespace of await listOtherNamespaces(client, identity)) {
    await using scoped = await openClient(command, namespace);
    const rules = await scoped.admin.access.rules();
    if (!rules.some(({ kind, name }) => kind === 'holder' && name === identity)) continue;
    await revoke(scoped, ` in the namespace ${namespace}`);
    hasRevoked = true;
  }
  await revoke(client, '').catch((error) => {
    if (!hasRevoked || !isRollcallError(error, 'NO_NODE')) rethrowUnknownRule(error);
  });
}

/**
 * Returns the further namespaces that a revocation covers. A token needs none: the cluster removes
 * its bindings with it, and a pattern such as `token:*` means other tokens in each namespace.
 */
async function listOtherNamespaces({ admin }: Client, identity: string): Promise<string[]> {
  if (process.env.ROLLCALL_NAMESPACE || identity.startsWith('token:')) return [];
  if (resolveNamespace((await admin.access.signInInfo()).identities) !== DEFAULT_NAMESPACE)
    return [];
  const names = (await admin.namespaces()).map(({ name }) => name);
  return names.filter((name) => name !== DEFAULT_NAMESPACE);
}
