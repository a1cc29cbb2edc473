/**
 * `rollcall deregister`, `drain` and `undrain`. `deregister SERVICE/ID` removes an instance from
 * the catalog, and with `--for` also blocks its ID. `--suspects SERVICE` removes all suspects of a
 * service. The server processes are not affected.
 */

import { InvalidArgumentError } from 'commander';
import { byline } from '../../client/admin/actor.js';
import type { Client, OverrideView } from '../../client/index.js';
import { count, describeUntil } from '../../format/units.js';
import { describeNear, nearNames } from '../../lib/did-you-mean.js';
import { nameProblem } from '../../model/path.js';
import type { Command, Flags } from '../context.js';
import { Failure, UsageError } from '../errors.js';
import { missingService } from '../hints/not-found.js';
import {
  type Act,
  carryOut,
  checkKnown,
  checkReason,
  checkSomebodyRemains,
  describeImpact,
  endOf,
  impactOf,
  isOnRoll,
} from '../instance-actions.js';
import { printText } from '../output.js';
import {
  describeInstanceName,
  type InstanceName,
  parseInstanceName,
  parseInstanceNames,
  parseSpan,
} from '../parse.js';

type DeregisterOptions = Flags & { readonly suspects?: true; readonly for?: number | 'forever' };

export function addDeregister(program: Command): void {
  program
    .child('deregister', 'deregister an instance, or all suspects of a service')
    .argument('<service/id>', 'the instance; with --suspects, the service', parseTarget)
    .option(
      '--suspects',
      'all instances that timed out (served or not) or did not re-register after a restore',
    )
    .option(
      '--reason <text>',
      'required with --for and --suspects; shown by `rollcall events audit` and `rollcall why`',
    )
    .option(
      '--for <duration>',
      'block the ID for this long, or forever; default: it may register again immediately',
      parseSpan,
    )
    .dryRun()
    .quickAction(async (client, target: Target, options: DeregisterOptions) => {
      if (options.suspects && !('id' in target)) return runSuspects(client, target, options);
      if (!options.suspects && 'id' in target) return runOne(client, target, options);
      const wrong =
        'id' in target
          ? `--suspects takes a service, not the instance ${describeInstanceName(target)}`
          : `${target.service} is a service, not an instance`;
      throw new UsageError(wrong, 'specify SERVICE/ID, or SERVICE with --suspects');
    })
    .examples([
      ['web/a --dry-run', 'preview the remaining instances and affected subscribers'],
      ['web/a', 'the instance may register again immediately'],
      ['web/a --for 1h --reason "bad build"', 'block it for 1 h, or until `rollcall undrain web/a`'],
      ['web --suspects --reason "rack 7 is off"', 'remove suspects that will not return'],
    ]);
}

type Target = InstanceName | { readonly service: string };

function parseTarget(text: string): Target {
  if (text.includes('/')) return parseInstanceName(text);
  const problem = nameProblem(text);
  if (problem === undefined) return { service: text };
  throw new InvalidArgumentError(`Expected SERVICE/ID, or SERVICE with --suspects: ${problem}.`);
}

async function runSuspects(
  client: Client,
  { service }: Target,
  options: DeregisterOptions,
): Promise<void> {
  if (options.for !== undefined)
    throw new UsageError('--for applies only to a single instance', 'omit it: suspects may register again');
  checkReason(options);
  const [{ instances }, remembered] = await Promise.all([
    client.instances(service),
    client.admin.suspects(service),
  ]);
  // Merge both sources: suspects restored from a backup are only in the catalog, and unlisted
  // suspects are only in the suspect table.
  const all = [
    ...instances.filter(({ suspect }) => suspect),
    ...remembered.map((one) => one.instance),
  ];
  const names = [...new Set(all.map(({ id }) => id))].map((id) => ({ service, id }));
  if (names.length === 0) {
    const missing = await missingService(client, service);
    if (missing !== undefined) throw missing;
    const hint = `list its instances with \`rollcall instances ${service}\``;
    throw new Failure(`${service} has no suspects`, hint);
  }
  const impacts = await impactOf(client, names);
  const { reason, dryRun } = options;
  if (dryRun) printText(`${count(names.length, 'suspect')} of ${service} would be deregistered`);
  else {
    const dropped = await client.admin.dropSuspects(service, { reason });
    const suspects = count(dropped.instances, 'suspect');
    printText(`${suspects} of ${service} deregistered, revision ${dropped.revision}`);
  }
  for (const impact of impacts) printText(describeImpact(impact));
}

async function runOne(
  client: Client,
  name: InstanceName,
  options: DeregisterOptions,
): Promise<void> {
  if (options.for !== undefined) checkReason(options);
  await checkKnown(client, [name]);
  const act =
    options.for === undefined ? await once(client, name, options) : keepOff(client, options);
  const impacts = await impactOf(client, [name]);
  await carryOut({ names: [name], impacts, dryRun: options.dryRun === true, ...act });
}

type Deed = Pick<Act, 'done' | 'perform'>;

async function once(
  client: Client,
  name: InstanceName,
  { reason }: DeregisterOptions,
): Promise<Deed> {
  if (!(await isOnRoll(client, name))) {
    const who = describeInstanceName(name);
    const hint = `see \`rollcall why ${who}\`; to block its ID from now on, add --for`;
    throw new Failure(`${who} is not registered`, hint);
  }
  return {
    done: 'deregistered; it may register again',
    perform: async ({ service, id }) =>
      (await client.deregister(service, id, byline({ reason }))).revision,
  };
}

function keepOff(client: Client, options: DeregisterOptions): Deed {
  const now = Date.now();
  const until = endOf(options.for, now);
  const { reason } = options;
  return {
    done: `deregistered; its ID is blocked ${describeUntil(until, now)}`,
    perform: ({ service, id }) => client.admin.block(service, id, { reason, until }),
  };
}

type DrainOptions = Flags & { readonly for?: number | 'forever'; readonly force?: true };

export function addDrain(program: Command): void {
  program
    .child('drain', 'mark instances as DRAINING: callers stop using them')
    .argument('<service/id...>', 'the instances to drain', parseInstanceNames)
    .option('--reason <text>', 'required; shown by `rollcall events audit` and `rollcall why`')
    .option(
      '--for <duration>',
      'expires after this long; default: never, until `undrain`',
      parseSpan,
    )
    .option('--force', 'drain even if no instance remains UP')
    .dryRun()
    .quickAction(async (client, names: readonly InstanceName[], options: DrainOptions) => {
      checkReason(options);
      await checkKnown(client, names);
      const impacts = await impactOf(client, names);
      if (options.force !== true) checkSomebodyRemains(impacts, 'drain');
      const now = Date.now();
      const until = endOf(options.for, now);
      const { reason } = options;
      await carryOut({
        names,
        done: `drained ${describeUntil(until, now)}`,
        dryRun: options.dryRun === true,
        impacts,
        perform: ({ service, id }) => client.admin.drain(service, id, { reason, until }),
      });
    })
    .examples([
      ['web/a --dry-run', 'preview the remaining instances and affected subscribers'],
      ['web/a --reason "new disk" --for 10m', 'expires after 10 minutes'],
      ['web/a web/b --reason "rack 4"', 'until `rollcall undrain web/a web/b`'],
    ]);
}

export function addUndrain(program: Command): void {
  program
    .child('undrain', 'undo `drain` or `deregister --for`')
    .argument('<service/id...>', 'the instances to restore', parseInstanceNames)
    .option('--reason <text>', 'shown by `rollcall events audit`')
    .dryRun()
    .quickAction(async (client, names: readonly InstanceName[], { reason, dryRun }: Flags) => {
      const lifted = new Map<InstanceName, OverrideView>();
      for (const name of names) lifted.set(name, await standingOverride(client, name));
      for (const name of names) {
        await carryOut({
          names: [name],
          done: describeLift(lifted.get(name)!),
          dryRun: dryRun === true,
          impacts: [],
          perform: ({ service, id }) => client.admin.undrain(service, id, { reason }),
        });
      }
    })
    .examples([
      ['web/a', 'the instance returns to its self-reported state'],
      ['web/a web/b --reason "disk replaced"', '`rollcall events audit` shows the reason'],
    ]);
}

async function standingOverride(client: Client, name: InstanceName): Promise<OverrideView> {
  const overrides = await client.admin.overrides();
  const found = overrides.find(({ service, id }) => service === name.service && id === name.id);
  if (found !== undefined) return found;
  const wanted = describeInstanceName(name);
  const near = describeNear(nearNames(wanted, overrides.map(describeInstanceName)));
  const message = `${wanted} is not drained: nothing to undo${near}`;
  const hint = `see \`rollcall services show ${name.service}\``;
  throw new Failure(message, hint);
}

/**
 * Describes the override that was removed. It does not state the resulting state, which depends on
 * the instance.
 */
function describeLift({ action, actor, reason }: OverrideView): string {
  const by = `${actor || 'an unknown user'}${reason === '' ? '' : `: "${reason}"`}`;
  return action === 'drain'
    ? `undrained; it was drained by ${by}`
    : `may register again; its ID was blocked by ${by}`;
}
