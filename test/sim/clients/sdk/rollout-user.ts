/**
 * Workload that calls a service with two versions, reports the call results, and occasionally
 * drives a rollout of the new version. It checks that the new version's weight increases only after
 * callers got enough responses from it at the previous weight (T2).
 */

import {
  isRolloutFinished,
  parseRollout,
  toRolloutFields,
} from '../../../../src/catalog/rollout.js';
import { initialBaseline, RESPONSES_MIN } from '../../../../src/catalog/rollout-baseline.js';
import { DEFAULT_LIMITS } from '../../../../src/catalog/rollout-verdict.js';
import { getStageKey } from '../../../../src/catalog/split.js';
import { driveRollout } from '../../../../src/cli/rollout/apply-step.js';
import type { Discovery } from '../../../../src/client/index.js';
import type { Rollout } from '../../../../src/model/rollout.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { told, type Work } from './program.js';

const SERVICE = 'rolled';
const VERSIONS = ['7', '8'];
const STEPS = [20, 40, 60, 80, 100];
const EVERY_MS = 100;
/**
 * Number of calls per tick. It is large enough to include a failure, after which the client reports
 * its call stats within a second.
 */
const CALLS = 150;
const FAILS_ONE_OF = 50;
const USUAL = { requests: 5_000, failures: 5_000 / FAILS_ONE_OF, clientErrors: 0, medianMs: 1 };

/** Number of responses from the new version at each rollout step, summed over all callers. */
export type Answers = Map<string, number>;

export class RolloutUser implements Work {
  readonly #machine: Machine;
  readonly #random: SeededRandom;
  readonly #answers: Answers;
  readonly #discovery: Discovery;
  readonly #over = new AbortController();
  #isLeading = false;

  constructor(machine: Machine, random: SeededRandom, answers: Answers) {
    this.#machine = machine;
    this.#random = random;
    this.#answers = answers;
    const { client, name } = machine;
    this.#discovery = client.discover(SERVICE);
    for (const version of VERSIONS) {
      const place = { port: 9_000, address: '10.0.0.1' };
      const options = { id: `${name}-${version}`, tags: { version }, timeoutMs: 1_000 };
      client.register(SERVICE, place, options).catch(told(machine, `registers version ${version}`));
    }
  }

  act(): void {
    for (let i = 0; i < CALLS && this.#discovery.instances.length > 0; i++) this.#call();
    if (!this.#isLeading && this.#random.below(3) === 0) this.#lead();
  }

  drain(): void {
    this.#over.abort();
  }

  problems(): readonly string[] {
    return this.#isLeading ? ['is still driving a rollout at the end of the run'] : [];
  }

  #call(): void {
    const picked = this.#discovery.acquire();
    const { settings } = this.#discovery;
    const rollout = settings && parseRollout(settings);
    if (rollout !== undefined && picked.instance.tags.version === '8') {
      const stage = getStageKey(rollout.split);
      this.#answers.set(stage, 1 + (this.#answers.get(stage) ?? 0));
    }
    picked.report(this.#random.below(FAILS_ONE_OF) === 0 ? 'error' : 'ok', 1);
  }

  #lead(): void {
    const { client, time, name } = this.#machine;
    this.#isLeading = true;
    const onProgress = (rollout: Rollout): void => this.#judge(rollout);
    this.#begin()
      .then(() => driveRollout({ client, time, service: SERVICE, onProgress }, this.#over.signal))
      .then((end) => end && this.#judge(end))
      .catch(told(this.#machine, `${name} leads a rollout`))
      .finally(() => {
        this.#isLeading = false;
      });
  }

  async #begin(): Promise<void> {
    const { client, time } = this.#machine;
    const { settings } = await client.admin.service(SERVICE);
    const present = parseRollout(settings);
    if (present !== undefined && !isRolloutFinished(present)) return;
    const seed = `${this.#random.below(2 ** 32)}`;
    const rollout: Rollout = {
      split: { tag: 'version', value: '8', weight: STEPS[0]!, seed },
      state: 'running',
      steps: STEPS,
      everyMs: EVERY_MS,
      since: time.wallMs(),
      reason: '',
      baseline: initialBaseline({ ...USUAL, callers: 0 }, []),
      limits: DEFAULT_LIMITS,
      requiresVerify: false,
    };
    const { policy, minimumHealthy, version } = settings;
    const after = { policy, minimumHealthy, fields: toRolloutFields(rollout) };
    await client.admin.setService(SERVICE, after, { version });
  }

  /**
   * Checks that each completed step had enough responses. The counts of earlier steps are final by
   * now.
   */
  #judge({ split, state }: Rollout): void {
    if (state === 'returned') return;
    const before = STEPS.filter((step) => step < split.weight || state === 'done');
    for (const weight of before) {
      const seen = this.#answers.get(getStageKey({ ...split, weight })) ?? 0;
      if (seen >= RESPONSES_MIN) continue;
      const text = `T2 the new version advanced to ${split.weight} % after only ${seen} responses at ${weight} %`;
      this.#machine.problem(text);
    }
  }
}
