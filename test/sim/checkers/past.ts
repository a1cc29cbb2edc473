/**
 * Checks the value history (V1, V2) against the writes in the log, with an independent
 * implementation of the retention rules. The history must contain every value that was current for
 * ten seconds or was replaced by a different actor, with its metadata, and nothing else. If more
 * values were replaced than can be retained, the most recent of those that were current for ten
 * seconds must be there.
 */

import type { Command } from '../../../src/model/command.js';
import type { TreeEvent } from '../../../src/model/event.js';
import type { Tree } from '../../../src/state/state-machine.js';
import type { Problem } from '../parts.js';

const STOOD_MS = 10_000;
/**
 * Minimum number of old values that the history retains per path, however many others are replaced
 * there.
 */
const KEPT_MIN = 10;

interface Value {
  readonly data: Uint8Array;
  readonly revision: number;
  readonly time: number;
  readonly who: string;
}

interface Ended extends Value {
  readonly endedAt: number;
  readonly endedBy: string;
  readonly hadStood: boolean;
}

export class Past {
  readonly #tree: Pick<Tree, 'listOldValues'>;
  readonly #problem: Problem;
  readonly #present = new Map<string, Value>();
  readonly #ended = new Map<string, Ended[]>();

  constructor(tree: Pick<Tree, 'listOldValues'>, problem: Problem) {
    this.#tree = tree;
    this.#problem = problem;
  }

  /**
   * Updates the expected history after an entry was applied, and compares it with the state
   * machine's.
   */
  look({ envelope, body }: Command, time: number, events: readonly TreeEvent[]): void {
    const said = 'by' in body ? (body.by?.actor ?? '') : '';
    const who = nameOf(said, envelope.identities);
    for (const event of events) this.#follow(event, who, time);
    for (const path of new Set(events.map((event) => event.path))) this.#compare(path);
  }

  #follow(event: TreeEvent, who: string, time: number): void {
    const { type, path, data, stat, revision } = event;
    if (type === 'overridden') return;
    const before = this.#present.get(path);
    const isSame = type === 'changed' && before !== undefined && isEqual(before.data, data);
    if (before !== undefined && before.data.length > 0 && !isSame) {
      const hadStood = time - before.time >= STOOD_MS;
      const ended = { ...before, endedAt: revision, endedBy: who, hadStood };
      const isKept = hadStood || before.who !== who;
      if (isKept) this.#ended.set(path, [...(this.#ended.get(path) ?? []), ended]);
    }
    if (type === 'deleted') this.#present.delete(path);
    else if (before !== undefined || isKept(event))
      this.#present.set(path, { data, revision, time: stat.modifyTime, who });
  }

  #compare(path: string): void {
    const expected = this.#ended.get(path) ?? [];
    const kept = this.#tree.listOldValues(path).map(({ revision, actor, end, data }) => {
      return textOf({ revision, who: actor, endedAt: end!.revision, endedBy: end!.actor, data });
    });
    const wrong = kept.find((text) => !expected.some((value) => textOf(value) === text));
    if (wrong !== undefined) this.#problem(`V1: the value history of ${path} contains a value that was never written: ${wrong}`);
    const hadStood = expected.filter((value) => value.hadStood).slice(-KEPT_MIN);
    const due = expected.length <= KEPT_MIN ? expected : hadStood;
    const missing = due.find((value) => !kept.includes(textOf(value)));
    if (missing !== undefined) this.#problem(`V1: the value history of ${path} is missing ${textOf(missing)}`);
  }
}

/**
 * Formats the actor: the self-declared name plus the authenticated identity, or the IP address if
 * there is none. Never includes any part of a password.
 */
function nameOf(said: string, identities: readonly string[]): string {
  const shown = identities.filter((identity) => !identity.startsWith('member:'));
  const [proven = shown[0] ?? ''] = shown.filter((identity) => !identity.startsWith('ip:'));
  const name = proven.startsWith('digest:') ? proven.split(':').slice(0, 2).join(':') : proven;
  return [said, name].filter((text) => text !== '').join(' as ');
}

/**
 * Returns true if the node has a value history. Ephemeral, TTL and sequential nodes and services
 * have none.
 */
function isKept({ path, stat }: TreeEvent): boolean {
  const isNumbered = path.endsWith(String(stat.sequence).padStart(10, '0'));
  const isLasting = stat.kind === 'persistent' || stat.kind === 'container';
  return isLasting && !isNumbered && !path.startsWith('/services');
}

function textOf(value: Omit<Ended, 'time' | 'hadStood'>): string {
  const { revision, who, endedAt, endedBy, data } = value;
  const text = Buffer.from(data).toString('base64');
  return `${revision} by "${who}", ended at ${endedAt} by "${endedBy}": ${text}`;
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0;
}
