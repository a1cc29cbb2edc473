/**
 * `rollcall watch SERVICE`: prints the current instances and then every join, change and leave, or
 * runs a command or webhook for them.
 */

import { Option } from 'commander';
import type { InstanceEvent } from '../../client/index.js';
import { HOOK_MS_DEFAULT } from '../../model/client-limits.js';
import { type Command, type Flags, withClient } from '../context.js';
import { UsageError } from '../errors.js';
import { leaveInitToShell, untilSignal } from '../exec/signals.js';
import { RollDescriber } from '../instance-event-format.js';
import { watchLine } from '../json-output.js';
import { paintEvent, printEvent, printLine } from '../output.js';
import {
  type DataFormat,
  isDataFormat,
  parseDurationOption,
  parseName,
  parseWebUrl,
} from '../parse.js';
import type { Hooks } from '../watch/hooks.js';

const REASONS = `
Reasons of a leave:
  closed        it deregistered itself or closed its session: it was stopped, or has ended
  disconnected  its process died: the connection closed and did not come back within the grace
  expired       its session was not heard from for the session timeout
  deregistered  a client or an operator removed it
  revoked       an operator ended its session
  restored      the cluster was restored to a state without it`;

const HOOKS = `
With --exec a command runs for the current list, then after every change: one run at a time; changes during a
run lead to one more run for the latest state. Its environment has ROLLCALL_EVENT (snapshot, join, change,
leave, split when a split changed the URLs, or changes for several at once), ROLLCALL_SERVICE, ROLLCALL_ID,
ROLLCALL_REASON, ROLLCALL_REVISION, ROLLCALL_INSTANCES (JSON) and ROLLCALL_URLS (of those that receive traffic,
separated by spaces: splits and weights of 0 are applied, and suspects are a last resort); its standard input
has all of it as JSON. Lists above 120 KiB are on standard input only. A run that fails is reported and the
watch goes on. A run that takes longer than --exec-timeout is killed with its children. The list is empty only
if the cluster confirmed it, never because a connection was lost. On Ctrl-C or SIGTERM this command waits for
the current run; a second signal ends both at once, and so does whatever else ends this command.

With --webhook every change is posted as JSON, in order, with its revision in Rollcall-Revision and a unique
Idempotency-Key. Connection errors and 5xx are retried for up to a minute; other answers than 2xx are not.
Changes that are dropped are reported. A receiver that falls far behind gets the whole list, marked as such,
instead of the changes it missed.`;

type WatchFlags = Flags & {
  readonly exec?: string | true;
  readonly each?: true;
  readonly debounce?: number;
  readonly execTimeout: number;
  readonly webhook?: string;
};

interface Watch {
  readonly service: string;
  readonly commandLine: readonly string[];
  readonly flags: WatchFlags;
}

export function addWatch(program: Command): void {
  const command: Command = program
    .child('watch', 'show who joins, changes and leaves a service, or run a command for it')
    .argument('<service>', 'name of the service', parseName)
    .argument('[command...]', 'after --: what --exec runs')
    .option('--exec [command]', 'run a shell command, or the one after --, on every change')
    .addOption(
      new Option('--debounce <duration>', 'wait until nothing changed for this long')
        .argParser(parseDurationOption)
        .conflicts('each'),
    )
    .duration('--exec-timeout <duration>', 'end a run that takes longer', HOOK_MS_DEFAULT)
    .option('--each', 'run for each change, not only for the latest state')
    .option('--webhook <url>', 'post every change to this URL', parseWebUrl)
    .output()
    .action((service: string, commandLine: string[], flags: WatchFlags) =>
      runWatch(command, { service, commandLine, flags }),
    )
    .examples([
      ['web', 'a line for each event'],
      ['web -o json', 'one JSON object a line: type, time, revision, …'],
      ['web -o json | jq \'select(.type == "leave") | .reason\'', 'why they left'],
      ['web --exec -- ./reload.sh', 'render a configuration on every change'],
      ["rollcall watch web --exec 'echo $ROLLCALL_URLS' --debounce 200ms", 'through the shell'],
      ['web --webhook http://127.0.0.1:9000/roll', 'tell another program'],
    ])
    .addHelpText('after', REASONS)
    .addHelpText('after', HOOKS);
}

async function runWatch(command: Command, watch: Watch): Promise<void> {
  const hooks = hooksOf(watch, command.getOptionValueSource('output') === 'cli');
  if (hooks?.command !== undefined) leaveInitToShell();
  await withClient(command, async (client) => {
    // Fail fast if the cluster is unreachable at startup. Later connection losses are tolerated.
    await client.ready();
    const { service, flags } = watch;
    if (hooks !== undefined) {
      const { runHooks } = await import('../watch/hooks.js');
      return untilSignal((signal) => runHooks(client, { service, hooks }, signal));
    }
    const { output } = flags;
    const print = isDataFormat(output) ? dataPrinter(output) : textPrinter(service);
    for await (const event of client.watchInstances(service)) await print(event);
  });
}

/**
 * Validates the hook flags and returns the hooks, or undefined if events should only be printed.
 */
function hooksOf({ commandLine, flags }: Watch, isShown: boolean): Hooks | undefined {
  const { exec, each = false, debounce, webhook } = flags;
  const words = commandLine.length > 0 ? commandLine : undefined;
  if (exec === undefined && (words !== undefined || each || debounce !== undefined)) {
    throw new UsageError(
      'there is no command to run',
      'add --exec, as in: watch web --exec -- COMMAND',
    );
  }
  if (exec === true ? words === undefined : exec !== undefined && words !== undefined) {
    throw new UsageError(
      '--exec takes one command',
      "write --exec -- COMMAND, or --exec 'COMMAND'",
    );
  }
  if (exec === undefined && webhook === undefined) return undefined;
  if (isShown)
    throw new UsageError('-o cannot be combined with --exec or --webhook', 'leave out -o');
  const command = exec === true ? words : exec;
  return { command, each, debounceMs: debounce ?? 0, timeoutMs: flags.execTimeout, webhook };
}

function dataPrinter(format: DataFormat): (event: InstanceEvent) => Promise<void> {
  return async (event) => {
    const line = watchLine(event);
    if (line !== undefined) await printEvent(line, format);
  };
}

function textPrinter(service: string): (event: InstanceEvent) => void | Promise<void> {
  const roll = new RollDescriber(service);
  return (event) => {
    const time = new Date(event.time).toTimeString().slice(0, 8);
    for (const line of roll.describe(event, time)) printLine(paintEvent(line, event.type));
  };
}
