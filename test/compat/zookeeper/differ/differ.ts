/**
 * Plays the same sequences at two servers until they differ, and then looks for the shortest that still shows it.
 * Each sequence has clients and nodes of its own, so that it can be played again.
 */
import { createSeededRandom } from '../../../../src/testing/cluster.js';
import { isAllowed } from './allowed.js';
import { compare, type Difference } from './compare.js';
import { drawSequence } from './draw.js';
import { play, type Recording } from './player.js';
import { requestsOf, type Step } from './steps.js';

/** Ports on this machine. */
export interface Systems {
  readonly expected: number;
  readonly found: number;
}

export interface Finding {
  /** As short as they could be made in a while. */
  readonly steps: readonly Step[];
  readonly difference: Difference;
}

const STEPS = 150;
const ENDS_EVERY = 25;
const SHORTEN_MS = 60_000;
const SEQUENCES_MAX = 1_000_003;

export class Differ {
  readonly #systems: Systems;
  requests = 0;
  interruptions = 0;
  /** What was heard how often, as in "create -110" or "event 2". */
  readonly heard = new Map<string, number>();
  #played = 0;

  constructor(systems: Systems) {
    this.#systems = systems;
  }

  /** One of the sequences that a seed gives. */
  draw(seed: number, number: number): Promise<Finding | undefined> {
    const random = createSeededRandom(seed * SEQUENCES_MAX + number);
    return this.try(drawSequence(random, STEPS, number % ENDS_EVERY === 0));
  }

  async try(steps: readonly Step[]): Promise<Finding | undefined> {
    this.requests += requestsOf(steps);
    const difference = await this.compare(steps);
    if (difference === undefined || (await this.#wasInterrupted(steps, difference)))
      return undefined;
    return this.#shorten(steps.slice(0, difference.step + 1), difference);
  }

  /** A member that hears nothing of a leader, as when the machine stands still, ends connections: that passes. */
  async #wasInterrupted(steps: readonly Step[], { foundEntry }: Difference): Promise<boolean> {
    const passes = foundEntry?.what === 'closed' && (await this.compare(steps)) === undefined;
    if (passes) this.interruptions++;
    return passes;
  }

  /** The first that is not allowed. */
  async compare(steps: readonly Step[]): Promise<Difference | undefined> {
    const root = `/s${++this.#played}`;
    const { expected, found } = this.#systems;
    const [a, b] = await Promise.all([play(expected, root, steps), play(found, root, steps)]);
    this.#count(a);
    return compare(a, b).find((difference) => !isAllowed(difference));
  }

  #count(recording: Recording): void {
    for (const entry of recording.flatMap(({ entries }) => entries)) {
      const detail = 'kind' in entry ? ` ${entry.kind}` : '';
      const name = `${entry.what === 'answer' ? entry.ask.op : entry.what}${detail}`;
      this.heard.set(name, (this.heard.get(name) ?? 0) + 1);
    }
  }

  /** Leaves out what is not needed for some difference to stay: many steps at a time, then single requests. */
  async #shorten(steps: readonly Step[], difference: Difference): Promise<Finding> {
    let best: Finding = { steps, difference };
    const deadline = performance.now() + SHORTEN_MS;
    const isBetter = async (fewer: readonly Step[]): Promise<boolean> => {
      if (fewer.length === 0 || performance.now() > deadline) return false;
      const other = await this.compare(fewer);
      if (other !== undefined) {
        best = { steps: fewer.slice(0, other.step + 1), difference: other };
      }
      return other !== undefined;
    };
    for (let size = steps.length >> 1; size >= 1; size >>= 1) {
      for (let at = 0; at < best.steps.length; ) {
        if (!(await isBetter(best.steps.toSpliced(at, size)))) at += size;
      }
    }
    for (let at = 0; at < best.steps.length; at++) {
      for (let i = 0; i < sizeOf(best.steps[at]); ) {
        if (!(await isBetter(withoutAsk(best.steps, at, i)))) i++;
      }
    }
    return best;
  }
}

/** For people: the steps as they can be played again, and what was heard. */
export function explain({ steps, difference }: Finding): string {
  const { place, expected, found, expectedEntry, foundEntry } = difference;
  const lines = [
    ...steps.map(show),
    `${place}: ${show(expected)} expected, ${show(found)} found`,
    `expected ${show(expectedEntry)}`,
    `found    ${show(foundEntry)}`,
  ];
  return lines.join('\n');
}

function show(value: unknown): string {
  return JSON.stringify(value, (_, one) => (typeof one === 'bigint' ? `zxid ${one}` : one)) ?? '-';
}

/** Of a burst that can be made smaller. */
function sizeOf(step: Step | undefined): number {
  return step !== undefined && 'asks' in step && step.asks.length > 1 ? step.asks.length : 0;
}

function withoutAsk(steps: readonly Step[], at: number, i: number): readonly Step[] {
  const step = steps[at]!;
  return 'asks' in step ? steps.with(at, { ...step, asks: step.asks.toSpliced(i, 1) }) : steps;
}
