/**
 * The simulator's fleet of programs that use the production SDK through the production gRPC
 * handlers. Each program's kind, and whether its machine pauses, is chosen at random.
 */
import { listEras } from '../../checkers/steps.js';
import type { Fleet, SimCluster, StepCheck } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from '../net/client-net.js';
import { drawPauses, type Pauses } from '../net/pauses.js';
import { DiscoveryViewer } from './discovery-viewer.js';
import { Fence } from './fence.js';
import { IdUser } from './id-user.js';
import { LockUser } from './lock-user.js';
import type { Machine } from './machine.js';
import { PermitHolders, PermitUser } from './permit-user.js';
import { SdkProgram, type Workload, type WorkloadFactory } from './program.js';
import { RegisteringServer } from './registering-server.js';
import { type ResponseCounts, RolloutUser } from './rollout-user.js';
import { SlowReader } from './slow-reader.js';
import { SplitAssignments, SplitUser } from './split-user.js';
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
const WEIGHTED_KINDS: readonly Kind[] = [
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
  readonly #kinds: readonly Kind[];
  readonly #holders = new PermitHolders();
  readonly #ids = new Set<string>();
  readonly responseCounts: ResponseCounts = new Map();
  readonly #users = new SplitAssignments();
  readonly #viewers: { readonly name: string; readonly viewer: DiscoveryViewer }[] = [];

  constructor(cluster: SimCluster, kinds = WEIGHTED_KINDS) {
    this.#kinds = kinds;
    this.#cluster = cluster;
    clientNetOf(cluster);
    this.fence = new Fence(cluster.problem);
    this.checks = [{ step: () => undefined, final: () => this.#checkViewers() }];
  }

  create(name: string, random: SeededRandom): SdkProgram {
    return this.createOfKind(random.pick(this.#kinds), name, {
      random,
      pauses: drawPauses(random),
    });
  }

  createOfKind(
    kind: Kind,
    name: string,
    { random, pauses }: { readonly random: SeededRandom; readonly pauses: Pauses | undefined },
  ): SdkProgram {
    const everyMs = 80 + random.below(200);
    const create = this.#getWorkloadFactory(kind, pauses);
    const cluster = this.#cluster;
    return new SdkProgram({ cluster, name: `${name}-${kind}`, random, create, everyMs, pauses });
  }

  #getWorkloadFactory(kind: Kind, pauses: Pauses | undefined): WorkloadFactory {
    const maxPauseMs = pauses?.forMsMax ?? 0;
    switch (kind) {
      case 'worker':
        return (machine) => {
          const revisionRandom = this.#cluster.world.stream(`revisions kept by ${machine.name}`);
          const random = this.#cluster.world.stream(`ids of ${machine.name}`);
          const ids = new IdUser(machine, random, this.#ids);
          return combineWorkloads(new TreeWorker(machine, { revisionRandom, maxPauseMs }), ids);
        };
      case 'lock':
        return (machine) => {
          const random = this.#cluster.world.stream(`permits of ${machine.name}`);
          const permits = new PermitUser(machine, random, this.#holders);
          return combineWorkloads(new LockUser(machine, this.fence, pauses !== undefined), permits);
        };
      case 'server':
        return (machine) => new RegisteringServer(machine);
      case 'viewer':
        return (machine) => {
          const { world } = this.#cluster;
          const rollouts = new RolloutUser(
            machine,
            world.stream(`rollouts of ${machine.name}`),
            this.responseCounts,
          );
          const users = new SplitUser(
            machine,
            world.stream(`users of ${machine.name}`),
            this.#users,
          );
          return combineWorkloads(this.#createViewer(machine), rollouts, users);
        };
      default:
        return (machine) => new SlowReader(machine);
    }
  }

  #createViewer(machine: Machine): DiscoveryViewer {
    const viewer = new DiscoveryViewer(machine);
    this.#viewers.push({ name: machine.name, viewer });
    return viewer;
  }

  #checkViewers(): void {
    const eras = listEras(this.#cluster);
    for (const { name, viewer } of this.#viewers)
      for (const text of viewer.check(eras)) this.#cluster.problem(`${name} ${text}`);
  }
}

function combineWorkloads(...workloads: readonly Workload[]): Workload {
  return {
    tick: () => {
      for (const workload of workloads) workload.tick();
    },
    drain: () => {
      for (const workload of workloads) workload.drain();
    },
    getViolations: () => workloads.flatMap((workload) => workload.getViolations()),
  };
}
