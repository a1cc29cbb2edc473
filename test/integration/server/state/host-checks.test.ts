/** Tests that the checks of a host reach exactly its instances, whenever a member has restarted. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Row } from '../../../../src/common/codec/checkpoint-row.js';
import { hasCriticalHostCheck, isHostEntry } from '../../../../src/common/model/host-checks.js';
import { getHostName, toHostKey } from '../../../../src/common/model/hosts.js';
import { asRevision, asTerm } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { create, openBody, remove, set } from '../../../support/state/driver.js';
import {
  announce,
  drainHost,
  HostDriver,
  registration,
  removeHost,
  undrainHost,
} from '../../../support/state/hosts.js';
import { acquire, openLockSession } from '../../../support/state/key-locks.js';
import {
  customCheck,
  managed,
  report,
  TCP_PROBE,
  ttlCheck,
} from '../../../support/state/managed.js';

const NAMES = ['_hosts/a', '_hosts/b', 'web/a', 'web/b'];
const SESSION_ENDS = ['listed', 'unlisted', 'restore', { kind: 'closeSession' }] as const;
const name = fc.constantFrom(...NAMES);
const address = fc.constantFrom('10.0.0.1', '10.0.0.2');
const host = fc.constantFrom('h1', 'H1', 'h2', '10.0.0.1', '10.0.0.2');
const uuid = fc.constantFrom('a', 'b');
const location = fc.record({ address, host: fc.oneof(host, fc.constant('')) });
const register = fc
  .tuple(name, location, fc.boolean(), fc.constantFrom('passing', 'critical'))
  .map(([instance, fields, isStatic, status]) => ({
    ...registration(instance, fields, isStatic),
    extension: { checks: [customCheck('disk', status)] },
  }));
const command = fc.oneof(
  { arbitrary: register, weight: 5 },
  { arbitrary: fc.tuple(host, address).map((args) => announce(...args)), weight: 2 },
  fc.nat().map((secret) => openBody({ secret })),
  host.chain((it) => fc.constantFrom(drainHost(it), undrainHost(it), removeHost(it))),
  name.chain((it) => fc.constantFrom(remove(`/services/${it}`), set(`/services/${it}`))),
  register.map(({ service, id, data }) => ({ ...set(`/services/${service}/${id}`), data })),
  fc
    .tuple(uuid, host, fc.subarray([{ service: '_hosts', id: 'a', checkId: 'disk' }]))
    .map(([id, host, checks]) => openLockSession(id, { host, checks, lockDelayMs: 0 })),
  uuid.map((id) => acquire('/kv/x', id)),
  fc.constantFrom(...SESSION_ENDS),
);

/** Returns a function that replaces the driver's tree with one loaded from its checkpoints. */
function createRestart(driver: HostDriver) {
  const rows = new Map<string, Row>();
  const toText = (key: Uint8Array) => Buffer.from(key).toString('hex');
  return () => {
    const dirty = driver.tree.takeDirty();
    for (let slice = dirty.next(100); slice !== undefined; slice = dirty.next(100)) {
      for (const key of slice.deletes) rows.delete(toText(key));
      for (const row of slice.puts) rows.set(toText(row.key), row);
    }
    const loader = Tree.load(driver.tree.revision);
    loader.add([...rows.values()].sort((a, b) => Buffer.compare(a.key, b.key)));
    driver.tree = loader.finish()!;
  };
}

function expectHostChecks(driver: HostDriver): void {
  const all = NAMES.flatMap(
    (it) => (driver.tree.get(`/services/${it}`) && driver.instance(it)) ?? [],
  );
  const toKey = (instance: Instance) => toHostKey(getHostName(instance));
  const failed = all
    .filter((it) => isHostEntry(it) && it.checks?.[0]?.status === 'critical')
    .map(toKey);
  for (const instance of all.filter((it) => !isHostEntry(it)))
    expect(hasCriticalHostCheck(instance)).toBe(failed.includes(toKey(instance)));
}

test('a member that restarts after every entry has the state of one that never does', async () => {
  const steps = fc.array(fc.tuple(command, fc.nat(5)), { minLength: 25, maxLength: 40 });
  const property = fc.property(steps, (commands) => {
    const drivers = [new HostDriver(), new HostDriver()] as const;
    const restart = createRestart(drivers[1]);
    for (const driver of drivers)
      for (const body of [create('/kv'), openBody({ secret: 1 }), openBody({ secret: 2 })])
        driver.run(body);
    for (const [body, pick] of commands) {
      for (const driver of drivers) {
        const { tree, time } = driver;
        const sessions = [...tree.sessions()]
          .filter(
            (it) => typeof body === 'string' || (!it.isPlaceholder && it.lockCount === undefined),
          )
          .sort((a, b) => a.id - b.id);
        const session = sessions[pick % sessions.length]?.id;
        if (body === 'restore')
          tree.applyRestore({ revision: asRevision(tree.revision + 1), term: asTerm(1), time });
        else if (typeof body === 'string') session && driver.expire(session, body);
        else driver.run(body, undefined, session && body.kind !== 'openSession' ? { session } : {});
      }
      restart();
      expect(drivers[1].tree.digest()).toBe(drivers[0].tree.digest());
      expectHostChecks(drivers[0]);
    }
  });
  await fc.assert(property, { numRuns: 15 });
});

test("a member's failing probe of a host covers no new service, and none under a new host name", () => {
  const driver = new HostDriver();
  const restart = createRestart(driver);
  const probe = (status: 'passing' | 'critical') =>
    driver.run({ ...report('disk', status), service: '_hosts' });
  const { extension } = managed('a', { checks: [ttlCheck('disk', { probe: TCP_PROBE })] });
  driver.run({ ...registration('_hosts/a', {}), extension: extension! });
  driver.run(registration('web/a', {}));
  probe('passing');
  restart();
  driver.startAgent('new', '10.0.0.1');
  driver.run(registration('db/a', {}));
  driver.run(registration('web/b', { host: 'new' }));
  probe('critical');
  expect(driver.locate('web/a', 'db/a', 'web/b')).toEqual(['new:DOWN', 'new:UP', 'new:UP']);
});
