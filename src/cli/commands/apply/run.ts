/** Runs `rollcall apply` and `rollcall export`. */

import type { Client } from '../../../client/index.js';
import { count } from '../../../common/format/units.js';
import { DEFAULT_NAMESPACE } from '../../../common/model/namespace.js';
import { type Command, type Flags, openClient } from '../../command-helpers.js';
import { EXIT, Exit, Failure } from '../../errors.js';
import { warnOfUnknownIssuer } from '../../hints/unknown-issuer.js';
import { waitThroughOutages } from '../../outages.js';
import { note, printLine, printText } from '../../output.js';
import { checkStorageReserve } from '../quota.js';
import { splitIntoBatches } from './batches.js';
import { DeregistrationGuard } from './deregistration-guard.js';
import { formatResources, readDeclarations, withFileErrors, writeResources } from './files.js';
import { checkPermissions, type GetClient } from './permissions.js';
import { type Change, planChanges } from './plan.js';
import { readClusterState, readServiceStates } from './read.js';
import { describeResource, indexResources, type Resource } from './resources.js';
import { type WriteOptions, writeBatch } from './write.js';

export interface ApplyFlags extends Flags {
  readonly file: string;
  readonly prune?: true;
  readonly force?: true;
}

export function runApply(command: Command, client: Client, flags: ApplyFlags): Promise<void> {
  const { file, prune = false, force = false } = flags;
  return withNamespaceClients(command, client, async (getClient) => {
    const state = await readClusterState(client, getClient);
    const declarations = withFileErrors('read', 'nothing was changed; check the path', () =>
      readDeclarations(file, state.scope),
    );
    if (prune && declarations.length === 0)
      throw new Failure(`${file} has no resources, so --prune would delete all`, 'check the path');
    await checkPermissions(getClient, declarations, state);
    const declared = declarations.map(({ resource }) => resource);
    const services = await readServiceStates(getClient, { declared, state, prune });
    const { changes, skipped } = planChanges(declarations, { ...state, services }, prune);
    if (state.scope === DEFAULT_NAMESPACE)
      warnOfUnknownIssuers(declared, prune ? [] : state.resources);
    for (const { resource, reason } of skipped) note(`${describeResource(resource)}: ${reason}`);
    if (changes.length === 0) printText('no changes');
    if (flags.dryRun) for (const change of changes) await printDiff(change);
    for (const { action, resource } of changes)
      if (resource.kind === 'StorageQuota' && action !== 'delete' && !force)
        await checkStorageReserve(client, resource.bytes);
    const guard = force ? undefined : new DeregistrationGuard(changes, services);
    if (flags.dryRun && changes.length + skipped.length > 0) throw new Exit(EXIT.drift);
    const { localRegion } = state;
    const options = {
      reason: flags.reason,
      guard,
      localRegion,
      declared: indexResources(declared),
    };
    await writeChanges(getClient, changes, options);
  });
}

async function writeChanges(
  getClient: GetClient,
  changes: readonly Change[],
  options: WriteOptions,
): Promise<void> {
  let writtenCount = 0;
  for (const batch of splitIntoBatches(changes)) {
    const results = await writeBatch(getClient, batch, options);
    for (const [index, change] of batch.entries()) {
      if (results[index]!.status === 'rejected') continue;
      printChange(`${change.action}d`, change);
      writtenCount++;
    }
    for (const [index, result] of results.entries()) {
      if (result.status === 'fulfilled') continue;
      const { action, resource } = batch[index]!;
      note(
        `failed to ${action} ${describeResource(resource)}, after ${writtenCount} of ${count(changes.length, 'change')}; the command can be repeated`,
      );
      throw result.reason;
    }
  }
}

function warnOfUnknownIssuers(declared: readonly Resource[], kept: readonly Resource[]): void {
  const issuers = [...declared, ...kept].flatMap(({ kind, name }) =>
    kind === 'Issuer' ? name : [],
  );
  for (const { kind, name } of declared)
    if (kind === 'RoleBinding') warnOfUnknownIssuer(name, issuers);
}

export function runExport(
  command: Command,
  client: Client,
  directory: string | undefined,
): Promise<void> {
  return withNamespaceClients(command, client, async (getClient) => {
    const state = await readClusterState(client, getClient);
    if (!state.rules.has(state.scope))
      note(
        `skipped access rules, and all else that ${state.author.identities.at(-1)} may not operate`,
      );
    const { resources } = state;
    if (directory === undefined) return printLine(formatResources(resources).replace(/\n$/, ''));
    withFileErrors('export to', 'choose a new directory that you can write to', () =>
      writeResources(directory, resources),
    );
    printText(`exported ${count(resources.length, 'resource')} to ${directory}`);
  });
}

function printChange(verb: string, { resource, dependents = [] }: Change): void {
  printText(`${verb} ${describeResource(resource)}`);
  for (const dependent of dependents) printText(`  with ${dependent}`);
}

async function printDiff(change: Change): Promise<void> {
  const { diffLines } = await import('diff');
  const { action, resource, previous } = change;
  printChange(action, change);
  const before = formatResources(previous ? [previous] : []);
  const after = formatResources(action === 'delete' ? [] : [resource]);
  for (const { added, removed, value } of diffLines(before, after))
    for (const line of value.trimEnd().split('\n'))
      printText(`${added ? '+' : removed ? '-' : ' '} ${line}`);
}

/** Keeps only the latest client open, because a cluster may have hundreds of namespaces. */
async function withNamespaceClients(
  command: Command,
  mainClient: Client,
  action: (getClient: GetClient) => Promise<void>,
): Promise<void> {
  let latest: { readonly namespace: string; readonly client: Client } | undefined;
  await action(async (namespace) => {
    if (latest?.namespace !== namespace) {
      await latest?.client.close();
      latest = { namespace, client: await openClient(command, namespace) };
      // The main client has read the namespaces by now.
      for (const client of [mainClient, latest.client]) waitThroughOutages(client);
    }
    return latest.client;
  }).finally(() => latest?.client.close());
}
