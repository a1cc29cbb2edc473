/**
 * `rollcall watch SERVICE`: prints the current instances and then every join, change and leave, or
 * runs a command for them.
 */

import { Option } from 'commander';
import type { InstanceEvent } from '../../../client/index.js';
import { HOOK_MS_DEFAULT } from '../../../common/model/client-limits.js';
import { type Command, type Flags, withClient } from '../../command-helpers.js';
import { UsageError } from '../../errors.js';
import { execInitShellIfPid1, runUntilSignal } from '../../exec/signals.js';
import { InstanceEventFormatter } from '../../instance-event-format.js';
import { toWatchEventJson } from '../../json-output.js';
import {
  type DataFormat,
  isDataFormat,
  parseDurationOption,
  parseName,
} from '../../option-parsers.js';
import { paintEvent, printEvent, printLine } from '../../output.js';
import { withBackgroundOutput } from '../../standard-streams.js';
import { parseShellCommand } from '../../windows.js';
import type { HookOptions } from './hooks.js';

const LEAVE_REASONS_HELP = `
Leave reasons:
  closed        it deregistered itself or closed its session: it was stopped or exited
  disconnected  its process died: the connection closed and was not restored within the grace period
  expired       its session timed out, or a check was critical for too long
  deregistered  a client or an operator removed it
  revoked       an operator revoked its session
  restored      the cluster was restored, and it did not register again or respond to a check`;

const HOOKS_HELP = `
With --exec a command runs for the current list, then after every change: one run at a time. Changes during a
run lead to one more run for the latest state. Its environment has ROLLCALL_EVENT (snapshot, join, change,
leave, split when a split changed the URLs, or changes for several at once), ROLLCALL_SERVICE, ROLLCALL_ID,
ROLLCALL_REASON, ROLLCALL_REVISION, ROLLCALL_INSTANCES (JSON) and ROLLCALL_URLS (of those that receive traffic,
separated by spaces: splits and weights of 0 are applied, and suspects are a last resort); its standard input
has the same data as JSON. Lists above 120 KiB are on standard input only. A run that fails is reported, and
repeated after 1 s, 2 s, 4 s, up to a minute, until it succeeds or the next change replaces it.
A run that takes longer than --exec-timeout is killed with its children. The list is empty only
if the cluster confirmed it, never because a connection was lost. After a restore, the earlier list is kept for up
to a minute, as in the SDK, and each change is a snapshot. With --each, a command that falls far behind gets a
snapshot instead of the changes it missed. On Ctrl-C or SIGTERM this command waits for the current run; a second
signal, or any other exit of this command, stops the run immediately.`;

type WatchFlags = Flags & {
  readonly exec?: string | true;
  readonly each?: true;
  readonly debounce?: number;
  readonly execTimeout: number;
};

interface WatchRequest {
  readonly service: string;
  readonly commandLine: readonly string[];
  readonly flags: WatchFlags;
}

export function addWatch(program: Command): void {
  const command: Command = program
    .child('watch', 'stream the instance events of a service, or run a command on each')
    .argument('<service>', 'name of the service', parseName)
    .argument('[command...]', 'after --: the command for --exec')
    .option(
      '--exec [command]',
      'run a shell command, or the one after --, on every change',
      parseShellCommand,
    )
    .addOption(
      new Option('--debounce <duration>', 'run only after no change for this long')
        .argParser(parseDurationOption)
        .conflicts('each'),
    )
    .duration('--exec-timeout <duration>', 'timeout of the --exec command', HOOK_MS_DEFAULT)
    .option('--each', 'with --exec: run once per change instead of coalescing changes')
    .output()
    .action((service: string, commandLine: string[], flags: WatchFlags) =>
      runWatch(command, { service, commandLine, flags }),
    )
    .examples([
      ['web', 'one line per event'],
      ['web -o json', 'one JSON object per line: type, time, revision, …'],
      ['web -o json | jq \'select(.type == "leave") | .reason\'', 'print only the leave reasons'],
      ['web --exec -- ./reload.sh', 'render a configuration on every change'],
      ["rollcall watch web --exec 'echo $ROLLCALL_URLS' --debounce 200ms", 'through the shell'],
      ['web --each --exec -- curl -fsS --retry 5 --json @- URL', 'post every change to a URL'],
    ])
    .addHelpText('after', LEAVE_REASONS_HELP)
    .addHelpText('after', HOOKS_HELP);
}

async function runWatch(command: Command, watch: WatchRequest): Promise<void> {
  const hooks = parseHooks(watch, command.getOptionValueSource('output') === 'cli');
  if (hooks !== undefined) execInitShellIfPid1();
  await withClient(command, async (client) => {
    // Fail fast if the cluster is unreachable at startup. Later connection losses are tolerated.
    await client.ready();
    const { service, flags } = watch;
    if (hooks !== undefined) {
      const { runHooks } = await import('./hooks.js');
      return runUntilSignal((signal) =>
        withBackgroundOutput(() => runHooks(client, { service, hooks }, signal)),
      );
    }
    const { output } = flags;
    const print = isDataFormat(output) ? createDataPrinter(output) : createTextPrinter(service);
    for await (const event of client.watchInstances(service)) await print(event);
  });
}

/**
 * Validates the hook flags and returns the hooks, or undefined if events should only be printed.
 */
function parseHooks(
  { commandLine, flags }: WatchRequest,
  hasOutputFlag: boolean,
): HookOptions | undefined {
  const { exec, each = false, debounce } = flags;
  const commandWords = commandLine.length > 0 ? commandLine : undefined;
  if (exec === undefined && (commandWords !== undefined || each || debounce !== undefined)) {
    throw new UsageError(
      'a command, --each and --debounce require --exec',
      'add --exec, as in: watch web --exec -- COMMAND',
    );
  }
  if (
    exec === true ? commandWords === undefined : exec !== undefined && commandWords !== undefined
  ) {
    throw new UsageError(
      '--exec takes exactly one command',
      "use --exec -- COMMAND, or --exec 'COMMAND'",
    );
  }
  const command = exec === true ? commandWords : exec;
  if (command === undefined) return undefined;
  if (hasOutputFlag) throw new UsageError('-o cannot be combined with --exec', 'omit -o');
  return { command, each, debounceMs: debounce ?? 0, timeoutMs: flags.execTimeout };
}

function createDataPrinter(format: DataFormat): (event: InstanceEvent) => Promise<void> {
  return async (event) => {
    const line = toWatchEventJson(event);
    if (line !== undefined) await printEvent(line, format);
  };
}

function createTextPrinter(service: string): (event: InstanceEvent) => void | Promise<void> {
  const formatter = new InstanceEventFormatter(service);
  return (event) => {
    const time = new Date(event.time).toTimeString().slice(0, 8);
    for (const line of formatter.describe(event, time)) printLine(paintEvent(line, event.type));
  };
}
