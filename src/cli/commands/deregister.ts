/**
 * The `rollcall deregister`, `drain` and `undrain` commands. `deregister SERVICE/ID` removes an
 * instance from the catalog, and with `--for` also blocks its ID. `--suspects SERVICE` removes all
 * of a service's suspects. The server processes are not affected.
 */

import { InvalidArgumentError } from 'commander';
import { auditInfo } from '../../client/admin/audit-actor.js';
import type { Client, OverrideView } from '../../client/index.js';
import { count, describeUntil } from '../../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import { validateName } from '../../common/model/path.js';
import { LOCAL_ONLY } from '../../common/model/regions.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure, UsageError } from '../errors.js';
import { warnAboutDubboProviders } from '../hints/dubbo-providers.js';
import { checkServiceExists } from '../hints/not-found.js';
import { type DrainFlags, drainHost, undrainHost } from '../host-drain.js';
import {
  checkForce,
  checkInstancesKnown,
  checkReason,
  computeImpact,
  describeAuthor,
  describeImpact,
  explainCapacityRejection,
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
  parseInstanceNames,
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
    const hint = `list its instances with \`rollcall instances ${service}\``;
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
    const hint = `see \`rollcall why ${instanceName}\`; to block its ID from now on, add --for`;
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

type HostOptions = Flags & { readonly host?: string };
type DrainOptions = HostOptions & DrainFlags;

export function addDrain(program: Command): void {
  program
    .child('drain', 'mark instances as DRAINING: callers stop using them')
    .argument('[service/id...]', 'the instances to drain', parseInstanceNames)
    .option(
      '--host <name>',
      'drain the present and later instances of a host, and wait for callers',
    )
    .option('--reason <text>', 'required; shown by `rollcall events audit` and `rollcall why`')
    .option(
      '--for <duration>',
      'expires after this long; default: never, until `undrain`',
      parseDurationOrForever,
    )
    .option('--force', "drain a service's last capacity or an unknown host, or shorten a drain")
    .dryRun()
    .quickAction(runDrain)
    .examples([
      ['web/a --dry-run', 'preview the remaining instances and affected subscribers'],
      ['web/a --reason "new disk" --for 10m', 'expires after 10 minutes'],
      ['web/a web/b --reason "rack 4"', 'until `rollcall undrain web/a web/b`'],
      ['--host node7 --reason "reboot"', 'until `rollcall undrain --host node7`'],
    ]);
}

async function runDrain(
  client: Client,
  names: readonly InstanceName[],
  options: DrainOptions,
): Promise<void> {
  checkSelection(names, options);
  checkReason(options);
  const { host, reason, force } = options;
  if (host !== undefined) return drainHost(client, host, options);
  await checkInstancesKnown(client, names);
  const impacts = await computeImpact(client, names);
  checkForce(impacts, options);
  const now = wallMs();
  const until = getOverrideExpiry(options.for, now);
  await runInstanceAction(client, {
    names,
    resultText: `drained ${describeUntil(until, now)}`,
    dryRun: options.dryRun === true,
    impacts,
    perform: ({ service, id }) =>
      client.admin.drain(service, id, { reason, until, force }).catch(explainCapacityRejection),
  });
  await warnAboutDubboProviders(client, names);
}

/** Requires either instance names or `--host`. */
function checkSelection(names: readonly InstanceName[], { host }: HostOptions): void {
  if (names.length > 0 === (host === undefined)) return;
  const message = host === undefined ? 'no instance was given' : '--host takes no instances';
  throw new UsageError(message, 'specify either SERVICE/ID or --host NAME');
}

export function addUndrain(program: Command): void {
  program
    .child('undrain', 'undo `drain` or `deregister --for`')
    .argument('[service/id...]', 'the instances to restore', parseInstanceNames)
    .option('--host <name>', 'lift the drain of a host; drains of its instances stay')
    .option('--reason <text>', 'shown by `rollcall events audit`')
    .dryRun()
    .quickAction(runUndrain)
    .examples([
      ['web/a', 'the instance returns to its self-reported state'],
      ['web/a web/b --reason "disk replaced"', '`rollcall events audit` shows the reason'],
      ['--host node7', 'end the drain of a host'],
    ]);
}

async function runUndrain(
  client: Client,
  names: readonly InstanceName[],
  options: HostOptions,
): Promise<void> {
  checkSelection(names, options);
  const { host, reason, dryRun } = options;
  if (host !== undefined) return undrainHost(client, host, options);
  const removedOverrides = new Map<InstanceName, OverrideView>();
  for (const name of names) removedOverrides.set(name, await getActiveOverride(client, name));
  for (const name of names) {
    await runInstanceAction(client, {
      names: [name],
      resultText: describeOverrideRemoval(removedOverrides.get(name)!),
      dryRun: dryRun === true,
      impacts: [],
      perform: ({ service, id }) => client.admin.undrain(service, id, { reason }),
    });
    const drainedHost = await findDrainedHost(client, name);
    if (drainedHost !== undefined)
      printText(
        `${describeInstanceName(name)} stays DRAINING, because host ${drainedHost} is drained`,
      );
  }
}

/** Returns the host whose drain covers a registered instance. */
async function findDrainedHost(client: Client, name: InstanceName): Promise<string | undefined> {
  const { instances } = await client.instances(name.service, LOCAL_ONLY);
  return instances.find(({ id }) => id === name.id)?.annotations?.drainedHost;
}

async function getActiveOverride(client: Client, name: InstanceName): Promise<OverrideView> {
  const overrides = await client.admin.overrides();
  const activeOverride = overrides.find(
    ({ service, id }) => service === name.service && id === name.id,
  );
  if (activeOverride !== undefined) return activeOverride;
  const instanceName = describeInstanceName(name);
  const host = await findDrainedHost(client, name);
  if (host !== undefined) {
    const hint = `undo that with \`rollcall undrain --host ${host}\``;
    throw new Failure(`${instanceName} has no drain of its own, but host ${host} is drained`, hint);
  }
  const suggestion = formatDidYouMean(
    findSimilarNames(instanceName, overrides.map(describeInstanceName)),
  );
  const message = `${instanceName} is not drained: nothing to undo${suggestion}`;
  const hint = `see \`rollcall services show ${name.service}\``;
  throw new Failure(message, hint);
}

/** Returns the message for an undone drain or block, with who had set it and why. */
function describeOverrideRemoval(override: OverrideView): string {
  const attribution = describeAuthor(override);
  return override.action === 'drain'
    ? `undrained; it was drained by ${attribution}`
    : `may register again; its ID was blocked by ${attribution}`;
}
