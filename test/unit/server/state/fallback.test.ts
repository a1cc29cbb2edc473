/** Tests the fallback where failed checks meet timeouts, versions and drains. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { route } from '../../../../src/common/catalog/routing.js';
import { getVersionPolicy } from '../../../../src/common/catalog/version-policy.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import type { UpdateSuspect } from '../../../../src/common/model/command.js';
import type { CheckStatus } from '../../../../src/common/model/health-check.js';
import { setRelease } from '../../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../../support/builders/rollouts.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { openBody, sid } from '../../../support/state/driver.js';
import {
  drainHost,
  HostDriver,
  override,
  registration,
  undrainHost,
} from '../../../support/state/hosts.js';
import { customCheck, readInstance, reload, TARGET, WEB } from '../../../support/state/managed.js';
import { AUDIT_INFO } from '../../../support/state/rbac-driver.js';

const NEW_VERSION_IDS = 'wxyz';

/** Each instance has a one-letter ID, a session of its own, and a host of the same name. */
class Service extends HostDriver {
  configure(minimumHealthy: number, weight?: number, failOpen = 'on'): void {
    const release = weight === undefined ? {} : { split: { ...INITIAL_ROLLOUT.split, weight } };
    this.run(setRelease(this.tree, release));
    const data = encodeSettings({ policy: '', minimumHealthy, fields: { failOpen } });
    this.run({ kind: 'setSettings', service: 'web', data, version: -1, ...AUDIT_INFO });
  }

  /** Registers in a new session, with a check if `status` is given. */
  join(id: string, status?: CheckStatus): void {
    const tags = { version: NEW_VERSION_IDS.includes(id) ? '8' : '7' };
    this.run(openBody({ secret: this.tree.revision }));
    const session = sid(this.tree.revision);
    const checks = status && { extension: { checks: [customCheck('c', status)] } };
    const body = { ...registration(`web/${id}`, { tags, host: id }, false), ...checks };
    this.run(body, undefined, { session });
  }

  report(id: string, status: CheckStatus, timedOut?: true): void {
    const session = this.#findSession(id);
    const check = { ...customCheck('c', status), ...(timedOut && { timedOut }) };
    if (session) this.run({ kind: 'putCheck', ...TARGET, id, check }, undefined, { session });
  }

  timeOut(id: string, suspects?: 'listed'): void {
    const session = this.#findSession(id);
    if (session) this.expire(session, suspects);
  }

  updateSuspect(id: string, action: UpdateSuspect['action']): void {
    const row = this.tree.members.suspects(WEB).find((suspect) => suspect.id === id)?.row;
    if (row) this.apply({ kind: 'updateSuspect', path: row.path, revision: row.revision, action });
  }

  get endpoints(): string {
    const instances = [...`abcdef${NEW_VERSION_IDS}`].flatMap((id) => readInstance(this, id) ?? []);
    const versions = getVersionPolicy(this.tree.settings('web').release);
    return route(instances, versions)
      .endpoints.map(({ id }) => id)
      .join('');
  }

  #findSession(id: string) {
    const owner = this.tree.get(`${WEB}/${id}`)?.stat.owner;
    return owner && !this.tree.session(owner)?.isPlaceholder ? owner : undefined;
  }
}

test('healthy instances of an idle version do not keep a service from failing open', () => {
  const service = new Service();
  service.configure(50, 0);
  for (const id of 'abcdwxyz') service.join(id);
  for (const id of 'abc') service.report(id, 'critical');
  expect(service.endpoints).toBe('abcd');
});

test.each<[string, (service: Service, id: string) => void]>([
  ['drained', (service, id) => service.run(override(`web/${id}`, 'drain'))],
  ['drained with their hosts', (service, id) => service.run(drainHost(id))],
  ['ended', (service, id) => service.updateSuspect(id, 'end')],
])('unlisted suspects count toward the minimum until they are %s', (_, remove) => {
  const service = new Service();
  service.configure(50);
  for (const id of 'abcdef') service.join(id);
  for (const id of 'cd') service.report(id, 'critical');
  expect(service.endpoints).toBe('abef');
  for (const id of 'ef') service.timeOut(id);
  expect(service.endpoints).toBe('abcd');
  for (const id of 'ef') remove(service, id);
  expect(service.endpoints).toBe('ab');
});

test('an instance that recovers while it fails open loses its annotation', () => {
  const service = new Service();
  service.configure(0);
  service.join('a');
  service.report('a', 'critical');
  expect(readInstance(service, 'a')!.annotations?.failOpen).toBe('true');
  service.report('a', 'passing');
  expect(readInstance(service, 'a')!.annotations?.failOpen).toBeUndefined();
});

/** Returns a service with two servers that have passed, and three that are starting. */
function scaleOut(failOpen = 'on'): Service {
  const service = new Service();
  service.configure(50, undefined, failOpen);
  for (const id of 'ab') service.join(id, 'passing');
  for (const id of 'cde') service.join(id, 'critical');
  return service;
}

test('servers that have never passed are neither counted nor served beside those that have', () => {
  const service = scaleOut();
  expect(service.endpoints).toBe('ab');
  service.report('a', 'critical');
  expect(service.endpoints).toBe('b');
  service.report('b', 'critical');
  expect(service.endpoints).toBe('ab');
  for (const id of 'ab') service.run({ ...override(`web/${id}`, 'drain'), force: true });
  expect(service.endpoints).toBe('cde');
});

test('fail-open that is turned on during an outage knows which servers have passed', () => {
  const service = scaleOut('off');
  for (const id of 'ab') service.report(id, 'critical');
  service.configure(50);
  expect(service.endpoints).toBe('ab');
});

test.each<[string, (service: Service, id: string) => void]>([
  ['in another session', () => {}],
  ['after its session expired', (service, id) => service.timeOut(id)],
  ['while it is a listed suspect', (service, id) => service.timeOut(id, 'listed')],
])('an instance that registers again %s keeps whether it has passed', (_, interrupt) => {
  const service = scaleOut();
  for (const id of 'ab') service.report(id, 'critical');
  for (const id of 'ac') interrupt(service, id);
  service.tree = reload(service.tree);
  for (const id of 'ac') service.join(id, 'critical');
  expect(service.endpoints).toBe('ab');
});

test('an ID that is used again after its suspect has ended counts as a new server', () => {
  const service = scaleOut();
  service.report('b', 'critical');
  service.timeOut('a');
  service.updateSuspect('a', 'end');
  service.join('a', 'critical');
  expect(service.endpoints).toBe('b');
});

const STEPS = {
  joinCritical: (service, id) => service.join(id, 'critical'),
  join: (service, id) => service.join(id),
  pass: (service, id) => service.report(id, 'passing'),
  fail: (service, id) => service.report(id, 'critical'),
  timeOutCheck: (service, id) => service.report(id, 'critical', true),
  timeOutSession: (service, id) => service.timeOut(id),
  list: (service, id) => service.updateSuspect(id, 'list'),
  unlist: (service, id) => service.updateSuspect(id, 'unlist'),
  end: (service, id) => service.updateSuspect(id, 'end'),
  drain: (service, id) => service.run({ ...override(`web/${id}`, 'drain'), force: true }),
  undrain: (service, id) => service.run(override(`web/${id}`, 'lift')),
  drainHost: (service, id) => service.run(drainHost(id)),
  undrainHost: (service, id) => service.run(undrainHost(id)),
  split: (service, id) => service.configure(60, { a: 0, b: 50, x: 100 }[id]),
  toggle: (service, id) => service.configure(0, undefined, id === 'a' ? 'off' : 'on'),
} satisfies Record<string, (service: Service, id: string) => unknown>;

// The driver also compares the counts with rebuilt ones after every entry.
test('a member that rebuilds its counts from a checkpoint decides as one that kept them', async () => {
  const names = Object.keys(STEPS) as (keyof typeof STEPS)[];
  const anyStep = fc.tuple(fc.constantFrom(...names), fc.constantFrom(...'abx'));
  const anySteps = fc.array(anyStep, { maxLength: 40, size: 'max' });
  const property = fc.property(anySteps, fc.nat(30), (steps, restartAt) => {
    const members = [new Service(), new Service()] as const;
    for (const member of members) {
      member.configure(60);
      for (const id of 'abx') member.join(id);
    }
    for (const [i, [name, id]] of steps.entries()) {
      if (i === restartAt) members[1].tree = reload(members[1].tree);
      for (const member of members) STEPS[name](member, id);
      expect(members[1].tree.digest()).toEqual(members[0].tree.digest());
    }
  });
  await fc.assert(property, { numRuns: propertyRuns(50) });
});
