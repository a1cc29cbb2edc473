/**
 * Compares two versions of a service's settings, for the audit log and the CLI. Invariant: the result
 * depends only on the settings. The state machine stores its text, so a change of wording needs a
 * new cluster version. Pure.
 */
import { isManagedField } from '../codec/balancing-fields.js';
import { ROLLOUT_FIELD } from '../codec/version-fields.js';
import { truncateText } from '../lib/truncate-text.js';
import { AUDIT_CHANGES_BYTES_MAX } from '../model/limits.js';
import type { Rollout } from '../model/rollout.js';
import type { ServiceSettings } from '../model/settings.js';
import { isRolloutFinished, listOldVersions, parseRollout } from './rollout.js';
import { formatVersionTag, parseSplit } from './traffic-split.js';

/** The longest name or value, so that one setting leaves space for the others. */
const VALUE_BYTES_MAX = 300;

interface SettingChange {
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

function toStateValue({ state, wait, reason, split, pendingUndo }: Rollout): Value {
  if (pendingUndo !== undefined) return { text: 'undo requested' };
  if (state === 'rolled_back') return { text: 'rolled back', detail: reason, isSecondary: true };
  if (state === 'done')
    return { text: split.weight === 100 ? 'promoted' : 'done', isSecondary: true };
  if (!wait?.isHeld) return { text: state };
  const hold = wait.cause === 'no_fallback' ? 'held after a failure' : 'held';
  return { text: state === 'paused' ? `paused and ${hold}` : hold, detail: wait.text };
}

function readVersionValues(settings: ServiceSettings): Values {
  const values = new Map<string, Value>();
  const addSecondary = (name: string, text: string) =>
    values.set(name, { text, isSecondary: true });
  const [rollout, split] = [parseRollout(settings), parseSplit(settings)];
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
 * Lists the changes to the rollout and the split. It omits what the leader
 * rewrites in between: waits, rounds, counts, baselines and shortages.
 */
export function listVersionChanges(
  before: ServiceSettings,
  after: ServiceSettings,
): SettingChange[] {
  return compare(readVersionValues(before), readVersionValues(after), 'none');
}

function listFieldChanges(before: ServiceSettings, after: ServiceSettings): SettingChange[] {
  const read = ({ policy, minimumHealthy, fields }: ServiceSettings): Values => {
    const entries = Object.entries(fields).sort(([a], [b]) => (a < b ? -1 : 1));
    if (minimumHealthy > 0) entries.unshift(['minimumHealthy', `${minimumHealthy} %`]);
    if (policy !== '') entries.unshift(['policy', policy]);
    return new Map(entries.map(([name, text]) => [name, { text: text || '""' }]));
  };
  return compare(read(before), read(after), 'unset');
}

/** Like `listVersionChanges`, but never empty if a managed field has changed. It has no JSON records. */
export function listManagedChanges(
  before: ServiceSettings,
  after: ServiceSettings,
): SettingChange[] {
  const changes = listVersionChanges(before, after);
  if (changes.length > 0) return changes;
  return listFieldChanges(before, after).flatMap((change) => {
    const { name } = change;
    if (name !== ROLLOUT_FIELD) return isManagedField(name) ? change : [];
    const from = name in before.fields ? 'set' : 'unset';
    return { name, from, to: name in after.fields ? 'rewritten' : 'unset' };
  });
}

/** Describes all changes in one bounded line, such as "policy: p2c → random; expected: 3 → 5". */
export function describeSettingsChanges(before: ServiceSettings, after: ServiceSettings): string {
  const changes = [
    ...listManagedChanges(before, after),
    ...listFieldChanges(before, after).filter(({ name }) => !isManagedField(name)),
  ];
  const limit = (text: string) => truncateText(text, VALUE_BYTES_MAX);
  const texts = changes.map(
    ({ name, from, to }) => `${limit(name)}: ${limit(from)} → ${limit(to)}`,
  );
  // JSON can escape a lone surrogate, which would not survive the encoding of a checkpoint.
  const line = texts.join('; ').toWellFormed();
  return truncateText(line, AUDIT_CHANGES_BYTES_MAX, `… (${changes.length} changes in all)`);
}
