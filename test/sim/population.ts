/**
 * Manages the client programs of one fleet: keeps the target number running, kills some at random,
 * and starts replacements.
 */
import type { Fleet, SimCluster, SimProgram } from './interfaces.js';
import type { FleetSize } from './swarm.js';
import type { SeededRandom } from './world.js';

const REPLACE_EVERY_MS = 300;

export class Population {
  readonly programs: SimProgram[] = [];
  readonly #cluster: SimCluster;
  readonly #fleet: Fleet;
  readonly #config: FleetSize;
  readonly #random: SeededRandom;

  constructor(cluster: SimCluster, fleet: Fleet, config: FleetSize) {
    this.#cluster = cluster;
    this.#fleet = fleet;
    this.#config = config;
    this.#random = cluster.world.stream(`population ${fleet.name}`);
  }

  /** Starts programs up to the target number. Returns a function that stops replacing them. */
  start(): () => void {
    for (let i = this.#active.length; i < this.#config.concurrent; i++) this.#add();
    return this.#cluster.world.every(REPLACE_EVERY_MS, () => this.#replace());
  }

  get #active(): readonly SimProgram[] {
    return this.programs.filter(({ isGone }) => !isGone);
  }

  #replace(): void {
    const { concurrent, max, deathPercent } = this.#config;
    const active = this.#active;
    if (active.length > 0 && this.#random.below(100) < deathPercent) {
      this.#cluster.world.count('client died');
      this.#random.pick(active).die();
    }
    if (this.programs.length < max && active.length < concurrent) this.#add();
  }

  #add(): void {
    const name = `${this.#fleet.name}-${this.programs.length}`;
    const program = this.#fleet.create(name, this.#cluster.world.stream(name));
    this.programs.push(program);
    program.start();
  }
}
