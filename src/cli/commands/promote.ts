/**
 * `rollcall promote`: records which of the instances with the primary tag is the primary, or removes
 * a service's record. It changes where callers are sent, and does not reconfigure any server.
 */

import type { Client, Instance } from '../../client/index.js';
import { isCurrentPrimary } from '../../common/catalog/roles.js';
import { isRoutable } from '../../common/catalog/routing.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { isRollcallError } from '../../common/model/errors.js';
import { hasPrimaryTag } from '../../common/model/primary.js';
import { LOCAL_ONLY } from '../../common/model/regions.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure, UsageError } from '../errors.js';
import { explainServicePrimary } from '../explain-primary.js';
import { checkInstancesKnown, REASON_HELP } from '../instance-actions.js';
import {
  describeInstanceName,
  type InstanceName,
  parseInstanceName,
  parseName,
} from '../option-parsers.js';
import { printText } from '../output.js';

type PromoteOptions = Flags & { readonly reset?: true };

export function addPromote(program: Command): void {
  program
    .child('promote', 'record an instance that has the tag role=primary as the primary')
    .argument('<service/id>', 'the instance; with --reset, the service', (text: string) =>
      text.includes('/') ? parseInstanceName(text) : parseName(text),
    )
    .option(
      '--reset',
      "remove the service's record, its former primaries and the precedence of a gained tag, so that health decides",
    )
    .option('--reason <text>', REASON_HELP)
    .dryRun()
    .quickAction((client, target: InstanceName | string, options: PromoteOptions) => {
      if (typeof target === 'string' && options.reset) return reset(client, target, options);
      if (typeof target !== 'string' && !options.reset) return promote(client, target, options);
      const message =
        typeof target === 'string'
          ? `${target} is a service, not an instance`
          : `--reset takes a service, not the instance ${describeInstanceName(target)}`;
      throw new UsageError(message, 'specify SERVICE/ID, or SERVICE with --reset');
    })
    .examples([
      ['db/b --reason "a lost its disk"', 'callers of the primary go to db/b'],
      ['db/b --dry-run', 'show which primary it would supersede'],
      ['db --reset', 'any healthy instance with the tag can be the primary again'],
    ]);
}

async function promote(client: Client, name: InstanceName, options: PromoteOptions): Promise<void> {
  const { service, id } = name;
  const instances = await readPromotable(client, name);
  const title = describeInstanceName(name);
  if (options.dryRun) {
    const instance = instances.find((other) => other.id === id)!;
    const previous = instances.find((other) => isCurrentPrimary(other) && other.id !== id);
    const suffix = previous ? `, and supersede ${describeInstanceName(previous)}` : '';
    const result = isCurrentPrimary(instance)
      ? 'is already the primary, and would be recorded as such'
      : 'would become the primary';
    printText(`${title} ${result}${suffix}`);
    if (!isRoutable(instance))
      printText(`Callers would have no primary while ${title} is ${instance.state}.`);
    return;
  }
  const revision = await client.admin.promote(service, id, { reason: options.reason });
  printText(`${title} promoted, revision ${revision}`);
  await printClaims(client, service);
}

/** Returns the instances of the service. Throws if the cluster would reject the promotion. */
async function readPromotable(client: Client, name: InstanceName): Promise<readonly Instance[]> {
  const { service, id } = name;
  const title = describeInstanceName(name);
  const { instances } = await client.instances(service, LOCAL_ONLY);
  const instance = instances.find((other) => other.id === id);
  if (instance === undefined) {
    await checkInstancesKnown(client, [name]);
    throw new Failure(`${title} is not registered`, `see ${inlineCommand`rollcall why ${title}`}`);
  }
  if (!hasPrimaryTag(instance.tags))
    throw new Failure(
      `${title} does not have the tag role=primary`,
      'make its server accept writes, and then give it the tag',
    );
  return instances;
}

async function reset(client: Client, service: string, options: PromoteOptions): Promise<void> {
  if (options.dryRun) {
    const { instances } = await client.instances(service, LOCAL_ONLY);
    const names = instances.filter(({ tags }) => hasPrimaryTag(tags)).map(describeInstanceName);
    const claims = `instances with the tag: ${names.join(', ') || 'none'}`;
    return printText(
      `any primary record of ${service} and the precedence of a gained tag would be removed; ${claims}`,
    );
  }
  const revision = await client.admin
    .resetPrimary(service, { reason: options.reason })
    .catch((error: unknown) => {
      if (!isRollcallError(error, 'NO_NODE')) throw error;
      const message = `${service} has no primary record, and no instance has gained the tag: nothing to reset`;
      throw new Failure(message, 'see `rollcall services`');
    });
  printText(`health now decides the primary of ${service}, revision ${revision}`);
  await printClaims(client, service);
}

/** Prints the claims as they are after the command, which another change may have followed. */
async function printClaims(client: Client, service: string): Promise<void> {
  const { instances } = await client.instances(service, LOCAL_ONLY);
  for (const line of explainServicePrimary(instances)) printText(line);
  const primary = instances.find(isCurrentPrimary);
  if (primary !== undefined && !isRoutable(primary))
    printText(
      `Callers have no primary while ${describeInstanceName(primary)} is ${primary.state}.`,
    );
}
