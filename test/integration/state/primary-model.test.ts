/** Runs generated operations through the state machine, and checks the primary against the rules. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { selectByRole } from '../../../src/catalog/roles.js';
import { reload } from '../../support/state/managed.js';
import { PRIMARY, PrimaryDriver, REPLICA } from '../../support/state/primary.js';

const operation = fc.record({
  kind: fc.constantFrom('start', 'start', 'start', 'update', 'update', 'stop', 'expire', 'promote'),
  id: fc.constantFrom('a', 'b', 'c'),
  hasTag: fc.boolean(),
  state: fc.constantFrom('UP', 'UP', 'DOWN', 'STARTING'),
});
type Operation = typeof operation extends fc.Arbitrary<infer Value> ? Value : never;
type Server = Pick<Operation, 'hasTag' | 'state'> & { readonly isSuspect?: true };

/** The rules of the guide, for servers that keep their ids and addresses. */
class Model {
  readonly servers = new Map<string, Server>();
  readonly #excluded = new Map<string, string>();
  #primary = '';

  write(id: string, server: Server, isUpdate: boolean): void {
    const previous = isUpdate ? this.servers.get(id) : undefined;
    const primary = this.servers.get(this.#primary);
    const runsWithoutTag = (other?: Server) =>
      other !== undefined && !other.hasTag && other.state !== 'STARTING' && !other.isSuspect;
    this.servers.set(id, server);
    if (runsWithoutTag(server)) {
      this.#excluded.delete(id);
      if (this.#primary === id) this.#primary = '';
    }
    if (!server.hasTag || this.#primary === id) return;
    const hasFailed = primary === undefined || primary.isSuspect || primary.state === 'DOWN';
    if (runsWithoutTag(previous) || (hasFailed && !this.#excluded.has(id))) this.promote(id);
    else if (!this.#excluded.has(id)) this.#excluded.set(id, 'refused');
  }

  promote(id: string): void {
    if (this.#primary !== '') this.#excluded.set(this.#primary, 'superseded');
    this.#excluded.delete(id);
    this.#primary = id;
  }

  get claims(): string {
    return [...this.servers]
      .filter(([, { hasTag }]) => hasTag)
      .map(([id]) => `${id} ${id === this.#primary ? 'current' : this.#excluded.get(id)}`)
      .sort()
      .join(', ');
  }
}

function applyToBoth({ kind, id, hasTag, state }: Operation, db: PrimaryDriver, model: Model) {
  const server = model.servers.get(id);
  const isLive = server !== undefined && !server.isSuspect;
  if (kind === 'start' || (kind === 'update' && isLive)) {
    db[kind](id, { ...(hasTag ? PRIMARY : REPLICA), state });
    model.write(id, { hasTag, state }, kind === 'update');
  } else if (kind === 'stop' && server !== undefined) {
    db.stop(id);
    model.servers.delete(id);
  } else if (kind === 'expire' && isLive) {
    db.expire(id, state === 'UP' ? 'listed' : 'unlisted').relist();
    model.servers.set(id, { ...server, isSuspect: true });
  } else if (kind === 'promote' && server?.hasTag) {
    db.promote(id);
    model.promote(id);
  }
}

test('the annotations follow the rules after every operation', () => {
  const property = fc.property(
    fc.array(operation, { maxLength: 25, size: 'max' }),
    (operations) => {
      const [db, model] = [new PrimaryDriver(), new Model()];
      db.checksInvariants = false;
      for (const step of operations) {
        applyToBoth(step, db, model);
        expect(db.claims).toBe(model.claims);
      }
      reload(db.tree).checkTree();
    },
  );
  fc.assert(property, { numRuns: 80 });
});

test('with shared ids and addresses, restores and settings, there is at most one primary', () => {
  const disruption = fc.record({
    kind: fc.constantFrom('start', 'start', 'start', 'stop', 'restore', 'toggle'),
    id: fc.constantFrom('a-1', 'b-1', 'b-2'),
    address: fc.constantFrom('x', 'y'),
    port: fc.constantFrom(1, 2),
    hasTag: fc.boolean(),
  });
  const property = fc.property(fc.array(disruption, { maxLength: 15, size: 'max' }), (steps) => {
    // The driver checks after every entry that the annotations agree with the record.
    const db = new PrimaryDriver();
    let isOff = false;
    for (const { kind, id, hasTag, ...endpoint } of steps) {
      if (kind === 'start') db.start(id, { ...endpoint, ...(hasTag ? PRIMARY : REPLICA) });
      else if (kind === 'restore') db.restore();
      else if (kind === 'toggle') {
        isOff = !isOff;
        db.setSinglePrimary(isOff ? 'off' : 'on');
      } else if (db.instances.some((instance) => instance.id === id)) db.stop(id);
      const tagged = db.instances.filter(({ tags }) => tags.role === 'primary');
      if (isOff) expect(selectByRole(db.instances, 'primary')).toEqual(tagged);
      else expect(db.claims).not.toMatch(/current.*current/);
    }
  });
  fc.assert(property, { numRuns: 60 });
});
