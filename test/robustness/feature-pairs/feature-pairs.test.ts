/**
 * For every pair of features, all protocols must send traffic to exactly the instances of which the
 * API, `rollcall why` and the web UI say that they receive it. The conformance matrix checks that
 * these are the right instances.
 */

import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { createProgram } from '../../../src/cli/program.js';
import type { Client } from '../../../src/client/index.js';
import type { InstanceExplanation, RouteReason } from '../../../src/common/catalog/routing.js';
import {
  hasTimeout,
  parseReasons,
  STATUS_REASONS,
} from '../../../src/common/model/instance-status.js';
import { ALL_REGIONS } from '../../../src/common/model/regions.js';
import type { ServicePageView } from '../../../src/common/model/ui-views.js';
import {
  FEATURES,
  PAIR_ROWS,
  type Row,
  type Trait,
  type Traits,
} from '../../support/conformance/features.js';
import {
  getServiceName,
  startBatch,
  toBatches,
  toRowId,
} from '../../support/conformance/generated-rows.js';
import { idFromAddress, ROUNDING_TOLERANCE } from '../../support/conformance/matrix.js';
import {
  type Endpoint,
  getJson,
  type Listeners,
  READERS,
  type Reader,
} from '../../support/conformance/readers.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const ROUTE_REASONS = Object.keys({
  standby_region: true,
  idle_version: true,
  zero_weight: true,
} satisfies Record<Exclude<RouteReason, 'restored_not_needed'>, true>);
const SAMPLES = 3;
/** No share is below 10 %, so the chance that this many picks miss an instance is under 1e-20. */
const SAMPLES_MAX = 500;

interface Explained extends InstanceExplanation {
  readonly traits: Traits;
  /** Whether it is listed as timed out. */
  readonly isTimedOut: boolean;
}

const hasTrait = (trait: Trait) => (it: Explained) => it.traits.includes(trait);
const toIds = (instances: readonly { id: string }[]) =>
  instances.map(({ id }) => toRowId(id)).sort();
const toEndpointIds = (endpoints: readonly Endpoint[]) =>
  [...new Set(endpoints.map(({ address }) => idFromAddress(address)))].sort();

/** Returns the instances that receive traffic, reduced to what the reader's protocol can express. */
function listExpected(row: Row, instances: readonly Explained[], reader: Reader): Explained[] {
  const served = instances.filter(
    (it) =>
      it.receivesTraffic &&
      !(reader.excludesCopies && it.traits.includes('remote')) &&
      !(reader.suspects === 'hidden' && it.isTimedOut),
  );
  const split = row.settings.findLast((it) => it.split !== undefined)?.split;
  const limitsCanary = reader.weights === 'none' || reader.limitsCanary;
  if (!limitsCanary || !split || served.some(hasTrait('remote'))) return served;
  // Without weights, the new version is omitted while it would get more than its share.
  const old = served.filter((it) => !it.traits.includes('new_version'));
  return old.length > 0 && 100 * (served.length - old.length) > split * served.length
    ? old
    : served;
}

/** Returns the instances without traffic that a capability of the reader adds. */
function listSubstitutes(instances: readonly Explained[], reader: Reader): Explained[] {
  const served = instances.filter(({ receivesTraffic }) => receivesTraffic);
  // A protocol that hides all served instances routes among the rest of their region.
  if (reader.suspects !== 'hidden' || served.length === 0 || !served.every((it) => it.isTimedOut))
    return [];
  return instances.filter(
    ({ reasons: [first] }) => first !== 'standby_region' && ROUTE_REASONS.includes(first!),
  );
}

/** Waits for the reader's first list, or picks until it has seen `count` instances. */
async function read(reader: Reader, at: Listeners, service: string, count: number) {
  const view = await reader.open(at, service);
  try {
    const options = { interval: 10, timeout: WAIT_TIMEOUT_MS };
    const endpoints = [...(await vi.waitFor(() => view.read(SAMPLES), options))];
    if (reader.weights === 'sampled')
      for (let i = 0; i < SAMPLES_MAX && toEndpointIds(endpoints).length < count; i++)
        endpoints.push(...(await view.read(1)));
    return endpoints;
  } finally {
    await view.close?.();
  }
}

function toShares(endpoints: readonly Endpoint[]): number[] {
  const total = endpoints.reduce((sum, { weight = 1 }) => sum + weight, 0);
  return endpoints
    .toSorted((a, b) => a.address.localeCompare(b.address))
    .map(({ weight = 1 }) => (100 * weight) / total);
}

async function expectReadersAgree(
  at: Listeners,
  service: string,
  row: Row,
  instances: readonly Explained[],
) {
  /** By the listed instances, which depend on whether a reader omits a canary. */
  const firstShares = new Map<string, number[]>();
  const compare = async (reader: Reader): Promise<void> => {
    const expected = [
      ...listExpected(row, instances, reader),
      ...listSubstitutes(instances, reader),
    ];
    if (reader.failsIfUnknown && row.isCut && expected.length === 0)
      return expect((await reader.open(at, service)).read(1)).rejects.toThrow('SERVFAIL');
    const listed = await read(reader, at, service, expected.length);
    const areWorkers = reader.listsWorkers && listed.every(({ port }) => port === 0);
    const endpoints = areWorkers ? [] : listed;
    const message = `${reader.name}, given ${instances.map((it) => `${it.id} (${it.reasons})`)}`;
    expect.soft(toEndpointIds(endpoints), message).toEqual(toIds(expected));
    if (reader.suspects === 'marked')
      expect
        .soft(toEndpointIds(endpoints.filter(({ suspect }) => suspect)), `suspects of ${message}`)
        .toEqual(toIds(expected.filter(({ reasons }) => reasons.length > 0)));
    if (reader.weights !== 'listed' || endpoints.length === 0) return;
    const key = toEndpointIds(endpoints).join();
    const first = firstShares.get(key) ?? firstShares.set(key, toShares(endpoints)).get(key)!;
    const errors = toShares(endpoints).map((share, i) => Math.abs(share - first[i]!));
    expect.soft(Math.max(...errors), `shares of ${message}`).toBeLessThan(ROUNDING_TOLERANCE);
  };
  await Promise.all(READERS.map(compare));
}

/** Compares the reasons with what the row did to the instance, which also proves that it was done. */
function expectReasons(instance: Explained): void {
  const { id, traits, receivesTraffic, reasons, explanation, hints } = instance;
  expect.soft(explanation, id).toMatch(new RegExp(`^${toVerdict(instance)}`));
  if (!receivesTraffic) {
    expect.soft(reasons, id).not.toEqual([]);
    expect.soft(hints, id).not.toEqual([]);
  }
  if (traits.includes('remote')) return;
  // A check that times out makes only an otherwise healthy instance a suspect.
  const normalize = (values: readonly string[]) =>
    parseReasons(
      values.map((it) => (it === 'check_timeout' && traits.length > 1 ? 'no_response' : it)),
    );
  expect.soft(normalize(reasons), id).toEqual(normalize(traits));
}

/** Runs `rollcall why` in this process, and returns its output. */
async function runWhy({ grpc }: Listeners, ...whyArgs: string[]): Promise<string> {
  const args = ['--endpoints', grpc, 'why', ...whyArgs];
  using stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  // The command probes a STARTING instance, and the addresses of these are made up.
  const findConnectError = async () => 'connection refused';
  await commandDepsStorage.run({ ...getCommandDeps(), findConnectError }, async () =>
    (await createProgram(args)).parseAsync(args, { from: 'user' }),
  );
  return stdout.mock.calls.map(([text]) => text).join('');
}

const toVerdict = ({ receivesTraffic }: Explained) =>
  receivesTraffic ? 'receives traffic' : 'receives no traffic, because';

const verdictsOfWhy = new Set<string>();

/** The command is expensive, so it runs once for each combination of region, reasons and verdict. */
async function expectWhyAgrees(at: Listeners, service: string, instance: Explained) {
  const { id, traits, receivesTraffic, reasons } = instance;
  const [name, key] = [
    `${service}/${id}`,
    `${traits.includes('remote')} ${reasons} ${receivesTraffic}`,
  ];
  if (verdictsOfWhy.has(key)) return;
  verdictsOfWhy.add(key);
  const start = `${name} ${toVerdict(instance)}`;
  expect.soft((await runWhy(at, name)).slice(0, start.length)).toBe(start);
  if (reasons.length > 1) return;
  const json = JSON.parse(await runWhy(at, name, '-o', 'json'));
  expect.soft(json, name).toMatchObject({ receivesTraffic, reasons });
}

/** The web UI lists copies and instances whose session has ended below its table. */
async function expectUiAgrees(at: Listeners, service: string, instances: readonly Explained[]) {
  const view = await getJson<ServicePageView>(at.http, `/ui/views/service?name=${service}`);
  for (const { id, explanation } of instances) {
    const row = view?.instances.find((it) => it.id === id);
    const text = row?.traffic[0] ?? view?.otherTraffic?.rows.find((it) => it.startsWith(`${id} `));
    expect.soft(text ?? '', `web UI, ${id}`).toContain(explanation);
  }
}

const seenReasons = new Set<string>();
let explainedRows = 0;

describe.each(toBatches(PAIR_ROWS).map((rows) => ({ rows })))('cluster %#', ({ rows }) => {
  const cleanups: (() => unknown)[] = [];
  let at: Listeners;
  let client: Client;
  beforeAll(async () => {
    ({ at, client } = await startBatch(rows, cleanups));
  });
  afterAll(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  test.each(rows.map((row, i) => [row.name, row, getServiceName(i)] as const))(
    '%s',
    async (_, row, service) => {
      const path = `/api/v1/services/${service}/explain`;
      const body = await getJson<{ instances: InstanceExplanation[] }>(at.http, path);
      const listed = await client.instances(service, { filter: { region: ALL_REGIONS } });
      const instances = body!.instances.map((it) => ({
        ...it,
        isTimedOut: listed.instances.some((other) => other.id === it.id && hasTimeout(other)),
        traits: row.instances[toRowId(it.id)]!,
      }));
      for (const reason of instances.flatMap(({ reasons }) => reasons)) seenReasons.add(reason);
      explainedRows++;

      // Not every remote instance has a copy.
      const knownIds = Object.keys(row.instances).filter(
        (id) => !row.instances[id]!.includes('remote') || toIds(listed.instances).includes(id),
      );
      expect(toIds(instances)).toEqual(knownIds);
      for (const instance of instances) expectReasons(instance);
      // The template reader warns about every instance that it skips.
      using _stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
      await expectReadersAgree(at, service, row, instances);
      await expectUiAgrees(at, service, instances);
      for (const instance of instances) await expectWhyAgrees(at, service, instance);
    },
  );
});

test('every pair of features has a row with the traits and settings of both', () => {
  const rowsByName = new Map(PAIR_ROWS.map((row) => [row.name, row]));
  for (const first of FEATURES)
    for (const second of FEATURES.filter((other) => other !== first)) {
      const name = `${first.name} + ${second.name}`;
      const row = rowsByName.get(name) ?? rowsByName.get(`${second.name} + ${first.name}`);
      expect(row, name).toBeDefined();
      if (first.traits) expect(Object.values(row!.instances), name).toContain(first.traits);
      if (first.settings) expect(row!.settings, name).toContain(first.settings);
    }
});

test('every reason occurs in a row', () => {
  expect(explainedRows, 'this test needs all rows to run').toBeGreaterThanOrEqual(PAIR_ROWS.length);
  expect([...seenReasons].sort()).toEqual([...STATUS_REASONS, ...ROUTE_REASONS].sort());
});
