/**
 * `rollcall deregister SERVICE/ID` removes an instance from the catalog, and with `--for` also blocks
 * its ID. `--suspects SERVICE` removes all of a service's suspects. The server processes are not
 * affected.
 */

import { InvalidArgumentError } from 'commander';
import { auditInfo } from '../../client/admin/audit-actor.js';
import type { Client } from '../../client/index.js';
import { count, describeUntil } from '../../common/format/units.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { validateName } from '../../common/model/path.js';
import { LOCAL_ONLY } from '../../common/model/regions.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure, UsageError } from '../errors.js';
import { checkServiceExists } from '../hints/not-found.js';
import {
  checkInstancesKnown,
  checkReason,
  computeImpact,
  describeImpact,
  getOverrideExpiry,
  type InstanceAction,
  isRegistered,
  runInstanceAction,
} from '../instance-actions.js';
import {
  describeInstanceName,
  type InstanceName,
  parseDurationOrForever,
  parseInstanceName,
} from '../option-parsers.js';
import { printText } from '../output.js';

type DeregisterOptions = Flags & { readonly suspects?: true; readonly for?: number | 'forever' };

export function addDeregister(program: Command): void {
  program
    .child('deregister', 'deregister an instance, or all suspects of a service')
    .argument('<service/id>', 'the instance; with --suspects, the service', parseTarget)
    .option(
      '--suspects',
      'deregister all instances that timed out (served or not) or did not re-register after a restore',
    )
    .option(
      '--reason <text>',
      'required with --for and --suspects; shown by `rollcall events audit` and `rollcall why`',
    )
    .option(
      '--for <duration>',
      'block the ID for this long, or forever; default: it may register again immediately',
      parseDurationOrForever,
    )
    .dryRun()
    .quickAction(async (client, target: Target, options: DeregisterOptions) => {
      if (options.suspects && !('id' in target)) return deregisterSuspects(client, target, options);
      if (!options.suspects && 'id' in target) return deregisterInstance(client, target, options);
      const message =
        'id' in target
          ? `--suspects takes a service, not the instance ${describeInstanceName(target)}`
          : `${target.service} is a service, not an instance`;
      throw new UsageError(message, 'specify SERVICE/ID, or SERVICE with --suspects');
    })
    .examples([
      ['web/a --dry-run', 'preview the remaining instances and affected subscribers'],
      ['web/a', 'the instance may register again immediately'],
      [
        'web/a --for 1h --reason "bad build"',
        'block it for 1 h, or until `rollcall undrain web/a`',
      ],
      ['web --suspects --reason "rack 7 is off"', 'remove suspects that will not return'],
    ]);
}

type Target = InstanceName | { readonly service: string };

function parseTarget(text: string): Target {
  if (text.includes('/')) return parseInstanceName(text);
  const validationError = validateName(text);
  if (validationError === undefined) return { service: text };
  throw new InvalidArgumentError(
    `Expected SERVICE/ID, or SERVICE with --suspects: ${validationError}.`,
  );
}

async function deregisterSuspects(
  client: Client,
  { service }: Target,
  options: DeregisterOptions,
): Promise<void> {
  if (options.for !== undefined)
    throw new UsageError(
      '--for applies only to a single instance',
      'omit it: suspects may register again',
    );
  checkReason(options);
  const [{ instances }, suspectRecords] = await Promise.all([
    client.instances(service, LOCAL_ONLY),
    client.admin.suspects(service),
  ]);
  // Collect suspects from both the catalog and the suspect table: those restored from a backup are
  // only in the catalog, and those that get no traffic are only in the table.
  const allSuspects = [
    ...instances.filter(({ suspect }) => suspect),
    ...suspectRecords.map((record) => record.instance),
  ];
  const names = [...new Set(allSuspects.map(({ id }) => id))].map((id) => ({ service, id }));
  if (names.length === 0) {
    const notFoundError = await checkServiceExists(client, service);
    if (notFoundError !== undefined) throw notFoundError;
    const hint = `list its instances with ${inlineCommand`rollcall instances ${service}`}`;
    throw new Failure(`${service} has no suspects`, hint);
  }
  const impacts = await computeImpact(client, names);
  const { reason, dryRun } = options;
  if (dryRun) printText(`${count(names.length, 'suspect')} of ${service} would be deregistered`);
  else {
    const dropResult = await client.admin.dropSuspects(service, { reason });
    const suspects = count(dropResult.instances, 'suspect');
    printText(`${suspects} of ${service} deregistered, revision ${dropResult.revision}`);
  }
  for (const impact of impacts) printText(describeImpact(impact));
}

async function deregisterInstance(
  client: Client,
  name: InstanceName,
  options: DeregisterOptions,
): Promise<void> {
  if (options.for !== undefined) checkReason(options);
  await checkInstancesKnown(client, [name]);
  const action =
    options.for === undefined
      ? await prepareDeregistration(client, name, options)
      : prepareBlock(client, options);
  const impacts = await computeImpact(client, [name]);
  await runInstanceAction(client, {
    names: [name],
    impacts,
    dryRun: options.dryRun === true,
    ...action,
  });
}

type InstanceOperation = Pick<InstanceAction, 'resultText' | 'perform'>;

async function prepareDeregistration(
  client: Client,
  name: InstanceName,
  { reason }: DeregisterOptions,
): Promise<InstanceOperation> {
  if (!(await isRegistered(client, name))) {
    const instanceName = describeInstanceName(name);
    const hint = `see ${inlineCommand`rollcall why ${instanceName}`}; to block its ID from now on, add --for`;
    throw new Failure(`${instanceName} is not registered`, hint);
  }
  return {
    resultText: 'deregistered; it may register again',
    perform: async ({ service, id }) =>
      (await client.deregister(service, id, auditInfo({ reason }))).revision,
  };
}

function prepareBlock(client: Client, options: DeregisterOptions): InstanceOperation {
  const now = wallMs();
  const until = getOverrideExpiry(options.for, now);
  const { reason } = options;
  return {
    resultText: `deregistered; its ID is blocked ${describeUntil(until, now)}`,
    perform: ({ service, id }) => client.admin.block(service, id, { reason, until }),
  };
}
