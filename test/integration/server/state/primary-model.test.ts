/** Runs generated operations through the state machine, and checks the primary against the rules. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PRIMARY_RECORDS_MAX } from '../../../../src/server/state/limits.js';
import { register, remove } from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';
import { reload } from '../../../support/state/managed.js';
import { encodeServer, PRIMARY, PrimaryDriver, REPLICA } from '../../../support/state/primary.js';

const operation = fc.record({
  kind: fc.constantFrom(
    'start',
    'start',
    'start',
    'update',
    'update',
    'registerAgain',
    'stop',
    'expire',
    'promote',
    'reset',
  ),
  id: fc.constantFrom('a', 'b', 'c'),
  hasTag: fc.boolean(),
  state: fc.constantFrom('UP', 'UP', 'DOWN', 'STARTING'),
});
type Operation = typeof operation extends fc.Arbitrary<infer Value> ? Value : never;
type Server = Pick<Operation, 'hasTag' | 'state'> & { readonly isSuspect?: true };

/** The rules of the guide. */
class Model {
  readonly servers = new Map<string, Server>();
  record: string | undefined;
  /** The instances with the tag, by how long their registration has had it. */
  readonly #claims = new Map<string, { hasGained: boolean }>();
  #primary: string | undefined;
  #lastHolder: string | undefined;
  readonly superseded = new Set<string>();
  /** The IDs whose present process has had the tag. */
  readonly #tagged = new Set<string>();
  /** Whether the last process of an ID that has left or dropped the tag had it. */
  readonly #history = new Map<string, boolean>();

  /** Records the end of the ID's process, unless it has timed out before. */
  end(id: string): void {
    const server = this.servers.get(id);
    if (server === undefined || server.isSuspect) return;
    const hadTag = this.#tagged.delete(id);
    const hasClaim = [...this.servers.values()].some(({ hasTag }) => hasTag);
    if (hadTag || hasClaim || this.#history.size > 0) this.#history.set(id, hadTag);
  }

  #forgetUntagged(): void {
    for (const [id, hadTag] of this.#history) if (!hadTag) this.#history.delete(id);
  }

  write(id: string, server: Server, isUpdate: boolean): void {
    const previous = isUpdate ? this.servers.get(id) : undefined;
    if (!isUpdate) this.end(id);
    if (server.hasTag) this.#tagged.add(id);
    else if (previous?.hasTag) this.#history.set(id, true);
    this.servers.set(id, server);
    if (server.hasTag && previous?.hasTag) return;
    this.#claims.delete(id);
    if (this.#primary === id) this.#primary = undefined;
    if (!server.hasTag) return;
    const hasGained =
      previous === undefined
        ? this.record === undefined && this.#history.get(id) === false
        : ![previous.state, server.state].includes('STARTING');
    this.#claims.set(id, { hasGained });
    if (!hasGained) return;
    this.record &&= id;
    this.#forgetUntagged();
    const predecessors = this.#lastHolder ? [this.#lastHolder] : this.#history.keys();
    if (this.record === undefined) for (const other of predecessors) this.superseded.add(other);
    this.superseded.delete(id);
  }

  stop(id: string): void {
    const { hasTag } = this.servers.get(id)!;
    this.end(id);
    this.servers.delete(id);
    if (hasTag && this.#primary === undefined) this.superseded.delete(id);
  }

  /** Returns false if there was nothing to reset. */
  reset(): boolean {
    const gains = [...this.#claims].filter(([id, it]) => it.hasGained && this.servers.has(id));
    const hasEffect = this.record !== undefined || gains.length + this.superseded.size > 0;
    this.record = undefined;
    this.superseded.clear();
    if (hasEffect) this.#lastHolder = undefined;
    if (hasEffect) this.#forgetUntagged();
    for (const [, claim] of gains) claim.hasGained = false;
    return hasEffect;
  }

  /** Decides the primary after an operation, and returns the status of each claim. */
  elect(): string {
    const ids = [...this.#claims.keys()].filter((id) => this.servers.has(id));
    const eligible = ids.filter((id) => !this.superseded.has(id));
    const preferred = [...eligible.filter((id) => id === this.#primary), ...eligible];
    const live = eligible.filter((id) => !this.servers.get(id)!.isSuspect);
    const primary =
      this.record ??
      live.findLast((id) => this.#claims.get(id)!.hasGained) ??
      preferred.find((id) => live.includes(id) && this.servers.get(id)!.state === 'UP') ??
      preferred[0];
    this.#primary = primary;
    this.#lastHolder = primary ?? this.#lastHolder;
    const getOtherStatus = (id: string) =>
      this.record === undefined && eligible.includes(id) ? 'standby' : 'superseded';
    return ids
      .map((id) => `${id} ${id === primary ? 'current' : getOtherStatus(id)}`)
      .sort()
      .join(', ');
  }
}

function applyToBoth({ kind, id, hasTag, state }: Operation, db: PrimaryDriver, model: Model) {
  const server = model.servers.get(id);
  const isLive = server !== undefined && !server.isSuspect;
  if (kind === 'start' || ((kind === 'update' || kind === 'registerAgain') && isLive)) {
    const registeredAt =
      kind === 'start'
        ? db.tree.revision + 1
        : db.instances.find((it) => it.id === id)!.registeredAt;
    db[kind](id, { ...(hasTag ? PRIMARY : REPLICA), state, registeredAt });
    model.write(id, { hasTag, state }, kind !== 'start');
  } else if (kind === 'stop' && server !== undefined) {
    db.stop(id);
    model.stop(id);
  } else if (kind === 'expire' && isLive) {
    db.expire(id);
    model.end(id);
    model.servers.set(id, { ...server, isSuspect: true });
  } else if (kind === 'promote' && server?.hasTag) {
    db.promote(id);
    model.record = id;
    model.superseded.clear();
  } else if (kind === 'reset' && model.reset()) db.reset();
}

test('the annotations follow the rules after every operation', async () => {
  const property = fc.property(
    fc.array(operation, { maxLength: 25, size: 'max' }),
    (operations) => {
      const [db, model] = [new PrimaryDriver().upgrade(), new Model()];
      db.checksInvariants = false;
      for (const step of operations) {
        applyToBoth(step, db, model);
        expect(db.claims).toBe(model.elect());
      }
      checkTree(reload(db.tree));
    },
  );
  await fc.assert(property, { numRuns: 200 });
});

test('with shared ids and addresses, restores and drains, one claimant is the primary', async () => {
  const disruption = fc.record({
    kind: fc.constantFrom('start', 'start', 'start', 'stop', 'restore', 'drain'),
    id: fc.constantFrom('a-1', 'b-1', 'b-2'),
    address: fc.constantFrom('x', 'y'),
    port: fc.constantFrom(1, 2),
    hasTag: fc.boolean(),
  });
  const property = fc.property(fc.array(disruption, { maxLength: 15, size: 'max' }), (steps) => {
    // The driver checks after every entry that the annotations are those of a decision from scratch.
    const db = new PrimaryDriver();
    for (const { kind, id, hasTag, ...endpoint } of steps) {
      if (kind === 'start') db.start(id, { ...endpoint, ...(hasTag ? PRIMARY : REPLICA) });
      else if (kind === 'restore') db.restore();
      else if (db.instances.some((instance) => instance.id === id)) db[kind](id);
      if (db.claims !== '') expect(db.claims.match(/current/g)).toHaveLength(1);
    }
  });
  await fc.assert(property, { numRuns: 60 });
});

test('a full tag history forgets the oldest service that no longer exists', () => {
  const db = new PrimaryDriver().upgrade();
  db.checksInvariants = false;
  const data = encodeServer('a', PRIMARY);
  db.execute(register('s0', 'b', { data, isStatic: true }));
  for (let i = 0; i < PRIMARY_RECORDS_MAX; i++) {
    db.execute(register(`s${i}`, 'a', { data, isStatic: true }));
    db.execute(remove(`/services/s${i}/a`));
  }
  db.reap().start('a', PRIMARY).start('b', REPLICA).stop('b');
  const paths = new Set(db.tagHistoryPaths);
  expect(paths.size).toBe(PRIMARY_RECORDS_MAX);
  expect(['s0', 's1', 's2'].map((name) => paths.has(`/services/${name}`))).toEqual([
    true,
    false,
    true,
  ]);
  expect(db.start('b', PRIMARY).claims).toBe('a superseded, b current');
});
