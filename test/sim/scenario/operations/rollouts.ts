/** The operations on versions, with the part of invariant E that judges what their commands report. */
import { UNDO_REASON } from '../rollout-invariants.js';
import type { Operation } from '../scenario.js';
import { startLoad } from '../system/load.js';
import type { CommandOptions, CommandResult } from '../system/operator.js';
import type { System } from '../system/system.js';
import type { Service } from '../truth/servers.js';
import { PROGRESS_DEADLINE_MS, STEP_MS } from '../truth/timing.js';
import type { Rollout } from '../truth/versions.js';
import { reportIfInvalid } from './commands.js';
import { type Definitions, formatSeconds } from './definition.js';

const POLL_MS = 500;
const VERIFY_MS = 1_000;
/** The requests of a smoke test to each instance. */
const VERIFY_REQUESTS = 2;

type Command = Operation<'require-rollout' | 'split' | 'rollout' | 'pause' | 'resume' | 'undo'>;

const COMMAND = { describe: describeCommand, run: runCommand };

export const ROLLOUT_OPERATIONS: Definitions<Command['do'] | 'load' | 'outage'> = {
  'require-rollout': COMMAND,
  split: COMMAND,
  rollout: COMMAND,
  pause: COMMAND,
  resume: COMMAND,
  undo: COMMAND,
  load: {
    describe: ({ service, via }) => `start a busy ${via} caller of ${service}`,
    run: startLoad,
  },
  outage: {
    describe: ({ service, forMs }) =>
      `a shared dependency makes all calls to ${service} fail for ${formatSeconds(forMs)}`,
    async run(system, { service, forMs }) {
      const { truth } = system;
      const versions = truth.getVersions(truth.getService(service));
      if (versions.history !== undefined) versions.history.outages++;
      versions.outageEndsAtMs = Math.max(versions.outageEndsAtMs, truth.nowMs() + forMs);
      await system.sleep(forMs);
    },
  },
};

function formatCommand(command: Command): string {
  const { service } = command;
  if (command.do === 'require-rollout')
    return `services set ${service} --require-rollout version=${command.version}`;
  const force = 'force' in command ? ' --force' : '';
  if (command.do === 'split')
    return `split ${service} version=${command.version} --weight 0${force}`;
  if (command.do === 'pause') return `rollout pause ${service}`;
  if (command.do === 'undo') return `rollout undo ${service} --reason ${UNDO_REASON}${force}`;
  const verify = command.verify ? ` --verify ${command.verify}` : '';
  if (command.do === 'resume') return `rollout resume ${service}${verify}`;
  const times = `--every ${formatSeconds(STEP_MS)} --progress-deadline ${formatSeconds(PROGRESS_DEADLINE_MS)}`;
  return `rollout start ${service} version=${command.version} --steps ${command.steps.join()} ${times}${verify}${force}`;
}

function getKillAfterMs(command: Command): number | undefined {
  return command.do === 'rollout' ? command.killAfterMs : undefined;
}

function describeCommand(command: Command): string {
  if ('ifHeld' in command) return `if the rollout is held: rollcall ${formatCommand(command)}`;
  const afterMs = getKillAfterMs(command);
  return `rollcall ${formatCommand(command)}${afterMs ? `, and kill -9 it after ${formatSeconds(afterMs)}` : ''}`;
}

/** A command that starts or resumes a rollout is over when that has ended or needs an operator. */
async function runCommand(system: System, command: Command): Promise<void> {
  const service = system.truth.getService(command.service);
  const versions = system.truth.getVersions(service);
  if (command.do === 'require-rollout' && versions.approved !== undefined) return;
  if (command.do === 'undo' && command.ifHeld && !versions.rolloutInProgress?.isHeld) return;
  const ended = runAndCheck(system, service, command);
  if (command.do !== 'rollout' && command.do !== 'resume') return ended;
  system.run.spawn(ended);
  await Promise.race([ended, system.sleep(STEP_MS)]);
  // A rollout that is held for unhealthy instances may still be rolled back.
  for (let heldMs = 0; heldMs < PROGRESS_DEADLINE_MS; await system.sleep(POLL_MS)) {
    const rollout = versions.rolloutInProgress;
    if (rollout?.state !== 'running' || system.run.violations.length > 0) return;
    if (rollout.isHeld) heldMs += POLL_MS;
  }
}

async function runAndCheck(system: System, service: Service, command: Command): Promise<void> {
  const versions = system.truth.getVersions(service);
  const verifiers = Number('verify' in command);
  const [line, first] = [formatCommand(command), Math.max(0, versions.log.length - 1)];
  const forcedUndos = Number(command.do === 'undo' && 'force' in command);
  versions.forcedUndoCount += forcedUndos;
  versions.verifierCount += verifiers;
  const result = await system.operator.run(line, {
    isBackground: command.do === 'rollout' || verifiers > 0,
    killAfterMs: getKillAfterMs(command),
    runHook: createVerifier(system, service),
  });
  versions.verifierCount -= verifiers;
  if (result.outcome !== 'unknown') versions.forcedUndoCount -= forcedUndos;
  reportIfInvalid(system, result);
  const state = getReportedState(command, result);
  const isReported = (rollout: Rollout | undefined) =>
    rollout?.state === state && (command.do !== 'rollout' || rollout?.version === command.version);
  if (state === undefined || versions.log.slice(first).some(isReported)) return;
  const text = `${line} reports the state ${state}, which the rollout has not had`;
  system.report({ invariant: 'E', rule: 'wrong-outcome', text, service: service.name });
}

function getReportedState(command: Command, { outcome, error }: CommandResult) {
  if (outcome !== 'ok') return error.includes(' was rolled back') ? 'rolled_back' : undefined;
  if (command.do === 'rollout' || 'verify' in command) return 'done';
  if (command.do === 'undo') return 'rolled_back';
  if (command.do === 'pause') return 'paused';
  return command.do === 'resume' ? 'running' : undefined;
}

function createVerifier(system: System, service: Service): CommandOptions['runHook'] {
  const { truth } = system;
  const passes = (url: string): boolean =>
    Array.from({ length: VERIFY_REQUESTS }).every(
      () => truth.serve(new URL(url).host, service) === 'ok',
    );
  return async (command, { variables }) => {
    await system.sleep(VERIFY_MS);
    if (command !== 'true') return variables.ROLLCALL_URLS!.split(' ').every(passes) ? 0 : 1;
    truth.getVersions(service).hasBlindVerifier = true;
    return 0;
  };
}
