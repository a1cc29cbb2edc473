import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { Driver, INSTANCE_A, rev } from '../../../support/state/driver.js';
import {
  A,
  expireCheck,
  managed,
  readInstance,
  reload,
  report,
  setMaintenance,
  ttlCheck,
} from '../../../support/state/managed.js';

const IDS = ['a', 'b', 'c', 'd'];

function setFailOpen(failOpen: string, minimumHealthy = 0): CommandBody {
  const data = encodeSettings({ policy: '', minimumHealthy, fields: { failOpen } });
  return { kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' };
}

const join = (id: string) =>
  managed(id, { checks: [ttlCheck('c')] }, { port: 1 + IDS.indexOf(id) });
/** A registration from another host replaces the results, as that of a new process does. */
const joinCritical = (id: string) =>
  managed(
    id,
    { checks: [{ ...ttlCheck('c'), status: 'critical' }], host: 'other' },
    { port: 1 + IDS.indexOf(id) },
  );
const override = (id: string, action: 'drain' | 'lift') =>
  ({ kind: 'setOverride', ...INSTANCE_A, id, action, until: 0, force: true }) as CommandBody;

const anyId = fc.constantFrom(...IDS);
const anyCommand: fc.Arbitrary<CommandBody> = fc.oneof(
  {
    weight: 6,
    arbitrary: anyId.chain((id) =>
      fc.constantFrom(
        { ...report('c', 'passing'), id },
        { ...report('c', 'critical'), id },
        { ...report('c', 'critical'), id },
        { ...report('c', 'critical', { connectFailed: true }), id },
      ),
    ),
  },
  {
    weight: 2,
    arbitrary: anyId.chain((id) =>
      fc.constantFrom<CommandBody>(
        join(id),
        joinCritical(id),
        override(id, 'drain'),
        override(id, 'lift'),
        { ...setMaintenance('disk'), id },
        { ...setMaintenance(undefined), id },
        { kind: 'deregister', ...INSTANCE_A, id, incarnation: rev(0) },
      ),
    ),
  },
  fc.constantFrom(setFailOpen('on'), setFailOpen('on', 50), setFailOpen('off')),
);

/** Applies the documented rule to the instances' checks, without their state or annotations. */
function listExpected(driver: Driver, passed: ReadonlySet<string>): string[] {
  const { minimumHealthy, fields } = driver.tree.settings('web');
  const eligible = IDS.flatMap((id) => readInstance(driver, id) ?? []).filter(
    ({ overridden, maintenance }) => !overridden && maintenance === undefined,
  );
  const select = (status: string) =>
    eligible
      .filter(({ checks }) => checks![0]!.status === status && !checks![0]!.connectFailed)
      .filter(({ checks }) => status === 'passing' || !checks![0]!.pending)
      .map(({ id }) => id);
  const [healthy, critical] = [select('passing'), select('critical')];
  const isAnyProven = [...healthy, ...critical].some((id) => passed.has(id));
  const failing = critical.filter((id) => passed.has(id) || !isAnyProven);
  if (fields.failOpen !== 'on') return healthy;
  const share = (100 * healthy.length) / (healthy.length + failing.length);
  return healthy.length === 0 || share < minimumHealthy ? [...healthy, ...failing].sort() : healthy;
}

test('the served instances follow the rule, with one event each, also on a member that restarts', async () => {
  await fc.assert(
    fc.property(
      fc.array(anyCommand, { maxLength: 30, size: 'max' }),
      fc.nat(30),
      fc.nat(IDS.length),
      (commands, restartAt, warmCount) => {
        const [driver, other] = [new Driver(), new Driver()];
        for (const member of [driver, other]) member.apply(setFailOpen('on'));
        const passed = new Set<string>();
        const joins = IDS.map((id, i) => (i < warmCount ? join(id) : joinCritical(id)));
        for (const [i, body] of [...joins, ...commands].entries()) {
          if (i === restartAt) other.tree = reload(other.tree);
          const [paths, otherPaths] = [driver, other].map((member) =>
            member.apply(body).events.map(({ path }) => path),
          );
          expect([otherPaths, other.tree.digest()]).toEqual([
            [...new Set(paths)],
            driver.tree.digest(),
          ]);
          for (const id of IDS) {
            const status = readInstance(driver, id)?.checks?.[0]?.status;
            if (status === undefined) passed.delete(id);
            else if (status === 'passing') passed.add(id);
          }
          const served = IDS.filter((id) => readInstance(driver, id)?.state === 'UP');
          expect(served).toEqual(listExpected(driver, passed));
        }
      },
    ),
    { numRuns: propertyRuns(100) },
  );
});

test('an instance that fails open is a suspect, and is not deregistered for its check', () => {
  const driver = new Driver();
  for (const body of [setFailOpen('on'), join('a'), report('c', 'critical')]) driver.execute(body);
  driver.execute(expireCheck(driver, 'c', 'deregister'));
  expect(readInstance(driver)).toMatchObject({ state: 'UP', suspect: true });
  expect(driver.tree.extensions.timedChecksAt(A)).toMatchObject([{ deregisterAfterMs: 0 }]);
});

test.each<[string, CommandBody[]]>([
  ['refuses its check', [join('a'), report('c', 'critical', { connectFailed: true })]],
  ['has no result yet', [managed('a', { checks: [{ ...ttlCheck('c'), status: 'critical' }] })]],
])('the only instance of a service that fails open is not served if it %s', (_, commands) => {
  const driver = new Driver();
  for (const body of [setFailOpen('on'), ...commands]) driver.execute(body);
  expect(readInstance(driver)).toMatchObject({ state: 'DOWN' });
  expect(driver.tree.extensions.timedChecksAt(A)).toMatchObject([{ deregisterAfterMs: 60_000 }]);
});
