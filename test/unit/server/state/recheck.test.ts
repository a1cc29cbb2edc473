/** Tests that an instance that returns from a drain waits for new results of its checks. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeBody } from '../../../../src/common/codec/command.js';
import { downgradeBody } from '../../../../src/common/codec/command-downgrade.js';
import { decodeInstance, encodeInstance } from '../../../../src/common/codec/instance.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { CheckSpec, CheckStatus } from '../../../../src/common/model/health-check.js';
import { spec } from '../../../support/builders/instance.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { Driver, openBody, register, rev } from '../../../support/state/driver.js';
import { drainHost, override, undrainHost } from '../../../support/state/hosts.js';
import { A, HOST, readInstance, reload, TARGET } from '../../../support/state/managed.js';

const result = (id: string, status: CheckStatus, recheckRevision?: number): CheckSpec => {
  return {
    id,
    kind: 'http',
    status,
    output: '',
    ...(recheckRevision !== undefined && { recheckRevision }),
  };
};
const put = (check: CheckSpec) => ({ kind: 'putCheck', ...TARGET, check }) as const;
const join = (checks: readonly CheckSpec[]) =>
  register('web', 'a', { isStatic: true, extension: { checks } });
const DRAIN = { ...override('web/a', 'drain'), force: true } as const;
const UNDRAIN = override('web/a', 'lift');

function start(...checks: CheckSpec[]): Driver {
  const driver = new Driver();
  driver.execute({ kind: 'raiseVersion', version: 14 });
  driver.execute(join(checks));
  return driver;
}

test('an instance is UP exactly if no drain covers it, and each repeated check has passed since the last', async () => {
  const anyReport = fc.record({
    id: fc.constantFrom('x', 'y', 'ttl'),
    status: fc.constantFrom<CheckStatus>('passing', 'passing', 'warning', 'critical'),
    isCurrent: fc.boolean(),
  });
  const anyAction = fc.constantFrom('drain', 'undrain', 'expire', 'drainHost', 'undrainHost');
  await fc.assert(
    fc.property(
      fc.array(fc.oneof(anyReport, anyAction), { maxLength: 30, size: 'max' }),
      fc.nat(30),
      (steps, restartAt) => {
        const initial = [
          result('x', 'passing', 0),
          result('y', 'passing', 0),
          result('ttl', 'passing'),
        ];
        const driver = start(...initial);
        const latest = new Map(initial.map((check) => [check.id, check]));
        const drains = new Set<string>();
        let endedAt = 0;
        const toCommand = (step: (typeof steps)[number]): CommandBody => {
          if (typeof step === 'object') {
            // A runner never returns to an earlier revision.
            const revision = step.isCurrent ? endedAt : latest.get(step.id)!.recheckRevision;
            latest.set(
              step.id,
              result(step.id, step.status, step.id === 'ttl' ? undefined : revision),
            );
            return put(latest.get(step.id)!);
          }
          const scope = step.endsWith('Host') ? 'host' : 'instance';
          if (step.startsWith('drain')) drains.add(scope);
          else if (drains.delete(scope) && drains.size === 0) endedAt = driver.tree.revision + 1;
          if (scope === 'host') return step === 'drainHost' ? drainHost(HOST) : undrainHost(HOST);
          if (step !== 'expire') return step === 'drain' ? DRAIN : UNDRAIN;
          const revision = rev(readInstance(driver)!.override?.revision ?? 0);
          return { kind: 'expireOverride', service: 'web', id: 'a', revision };
        };
        for (const [index, step] of steps.entries()) {
          if (index === restartAt) driver.tree = reload(driver.tree);
          const events = driver.apply(toCommand(step)).events.filter(({ path }) => path === A);
          const havePassed = [...latest.values()].every(
            ({ status, recheckRevision = endedAt }) =>
              status !== 'critical' && recheckRevision === endedAt,
          );
          const expected = drains.size > 0 ? 'DRAINING' : havePassed ? 'UP' : 'DOWN';
          expect(readInstance(driver)!.state).toBe(expected);
          for (const event of events) expect(decodeInstance(event)!.state).toBe(expected);
          if (havePassed)
            expect(readInstance(driver)!.annotations?.recheckRevision).toBeUndefined();
        }
      },
    ),
    propertyRuns(200),
  );
});

test('an instance whose checks are not repeated is UP as soon as its drain ends', () => {
  const driver = start(result('x', 'passing'));
  const before = readInstance(driver);
  for (const command of [DRAIN, UNDRAIN]) driver.execute(command);
  expect(readInstance(driver)).toEqual(before);
});

test('fail-open does not serve an instance that has not passed since its drain', () => {
  const driver = start(result('x', 'passing', 0));
  driver.execute(register('web', 'b', { isStatic: true, port: 81 }));
  const data = encodeSettings({ policy: '', minimumHealthy: 100, fields: { failOpen: 'on' } });
  driver.execute({ kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' });
  for (const command of [DRAIN, UNDRAIN]) driver.execute(command);
  const { revision } = driver.tree;
  const states = (['critical', 'passing', 'critical'] as const).map((status) => {
    driver.execute(put(result('x', status, revision)));
    return readInstance(driver)!.state;
  });
  expect(states).toEqual(['DOWN', 'UP', 'UP']);
});

test('at cluster version 13, a command has the bytes of one that announces no recheck', () => {
  const listBodies = (check: CheckSpec): CommandBody[] => {
    const data = encodeInstance(spec({ service: 'web', id: 'a' }));
    const registration = {
      fence: { revision: 1, time: 1 },
      body: { ...join([check]), isStatic: false },
    };
    return [
      put(check),
      join([check]),
      { kind: 'updateInstance', ...TARGET, data, extension: { checks: [check] } },
      { ...openBody({ secret: 1 }), registration } as CommandBody,
    ];
  };
  const encodeAt = (version: number, check: CheckSpec) =>
    listBodies(check).map((body) => [...downgradeBody(body.kind, encodeBody(body), version)]);
  const plain = listBodies(result('x', 'passing')).map((body) => [...encodeBody(body)]);
  expect(encodeAt(13, result('x', 'passing', 7))).toEqual(plain);
  for (const bytes of encodeAt(14, result('x', 'passing', 7)))
    expect(plain).not.toContainEqual(bytes);
});
