/**
 * `rollcall rollout`: canary releases. `rollout start web version=8` shifts traffic to a new
 * version step by step, and rolls back if it performs worse than the old one.
 */

import { InvalidArgumentError, Option } from 'commander';
import type { Client, ReleaseOptions } from '../../../client/index.js';
import { DEFAULT_LIMITS } from '../../../common/catalog/canary-analysis.js';
import {
  areStepsIncreasing,
  DEFAULT_STEPS,
  describeValidLimit,
  isValidLimit,
  type LimitName,
  PROGRESS_DEADLINE_MS_DEFAULT,
  STEP_MS_DEFAULT,
} from '../../../common/catalog/release-arguments.js';
import { getRolloutPhase } from '../../../common/catalog/rollout.js';
import { sumReports } from '../../../common/catalog/rollout-baseline.js';
import { describeResults } from '../../../common/catalog/rollout-step.js';
import { isCapacity, route } from '../../../common/catalog/routing.js';
import { isNewVersion } from '../../../common/catalog/traffic-split.js';
import { OFF } from '../../../common/codec/balancing-fields.js';
import { isPercentage, SPLIT_WEIGHT_REQUIREMENT } from '../../../common/codec/release.js';
import { describeRollout } from '../../../common/format/instance-counts.js';
import { requireRollout } from '../../../common/format/release-errors.js';
import { describeDuration, describeTime } from '../../../common/format/units.js';
import { suggestShareRepair } from '../../../common/format/version-policy.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { HOOK_MS_DEFAULT } from '../../../common/model/client-limits.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { LOCAL_ONLY } from '../../../common/model/regions.js';
import type { RolloutChange } from '../../../common/model/release.js';
import { isRolloutFinished, type RolloutStatus } from '../../../common/model/rollout.js';
import { getStageKey } from '../../../common/model/split.js';
import { getCommandDeps, wallMs } from '../../command-deps.js';
import type { Command, Flags } from '../../command-helpers.js';
import { Failure } from '../../errors.js';
import { execInitShellIfPid1, runUntilSignal } from '../../exec/signals.js';
import { serviceNotFoundError } from '../../hints/not-found.js';
import { REASON_HELP } from '../../instance-actions.js';
import { isDataFormat, parseDurationOption, parseName } from '../../option-parsers.js';
import { note, printLine, printObject, printText } from '../../output.js';
import { requireSettings } from '../../service-settings.js';
import { warnOfUnweightedCallers } from '../../unweighted-callers.js';
import { parseShellCommand } from '../../windows.js';
import { parseVersion } from '../split.js';
import { warnAboutDeniedReports } from '../traffic.js';
import { createReplacedError, readVersionSummary, waitForUndo, watchRollout } from './progress.js';
import { listStartWarnings } from './start-warnings.js';
import { createCommandVerifier, type Verify } from './step-verification.js';

const DEFAULT_STEPS_TEXT = DEFAULT_STEPS.join();

const HELP = `
The cluster runs the rollout, and this command displays it. After Ctrl-C or with --detach, the rollout continues.

A step advances after --every, once callers have reported 500 successful requests to the new version or the --verify
command has succeeded, if no caller sees it perform worse than the old one, and if its instances are healthy and
sufficient. The version is rolled back, with exit code 1, if it fails more often, returns more 4xx, has a median latency
beyond both latency limits, or has unhealthy instances at the progress deadline. A step that waits for anything else is
held at that deadline, which raises an alert. The exit code is 0 after the last step.

The --verify command runs here, through the shell, once at each step, with ROLLCALL_SERVICE, ROLLCALL_VERSION (as
version=8), ROLLCALL_WEIGHT (percent) and ROLLCALL_URLS (the new version's instances, separated by spaces). Its failure or
timeout rolls back. It is not stored: if this process exits, no step advances until \`rollcall rollout resume --verify\`.`;

export function addRollout(program: Command): void {
  const group = program
    .child('rollout', 'shift traffic to a new version step by step, and roll back if it fails')
    .examples([
      ['start web version=8', '1, 5, 25 and 100% of users, over at least 40 minutes'],
      ['undo web', 'roll back all users to the old version'],
    ]);
  addStart(group);
  addServiceSubcommand(
    group,
    'show',
    'show the progress of a rollout and the results of both versions',
  )
    .output()
    .quickAction(printStatus)
    .examples([['web', 'add `-o json` for scripts']]);
  addServiceSubcommand(group, 'wait', 'wait until a rollout ends; exit with 1 if it is rolled back')
    .clientAction(async (client, service: string) => {
      const { release } = await requireSettings(client, service);
      await displayProgress(client, service, requireRollout(service, release));
    })
    .examples([['web', 'after `rollcall rollout start --detach`']]);
  addServiceSubcommand(
    group,
    'pause',
    'hold the current percentage; a failing version is still rolled back',
  )
    .quickAction(async (client, service: string) => {
      const { rollout } = await changeRollout(client, service, { action: 'pause' });
      await printRollout(client, service, rollout);
    })
    .examples([['web', 'until `rollcall rollout resume web`']]);
  addVerifyOptions(
    addServiceSubcommand(group, 'resume', 'continue a paused rollout, or verify its steps'),
  )
    .clientAction(runResume)
    .examples([
      ['web', 'returns at once'],
      ['web --verify ./smoke-test.sh', 'verifies each remaining step, until the rollout ends'],
    ]);
  addServiceSubcommand(group, 'undo', 'roll back all users to the old version')
    .option('--force', 'roll back even if the old version has no healthy instance')
    .option('--reason <text>', REASON_HELP)
    .quickAction(runUndo)
    .examples([['web --reason "slow pages"', 'also works after the last step']]);
}

function addServiceSubcommand(group: Command, name: string, description: string): Command {
  return group.child(name, description).argument('<service>', 'name of the service', parseName);
}

interface VerifyFlags {
  readonly verify?: string;
  readonly verifyTimeout: number;
}

interface StartFlags extends VerifyFlags {
  readonly steps: readonly number[];
  readonly every: number;
  readonly progressDeadline: number;
  readonly maxLoadRatio: number | 'off';
  readonly detach?: true;
  readonly force?: true;
  readonly maxLatencyRatio: number | 'off';
  readonly maxLatencyIncrease: number;
  readonly max4xxIncrease: number | 'off';
}

function addStart(group: Command): void {
  const { latencyRatio, latencyIncreaseMs, clientErrorPoints, loadRatio } = DEFAULT_LIMITS;
  const startCommand = addServiceSubcommand(
    group,
    'start',
    'start a rollout, and display it until it ends',
  )
    .argument('<tag=value>', 'a tag that only the servers of the new version have', parseVersion)
    .addOption(
      new Option('--steps <percents>', 'percentage of users on the new version at each step')
        .argParser(parseSteps)
        .default(DEFAULT_STEPS, DEFAULT_STEPS_TEXT),
    )
    .duration('--every <duration>', 'minimum duration of each step', STEP_MS_DEFAULT)
    .duration(
      '--progress-deadline <duration>',
      'how long a step may wait after --every, until it is rolled back or held',
      PROGRESS_DEADLINE_MS_DEFAULT,
    )
    .addOption(new Option('--detach', 'return once the rollout is recorded').conflicts('verify'))
    .option('--force', 'start even if instances that the previous split idles then receive traffic')
    .option(
      '--max-load-ratio <factor>',
      'wait rather than give a new instance more than this multiple of the load of an old one; off ignores capacity',
      createLimitParser('loadRatio'),
      loadRatio,
    )
    .option(
      '--max-latency-ratio <factor>',
      'roll back at this multiple of the old median latency; off ignores latency',
      createLimitParser('latencyRatio'),
      latencyRatio,
    )
    .addOption(
      new Option(
        '--max-latency-increase <duration>',
        'roll back for latency only if the median is also this much higher',
      )
        .argParser(parseDurationOption)
        .default(latencyIncreaseMs, describeDuration(latencyIncreaseMs)),
    )
    .option(
      '--max-4xx-increase <points>',
      'roll back if the 4xx rate is this many percentage points higher; off ignores 4xx',
      createLimitParser('clientErrorPoints'),
      clientErrorPoints,
    );
  addVerifyOptions(startCommand)
    .clientAction(runStart)
    .examples([
      ['web version=8', '1, 5, 25 and 100% of users, over at least 40 minutes'],
      ['web version=8 --steps 10,100 --every 1m', 'a faster rollout'],
      ['web version=8 --verify ./smoke-test.sh', 'works even if callers do not use the SDK'],
    ])
    .addHelpText('after', HELP);
}

function addVerifyOptions(command: Command): Command {
  return command
    .option(
      '--verify <command>',
      'run this command at each step, and roll back if it fails',
      parseCommand,
    )
    .duration('--verify-timeout <duration>', 'timeout of the --verify command', HOOK_MS_DEFAULT)
    .hook('preAction', () => {
      if (command.getOptionValue('verify') !== undefined) execInitShellIfPid1();
    });
}

function createVerifier(
  service: string,
  { verify, verifyTimeout }: VerifyFlags,
): Verify | undefined {
  return verify === undefined ? undefined : createCommandVerifier(service, verify, verifyTimeout);
}

async function changeRollout(
  client: Client,
  service: string,
  change: RolloutChange,
  options: ReleaseOptions = {},
) {
  const { release, warning } = await client.admin
    .changeRollout(service, change, options)
    .catch(async (error) => {
      throw isRollcallError(error, 'NO_NODE') ? await serviceNotFoundError(client, service) : error;
    });
  return { rollout: release.rollout!, warning };
}

async function runStart(
  client: Client,
  service: string,
  version: string,
  flags: StartFlags,
): Promise<void> {
  const verify = createVerifier(service, flags);
  const change = {
    action: 'start',
    version,
    steps: flags.steps,
    everyMs: flags.every,
    progressDeadlineMs: flags.progressDeadline,
    limits: {
      latencyRatio: flags.maxLatencyRatio,
      latencyIncreaseMs: flags.maxLatencyIncrease,
      clientErrorPoints: flags.max4xxIncrease,
      loadRatio: flags.maxLoadRatio,
    },
    requiresVerify: verify !== undefined,
  } as const;
  // These reads precede the start, so that their failure cannot hide a rollout that has begun.
  const [{ instances }, calls] = await Promise.all([
    client.instances(service, LOCAL_ONLY),
    client.traffic(service),
  ]);
  const { rollout, warning } = await changeRollout(client, service, change, {
    force: flags.force,
  }).catch((error: unknown) => {
    if (isRollcallError(error) && error.outcome === 'unknown')
      note('the rollout may have begun; if so, a repeat of this command continues it');
    throw error;
  });
  if (warning !== undefined) note(warning);
  const healthy = instances.filter((it) => isCapacity(it) && isNewVersion(it, rollout.split));
  const healthyCount = route(healthy).endpoints.length;
  for (const text of listStartWarnings(service, rollout, healthyCount, calls.services[0]))
    note(text);
  await warnOfUnweightedCallers(client, service);
  if (!flags.detach) return displayProgress(client, service, rollout, verify);
  await printRollout(client, service, rollout);
  note(describeDetached(service, rollout));
}

async function runResume(client: Client, service: string, flags: VerifyFlags): Promise<void> {
  const verify = createVerifier(service, flags);
  const change = { action: 'resume', requiresVerify: verify !== undefined } as const;
  const { rollout } = await changeRollout(client, service, change);
  if (verify !== undefined) return displayProgress(client, service, rollout, verify);
  await printRollout(client, service, rollout);
  note(describeDetached(service, rollout));
}

async function runUndo(
  client: Client,
  service: string,
  { reason, force }: Pick<ReleaseOptions, 'reason' | 'force'>,
): Promise<void> {
  const { rollout, warning } = await changeRollout(
    client,
    service,
    { action: 'undo' },
    { reason, force },
  );
  await printRollout(client, service, await waitForUndo(client, service, rollout));
  if (warning !== undefined) printText(warning);
}

async function printStatus(client: Client, service: string, { output }: Flags): Promise<void> {
  const [settings, calls] = await Promise.all([
    requireSettings(client, service),
    client.traffic(service),
  ]);
  warnAboutDeniedReports(service, calls);
  const rollout = requireRollout(service, settings.release);
  const results = sumReports(calls.split === getStageKey(rollout.split) ? calls.reports : []);
  if (isDataFormat(output)) {
    const share = (await readVersionSummary(client, service, rollout))?.split?.share ?? null;
    const phase = getRolloutPhase(rollout);
    return printObject({ service, phase, share, ...rollout, ...results }, output);
  }
  await printRollout(client, service, rollout);
  if (isRolloutFinished(rollout)) return;
  printLine(`new version: ${describeResults(results.new)}`);
  printLine(`old version: ${describeResults(results.old)}`);
}

function createLimitParser(name: LimitName): (text: string) => number | 'off' {
  return (text) => {
    if (text === OFF) return OFF;
    if (isValidLimit(name, text)) return Number(text);
    throw new InvalidArgumentError(`Expected ${OFF}, or ${describeValidLimit(name)}.`);
  };
}

/**
 * Rejects an empty command, such as one from an unset shell variable, because it would succeed at
 * every step.
 */
function parseCommand(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('Expected a command.');
  return parseShellCommand(text);
}

function parseSteps(text: string): readonly number[] {
  const texts = text.split(',').map((step) => step.trim().replace(/%$/, ''));
  const steps = texts.map(Number);
  if (texts.some((step) => !isPercentage(step)))
    throw new InvalidArgumentError(
      `Expected percentages such as ${DEFAULT_STEPS_TEXT}, each ${SPLIT_WEIGHT_REQUIREMENT}.`,
    );
  if (!areStepsIncreasing(steps))
    throw new InvalidArgumentError(`Expected increasing steps, such as ${DEFAULT_STEPS_TEXT}.`);
  return steps;
}

async function printRollout(
  client: Client,
  service: string,
  rollout: RolloutStatus,
): Promise<void> {
  const summary = await readVersionSummary(client, service, rollout);
  const text = describeRollout(rollout, summary?.split?.share);
  const event = isRolloutFinished(rollout) ? 'ended' : 'step began';
  printText(`${text}; ${event} at ${describeTime(rollout.since, wallMs())}`);
  const repair = summary && suggestShareRepair(service, summary);
  if (repair !== undefined) printText(repair);
}

/** Prints the rollout's progress until it ends, or until a signal ends this process. */
async function displayProgress(
  client: Client,
  service: string,
  rollout: RolloutStatus,
  verify?: Verify,
): Promise<void> {
  const onProgress = (current: RolloutStatus) => printRollout(client, service, current);
  const deps = { client, service, time: getCommandDeps().time, onProgress, verify };
  await runUntilSignal(async (signal) => {
    try {
      await reportOutcome(client, service, await watchRollout(deps, rollout, signal));
    } catch (error) {
      if (signal.aborted || isRollcallError(error)) note(describeDetached(service, rollout));
      if (!signal.aborted) throw error;
    }
  });
}

function describeDetached(service: string, { requiresVerify }: RolloutStatus): string {
  const undo = `${inlineCommand`rollcall rollout undo ${service}`} rolls it back`;
  return requiresVerify
    ? `the rollout continues in the cluster, but advances only while a process verifies it: ${inlineCommand`rollcall rollout resume ${service} --verify COMMAND`} does that, and ${undo}`
    : `the rollout continues in the cluster: ${inlineCommand`rollcall rollout wait ${service}`} waits for it, and ${undo}`;
}

async function reportOutcome(
  client: Client,
  service: string,
  rollout: RolloutStatus | undefined,
): Promise<void> {
  if (rollout === undefined) throw createReplacedError(service);
  if (rollout.state === 'done') return printRollout(client, service, rollout);
  const resultsHint = `${inlineCommand`rollcall traffic ${service}`} shows the results of each instance, and ${inlineCommand`rollcall why ${service}`} the failed checks and crashes`;
  throw new Failure(
    `${service}: ${describeRollout(rollout)}`,
    rollout.requiresVerify ? `see the output of the --verify command; ${resultsHint}` : resultsHint,
  );
}
