/**
 * Runs the same sequences against two servers until their responses differ, then shrinks the
 * sequence to the shortest one that still shows a difference. Each sequence has its own clients and
 * nodes, so it can be replayed.
 */
import { createSeededRandom } from '../../../../src/testing/cluster.js';
import { isAllowed } from './allowed.js';
import { compare, type Difference } from './compare.js';
import { drawSequence } from './draw.js';
import { play, type Recording } from './player.js';
import { requestsOf, type Step } from './steps.js';

/** Local ports of the reference server (`expected`) and of the server under test (`found`). */
export interface Systems {
  readonly expected: number;
  readonly found: number;
}

export interface Finding {
  /** The steps that reproduce the difference, shrunk as far as the time limit allowed. */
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
  /**
   * How often each kind of message was received, keyed by names such as "create -110" or "event 2".
   */
  readonly heard = new Map<string, number>();
  #played = 0;

  constructor(systems: Systems) {
    this.#systems = systems;
  }

  /** Generates and runs sequence `number` of the given seed. */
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

  /**
   * Returns true if a difference was a transient disconnect that a replay does not show. A member
   * closes its connections when it loses contact with the leader, for example when the machine
   * stalls.
   */
  async #wasInterrupted(steps: readonly Step[], { foundEntry }: Difference): Promise<boolean> {
    const passes = foundEntry?.what === 'closed' && (await this.compare(steps)) === undefined;
    if (passes) this.interruptions++;
    return passes;
  }

  /** Runs `steps` against both servers and returns the first difference that is not allowed. */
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

  /**
   * Shrinks a sequence while some difference remains: first by removing blocks of steps, then
   * single requests.
   */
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

/**
 * Formats a finding for a failure message: the replayable steps, and the differing messages of both
 * servers.
 */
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

/** Returns the number of requests in a step that has several and can be shrunk, or 0 otherwise. */
function sizeOf(step: Step | undefined): number {
  return step !== undefined && 'asks' in step && step.asks.length > 1 ? step.asks.length : 0;
}

function withoutAsk(steps: readonly Step[], at: number, i: number): readonly Step[] {
  const step = steps[at]!;
  return 'asks' in step ? steps.with(at, { ...step, asks: step.asks.toSpliced(i, 1) }) : steps;
}
