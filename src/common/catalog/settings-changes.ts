/**
 * Compares two versions of a service's settings or release state, for the audit log and the CLI.
 * Invariant: the result depends only on the two versions. The state machine stores this text in the
 * audit log, so a change of its wording needs a new cluster version. Pure.
 */
import { truncateText } from '../lib/truncate-text.js';
import { AUDIT_CHANGES_BYTES_MAX } from '../model/limits.js';
import type { ReleaseStatus } from '../model/release.js';
import { isRolloutFinished, type RolloutStatus } from '../model/rollout.js';
import type { ServiceSettings } from '../model/settings.js';
import { listOldVersions } from './rollout.js';
import { formatVersionTag } from './traffic-split.js';

/** The longest name or value, so that one setting leaves space for the others. */
const VALUE_BYTES_MAX = 300;

export interface SettingChange {
  readonly name: string;
  readonly from: string;
  readonly to: string;
}

interface Value {
  readonly text: string;
  /** An explanation of the new value. It is not compared. */
  readonly detail?: string;
  /** True if the removal of this value follows from another change, and is not listed. */
  readonly isSecondary?: boolean;
}

type Values = ReadonlyMap<string, Value>;

function compare(before: Values, after: Values, absent: string): SettingChange[] {
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((name) => {
    const [from, to] = [before.get(name), after.get(name)];
    if (from?.text === to?.text || (to === undefined && from?.isSecondary)) return [];
    const detail = to?.detail ? ` (${to.detail})` : '';
    return { name, from: from?.text ?? absent, to: `${to?.text ?? absent}${detail}` };
  });
}

function toStateValue({ state, wait, reason, split, pendingUndo }: RolloutStatus): Value {
  if (pendingUndo !== undefined) return { text: 'undo requested' };
  if (state === 'rolled_back') return { text: 'rolled back', detail: reason, isSecondary: true };
  if (state === 'done')
    return { text: split.weight === 100 ? 'promoted' : 'done', isSecondary: true };
  if (!wait?.isHeld) return { text: state };
  const hold = wait.cause === 'no_fallback' ? 'held after a failure' : 'held';
  return { text: state === 'paused' ? `paused and ${hold}` : hold, detail: wait.text };
}

function readVersionValues({ rollout, split }: ReleaseStatus): Values {
  const values = new Map<string, Value>();
  const addSecondary = (name: string, text: string) =>
    values.set(name, { text, isSecondary: true });
  if (rollout !== undefined)
    values.set(`rollout ${formatVersionTag(rollout.split)}`, toStateValue(rollout));
  if (split !== undefined) {
    values.set(`split ${formatVersionTag(split)}`, { text: `${split.weight} %` });
    const oldVersions = listOldVersions(split).map(formatVersionTag);
    if (oldVersions.length > 0) addSecondary('old version', oldVersions.join(', '));
  }
  if (rollout !== undefined && !isRolloutFinished(rollout)) {
    const { steps, requiresVerify, verification } = rollout;
    addSecondary('steps', `${steps.join(', ')} %${requiresVerify ? ' with --verify' : ''}`);
    if (verification) addSecondary('verification', verification === 'passed' ? 'passed' : 'failed');
  }
  return values;
}

/**
 * Lists the changes to the rollout, the split and the approved version. It omits what the leader
 * rewrites in between: waits, rounds, counts, baselines and shortages.
 */
export function listReleaseChanges(before: ReleaseStatus, after: ReleaseStatus): SettingChange[] {
  const readApproved = ({ approved }: ReleaseStatus): Values =>
    new Map(approved && [['requireRollout', { text: formatVersionTag(approved) }]]);
  return [
    ...compare(readVersionValues(before), readVersionValues(after), 'none'),
    ...compare(readApproved(before), readApproved(after), 'unset'),
  ];
}

/**
 * Returns what an audit entry with the action `settings` has changed, which only the names in its
 * `changes` tell. A change of the split without an actor is a step of a rollout.
 */
export function classifySettingsEntry({
  actor,
  changes = '',
}: {
  readonly actor: string;
  readonly changes?: string | undefined;
}): 'settings' | 'rollout' | 'split' {
  if (/^(?:rollout |steps: |verification: )/.test(changes)) return 'rollout';
  if (!/^(?:split |old version: )/.test(changes)) return 'settings';
  return actor === '' || changes.includes('; rollout ') ? 'rollout' : 'split';
}

export function listSettingsChanges(
  before: ServiceSettings,
  after: ServiceSettings,
): SettingChange[] {
  const read = ({ policy, minimumHealthy, fields }: ServiceSettings): Values => {
    const entries = Object.entries(fields).sort(([a], [b]) => (a < b ? -1 : 1));
    if (minimumHealthy > 0) entries.unshift(['minimumHealthy', `${minimumHealthy} %`]);
    if (policy !== '') entries.unshift(['policy', policy]);
    return new Map(entries.map(([name, text]) => [name, { text: text || '""' }]));
  };
  return compare(read(before), read(after), 'unset');
}

/** Describes changes in one bounded line, such as "policy: p2c → random; expected: 3 → 5". */
export function describeChanges(changes: readonly SettingChange[]): string {
  const limit = (text: string) => truncateText(text, VALUE_BYTES_MAX);
  const texts = changes.map(
    ({ name, from, to }) => `${limit(name)}: ${limit(from)} → ${limit(to)}`,
  );
  // JSON can escape a lone surrogate, which would not survive the encoding of a checkpoint.
  const line = texts.join('; ').toWellFormed();
  return truncateText(line, AUDIT_CHANGES_BYTES_MAX, `… (${changes.length} changes in all)`);
}
