/**
 * Checks the value history (V1, V2) against the writes in the log, with an independent
 * implementation of the retention rules. The history must contain every value that was current for
 * ten seconds or was replaced by a different or a named actor, with its metadata, and nothing else.
 * If more values were replaced than can be retained, the most recent of those that were current for
 * ten seconds must be there.
 */

import type { Command } from '../../../src/common/model/command.js';
import type { TreeEvent } from '../../../src/common/model/event.js';
import type { Tree } from '../../../src/server/state/state-machine.js';
import type { ReportViolation } from '../interfaces.js';

const STABLE_AFTER_MS = 10_000;
/**
 * Minimum number of old values that the history retains per path, however many others are replaced
 * there.
 */
const RETAINED_MIN = 10;

interface Value {
  readonly data: Uint8Array;
  readonly revision: number;
  readonly time: number;
  readonly writer: string;
}

interface ReplacedValue extends Value {
  readonly endedAt: number;
  readonly endedBy: string;
  readonly wasStable: boolean;
}

export class ValueHistoryChecker {
  readonly #tree: Pick<Tree, 'listOldValues'>;
  readonly #reportViolation: ReportViolation;
  readonly #currentValues = new Map<string, Value>();
  readonly #replacedValues = new Map<string, ReplacedValue[]>();

  constructor(tree: Pick<Tree, 'listOldValues'>, reportViolation: ReportViolation) {
    this.#tree = tree;
    this.#reportViolation = reportViolation;
  }

  /**
   * Updates the expected history after an entry was applied, and compares it with the state
   * machine's.
   */
  onEntryApplied({ envelope, body }: Command, time: number, events: readonly TreeEvent[]): void {
    const declaredActor = 'by' in body ? (body.by?.actor ?? '') : '';
    const actor = formatActor(declaredActor, envelope.identities);
    for (const event of events) this.#trackEvent(event, actor, time, declaredActor !== '');
    for (const path of new Set(events.map((event) => event.path))) this.#compare(path);
  }

  #trackEvent(event: TreeEvent, actor: string, time: number, isActorNamed: boolean): void {
    const { type, path, data, stat, revision } = event;
    if (type === 'overridden') return;
    const previous = this.#currentValues.get(path);
    const isSame = type === 'changed' && previous !== undefined && isEqual(previous.data, data);
    if (previous !== undefined && previous.data.length > 0 && !isSame) {
      const wasStable = time - previous.time >= STABLE_AFTER_MS;
      const replaced = { ...previous, endedAt: revision, endedBy: actor, wasStable };
      const isRetained = isActorNamed || wasStable || previous.writer !== actor;
      if (isRetained)
        this.#replacedValues.set(path, [...(this.#replacedValues.get(path) ?? []), replaced]);
    }
    if (type === 'deleted') this.#currentValues.delete(path);
    else if (previous !== undefined || hasValueHistory(event))
      this.#currentValues.set(path, { data, revision, time: stat.modifyTime, writer: actor });
  }

  #compare(path: string): void {
    const expected = this.#replacedValues.get(path) ?? [];
    const retained = this.#tree.listOldValues(path).map(({ revision, actor, end, data }) => {
      return formatValue({
        revision,
        writer: actor,
        endedAt: end!.revision,
        endedBy: end!.actor,
        data,
      });
    });
    const unexpected = retained.find(
      (text) => !expected.some((value) => formatValue(value) === text),
    );
    if (unexpected !== undefined)
      this.#reportViolation(
        `V1: the value history of ${path} contains a value that was never written: ${unexpected}`,
      );
    const stableValues = expected.filter((value) => value.wasStable).slice(-RETAINED_MIN);
    const required = expected.length <= RETAINED_MIN ? expected : stableValues;
    const missing = required.find((value) => !retained.includes(formatValue(value)));
    if (missing !== undefined)
      this.#reportViolation(`V1: the value history of ${path} is missing ${formatValue(missing)}`);
  }
}

/**
 * Formats the actor: the self-declared name plus the authenticated identity, or the IP address if
 * there is none. Never includes any part of a password.
 */
function formatActor(declaredActor: string, identities: readonly string[]): string {
  const clientIdentities = identities.filter((identity) => !identity.startsWith('member:'));
  const [authenticated = clientIdentities[0] ?? ''] = clientIdentities.filter(
    (identity) => !identity.startsWith('ip:'),
  );
  const name = authenticated.startsWith('digest:')
    ? authenticated.split(':').slice(0, 2).join(':')
    : authenticated;
  return [declaredActor, name].filter((text) => text !== '').join(' as ');
}

/**
 * Returns true if the node has a value history. Ephemeral, TTL and sequential nodes and services
 * have none.
 */
function hasValueHistory({ path, stat }: TreeEvent): boolean {
  const isSequential = path.endsWith(String(stat.sequence).padStart(10, '0'));
  const isPersistent = stat.kind === 'persistent' || stat.kind === 'container';
  return isPersistent && !isSequential && !path.startsWith('/services');
}

function formatValue(value: Omit<ReplacedValue, 'time' | 'wasStable'>): string {
  const { revision, writer, endedAt, endedBy, data } = value;
  const text = Buffer.from(data).toString('base64');
  return `${revision} by "${writer}", ended at ${endedAt} by "${endedBy}": ${text}`;
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
