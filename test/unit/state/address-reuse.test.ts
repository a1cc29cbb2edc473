/** Tests what happens to a probed instance of `web` when another service registers at its port. */
import { expect, test } from 'vitest';
import { encodeInstance } from '../../../src/codec/instance.js';
import { encodeSettings } from '../../../src/codec/service-settings.js';
import type { CommandBody } from '../../../src/model/command.js';
import { asTerm, type SessionId } from '../../../src/model/id-types.js';
import { ENDPOINT_SERVICES_MAX } from '../../../src/state/limits.js';
import { spec } from '../../support/builders/instance.js';
import { Driver, register, rev, set } from '../../support/state/driver.js';
import { HostDriver } from '../../support/state/hosts.js';
import {
  A,
  expireCheck,
  HOST,
  managed,
  readInstance,
  reload,
  report,
  TCP_PROBE,
  ttlCheck,
} from '../../support/state/managed.js';

const CHECK = ttlCheck('c', { probe: TCP_PROBE });
const getData = (registeredAt: number) =>
  encodeInstance(spec({ service: 'web', id: 'a', address: HOST, port: 8080, registeredAt }));
const join = (service: string, port = 8080) => register(service, 'b', { isStatic: true, port });

const STEPS = {
  registers: managed('a', { checks: [CHECK] }, { data: getData(1) }),
  registersAgain: managed('a', { checks: [CHECK] }, { data: getData(2) }),
  starts: managed('a', { checks: [{ ...CHECK, status: 'critical' }] }),
  hasTtl: managed('a', { checks: [CHECK, ttlCheck('ttl')] }),
  passes: report('c', 'passing'),
  fails: report('c', 'critical'),
  isRefused: report('c', 'critical', { connectFailed: true }),
  timesOut: report('c', 'critical', { timedOut: true }),
  billingJoins: join('billing'),
  billingJoinsElsewhere: join('billing', 1),
  billingLeaves: {
    kind: 'deregister',
    service: 'billing',
    id: 'b',
    incarnation: rev(0),
    actor: '',
    reason: '',
  },
  searchJoins: join('search'),
} as const satisfies Record<string, CommandBody>;

type Step = keyof typeof STEPS | 'minutesPass' | 'isRestored';

function restore({ tree, time }: Driver): void {
  tree.applyRestore({ revision: rev(tree.revision + 1), term: asTerm(1), time });
}

function run(steps: readonly Step[], driver = new Driver()): Driver {
  for (const step of steps) {
    if (step === 'minutesPass') driver.time += 120_000;
    else if (step === 'isRestored') restore(driver);
    else expect(driver.execute(STEPS[step]).type).not.toBe('refused');
  }
  return driver;
}

// biome-ignore format: one row for each case
test.each<[string, Step[]]>([
  ['DOWN', ['registers', 'isRefused', 'billingJoins', 'passes']],
  ['DOWN', ['registers', 'timesOut', 'minutesPass', 'billingJoins', 'minutesPass', 'passes']],
  ['DOWN', ['registers', 'isRefused', 'passes', 'billingJoins']],
  ['DOWN', ['registers', 'isRefused', 'billingJoins', 'passes', 'billingLeaves']],
  ['DOWN', ['registers', 'isRefused', 'billingJoins', 'isRefused', 'billingJoins', 'passes']],
  ['DOWN', ['registers', 'billingJoins', 'isRefused', 'searchJoins', 'passes']],
  ['DOWN', ['registers', 'isRestored', 'billingJoins', 'passes']],
  ['DOWN', ['registers', 'isRestored', 'passes', 'billingJoins']],
  ['DOWN', ['starts', 'fails', 'isRefused', 'minutesPass', 'billingJoins', 'passes']],
  ['DOWN', ['starts', 'isRefused', 'minutesPass', 'billingJoins', 'passes']],
  ['DOWN', ['registers', 'isRefused', 'registersAgain', 'isRefused', 'minutesPass', 'billingJoins', 'passes']],
  ['UP', ['registers', 'billingJoins', 'isRestored', 'passes', 'billingJoins']],
  ['UP', ['starts', 'isRefused', 'minutesPass', 'passes', 'billingJoins']],
  ['UP', ['registers', 'isRefused', 'billingJoinsElsewhere', 'passes']],
  ['UP', ['registers', 'billingJoins']],
  ['UP', ['registers', 'fails', 'billingJoins', 'passes']],
  ['UP', ['registers', 'isRefused', 'passes', 'minutesPass', 'billingJoins']],
  ['UP', ['starts', 'isRefused', 'billingJoins', 'passes']],
  ['UP', ['hasTtl', 'isRefused', 'billingJoins', 'passes']],
  ['UP', ['billingJoins', 'registers', 'isRefused', 'billingLeaves', 'billingJoins', 'passes']],
  ['UP', ['registers', 'billingJoins', 'isRefused', 'billingLeaves', 'billingJoins', 'passes']],
  ['UP', ['registers', 'isRefused', 'billingJoins', 'registersAgain', 'passes']],
  ['UP', ['registers', 'isRefused', 'registersAgain', 'billingJoins', 'passes']],
  ['UP', ['registers', 'isRefused', 'billingJoins', 'passes', 'billingLeaves', 'isRefused', 'passes']],
  ['UP', ['registers', 'isRefused', 'billingJoins', 'passes', 'isRefused', 'billingLeaves', 'passes']],
])('it is %s after %j, whenever a member restarts', (state, steps) => {
  const { tree } = run(steps);
  expect(readInstance({ tree })!.state).toBe(state);
  for (let i = 1; i < steps.length; i++) {
    const before = run(steps.slice(0, i));
    const after = Object.assign(new Driver(reload(before.tree)), { time: before.time });
    expect(run(steps.slice(i), after).tree.digest()).toBe(tree.digest());
  }
});

test('the service that took the address can lose it in turn', () => {
  const driver = run(['registers', 'isRefused']);
  const billing = { service: 'billing', id: 'a' };
  driver.execute(managed('a', { checks: [CHECK] }, billing));
  driver.execute({ ...STEPS.isRefused, ...billing });
  run(['registersAgain', 'passes'], driver);
  driver.execute({ ...STEPS.passes, ...billing });
  expect(readInstance(driver)!.state).toBe('UP');
  expect(driver.tree.get('/services/billing/a')!.extension!.health.annotations).toEqual({
    addressReused: 'true',
  });
});

test('an instance stays DOWN when its agent registers it again in a new session', () => {
  const driver = new Driver();
  const registerIn = (session: number, result: object) => {
    const checks = [{ id: 'c', kind: 'tcp', status: 'passing', output: '', ...result } as const];
    driver.execute(register('web', 'a', { extension: { checks } }), { session, epoch: 1 });
  };
  const first = driver.open();
  registerIn(first, {});
  registerIn(first, { status: 'critical', connectFailed: true });
  run(['billingJoins'], driver);
  registerIn(driver.open(), {});
  expect(readInstance(driver)!.state).toBe('DOWN');
});

test('an instance stays DOWN when it and the other service return from a partition', () => {
  const driver = new HostDriver();
  const registerIn = (session: SessionId, result: object) => {
    const checks = [{ id: 'c', kind: 'tcp', status: 'passing', output: '', ...result } as const];
    driver.execute(register('web', 'a', { extension: { checks } }), { session, epoch: 1 });
  };
  const joinIn = (session: SessionId) =>
    driver.execute(register('billing', 'b'), { session, epoch: 1 });
  const [web, billing] = [driver.open(), driver.open()];
  registerIn(web, {});
  registerIn(web, { status: 'critical', connectFailed: true });
  joinIn(billing);
  registerIn(web, {});
  for (const session of [web, billing]) driver.expire(session);
  joinIn(driver.open());
  registerIn(driver.open(), {});
  expect(readInstance(driver)!.state).toBe('DOWN');
});

test('a service that fails open does not serve an expired TTL at a reused address', () => {
  const driver = new Driver();
  const data = encodeSettings({ policy: '', minimumHealthy: 0, fields: { failOpen: 'on' } });
  driver.execute(managed('a', { checks: [ttlCheck('c')] }));
  driver.execute({ kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' });
  driver.execute(expireCheck(driver, 'c'));
  expect(readInstance(run(['minutesPass'], driver))!.state).toBe('UP');
  expect(readInstance(run(['billingJoins'], driver))!.state).toBe('DOWN');
  expect(readInstance(run(['passes'], driver))!.state).toBe('UP');
});

test('members agree on an address that is not valid Unicode after one has restarted', () => {
  const driver = run(['registers']);
  driver.execute(set(A, '{"address":"x\\ud800","port":1}'));
  run(['isRefused'], driver);
  const other = Object.assign(new Driver(reload(driver.tree)), { time: driver.time });
  expect(run(['passes'], other).tree.digest()).toBe(run(['passes'], driver).tree.digest());
});

test('services that come and go one by one do not make a gateway', () => {
  const driver = run(['registers']);
  for (let i = 0; i < ENDPOINT_SERVICES_MAX; i++) {
    driver.execute(join(`service-${i}`));
    driver.execute({ ...STEPS.billingLeaves, service: `service-${i}` });
  }
  expect(readInstance(run(['isRefused', 'billingJoins', 'passes'], driver))!.state).toBe('DOWN');
});

test('a gateway can gain a service while it restarts', () => {
  const driver = run(['registers']);
  for (let i = 0; i < ENDPOINT_SERVICES_MAX; i++) driver.execute(join(`service-${i}`));
  expect(readInstance(run(['isRefused', 'billingJoins', 'passes'], driver))!.state).toBe('UP');
});
