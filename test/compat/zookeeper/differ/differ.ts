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
import { countRequests, type Step } from './steps.js';

/** Local ports of the reference server (`expected`) and of the server under test (`found`). */
export interface ServerPorts {
  readonly expected: number;
  readonly found: number;
}

export interface Finding {
  /** The steps that reproduce the difference, shrunk as far as the time limit allowed. */
  readonly steps: readonly Step[];
  readonly difference: Difference;
}

const STEPS = 150;
const EXPIRY_SEQUENCE_INTERVAL = 25;
const SHRINK_TIMEOUT_MS = 60_000;
const SEQUENCES_MAX = 1_000_003;

export class Differ {
  readonly #ports: ServerPorts;
  requests = 0;
  interruptions = 0;
  /**
   * How often each kind of message was received, keyed by names such as "create -110" or "event 2".
   */
  readonly messageCounts = new Map<string, number>();
  #runCount = 0;

  constructor(ports: ServerPorts) {
    this.#ports = ports;
  }

  /** Generates and runs sequence `number` of the given seed. */
  runRandomSequence(seed: number, number: number): Promise<Finding | undefined> {
    const random = createSeededRandom(seed * SEQUENCES_MAX + number);
    return this.runSequence(drawSequence(random, STEPS, number % EXPIRY_SEQUENCE_INTERVAL === 0));
  }

  async runSequence(steps: readonly Step[]): Promise<Finding | undefined> {
    this.requests += countRequests(steps);
    const difference = await this.compare(steps);
    if (difference === undefined || (await this.#wasInterrupted(steps, difference)))
      return undefined;
    return this.#shrink(steps.slice(0, difference.step + 1), difference);
  }

  /**
   * Returns true if a difference was a transient disconnect that a replay does not show. A member
   * closes its connections when it loses contact with the leader, for example when the machine
   * stalls.
   */
  async #wasInterrupted(steps: readonly Step[], { foundEntry }: Difference): Promise<boolean> {
    const isTransient = foundEntry?.what === 'closed' && (await this.compare(steps)) === undefined;
    if (isTransient) this.interruptions++;
    return isTransient;
  }

  /** Runs `steps` against both servers and returns the first difference that is not allowed. */
  async compare(steps: readonly Step[]): Promise<Difference | undefined> {
    const root = `/s${++this.#runCount}`;
    const { expected, found } = this.#ports;
    const [a, b] = await Promise.all([play(expected, root, steps), play(found, root, steps)]);
    this.#count(a);
    return compare(a, b).find((difference) => !isAllowed(difference));
  }

  #count(recording: Recording): void {
    for (const entry of recording.flatMap(({ entries }) => entries)) {
      const detail = 'kind' in entry ? ` ${entry.kind}` : '';
      const name = `${entry.what === 'answer' ? entry.ask.op : entry.what}${detail}`;
      this.messageCounts.set(name, (this.messageCounts.get(name) ?? 0) + 1);
    }
  }

  /**
   * Shrinks a sequence while some difference remains: first by removing blocks of steps, then
   * single requests.
   */
  async #shrink(steps: readonly Step[], difference: Difference): Promise<Finding> {
    let best: Finding = { steps, difference };
    const deadline = performance.now() + SHRINK_TIMEOUT_MS;
    const tryCandidate = async (candidate: readonly Step[]): Promise<boolean> => {
      if (candidate.length === 0 || performance.now() > deadline) return false;
      const candidateDifference = await this.compare(candidate);
      if (candidateDifference !== undefined) {
        best = {
          steps: candidate.slice(0, candidateDifference.step + 1),
          difference: candidateDifference,
        };
      }
      return candidateDifference !== undefined;
    };
    for (let size = steps.length >> 1; size >= 1; size >>= 1) {
      for (let stepIndex = 0; stepIndex < best.steps.length;) {
        if (!(await tryCandidate(best.steps.toSpliced(stepIndex, size)))) stepIndex += size;
      }
    }
    for (let stepIndex = 0; stepIndex < best.steps.length; stepIndex++) {
      for (let i = 0; i < shrinkableRequestCount(best.steps[stepIndex]);) {
        if (!(await tryCandidate(withoutRequest(best.steps, stepIndex, i)))) i++;
      }
    }
    return best;
  }
}

/**
 * Formats a finding for a failure message: the replayable steps, and the differing messages of both
 * servers.
 */
export function formatFinding({ steps, difference }: Finding): string {
  const { fieldPath, expected, found, expectedEntry, foundEntry } = difference;
  const lines = [
    ...steps.map(formatValue),
    `${fieldPath}: ${formatValue(expected)} expected, ${formatValue(found)} found`,
    `expected ${formatValue(expectedEntry)}`,
    `found    ${formatValue(foundEntry)}`,
  ];
  return lines.join('\n');
}

function formatValue(value: unknown): string {
  return (
    JSON.stringify(value, (_, field) => (typeof field === 'bigint' ? `zxid ${field}` : field)) ??
    '-'
  );
}

/** Returns the number of requests in a step that has several and can be shrunk, or 0 otherwise. */
function shrinkableRequestCount(step: Step | undefined): number {
  return step !== undefined && 'asks' in step && step.asks.length > 1 ? step.asks.length : 0;
}

function withoutRequest(steps: readonly Step[], stepIndex: number, i: number): readonly Step[] {
  const step = steps[stepIndex]!;
  return 'asks' in step
    ? steps.with(stepIndex, { ...step, asks: step.asks.toSpliced(i, 1) })
    : steps;
}
