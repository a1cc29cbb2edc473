/**
 * `rollcall rollout`: canary releases. `rollout start web version=8` shifts traffic to a new
 * version step by step, and rolls back if it performs worse than the old one.
 */
import { InvalidArgumentError, Option } from 'commander';
import { describeStep, isOver, stepStatus } from '../../catalog/rollout.js';
import { DEFAULT_LIMITS, type Verdict } from '../../catalog/rollout-verdict.js';
import { stageOf } from '../../catalog/split.js';
import type { Client } from '../../client/index.js';
import { fieldProblem, OFF, SHARE, SPLIT } from '../../codec/balancing-fields.js';
import { describeRollout } from '../../format/expected-instances.js';
import { describeDuration, describeTime } from '../../format/units.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { HOOK_MS_DEFAULT } from '../../model/client-limits.js';
import { isRollcallError } from '../../model/errors.js';
import type { Rollout } from '../../model/rollout.js';
import type { Command, Flags } from '../context.js';
import { Failure } from '../errors.js';
import { leaveInitToShell, untilSignal } from '../exec/signals.js';
import { REASON } from '../instance-actions.js';
import { note, printLine, printObject, printText } from '../output.js';
import { isDataFormat, parseDurationOption, parseName } from '../parse.js';
import {
  alter,
  back,
  begin,
  conduct,
  known,
  newInstances,
  rolloutLock,
  to,
} from '../rollout/apply-step.js';
import { checkVerifyFlag, type Verify, verifyWith } from '../rollout/verify.js';
import { requireSettings } from '../settings.js';
import { noteDeniedReports } from './calls.js';
import { deniedIdentity, holderOf, lockFailure } from './lock.js';
import { parseVersion } from './split.js';

const STEPS = '1,5,25,100';
const EVERY_MS = 600_000;

const HELP = `
A step advances after --every, once callers have reported 500 responses of the new version and none of them sees it do
worse than the old one. The version is rolled back, with exit code 1, if it fails more often, returns more 4xx, or has a
median latency beyond both latency limits. The exit code is 0 after the last step.

The --verify command runs through the shell once at each step, with ROLLCALL_SERVICE, ROLLCALL_VERSION (as version=8),
ROLLCALL_WEIGHT (percent) and ROLLCALL_URLS (the new version's instances, separated by spaces). Its failure or timeout
rolls back. Where no caller reports, its success advances the step after --every. The command is not stored, so
\`rollcall rollout resume\` needs the flag again.

Where it stands is written among the settings of the service. If this command ends early, the share stays as it is, and
nobody takes a bad version back: \`rollcall rollout resume\` goes on from there, on any machine. Setting the split by hand
ends the rollout.`;

export function addRollout(program: Command): void {
  const group = program
    .child('rollout', 'give users a new version step by step, and take it back when it fails')
    .examples([
      ['start web version=8', '1, 5, 25 and 100 % of the users, in 40 minutes at least'],
      ['undo web', 'all users get the old version again, at once'],
    ]);
  addStart(group);
  add(group, 'status', 'show where it stands, and how both versions do')
    .output()
    .quickAction(printStatus)
    .examples([['web', 'and `-o json` for scripts']]);
  add(group, 'pause', 'stay at this share; a version that fails is taken back all the same')
    .quickAction(async (client, service: string) => {
      say(await alter(client, service, to('paused'), 'rollout paused'));
    })
    .examples([['web', 'until `rollcall rollout resume web`']]);
  addVerifyOptions(add(group, 'resume', 'go on, and lead it until the end if nobody else does'))
    .clientAction(async (client, service: string, flags: VerifyFlags) => {
      const verify = verifyOf(service, flags);
      const resume = (rollout: Rollout): Rollout => {
        const running = to('running')(rollout);
        checkVerifyFlag(service, rollout, verify !== undefined);
        return running;
      };
      await alter(client, service, resume, 'rollout goes on');
      await follow(client, service, { isPatient: false, verify });
    })
    .examples([['web', 'also when the machine that led it is gone']]);
  add(group, 'undo', 'give all users the old version again, at once')
    .option('--reason <text>', REASON)
    .quickAction(async (client, service: string, { reason }: { reason?: string }) => {
      say(await alter(client, service, back(reason ?? 'it was undone by hand'), reason));
    })
    .examples([['web --reason "slow pages"', 'nobody else needs to be running']]);
}

function add(group: Command, name: string, about: string): Command {
  return group.child(name, about).argument('<service>', 'name of the service', parseName);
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
  const start = add(group, 'start', 'begin, and lead it until the end')
    .argument('<tag=value>', 'a tag that only the servers of the new version have', parseVersion)
    .addOption(
      new Option('--steps <percents>', 'how many of the users get it, step by step')
        .argParser(parseSteps)
        .default(parseSteps(STEPS), STEPS),
    )
    .duration('--every <duration>', 'stay at each step at least so long', EVERY_MS)
    .option(
      '--max-latency-ratio <factor>',
      'roll back at this multiple of the old median latency; off ignores latency',
      limitParser(1, 100),
      latencyRatio,
    )
    .addOption(
      new Option('--max-latency-increase <duration>', 'but only if the median is this much higher')
        .argParser(parseDurationOption)
        .default(latencyIncreaseMs, describeDuration(latencyIncreaseMs)),
    )
    .option(
      '--max-4xx-increase <points>',
      'roll back if the share of 4xx is this many points higher; off ignores 4xx',
      limitParser(0, 100),
      clientErrorPoints,
    );
  addVerifyOptions(start)
    .clientAction(runStart)
    .examples([
      ['web version=8', '1, 5, 25 and 100 % of the users, in 40 minutes at least'],
      ['web version=8 --steps 10,100 --every 1m', 'quicker'],
      ['web version=8 --verify ./smoke-test.sh', 'also for callers without the SDK'],
    ])
    .addHelpText('after', HELP);
}

function addVerifyOptions(command: Command): Command {
  return command
    .option('--verify <command>', 'run this at each step; its failure rolls back', parseCommand)
    .duration('--verify-timeout <duration>', 'fail a run that takes longer', HOOK_MS_DEFAULT)
    .hook('preAction', () => {
      if (command.getOptionValue('verify') !== undefined) leaveInitToShell();
    });
}

function verifyOf(service: string, { verify, verifyTimeout }: VerifyFlags): Verify | undefined {
  return verify === undefined ? undefined : verifyWith(service, verify, verifyTimeout);
}

async function runStart(
  client: Client,
  service: string,
  version: string,
  flags: StartFlags,
): Promise<void> {
  const verify = verifyOf(service, flags);
  await checkMayLead(client, service);
  await begin(client, service, {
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
  await follow(client, service, { isPatient: true, verify });
}

async function printStatus(client: Client, service: string, { output }: Flags): Promise<void> {
  const [settings, calls, who] = await Promise.all([
    requireSettings(client, service),
    client.calls(service),
    holderOf(client, rolloutLock(service)),
  ]);
  noteDeniedReports(service, calls);
  const rollout = known(service, settings);
  const status = stepStatus(rollout, {
    reports: calls.split === stageOf(rollout.split) ? calls.reports : [],
    forMs: Date.now() - rollout.since,
    hasInstances: (await newInstances(client, service, rollout)).length > 0,
  });
  if (isDataFormat(output))
    return printObject({ service, ...rollout, ...status, leader: who ?? null }, output);
  say(rollout);
  if (isOver(rollout)) return;
  for (const line of describeStep(status)) printLine(line);
  printText(
    who === undefined ? describeLeaderless(service, rollout, status.verdict) : `led by ${who}`,
  );
}

function limitParser(above: number, max: number): (text: string) => number | 'off' {
  return (text) => {
    if (text === OFF) return OFF;
    const limit = Number(text);
    if (/^\d+(\.\d\d?)?$/.test(text) && limit > above && limit <= max) return limit;
    throw new InvalidArgumentError(
      `Expected ${OFF}, or a number above ${above} and up to ${max} with at most two decimals.`,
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
  if (texts.some((step) => fieldProblem(SPLIT[1], step) !== undefined))
    throw new InvalidArgumentError(`Expected percents as in ${STEPS}, each ${SHARE}.`);
  if (steps.some((step, i) => step <= (steps[i - 1] ?? 0)))
    throw new InvalidArgumentError(`Expected steps that rise, as in ${STEPS}.`);
  return steps;
}

function say(rollout: Rollout): void {
  printText(`${describeRollout(rollout)}; since ${describeTime(rollout.since, Date.now())}`);
}

/**
 * Checks that this client may take the rollout lock before any traffic is shifted. Otherwise the
 * rollout would start with no process able to roll it back.
 */
async function checkMayLead(client: Client, service: string): Promise<void> {
  const path = rolloutLock(service);
  try {
    await (await client.lock(path).acquire({ timeoutMs: 0 })).release();
  } catch (error) {
    // A timeout means that another process holds the lock and already drives the rollout.
    if (isRollcallError(error, 'TIMEOUT')) return;
    throw lockFailure(error, path, await deniedIdentity(client, error, path));
  }
}

/**
 * Drives the rollout to completion. If another process drives it, returns at once, or with
 * `waitForLock` stands by to take over.
 */
async function follow(
  client: Client,
  service: string,
  { isPatient, verify }: { readonly isPatient: boolean; readonly verify: Verify | undefined },
): Promise<void> {
  // Ignore lookup errors: the new version already has traffic, so some process must drive the
  // rollout.
  const who = await holderOf(client, rolloutLock(service)).catch(() => undefined);
  if (who !== undefined) {
    if (!isPatient) return note(`it goes on: ${who} leads it`);
    note(`${who} leads this rollout: this command goes on when that ends`);
  } else if (!isPatient) {
    note('nobody else leads it: this command leads it until the end');
  }
  await untilSignal(async (signal) => {
    try {
      tellEnd(service, await conduct({ client, service, time: systemTime, say, verify }, signal));
    } catch (error) {
      if (!signal.aborted) throw error;
      note(`nobody leads it now: go on with ${resumeLine(service, verify !== undefined)}`);
    }
  });
}

function tellEnd(service: string, rollout: Rollout | undefined): void {
  if (rollout === undefined)
    throw new Failure(
      `the split of ${service} was set by hand: the rollout is over`,
      `see \`rollcall split ${service}\``,
    );
  if (rollout.state === 'done') return say(rollout);
  const results = `\`rollcall calls ${service}\` shows the results of each instance`;
  throw new Failure(
    `${service}: ${describeRollout(rollout)}`,
    rollout.requiresVerify ? `see the output of the --verify command; ${results}` : results,
  );
}

/**
 * Describes a rollout that no process drives, and how to continue it. In that state a failing
 * version is not rolled back automatically.
 */
export function describeLeaderless(
  service: string,
  { requiresVerify }: Pick<Rollout, 'requiresVerify'>,
  verdict: Verdict,
): string {
  const undo = `take it back with \`rollcall rollout undo ${service}\`, or `;
  return `nobody leads it: ${verdict === 'failing' ? undo : ''}go on with ${resumeLine(service, requiresVerify)}`;
}

function resumeLine(service: string, requiresVerify: boolean): string {
  return `\`rollcall rollout resume ${service}${requiresVerify ? ' --verify COMMAND' : ''}\``;
}
