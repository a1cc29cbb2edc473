/**
 * Tests that the settings and the release state of a service are written independently: no write of
 * one changes the other or conflicts with it, and a compare-and-set misses no write of its own part.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { promote, rollBack, withRollout } from '../../../../src/common/catalog/rollout.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import { ANY_VERSION, type CommandBody } from '../../../../src/common/model/command.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { EMPTY_SERVICE_NODE, type Release } from '../../../../src/common/model/release.js';
import { NO_SETTINGS, type ServiceSettings } from '../../../../src/common/model/settings.js';
import { setRelease, toServiceData } from '../../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../../support/builders/rollouts.js';
import { Driver, register, remove, set } from '../../../support/state/driver.js';
import { reload } from '../../../support/state/managed.js';

const PATH = '/services/web';
const RUNNING = withRollout({}, INITIAL_ROLLOUT);
const RELEASES: readonly Release[] = [
  {},
  { split: { ...INITIAL_ROLLOUT.split, weight: 0 } },
  { approved: { tag: 'version', value: '7' }, shortage: 3 },
  RUNNING,
  promote(RUNNING, INITIAL_ROLLOUT, 1),
  rollBack(RUNNING, INITIAL_ROLLOUT, { reason: 'it fails', now: 1 }),
];
const SETTINGS: readonly ServiceSettings[] = [
  NO_SETTINGS,
  { ...NO_SETTINGS, policy: 'p2c' },
  { ...NO_SETTINGS, minimumHealthy: 50, fields: { expected: '3' } },
];

function setSettings(settings: ServiceSettings, version = ANY_VERSION) {
  const data = encodeSettings(settings);
  return { kind: 'setSettings', service: 'web', data, version, actor: '', reason: '' } as const;
}

const anyStep = fc.record({
  writer: fc.constantFrom('read', 'settings', 'conditional settings', 'operator', 'leader', 'node'),
  settings: fc.constantFrom(...SETTINGS),
  release: fc.constantFrom(...RELEASES),
});
type Step = typeof anyStep extends fc.Arbitrary<infer Value> ? Value : never;

/** A service, its expected contents, and the last read, on which conditional writes depend. */
class Service {
  readonly driver = new Driver();
  expected = { settings: NO_SETTINGS, release: RELEASES[0]! };
  #read = EMPTY_SERVICE_NODE;
  /** The parts that were written since that read. */
  readonly #written = new Set<string>();
  /** Whether the node was without data since that read. It then has one version for both parts. */
  #wasEmptied = false;

  constructor() {
    this.driver.execute(register('web', 'a', { isStatic: true }));
  }

  run({ writer, settings, release }: Step): void {
    const { driver } = this;
    if (writer === 'read') {
      this.#read = driver.tree.settings('web');
      this.#written.clear();
      this.#wasEmptied = false;
    } else if (writer === 'node') {
      driver.execute({ ...set(PATH), data: toServiceData(release, settings) });
      this.#record({ settings, release });
    } else if (writer === 'settings') {
      driver.execute(setSettings(settings));
      this.#record({ settings });
    } else if (writer === 'conditional settings')
      this.#writeIfCurrent(setSettings(settings, this.#read.version), { settings });
    else if (writer === 'leader' || release !== this.expected.release) {
      const revision = asRevision(this.#read.release.revision);
      const command = { ...setRelease(driver.tree, release), revision };
      const decision = {
        kind: 'updateRelease',
        service: 'web',
        revision,
        data: command.data,
      } as const;
      this.#writeIfCurrent(writer === 'leader' ? decision : command, { release });
    }
  }

  #writeIfCurrent(command: CommandBody, part: Partial<Service['expected']>): void {
    const isWritten = this.driver.apply(command).events.length > 0;
    if (this.#written.has(Object.keys(part)[0]!)) expect(isWritten).toBe(false);
    else if (!this.#wasEmptied) expect(isWritten).toBe(true);
    if (isWritten) this.#record(part);
  }

  #record(parts: Partial<Service['expected']>): void {
    this.expected = { ...this.expected, ...parts };
    for (const name of Object.keys(parts)) this.#written.add(name);
    this.#wasEmptied ||= this.driver.tree.get(PATH)!.data.length === 0;
  }
}

test('in any order of writes, each part has the value of its own last write', async () => {
  const property = fc.property(fc.array(anyStep, { maxLength: 30, size: 'max' }), (steps) => {
    const service = new Service();
    const { tree } = service.driver;
    for (const step of steps) {
      const before = tree.settings('web');
      service.run(step);
      const node = tree.settings('web');
      const { settings, release } = service.expected;
      const stamp = { version: expect.any(Number), revision: expect.any(Number) };
      expect(node).toEqual({ ...settings, ...stamp, release: { ...release, ...stamp } });
      expect(node.version).toBeGreaterThanOrEqual(before.version);
      expect(node.release.version).toBeGreaterThanOrEqual(before.release.version);
    }
    expect(reload(tree).settings('web')).toEqual(tree.settings('web'));
  });
  await fc.assert(property);
});

test('of two writes that both expect a service without settings, the second fails', () => {
  const driver = new Driver();
  expect(driver.executeForCode(setSettings(SETTINGS[1]!, 0))).toBe('set');
  expect(driver.executeForCode(setSettings(SETTINGS[1]!, 0))).toBe('BAD_VERSION');
});

test('a node write that keeps the stored versions still conflicts with an earlier read', () => {
  const driver = new Driver();
  driver.execute(setSettings(SETTINGS[1]!));
  const [{ version }, stale] = [driver.tree.settings('web'), setRelease(driver.tree, RUNNING)];
  const text = Buffer.from(driver.tree.get(PATH)!.data).toString();
  driver.execute(set(PATH, text.replace('p2c', 'random')));
  expect(driver.executeForCode(setSettings(NO_SETTINGS, version))).toBe('BAD_VERSION');
  expect(driver.executeForCode(stale)).toBe('BAD_VERSION');
  expect(driver.tree.settings('web').policy).toBe('random');
});

test('a write that was decided before the service was deleted does not restore its rollout', () => {
  const driver = new Driver();
  driver.execute(setRelease(driver.tree, RUNNING));
  const stale = setRelease(driver.tree, RELEASES[4]!);
  const { revision, data } = stale;
  driver.execute(remove(PATH));
  for (const release of [{}, RELEASES[1]!]) {
    driver.apply(setRelease(driver.tree, release));
    const before = driver.tree.get(PATH);
    expect(driver.executeForCode(stale)).toBe('BAD_VERSION');
    driver.apply({ kind: 'updateRelease', service: 'web', revision, data });
    expect(driver.tree.get(PATH)).toEqual(before);
  }
});
