/**
 * `rollcall rollout`: canary releases. `rollout start web version=8` shifts traffic to a new
 * version step by step, and rolls back if it performs worse than the old one.
 */
import { InvalidArgumentError, Option } from 'commander';
import { DEFAULT_LIMITS, type RolloutVerdict } from '../../../catalog/canary-analysis.js';
import {
  describeStep,
  getStepStatus,
  isRolloutFinished,
  MANUAL_ROLLBACK_REASON,
  rolloutLockPath,
} from '../../../catalog/rollout.js';
import { getStageKey } from '../../../catalog/traffic-split.js';
import type { Client } from '../../../client/index.js';
import {
  OFF,
  SPLIT_FIELD_NAMES,
  SPLIT_WEIGHT_REQUIREMENT,
  validateSettingsField,
} from '../../../codec/balancing-fields.js';
import { describeRollout } from '../../../format/instance-counts.js';
import { describeDuration, describeTime } from '../../../format/units.js';
import { systemTime } from '../../../lib/time/system-clock.js';
import { HOOK_MS_DEFAULT } from '../../../model/client-limits.js';
import { isRollcallError } from '../../../model/errors.js';
import type { Rollout } from '../../../model/rollout.js';
import type { Command, Flags } from '../../command-helpers.js';
import { Failure } from '../../errors.js';
import { execInitShellIfPid1, runUntilSignal } from '../../exec/signals.js';
import { REASON_HELP } from '../../instance-actions.js';
import { isDataFormat, parseDurationOption, parseName } from '../../option-parsers.js';
import { note, printLine, printObject, printText } from '../../output.js';
import { requireSettings } from '../../service-settings.js';
import { warnAboutDeniedReports } from '../calls.js';
import { findDeniedIdentity, getLockHolder, toLockFailure } from '../lock.js';
import { parseVersion } from '../split.js';
import {
  driveRollout,
  readNewVersionInstances,
  requireRollout,
  rollBackWith,
  startRollout,
  transitionTo,
  updateRollout,
} from './rollout-controller.js';
import { checkVerifyFlag, createCommandVerifier, type Verify } from './step-verification.js';

const DEFAULT_STEPS = '1,5,25,100';
const DEFAULT_STEP_MS = 600_000;

const HELP = `
A step advances after --every, once callers have reported 500 responses of the new version and no caller sees it perform
worse than the old one. The version is rolled back, with exit code 1, if it fails more often, returns more 4xx, or has a
median latency beyond both latency limits. The exit code is 0 after the last step.

The --verify command runs through the shell once at each step, with ROLLCALL_SERVICE, ROLLCALL_VERSION (as version=8),
ROLLCALL_WEIGHT (percent) and ROLLCALL_URLS (the new version's instances, separated by spaces). Its failure or timeout
rolls back. If no caller reports, its success advances the step after --every. The command is not stored, so
\`rollcall rollout resume\` needs the flag again.

The rollout's state is stored in the service's settings. If this command exits early, the traffic split stays as it is and
a bad version is not rolled back: \`rollcall rollout resume\` continues from there, on any machine. Setting the split manually
ends the rollout.`;

export function addRollout(program: Command): void {
  const group = program
    .child('rollout', 'shift traffic to a new version step by step, and roll back if it fails')
    .examples([
      ['start web version=8', '1, 5, 25 and 100% of users, over at least 40 minutes'],
      ['undo web', 'roll back all users to the old version immediately'],
    ]);
  addStart(group);
  addServiceSubcommand(
    group,
    'status',
    'show the progress of a rollout and the results of both versions',
  )
    .output()
    .quickAction(printStatus)
    .examples([['web', 'add `-o json` for scripts']]);
  addServiceSubcommand(
    group,
    'pause',
    'hold the current percentage; a failing version is still rolled back',
  )
    .quickAction(async (client, service: string) => {
      printRollout(await updateRollout(client, service, transitionTo('paused'), 'rollout paused'));
    })
    .examples([['web', 'until `rollcall rollout resume web`']]);
  addVerifyOptions(
    addServiceSubcommand(
      group,
      'resume',
      'continue a rollout, and drive it if no other process does',
    ),
  )
    .clientAction(async (client, service: string, flags: VerifyFlags) => {
      const verify = createVerifier(service, flags);
      const resume = (rollout: Rollout): Rollout => {
        const runningRollout = transitionTo('running')(rollout);
        checkVerifyFlag(service, rollout, verify !== undefined);
        return runningRollout;
      };
      await updateRollout(client, service, resume, 'rollout resumed');
      await runRollout(client, service, { waitForLock: false, verify });
    })
    .examples([['web', 'also works after the machine that drove it has failed']]);
  addServiceSubcommand(group, 'undo', 'roll back all users to the old version immediately')
    .option('--reason <text>', REASON_HELP)
    .quickAction(async (client, service: string, { reason }: { reason?: string }) => {
      printRollout(
        await updateRollout(
          client,
          service,
          rollBackWith(reason ?? MANUAL_ROLLBACK_REASON),
          reason,
        ),
      );
    })
    .examples([['web --reason "slow pages"', 'works even if no process drives the rollout']]);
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
  readonly maxLatencyRatio: number | 'off';
  readonly maxLatencyIncrease: number;
  readonly max4xxIncrease: number | 'off';
}

function addStart(group: Command): void {
  const { latencyRatio, latencyIncreaseMs, clientErrorPoints } = DEFAULT_LIMITS;
  const startCommand = addServiceSubcommand(
    group,
    'start',
    'start a rollout and drive it to completion',
  )
    .argument('<tag=value>', 'a tag that only the servers of the new version have', parseVersion)
    .addOption(
      new Option('--steps <percents>', 'percentage of users on the new version at each step')
        .argParser(parseSteps)
        .default(parseSteps(DEFAULT_STEPS), DEFAULT_STEPS),
    )
    .duration('--every <duration>', 'minimum duration of each step', DEFAULT_STEP_MS)
    .option(
      '--max-latency-ratio <factor>',
      'roll back at this multiple of the old median latency; off ignores latency',
      createLimitParser(1, 100),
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
      createLimitParser(0, 100),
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

async function runStart(
  client: Client,
  service: string,
  version: string,
  flags: StartFlags,
): Promise<void> {
  const verify = createVerifier(service, flags);
  await checkLockPermission(client, service);
  await startRollout(client, service, {
    version,
    steps: flags.steps,
    everyMs: flags.every,
    limits: {
      latencyRatio: flags.maxLatencyRatio,
      latencyIncreaseMs: flags.maxLatencyIncrease,
      clientErrorPoints: flags.max4xxIncrease,
    },
    requiresVerify: verify !== undefined,
  });
  await runRollout(client, service, { waitForLock: true, verify });
}

async function printStatus(client: Client, service: string, { output }: Flags): Promise<void> {
  const [settings, calls, driver] = await Promise.all([
    requireSettings(client, service),
    client.calls(service),
    getLockHolder(client, rolloutLockPath(service)),
  ]);
  warnAboutDeniedReports(service, calls);
  const rollout = requireRollout(service, settings);
  const status = getStepStatus(rollout, {
    reports: calls.split === getStageKey(rollout.split) ? calls.reports : [],
    elapsedMs: Date.now() - rollout.since,
    hasInstances: (await readNewVersionInstances(client, service, rollout)).length > 0,
  });
  if (isDataFormat(output))
    return printObject({ service, ...rollout, ...status, leader: driver ?? null }, output);
  printRollout(rollout);
  if (isRolloutFinished(rollout)) return;
  for (const line of describeStep(status)) printLine(line);
  printText(
    driver === undefined
      ? describeUndriven(service, rollout, status.verdict)
      : `driven by ${driver}`,
  );
}

function createLimitParser(exclusiveMin: number, max: number): (text: string) => number | 'off' {
  return (text) => {
    if (text === OFF) return OFF;
    const limit = Number(text);
    if (/^\d+(\.\d\d?)?$/.test(text) && limit > exclusiveMin && limit <= max) return limit;
    throw new InvalidArgumentError(
      `Expected ${OFF}, or a number above ${exclusiveMin} and up to ${max} with at most two decimals.`,
    );
  };
}

/**
 * Rejects an empty command, such as one from an unset shell variable, because it would succeed at
 * every step.
 */
function parseCommand(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('Expected a command.');
  return text;
}

function parseSteps(text: string): readonly number[] {
  const texts = text.split(',').map((step) => step.trim().replace(/%$/, ''));
  const steps = texts.map(Number);
  if (texts.some((step) => validateSettingsField(SPLIT_FIELD_NAMES[1], step) !== undefined))
    throw new InvalidArgumentError(
      `Expected percentages such as ${DEFAULT_STEPS}, each ${SPLIT_WEIGHT_REQUIREMENT}.`,
    );
  if (steps.some((step, i) => step <= (steps[i - 1] ?? 0)))
    throw new InvalidArgumentError(`Expected increasing steps, such as ${DEFAULT_STEPS}.`);
  return steps;
}

function printRollout(rollout: Rollout): void {
  printText(`${describeRollout(rollout)}; since ${describeTime(rollout.since, Date.now())}`);
}

/**
 * Checks that this client may take the rollout lock before any traffic is shifted. Otherwise the
 * rollout would start with no process able to roll it back.
 */
async function checkLockPermission(client: Client, service: string): Promise<void> {
  const path = rolloutLockPath(service);
  try {
    await (await client.lock(path).acquire({ timeoutMs: 0 })).release();
  } catch (error) {
    // A timeout means that another process holds the lock and already drives the rollout.
    if (isRollcallError(error, 'TIMEOUT')) return;
    throw toLockFailure(error, path, await findDeniedIdentity(client, error, path));
  }
}

/**
 * Drives the rollout to completion. If another process drives it, returns at once, or with
 * `waitForLock` stands by to take over.
 */
async function runRollout(
  client: Client,
  service: string,
  { waitForLock, verify }: { readonly waitForLock: boolean; readonly verify: Verify | undefined },
): Promise<void> {
  // Ignore a failed lookup of the lock holder: the new version already receives traffic, so this
  // process must go on to supervise the rollout.
  const driver = await getLockHolder(client, rolloutLockPath(service)).catch(() => undefined);
  if (driver !== undefined) {
    if (!waitForLock) return note(`the rollout continues, driven by ${driver}`);
    note(`${driver} drives this rollout; this command takes over if that process exits`);
  } else if (!waitForLock) {
    note('no other process drives the rollout; this command will drive it to completion');
  }
  await runUntilSignal(async (signal) => {
    try {
      reportOutcome(
        service,
        await driveRollout(
          { client, service, time: systemTime, onProgress: printRollout, verify },
          signal,
        ),
      );
    } catch (error) {
      if (!signal.aborted) throw error;
      note(
        `no process drives the rollout now: continue with ${formatResumeCommand(service, verify !== undefined)}`,
      );
    }
  });
}

function reportOutcome(service: string, rollout: Rollout | undefined): void {
  if (rollout === undefined)
    throw new Failure(
      `the split of ${service} was set manually, which ended the rollout`,
      `see \`rollcall split ${service}\``,
    );
  if (rollout.state === 'done') return printRollout(rollout);
  const resultsHint = `\`rollcall calls ${service}\` shows the results of each instance`;
  throw new Failure(
    `${service}: ${describeRollout(rollout)}`,
    rollout.requiresVerify ? `see the output of the --verify command; ${resultsHint}` : resultsHint,
  );
}

/**
 * Returns a warning that no process is supervising the rollout, with the command that resumes it.
 * Until then, a failing version is not rolled back automatically.
 */
export function describeUndriven(
  service: string,
  { requiresVerify }: Pick<Rollout, 'requiresVerify'>,
  verdict: RolloutVerdict,
): string {
  const undoHint = `roll back with \`rollcall rollout undo ${service}\`, or `;
  return `no process drives the rollout: ${verdict === 'failing' ? undoHint : ''}continue with ${formatResumeCommand(service, requiresVerify)}`;
}

function formatResumeCommand(service: string, requiresVerify: boolean): string {
  return `\`rollcall rollout resume ${service}${requiresVerify ? ' --verify COMMAND' : ''}\``;
}
