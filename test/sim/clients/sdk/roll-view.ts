/**
 * Workload of a caller with a discovery view of a service. It checks these guarantees (contract 7
 * and 8, and the discovery contract):
 *
 * - Every list that it receives equals the true instance list at that revision.
 * - A non-empty list is followed by an empty one only if the service really was empty.
 * - A list that is reported as live is not stale.
 * - At the end of the run, the view shows the current instances.
 */
import { type Discovery, type InstanceSet, isRollcallError } from '../../../../src/client/index.js';
import type { Era } from '../../checkers/steps.js';
import type { Machine } from './machine.js';
import type { Work } from './program.js';
import { SERVICE } from './roll-server.js';
import { type Roll, RollTruth, rollOf } from './roll-truth.js';

/**
 * Maximum staleness of a view that is reported as live. It covers the member's last contact with
 * its leader (1.5 s), the client's last contact with its member (2.5 s), and the time until the
 * client leaves an unresponsive member.
 */
const CALM_MS_MAX = 6_000;

interface Shown {
  readonly atMs: number;
  /** The cluster epoch that the list belongs to, or undefined if no member has responded yet. */
  readonly history: string | undefined;
  readonly revision: number;
  readonly roll: Roll;
  readonly state: InstanceSet['state'];
}

export class RollViewer implements Work {
  readonly #machine: Machine;
  readonly #discovery: Discovery;
  readonly #shown: Shown[] = [];
  /** The view's state each time that the workload polled it. */
  readonly #looks: Shown[] = [];
  picks = 0;

  constructor(machine: Machine) {
    const { random, client } = machine;
    this.#machine = machine;
    const balancer = random.pick(['p2c', 'round-robin'] as const);
    this.#discovery = client.discover(SERVICE, { balancer });
    this.#discovery.subscribe((set) => this.#show(set));
  }

  act(): void {
    const { revision, instances, state } = this.#discovery;
    const clusterEpoch = this.#shown.at(-1)?.history;
    this.#looks.push(this.#look({ revision, instances, state, clusterEpoch }));
    this.#pick();
  }

  drain(): void {}

  problems(): readonly string[] {
    const { state, instances } = this.#discovery;
    const wanted = instances.length > 0 ? 'LIVE' : 'CONFIRMED_EMPTY';
    if (state === wanted) return [];
    return [`sees ${instances.length} instances in state ${state} at the end of the run`];
  }

  /** Compares the recorded views with the ground truth of the cluster that each came from. */
  judge(eras: readonly Era[]): readonly string[] {
    return eras.flatMap((era) => this.#judgeIn(era));
  }

  #judgeIn({ history, truth, endedMs }: Era): readonly string[] {
    const roll = new RollTruth(truth, SERVICE);
    const isOf = (shown: Shown) => (shown.history || history) === history;
    const looks = this.#looks.filter(isOf);
    const wrong = this.#shown.filter(isOf).flatMap((shown) => shownProblem(shown, roll) ?? []);
    const old = looks.flatMap(
      (look) => calmProblem(look, roll) ?? goneProblem(look, endedMs) ?? [],
    );
    const last = endedMs === undefined ? this.#lastProblem(roll, truth.to) : [];
    return [...wrong.slice(0, 3), ...old.slice(0, 3), ...last];
  }

  #lastProblem(roll: RollTruth, to: number): readonly string[] {
    if (this.#machine.isDead) return [];
    const seen = this.#rollOf(this.#discovery);
    const there = roll.at(to);
    return seen === there ? [] : [`sees [${seen}] at the end of the run, but the catalog has [${there}]`];
  }

  #show(set: InstanceSet): void {
    const shown = this.#look(set);
    this.#machine.note(`view ${shown.state} ${shown.revision} ${shown.roll}`);
    this.#shown.push(shown);
  }

  #look({ revision, instances, state, clusterEpoch }: InstanceSet): Shown {
    const { atMs } = this.#machine;
    return { atMs, history: clusterEpoch, revision, state, roll: this.#rollOf({ instances }) };
  }

  #rollOf({ instances }: Pick<InstanceSet, 'instances'>): Roll {
    return rollOf(instances);
  }

  #pick(): void {
    try {
      const { id, state } = this.#discovery.pick();
      this.picks++;
      const isListed = this.#discovery.instances.some((instance) => instance.id === id);
      if (!isListed || state !== 'UP') this.#machine.problem(`picked ${id}, which is ${state}`);
    } catch (error) {
      if (!isRollcallError(error, 'NO_INSTANCE')) throw error;
    }
  }
}

function shownProblem({ revision, roll, state }: Shown, truth: RollTruth): string | undefined {
  const there = truth.at(revision);
  if (roll === there || state === 'PENDING') return undefined;
  return `received [${roll}] in state ${state} at revision ${revision}, but the catalog had [${there}]`;
}

function calmProblem({ atMs, revision, state }: Shown, truth: RollTruth): string | undefined {
  if (state !== 'LIVE' && state !== 'CONFIRMED_EMPTY') return undefined;
  const known = truth.newestAt(atMs - CALM_MS_MAX);
  if (known.revision <= revision) return undefined;
  return `was ${state} at revision ${revision}, ${CALM_MS_MAX} ms after revision ${known.revision} was applied`;
}

function goneProblem({ atMs, state, revision }: Shown, endedMs = atMs): string | undefined {
  if (state !== 'LIVE' && state !== 'CONFIRMED_EMPTY') return undefined;
  if (atMs - endedMs <= CALM_MS_MAX) return undefined;
  return `was ${state} at ${revision} of a cluster that had ended ${atMs - endedMs} ms before`;
}
