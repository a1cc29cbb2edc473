/**
 * The simulator's fleet of programs that use the production SDK through the production gRPC
 * handlers. Each program's kind, and whether its machine pauses, is chosen at random.
 */
import { erasOf } from '../../checkers/steps.js';
import type { Fleet, SimCluster, StepCheck } from '../../parts.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from '../net/client-net.js';
import { drawPauses, type Pauses } from '../net/pauses.js';
import { Fence } from './fence.js';
import { IdUser } from './id-user.js';
import { LockUser } from './lock-user.js';
import type { Machine } from './machine.js';
import { Holders, PermitUser } from './permit-user.js';
import { type CreateWork, SdkProgram, type Work } from './program.js';
import { RollServer } from './roll-server.js';
import { RollViewer } from './roll-view.js';
import { type Answers, RolloutUser } from './rollout-user.js';
import { SlowReader } from './slow-reader.js';
import { SplitUser, Users } from './split-user.js';
import { TreeWorker } from './tree-worker.js';

export const KINDS = ['worker', 'lock', 'server', 'viewer', 'slow'] as const;
export type Kind = (typeof KINDS)[number];

const PATHS = [
  '/sdk',
  '/sdk/a',
  '/sdk/b',
  '/sdk/locks',
  '/services',
  '/services/sdk',
  '/services/rolled',
];
const DRAWN: readonly Kind[] = [
  'worker',
  'worker',
  'lock',
  'lock',
  'server',
  'server',
  'viewer',
  'slow',
];

export class SdkFleet implements Fleet {
  readonly name = 'sdk';
  readonly paths = PATHS;
  readonly checks: readonly StepCheck[];
  readonly fence: Fence;
  readonly #cluster: SimCluster;
  readonly #holders = new Holders();
  readonly #ids = new Set<string>();
  readonly answers: Answers = new Map();
  readonly #users = new Users();
  readonly #viewers: { readonly name: string; readonly viewer: RollViewer }[] = [];

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    clientNetOf(cluster);
    this.fence = new Fence(cluster.problem);
    this.checks = [{ step: () => undefined, final: () => this.#judge() }];
  }

  create(name: string, random: SeededRandom): SdkProgram {
    return this.createOf(random.pick(DRAWN), name, { random, pauses: drawPauses(random) });
  }

  createOf(
    kind: Kind,
    name: string,
    { random, pauses }: { readonly random: SeededRandom; readonly pauses: Pauses | undefined },
  ): SdkProgram {
    const everyMs = 80 + random.below(200);
    const create = this.#workOf(kind, pauses);
    const cluster = this.#cluster;
    return new SdkProgram({ cluster, name: `${name}-${kind}`, random, create, everyMs, pauses });
  }

  #workOf(kind: Kind, pauses: Pauses | undefined): CreateWork {
    const standsStillMs = pauses?.forMsMax ?? 0;
    switch (kind) {
      case 'worker':
        return (machine) => {
          const kept = this.#cluster.world.stream(`revisions kept by ${machine.name}`);
          const random = this.#cluster.world.stream(`ids of ${machine.name}`);
          const ids = new IdUser(machine, random, this.#ids);
          return together(new TreeWorker(machine, { kept, standsStillMs }), ids);
        };
      case 'lock':
        return (machine) => {
          const random = this.#cluster.world.stream(`permits of ${machine.name}`);
          const permits = new PermitUser(machine, random, this.#holders);
          return together(new LockUser(machine, this.fence, pauses !== undefined), permits);
        };
      case 'server':
        return (machine) => new RollServer(machine);
      case 'viewer':
        return (machine) => {
          const { world } = this.#cluster;
          const rollouts = new RolloutUser(
            machine,
            world.stream(`rollouts of ${machine.name}`),
            this.answers,
          );
          const users = new SplitUser(
            machine,
            world.stream(`users of ${machine.name}`),
            this.#users,
          );
          return together(this.#createViewer(machine), rollouts, users);
        };
      default:
        return (machine) => new SlowReader(machine);
    }
  }

  #createViewer(machine: Machine): RollViewer {
    const viewer = new RollViewer(machine);
    this.#viewers.push({ name: machine.name, viewer });
    return viewer;
  }

  #judge(): void {
    const eras = erasOf(this.#cluster);
    for (const { name, viewer } of this.#viewers)
      for (const text of viewer.judge(eras)) this.#cluster.problem(`${name} ${text}`);
  }
}

function together(...works: readonly Work[]): Work {
  return {
    act: () => {
      for (const work of works) work.act();
    },
    drain: () => {
      for (const work of works) work.drain();
    },
    problems: () => works.flatMap((work) => work.problems()),
  };
}
