/**
 * Tests the CLI commands that show, use and remove suspects (timed-out instances that may still be
 * alive), against one member whose clock the test advances.
 */

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { ClusterSource } from '../../../src/cli/commands/mirror/cluster-source.js';
import { resolveError } from '../../../src/cli/errors.js';
import { createProgram } from '../../../src/cli/program.js';
import { readServiceSnapshot } from '../../../src/cli/service-settings.js';
import { route } from '../../../src/common/catalog/routing.js';
import { getVersionPolicy } from '../../../src/common/catalog/version-policy.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { CONTAINER_IDLE_MS } from '../../../src/server/member/limits.js';
import { mentioning } from '../../support/assertions/errors.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { connect } from '../../support/client/connect.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const service = 'web';
let harness: Harness;
let lastPort = 0;

beforeEach(async () => {
  harness = await Harness.start();
});
afterEach(() => harness.stop());

const rollcall = (line: string) => runInProcess(harness.address, line);

/** `doctor` prints its report, and then fails if it has found a problem. */
async function runDoctor(): Promise<string> {
  let printed = '';
  const write = (_: string, text: string) => {
    printed += text;
  };
  const args = ['doctor', '--endpoints', harness.address];
  const run = async () => (await createProgram(args)).parseAsync(args, { from: 'user' });
  await commandDepsStorage.run({ ...getCommandDeps(), write }, run).catch(() => undefined);
  return printed;
}

function instance(id: string, version: string) {
  return { service, id, address: '10.0.0.1', port: ++lastPort, tags: { version } };
}

async function addHealthy(id: string, version = '7'): Promise<string> {
  const registered = await harness.call(Catalog.Register, {
    ...instance(id, version),
    static: true,
  });
  return registered.instance!.url;
}

const suspects = async () => (await harness.call(Catalog.Suspects, { service })).suspects;

async function addSuspects(ids: string, expected: 'served' | 'unserved', version = '7') {
  for (const id of ids)
    await harness.call(Catalog.RegisterTtl, { ...instance(id, version), ttlMs: 2_000 });
  await harness.advanceUntil(async () => {
    const matching = (await suspects()).filter(({ served }) => served === (expected === 'served'));
    return matching.length === ids.length;
  });
}

describe('with suspects beside a healthy instance', () => {
  beforeEach(async () => {
    await addHealthy('h');
    await addSuspects('abc', 'unserved');
  });

  it('`rollcall why` explains that a timed-out instance is not served while its service has a healthy instance', async () => {
    expect(await rollcall('why web/a')).toEqual(
      mentioning('session timed out', 'not served, because web has 1 healthy instance', 'until'),
    );
    const { suspect } = JSON.parse(await rollcall('why web/a -o json'));
    expect(Date.parse(suspect.expiryTime) - Date.parse(suspect.timeoutTime)).toBe(300_000);
  });

  it('`rollcall instances` reports how many timed-out instances it tracks but does not list', async () => {
    expect(await rollcall('instances web')).toContain('3 suspects tracked but not served');
  });

  it('`rollcall deregister --suspects` removes unlisted timed-out instances, and --dry-run only counts them', async () => {
    expect(await rollcall('deregister web --suspects --dry-run')).toContain('3 suspects of web');
    expect(await suspects()).toHaveLength(3);
    expect(await rollcall('deregister web --suspects --reason off')).toContain('3 suspects of web');
    expect(await suspects()).toEqual([]);
  });

  it('below --minimum-healthy, `rollcall why` says that timed-out instances are served, but `rollcall url` prints only the healthy one', async () => {
    await rollcall('services set web --minimum-healthy 50');
    await harness.advanceUntil(async () => (await suspects()).every(({ served }) => served));
    expect(await rollcall('why web/a')).toContain('served, because fewer than 50%');
    const healthy = `http://10.0.0.1:${lastPort - 3}\n`;
    for (let i = 0; i < 8; i++) expect(await rollcall('url web')).toBe(healthy);
  });

  it('`rollcall why` does not claim that a timed-out instance re-registered when it is merely listed again', async () => {
    await rollcall('services set web --minimum-healthy 50');
    await harness.advanceUntil(async () => (await suspects()).every(({ served }) => served));
    const explanation = await rollcall('why web/a');
    expect(explanation).toContain('its server has not registered again');
    expect(explanation).not.toContain('It registered again');
  });

  it('`--suspect-timeout 0` removes timed-out instances, and `rollcall services show` displays the setting as "off"', async () => {
    const output = await rollcall('services set web --suspect-timeout 0');
    expect(output).toContain('suspect timeout: 5m (default) -> off');
    expect(await rollcall('services show web')).toMatch(/suspect timeout +off/);
    await harness.advanceUntil(async () => (await suspects()).length === 0);
  });
});

describe('with only suspects', () => {
  beforeEach(() => addSuspects('abc', 'served'));

  it('`rollcall why` explains that a timed-out instance is still served because its service has no healthy instance', async () => {
    const text = await rollcall('why web/a');
    expect(text).toContain('served, because web has no healthy instance');
    expect(text).not.toContain('it is deregistered');
  });

  it('`rollcall why SERVICE` reports that all listed instances have timed out and are only SUSPECT', async () => {
    const explanation = await rollcall('why web');
    expect(explanation).toContain('3 of them only as SUSPECT');
    expect(explanation).not.toContain('have registered again');
  });

  it('`rollcall why` says that a timed-out instance that is no longer listed was served as a suspect and did not re-register', async () => {
    await addHealthy('h');
    await harness.advanceUntil(async () => (await suspects()).every(({ served }) => !served));
    expect(await rollcall('why web/a')).toContain(
      'did not register again, and the cluster stopped serving it as a suspect',
    );
  });

  it('`rollcall url` fails with NO_INSTANCE when all instances of the service have timed out', async () => {
    await expect(rollcall('url web')).rejects.toMatchObject({ code: 'NO_INSTANCE' });
  });

  it('a mirror copies timed-out instances that are still served as DOWN', async () => {
    const lists = new ClusterSource([harness.address]).watch(new AbortController().signal);
    const { value: read } = await lists.next();
    expect(read().instances).toMatchObject(Array(3).fill({ state: 'DOWN' }));
    await lists.return(undefined);
  });
});

it('`rollcall services set` knows a service that has only unserved suspects', async () => {
  await addSuspects('a', 'served');
  expect(await rollcall('why web/a')).toContain('has no healthy instance');
  await rollcall('drain web/a --force --reason repair');
  await harness.time.advance(CONTAINER_IDLE_MS + 5_000);
  expect(await suspects()).toMatchObject([{ served: false }]);
  expect(await rollcall('services set web --minimum-healthy 50')).not.toMatch(/not found|typo/);
  expect(await rollcall('services set wbe --minimum-healthy 50')).toMatch(/not found.*typo/s);
});

it('`rollcall why` shows an instance that fails open as SUSPECT, and names the services at its port', async () => {
  const target = { ...instance('a', '7'), static: true };
  const checks = [{ id: 'ready', kind: 'http', status: 'critical', output: '503' }];
  await harness.call(Catalog.Register, { ...target, checks });
  await harness.call(Catalog.Register, { ...target, service: 'mail', host: 'other' });
  await harness.call(Catalog.Register, { ...target, service: 'shop', port: 999 });
  await rollcall('services set web --fail-open on');
  expect(await rollcall('why web')).toContain('web/a is SUSPECT (served because of --fail-open)');
  expect(await rollcall('why web/a')).toContain('at its address and port: mail/a.');
  expect(await rollcall('why mail/a')).not.toContain('at its address and port');
  expect(await runDoctor()).toMatch(
    /(web\/a, mail\/a|mail\/a, web\/a) share this address and port/,
  );
});

const NEEDS_FORCE = { hint: mentioning('--force'), exitCode: 1 };

describe('split, when the old version has only unlisted suspects', () => {
  const weight = async () =>
    (await harness.call(Catalog.GetService, { service })).release!.split?.weight.toString();

  beforeEach(async () => {
    await addHealthy('h', '8');
    await rollcall('split web version=8 --weight 100');
    await addSuspects('abc', 'unserved');
  });

  it('`rollcall split` requires --force to move traffic to a version whose instances have all timed out', async () => {
    expect(await rollcall('split web version=8 --weight 0').catch(resolveError)).toEqual(
      NEEDS_FORCE,
    );
    expect(await weight()).toBe('100');
    await rollcall('split web version=8 --weight 0 --force');
    expect(await weight()).toBe('0');
    await rollcall('split web version=8 --weight 100');
    expect(await weight()).toBe('100');
  });

  it('`rollcall split --dry-run` warns about a version whose instances have all timed out, and shows that they would get traffic', async () => {
    expect(await rollcall('split web version=8 --weight 0 --dry-run')).toEqual(
      mentioning('needs --force', 'with version=7: 3 suspects, each with 33.33 %'),
    );
    expect(await weight()).toBe('100');
  });

  it('`rollcall split` requires --force before a new split sends traffic to timed-out instances', async () => {
    expect(await rollcall('split web version=7 --weight 5').catch(resolveError)).toEqual(
      NEEDS_FORCE,
    );
  });
});

describe('`rollcall rollout undo`, if all instances of the old version have timed out', () => {
  async function forceUndo(suspectIds: string): Promise<void> {
    await addHealthy('old');
    await addHealthy('new', '8');
    await using client = connect([harness.address]);
    const plan = { version: 'version=8', steps: [5, 100], everyMs: 60_000 };
    await client.admin.changeRollout(service, { action: 'start', ...plan });
    await addSuspects(suspectIds, 'unserved');
    await harness.call(Catalog.Deregister, { service, id: 'old' });
    expect(await rollcall('rollout undo web').catch(resolveError)).toEqual(NEEDS_FORCE);
    await rollcall('rollout undo web --force');
    // The leader lists suspects on a later tick, so an immediate read could see either list.
    await harness.time.advance(5_000);
  }

  async function listRouted(): Promise<string[]> {
    await using client = connect([harness.address]);
    const { instances, settings } = await readServiceSnapshot(client, service);
    const { endpoints } = route(instances, getVersionPolicy(settings.release));
    return endpoints.map(({ id }) => id).sort();
  }

  it('needs --force, and then keeps the healthy version', async () => {
    await forceUndo('ab');
    const { instances } = await harness.call(Catalog.Instances, { service });
    expect(instances.map(({ id }) => id)).toEqual(['new']);
    expect(await listRouted()).toEqual(['new']);
  });

  it('needs --force, and then serves them as suspects if they timed out in a burst', async () => {
    await forceUndo('abc');
    await harness.advanceUntil(async () => (await suspects()).every(({ served }) => served));
    expect(await listRouted()).toEqual(['a', 'b', 'c']);
  });
});
