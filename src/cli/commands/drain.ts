/** The `rollcall drain` and `undrain` commands. */

import { basename } from 'node:path';
import type { Client, OverrideView } from '../../client/index.js';
import { describeDuration, describeUntil } from '../../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { LOCAL_ONLY } from '../../common/model/regions.js';
import { waitForActiveRequests } from '../active-requests.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { DrainProcedure } from '../drain-procedure.js';
import { selectHost, selectInstances } from '../drain-selection.js';
import { Failure, UsageError } from '../errors.js';
import { warnAboutDubboProviders } from '../hints/dubbo-providers.js';
import { type DrainFlags, drainHost, undrainHost } from '../host-drain.js';
import {
  checkForce,
  checkInstancesKnown,
  checkReason,
  computeImpact,
  describeAuthor,
  explainCapacityRejection,
  getOverrideExpiry,
  runInstanceAction,
  waitUntilNotified,
} from '../instance-actions.js';
import {
  describeInstanceName,
  type InstanceName,
  parseDurationOrForever,
  parseInstanceNames,
} from '../option-parsers.js';
import { waitThroughOutages } from '../outages.js';
import { note, printable, printText } from '../output.js';

const WAIT_MS_DEFAULT = 300_000;
/** Many servers exit at SIGTERM without finishing their requests. */
const DELAY_MS_DEFAULT = 5_000;

const HELP = `
With -- COMMAND: drains, waits until the callers know and their requests have ended, runs COMMAND, undrains, and returns
when the instances are UP again. COMMAND must return only after the old server has stopped, as \`systemctl restart\` does.
Agents and SDKs report their active requests; those of other callers get --delay. Streams get 30 s more.
A new instance of the same service and host counts for one that does not return, as after a restart on a free port.
If COMMAND fails, the drain stays, and this command exits with its code and can be repeated. If an instance is not UP
within --wait, the exit code is 124.`;

type HostOptions = Flags & { readonly host?: string };
type DrainOptions = HostOptions & DrainFlags & { readonly wait: number; readonly delay: number };

export function addDrain(program: Command): void {
  const command = program.child('drain', 'mark instances as DRAINING: callers stop using them');
  command
    .usage('[options] [service/id...] [-- command...]')
    .argument(
      '[service/id...]',
      'the instances to drain',
      (text, previous: InstanceName[] | undefined) =>
        isOnlyInCommandLine(command, text) ? (previous ?? []) : parseInstanceNames(text, previous),
    )
    .option(
      '--host <name>',
      'drain the present and later instances of a host, and wait for callers',
    )
    .option(
      '--reason <text>',
      'required without COMMAND; shown by `rollcall events audit` and `rollcall why`',
    )
    .option(
      '--for <duration>',
      'expires after this long; default: never, until `undrain`',
      parseDurationOrForever,
    )
    .option('--force', "drain a service's last capacity or an unknown host, or replace a drain")
    .dryRun()
    .duration(
      '--delay <duration>',
      'minimum time for active requests before COMMAND',
      DELAY_MS_DEFAULT,
    )
    .duration(
      '--wait <duration>',
      'maximum time for active requests, and for the instances to be UP after COMMAND',
      WAIT_MS_DEFAULT,
    )
    .procedureAction((client, names: readonly InstanceName[], options: DrainOptions) => {
      checkSelection(names, options);
      const commandLine = getCommandLine(command);
      if (commandLine !== undefined) return drainAndRun(client, { names, commandLine }, options);
      for (const name of ['wait', 'delay'])
        if (command.getOptionValueSource(name) === 'cli')
          throw new UsageError(`--${name} needs a COMMAND`, `add one after --, or omit --${name}`);
      checkReason(options);
      if (options.host !== undefined) return drainHost(client, options.host, options);
      return drainInstances(client, names, options);
    })
    .examples([
      ['web/a -- systemctl restart web', 'restart it without failing a call'],
      ['web/a --dry-run', 'preview the remaining instances and affected subscribers'],
      ['web/a --reason "new disk" --for 10m', 'expires after 10 minutes'],
      ['web/a web/b --reason "rack 4"', 'until `rollcall undrain web/a web/b`'],
      ['--host node7 --reason "reboot"', 'until `rollcall undrain --host node7`'],
      ['--host node7 -- ssh node7 ./deploy', 'returns when its instances serve again'],
    ])
    .addHelpText('after', HELP);
}

/** Returns the words after `--`, which commander does not separate from the other operands. */
function getCommandLine(command: Command): readonly string[] | undefined {
  const { rawArgs } = command.parent as Command & { readonly rawArgs: readonly string[] };
  // An earlier `--` is the value of an option, so more words follow it than there are operands.
  const index = rawArgs.indexOf('--', Math.max(0, rawArgs.length - command.args.length - 1));
  return index < 0 ? undefined : rawArgs.slice(index + 1);
}

function isOnlyInCommandLine(command: Command, operand: string): boolean {
  const nameCount = command.args.length - (getCommandLine(command)?.length ?? 0);
  return command.args.indexOf(operand) >= nameCount;
}

async function drainAndRun(
  client: Client,
  {
    names,
    commandLine,
  }: { readonly names: readonly InstanceName[]; readonly commandLine: readonly string[] },
  options: DrainOptions,
): Promise<void> {
  if (!commandLine[0]) throw new UsageError('no COMMAND follows --', 'add one, or omit --');
  if (options.for !== undefined)
    throw new UsageError(
      '--for cannot be combined with a COMMAND',
      'omit it: the drain ends after COMMAND',
    );
  // Every reader of the service sees the reason, and the arguments may contain secrets.
  const reason = options.reason || `running ${basename(commandLine[0])}`;
  const { host, force = false, dryRun = false, wait: waitMs, delay: minMs } = options;
  const selection = host === undefined ? selectInstances(client, names) : selectHost(client, host);
  const drain = async (reason: string): Promise<void> => {
    if (host !== undefined) return drainHost(client, host, { ...options, reason });
    await drainInstances(client, names, { ...options, reason });
    if (dryRun) return;
    const impacts = await computeImpact(client, names);
    await waitUntilNotified(Math.max(...impacts.map(({ drainWaitMs }) => drainWaitMs)));
  };
  const waitForRequests = (instances: readonly InstanceName[]) => {
    note(`waiting at least ${describeDuration(minMs)} for active requests to finish`);
    return waitForActiveRequests(client, instances, { minMs, timeoutMs: waitMs, log: note });
  };
  const steps = { onConnected: () => waitThroughOutages(client), drain, waitForRequests };
  await new DrainProcedure(selection, {
    commandLine,
    reason,
    force,
    dryRun,
    waitMs,
    ...steps,
  }).run();
}

async function drainInstances(
  client: Client,
  names: readonly InstanceName[],
  options: DrainOptions,
): Promise<void> {
  const { reason, force } = options;
  await checkInstancesKnown(client, names);
  waitThroughOutages(client);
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
      ['web/a', 'it gets traffic once its checks have passed again'],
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
  const overrides = new Map(
    (await client.admin.overrides()).map((override) => [describeInstanceName(override), override]),
  );
  const findOverride = (name: InstanceName) => overrides.get(describeInstanceName(name));
  const others = names.filter((name) => findOverride(name) === undefined);
  if (others.length === names.length)
    throw await createNotDrainedError(client, others[0]!, overrides);
  // A drain of many instances can still be undone after some of its drains have ended.
  await checkInstancesKnown(client, others);
  for (const name of others)
    note(printable(`${describeInstanceName(name)} has no drain of its own`));
  for (const name of names.filter(findOverride)) {
    await runInstanceAction(client, {
      names: [name],
      resultText: describeOverrideRemoval(findOverride(name)!),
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

async function createNotDrainedError(
  client: Client,
  name: InstanceName,
  overrides: ReadonlyMap<string, OverrideView>,
): Promise<Failure> {
  const instanceName = describeInstanceName(name);
  const host = await findDrainedHost(client, name);
  if (host !== undefined) {
    const hint = `undo that with ${inlineCommand`rollcall undrain --host ${host}`}`;
    return new Failure(
      `${instanceName} has no drain of its own, but host ${host} is drained`,
      hint,
    );
  }
  const suggestion = formatDidYouMean(findSimilarNames(instanceName, [...overrides.keys()]));
  const message = `${instanceName} is not drained: nothing to undo${suggestion}`;
  const hint = `see ${inlineCommand`rollcall services show ${name.service}`}`;
  return new Failure(message, hint);
}

/** Returns the message for an undone drain or block, with who had set it and why. */
function describeOverrideRemoval(override: OverrideView): string {
  const attribution = describeAuthor(override);
  return override.action === 'drain'
    ? `undrained; it was drained by ${attribution}`
    : `may register again; its ID was blocked by ${attribution}`;
}
