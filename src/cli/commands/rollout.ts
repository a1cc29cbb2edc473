/** `rollcall rollout start web version=8`: a new version gets its users step by step, and none when it fails more often than the old one. */
import { InvalidArgumentError, Option } from 'commander';
import type { Client } from '../../client/index.js';
import { fieldProblem, SHARE, SPLIT } from '../../codec/balancing-fields.js';
import { describeFared, isOver, type Judged, judge } from '../../roll/rollout.js';
import { stageOf } from '../../roll/split.js';
import { systemTime } from '../../time/system.js';
import { isRollcallError } from '../../types/errors.js';
import type { Rollout } from '../../types/rollout.js';
import { describeRollout } from '../../words/expected.js';
import { describeTime } from '../../words/sizes.js';
import type { Command, Flags } from '../context.js';
import { Failure } from '../errors.js';
import { REASON } from '../operate.js';
import { note, printLine, printObject, printText } from '../output.js';
import { isDataFormat, parseName } from '../parse.js';
import { alter, back, begin, conduct, known, rolloutLock, to } from '../rollout/act.js';
import { requireSettings } from '../settings.js';
import { untilSignal } from '../wrapped/signals.js';
import { noteDeniedReports } from './calls.js';
import { deniedIdentity, holderOf, lockFailure } from './lock.js';
import { parseVersion } from './split.js';

const STEPS = '1,5,25,100';
const EVERY_MS = 600_000;

const HELP = `
It goes on while callers say that the new version does well: after 500 answers at each step, never by the clock alone.
When that version fails more often than the old one, nobody gets it any more, and the command ends with 1. It ends with
0 after the last step.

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
  add(group, 'start', 'begin, and lead it until the end')
    .argument('<tag=value>', 'a tag that only the servers of the new version have', parseVersion)
    .addOption(
      new Option('--steps <percents>', 'how many of the users get it, step by step')
        .argParser(parseSteps)
        .default(parseSteps(STEPS), STEPS),
    )
    .duration('--every <duration>', 'stay at each step at least so long', EVERY_MS)
    .clientAction(async (client, service: string, version: string, flags: StartFlags) => {
      await checkMayLead(client, service);
      await begin(client, service, { version, steps: flags.steps, everyMs: flags.every });
      await follow(client, service, true);
    })
    .examples([
      ['web version=8', '1, 5, 25 and 100 % of the users, in 40 minutes at least'],
      ['web version=8 --steps 10,100 --every 1m', 'quicker'],
    ])
    .addHelpText('after', HELP);
  add(group, 'status', 'show where it stands, and how both versions do')
    .output()
    .quickAction(async (client, service: string, { output }: Flags) => {
      const [settings, calls, who] = await Promise.all([
        requireSettings(client, service),
        client.calls(service),
        holderOf(client, rolloutLock(service)),
      ]);
      noteDeniedReports(service, calls);
      const rollout = known(service, settings);
      const reports = calls.split === stageOf(rollout.split) ? calls.reports : [];
      const judged = judge(reports, rollout.usual);
      if (isDataFormat(output))
        return printObject({ service, ...rollout, ...judged, leader: who ?? null }, output);
      say(rollout);
      if (isOver(rollout)) return;
      const verdict = {
        well: 'does well',
        ill: 'fails too often',
        unknown: 'is not known yet to do well or ill',
      };
      printLine(
        `it ${verdict[judged.verdict]}: it failed ${describeFared(judged.new)}, the old version ${describeFared(judged.old)}`,
      );
      printText(who === undefined ? describeLeaderless(service, judged.verdict) : `led by ${who}`);
    })
    .examples([['web', 'and `-o json` for scripts']]);
  add(group, 'pause', 'stay at this share; a version that fails is taken back all the same')
    .quickAction(async (client, service: string) => {
      say(await alter(client, service, to('paused'), 'rollout paused'));
    })
    .examples([['web', 'until `rollcall rollout resume web`']]);
  add(group, 'resume', 'go on, and lead it until the end if nobody else does')
    .clientAction(async (client, service: string) => {
      await alter(client, service, to('running'), 'rollout goes on');
      await follow(client, service, false);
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

interface StartFlags {
  readonly steps: readonly number[];
  readonly every: number;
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

/** Before anybody gets the version: one that nobody can take back is worse than none. */
async function checkMayLead(client: Client, service: string): Promise<void> {
  const path = rolloutLock(service);
  try {
    await (await client.lock(path).acquire({ timeoutMs: 0 })).release();
  } catch (error) {
    // Somebody leads it already.
    if (isRollcallError(error, 'TIMEOUT')) return;
    throw lockFailure(error, path, await deniedIdentity(client, error, path));
  }
}

/** To the end of the rollout. `isPatient`: also while somebody else leads it. */
async function follow(client: Client, service: string, isPatient: boolean): Promise<void> {
  // Users have the new version by now: whatever comes of this question, somebody must lead.
  const who = await holderOf(client, rolloutLock(service)).catch(() => undefined);
  if (who !== undefined) {
    if (!isPatient) return note(`it goes on: ${who} leads it`);
    note(`${who} leads this rollout: this command goes on when that ends`);
  } else if (!isPatient) {
    note('nobody else leads it: this command leads it until the end');
  }
  await untilSignal(async (signal) => {
    try {
      tellEnd(service, await conduct({ client, service, time: systemTime, say }, signal));
    } catch (error) {
      if (!signal.aborted) throw error;
      note(`nobody leads it now: go on with \`rollcall rollout resume ${service}\``);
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
  throw new Failure(
    `${service}: ${describeRollout(rollout)}`,
    `\`rollcall calls ${service}\` shows which servers failed`,
  );
}

/** While nobody leads it, nobody takes a bad version back either. */
export function describeLeaderless(service: string, verdict: Judged['verdict']): string {
  const undo = `take it back with \`rollcall rollout undo ${service}\`, or `;
  return `nobody leads it: ${verdict === 'ill' ? undo : ''}go on with \`rollcall rollout resume ${service}\``;
}
