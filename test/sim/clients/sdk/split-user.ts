/**
 * Workload that calls a service whose traffic is split between two versions, and occasionally
 * changes the weight as an operator would. Checks T3: a user's version depends only on the seed,
 * the user's key and the weight, for all callers; a user on the new version stays there as the
 * weight grows; and no call uses older settings than its caller has seen.
 */

import { applySpecDefaults } from '../../../../src/catalog/spec.js';
import { parseSplit, toSplitFields } from '../../../../src/catalog/split.js';
import type { Discovery } from '../../../../src/client/index.js';
import { encodeInstance } from '../../../../src/codec/instance.js';
import type { Split } from '../../../../src/model/split.js';
import type { SeededRandom } from '../../world.js';
import type { Machine } from './machine.js';
import { told, type Work } from './program.js';

const SERVICE = 'split';
const VERSIONS = ['7', '8'];
const WEIGHTS = [0, 30, 50, 70, 100];
const KEYS = ['ann', 'bob', 'cid', 'dan', 'eve', 'fay'];

/** Records which version each user was routed to, across all callers. */
export class Users {
  /**
   * For each seed and key, the lowest weight that gave the new version and the highest that gave
   * the old one.
   */
  readonly #shares = new Map<string, { least: number; most: number }>();

  /**
   * Records a routing decision. Returns an error message if it contradicts the weight or earlier
   * decisions.
   */
  met(key: string, { seed, weight }: Split, isNew: boolean): string | undefined {
    const user = `${seed} ${key}`;
    const { least, most } = this.#shares.get(user) ?? { least: 100, most: 0 };
    const known = isNew
      ? { least: Math.min(least, weight), most }
      : { least, most: Math.max(most, weight) };
    this.#shares.set(user, known);
    if (weight === (isNew ? 0 : 100)) return `at ${weight} %`;
    if (known.least > known.most) return undefined;
    return `at ${weight} %, but had the new version at ${known.least} % and the old one at ${known.most} %`;
  }
}

export class SplitUser implements Work {
  readonly #machine: Machine;
  readonly #random: SeededRandom;
  readonly #users: Users;
  readonly #discovery: Discovery;
  /** Cluster epoch of the view's current instance list. */
  #history: string | undefined;
  #seen: { readonly history: string; readonly revision: number } | undefined;

  constructor(machine: Machine, random: SeededRandom, users: Users) {
    this.#machine = machine;
    this.#random = random;
    this.#users = users;
    this.#discovery = machine.client.discover(SERVICE);
    this.#discovery.subscribe(({ clusterEpoch }) => {
      this.#history = clusterEpoch;
    });
  }

  act(): void {
    const versions = new Set(this.#discovery.instances.map(({ tags }) => tags.version));
    const missing = VERSIONS.find((version) => !versions.has(version));
    if (missing === undefined) this.#call();
    if (this.#random.below(8) > 0) return;
    if (missing === undefined) this.#move();
    else this.#start(missing);
  }

  drain(): void {}

  problems(): readonly string[] {
    return [];
  }

  #call(): void {
    const { settings } = this.#discovery;
    const split = parseSplit(settings);
    if (settings === undefined || split === undefined) return;
    for (const key of KEYS) this.#callFor(key, split);
    this.#compare(settings.revision);
  }

  #callFor(key: string, split: Split): void {
    const { tags } = this.#discovery.pick({ key });
    const problem = this.#users.met(key, split, tags.version === split.value);
    if (problem !== undefined)
      this.#machine.problem(
        `T3 user ${key} of ${split.seed} has version ${tags.version} ${problem}`,
      );
  }

  #compare(revision: number): void {
    const history = this.#history;
    // While the cluster is being replaced, the view may combine settings from one epoch with
    // instances from the other.
    if (history === undefined || history !== this.#machine.history) return;
    const before = this.#seen?.history === history ? this.#seen.revision : 0;
    if (revision < before)
      this.#machine.problem(`T3 used the settings of revision ${revision} after those of revision ${before}`);
    this.#seen = { history, revision };
  }

  #move(): void {
    const seed = this.#random.pick(['monday', 'tuesday']);
    const weight = this.#random.pick(WEIGHTS);
    const fields = toSplitFields({ tag: 'version', value: '8', seed, weight });
    const { client } = this.#machine;
    client.admin.setService(SERVICE, { fields }).catch(told(this.#machine, 'moves a share'));
  }

  /**
   * Registers a version as a persistent node without a session, so that both versions exist for the
   * lifetime of the cluster.
   */
  #start(version: string): void {
    const spec = applySpecDefaults({
      service: SERVICE,
      id: `v${version}`,
      address: '10.0.0.1',
      port: 8_000 + Number(version),
      tags: { version },
    });
    const path = `/services/${SERVICE}/${spec.id}`;
    this.#machine.client
      .create(path, encodeInstance(spec), { parents: true })
      .catch(told(this.#machine, 'starts a version'));
  }
}
