/** Says why an instance receives no traffic, and what changes that. All interfaces use this text. */

import type { InstanceExplanation, TrafficExplanation, TrafficReason } from '../catalog/routing.js';
import { formatVersionTag, getTagValue, hasVersion } from '../catalog/traffic-split.js';
import { hasActiveVersion, isShared } from '../catalog/version-policy.js';
import { inlineCommand } from '../lib/shell-quote.js';
import { HOSTS_SERVICE } from '../model/host-checks.js';
import type { Instance } from '../model/instance.js';
import { toOriginalId } from '../model/regions.js';
import { isRolloutFinished, type RolloutStatus } from '../model/rollout.js';
import type { PenaltyCause } from '../model/shared-penalty.js';
import type { VersionPolicy } from '../model/split.js';
import { describeInactiveCause } from './version-policy.js';

export interface TrafficContext {
  readonly versions?: VersionPolicy | undefined;
  readonly rollout?: RolloutStatus | undefined;
  /** The regions that may receive the service's traffic, the local one first. */
  readonly regions?: readonly string[];
  /** Absent for the default namespace. */
  readonly namespace?: string;
  /** The cause of the instance's shared penalty. */
  readonly penalty?: PenaltyCause | undefined;
}

type Subject = Instance & TrafficContext;
type Text = readonly [cause: string, hint: string];

const REGISTER_AGAIN = 'have its server register again';
/** The hint for a reason that only a newer member knows. */
const UPGRADE = 'upgrade rollcall, which does not know that reason';
/** The share that a suggested split gives an idle version. It is small, as it may be faulty. */
const SUGGESTED_PERCENT = 5;

const TEXT_BY_REASON: Readonly<Record<TrafficReason, (subject: Subject) => Text>> = {
  drained: (it) => ['an operator has drained it', run(it, 'undrain', `${it.service}/${it.id}`)],
  host_drained: (it) => {
    const host = it.override?.host ?? it.annotations?.drainedHost ?? '';
    return [`an operator has drained its host ${host}`, run(it, 'undrain', '--host', host)];
  },
  invalid_address: () => ['its address is invalid', 'register it with a valid address and port'],
  reported_starting: (it) => describeReport(it, 'STARTING'),
  reported_draining: (it) => describeReport(it, 'DRAINING'),
  reported_down: (it) => describeReport(it, 'DOWN'),
  maintenance: () => ['it is in maintenance mode', 'have its owner end maintenance mode'],
  no_port: () => ['it has no port', 'register it with a port'],
  session_timeout: () => ['its session timed out', REGISTER_AGAIN],
  check_timeout: () => ['a check timed out', 'have its server respond or send a heartbeat in time'],
  remote_suspect: (it) => describeReport(it, 'SUSPECT'),
  no_response: () => ['a check gets no response', 'start its server, or make it reachable'],
  no_result: () => ['a check has no result yet', 'wait for the first probe, or send a heartbeat'],
  check_failed: ({ annotations }) => [
    annotations?.neverPassed ? 'it has not passed its checks yet' : 'a check fails',
    annotations?.primary === 'standby'
      ? 'fix what the check reports, unless it tests for the primary role'
      : 'fix what the check reports',
  ],
  host_check_failed: (it) => [
    'a check of its host fails',
    `${run(it, 'instances', HOSTS_SERVICE)} and fix what the check reports`,
  ],
  restored: () => ['it was restored from a backup and is unconfirmed', REGISTER_AGAIN],
  stale_copy: (it) => ['it is a stale copy', `${run(it, 'regions')} and repair the link`],
  standby_region: describeStandby,
  restored_not_needed: () => ['enough other instances have registered again', REGISTER_AGAIN],
  idle_version: (it) => [describeIdleCause(it), suggestActivation(it)],
  zero_weight: () => [
    'it has weight 0 while other instances have a weight',
    'register it with a weight above 0',
  ],
};

const TEXT_BY_PENALTY: Readonly<Record<PenaltyCause, string>> = {
  failing: 'its requests have stopped succeeding',
  unresponsive: 'its server does not respond',
};

export function describeTraffic(
  instance: Instance,
  { receivesTraffic, reasons }: TrafficExplanation,
  context: TrafficContext = {},
): InstanceExplanation {
  const subject = { ...instance, ...context };
  const texts = reasons.map((reason) => TEXT_BY_REASON[reason]?.(subject) ?? [reason, UPGRADE]);
  const causes = texts.map(([cause]) => cause).join(', and ');
  const explanation = receivesTraffic
    ? `receives traffic${describeFallback(instance, causes, context)}`
    : `receives no traffic, because ${causes}`;
  const hints = receivesTraffic ? [] : [...new Set(texts.map(([, hint]) => hint))];
  const penalty = receivesTraffic ? context.penalty : undefined;
  return {
    id: instance.id,
    receivesTraffic,
    reasons,
    explanation,
    hints,
    ...(penalty && { penalty }),
  };
}

function describeFallback(
  instance: Instance,
  causes: string,
  { versions, penalty }: TrafficContext,
): string {
  const inactive = describeInactiveCause(instance, versions);
  const clauses = [
    instance.annotations?.failOpen ? `${causes} (--fail-open)` : causes,
    inactive && `${inactive}, because the intended version is not available`,
    penalty && `callers with a P2C policy avoid it, because ${TEXT_BY_PENALTY[penalty]}`,
  ].filter(Boolean);
  return clauses.length === 0 ? '' : `, although ${clauses.join(', and ')}`;
}

/** Returns the explanation and its hints as sentences about `subject`, such as "web/a". */
export function toTrafficSentences(
  subject: string,
  { explanation, hints }: Pick<InstanceExplanation, 'explanation' | 'hints'>,
): string[] {
  const hint = hints.length === 0 ? [] : [`To change that, ${hints.join('; and ')}.`];
  return [`${subject} ${explanation}.`, ...hint];
}

function run({ namespace }: TrafficContext, ...args: string[]): string {
  const flags = namespace ? ['--namespace', namespace] : [];
  return `run ${inlineCommand`rollcall ${args} ${flags}`}`;
}

/** A copy has the state of its original, and only that one's region knows the cause. */
function describeReport({ service, id, region }: Subject, state: string): Text {
  if (region === undefined) return [`it reports ${state}`, 'have its server report UP'];
  const command = run({}, 'why', `${service}/${toOriginalId(id)}`);
  return [`region ${region} reports it as ${state}`, `${command} in region ${region}`];
}

function describeStandby(subject: Subject): Text {
  const { service, region, regions = [], annotations } = subject;
  const order = [...new Set([region ?? regions[0], ...regions])].join();
  const args = ['services', 'set', service, '--regions', order, '--region-minimum', '1'];
  const cause = region
    ? `its region ${region} is on standby`
    : `the service has failed over to region ${annotations?.failover}`;
  const { approved } = subject.versions ?? {};
  // An unapproved version is a last resort, whatever the order of the regions.
  const isUnapproved =
    !region &&
    approved &&
    !hasActiveVersion(subject, subject.versions) &&
    !hasVersion(subject, approved);
  if (isUnapproved) {
    const approval = run(
      subject,
      'services',
      'set',
      service,
      '--require-rollout',
      `${approved.tag}=VERSION`,
    );
    return [
      cause,
      `start an instance of the approved version, or ${approval} with a version that you have verified`,
    ];
  }
  return [cause, `${run(subject, ...args)} to prefer its region`];
}

function describeIdleCause(subject: Subject): string {
  const { versions, rollout } = subject;
  const cause = describeInactiveCause(subject, versions)!;
  const isRolledBack =
    rollout?.state === 'rolled_back' && versions?.split && hasVersion(subject, versions.split);
  return isRolledBack ? `${cause} since its rollback, so it is only a last resort` : cause;
}

/** A version can be idle because of the split, for lack of approval, or both. */
function suggestActivation(subject: Subject): string {
  const { service, rollout, versions: { split, approved } = {} } = subject;
  const weight = split?.weight === 0 ? SUGGESTED_PERCENT : 100 - SUGGESTED_PERCENT;
  const awaitRollout = `let the rollout decide; ${run(subject, 'rollout', 'wait', service)}`;
  const steps: string[] = [];
  if (split && !hasActiveVersion(subject, { split })) {
    // A manual split would end the rollout, and with it the automatic rollback.
    const target = [service, formatVersionTag(split)];
    if (rollout?.state === 'done') return run(subject, 'rollout', 'undo', service);
    if (rollout?.state === 'rolled_back') return run(subject, 'rollout', 'start', ...target);
    if (rollout) return awaitRollout;
    steps.push(run(subject, 'split', ...target, '--weight', `${weight}`));
  }
  if (!approved || hasActiveVersion(subject, { approved, split: split && { ...split, weight } }))
    return steps.join();
  const value = getTagValue(subject, approved.tag);
  const version = formatVersionTag({ ...approved, value });
  // Only a version without the tag cannot have a rollout. Any other may have been rolled back.
  if (value === '') {
    const approval = run(subject, 'services', 'set', service, '--require-rollout', version);
    return [...steps, `${approval} to approve its version instead`].join(', then ');
  }
  const start = run(subject, 'rollout', 'start', service, version);
  if (rollout && !isRolloutFinished(rollout)) return `${awaitRollout}, then ${start}`;
  return isShared(split) ? `finish the split, then ${start}` : start;
}
