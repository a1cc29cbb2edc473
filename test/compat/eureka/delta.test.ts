/**
 * Tests the real Eureka clients on the delta of a catalog above 1,000 instances, which has only the
 * recent changes. A client hides a wrong delta by fetching the full list, so a proxy records its
 * requests. The npm client is absent, because it fetches no deltas by default.
 */
import { mkdtempSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { serveHttp } from '../../support/agent/proxy.js';
import { startEurekaMember } from '../../support/protocols/eureka.js';
import { type EurekaClient, fetchClients } from '../../support/protocols/eureka-programs.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Program, removeDir } from '../../support/system/languages.js';

const POLL = { timeout: 40_000 };
/** Longer than changes stay in the delta. */
const EXPIRY_MS = 200_000;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-eureka-'));
let clients: readonly EurekaClient[];

beforeAll(async () => {
  clients = await fetchClients(dir);
}, 180_000);

afterAll(() => removeDir(dir));

/** Starts a member with 1,100 unrelated instances and two of WEB, none of which is in the delta. */
async function startLargeCatalog() {
  const { harness, address, eureka } = await startEurekaMember();
  const register = (instanceId: string, host: number, { app = 'WEB', status = 'UP' } = {}) => {
    const ipAddr = `127.0.1.${host}`;
    const leaseInfo = { durationInSecs: 600 };
    return eureka.register({ instanceId, ipAddr, hostName: ipAddr, status, leaseInfo }, app);
  };
  for (let app = 0; app < 55; app++)
    await Promise.all(
      Array.from({ length: 20 }, (_, i) => register(`i${app}-${i}`, 100 + i, { app: `S${app}` })),
    );
  await register('a', 1);
  await register('b', 2);
  await harness.time.advance(EXPIRY_MS);
  expect(await eureka.list('/apps/delta')).toEqual({ hash: 'UP_1102_', instances: [] });
  return { address, eureka, register };
}

async function startClient({ command, env }: EurekaClient, address: string) {
  const fetches = { full: 0, delta: 0 };
  let pendingChange: Promise<unknown> | undefined;
  const port = await serveHttp(async (incoming, outgoing) => {
    const { method, url, headers } = incoming;
    await pendingChange;
    if (method === 'GET') fetches[url!.includes('/delta') ? 'delta' : 'full']++;
    const forwarded = request(`http://${address}${url}`, { method, headers }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
    );
    incoming.pipe(forwarded).on('error', () => outgoing.destroy());
  });
  const program = new Program([...command, `http://127.0.0.1:${port}/eureka`, '80'], dir, env);
  onTestFinished(async () => void (await program.kill()));
  const listHosts = () =>
    (program.lines.findLast((line) => line.startsWith('sees'))?.match(/\d+(?=:)/g) ?? []).map(
      Number,
    );
  /** Holds the client's requests during the change, so that one delta has all of it. */
  const expectAfter = async (change: Promise<unknown>, hosts: readonly number[]) => {
    pendingChange = change;
    await change;
    // A client has compared the hash of one delta when it fetches the next.
    const count = fetches.delta + 2;
    await expect.poll(() => fetches.delta, POLL).toBeGreaterThanOrEqual(count);
    await expect.poll(listHosts, POLL).toEqual(hosts);
    expect(fetches.full).toBe(1);
  };
  return expectAfter;
}

test.for(['python', 'netflix'])(
  'the %s client follows joins, leaves, statuses and reused IDs from deltas alone',
  { timeout: 300_000 },
  async (name, context) => {
    const client = clients.find((candidate) => candidate.name === name)!;
    skipIfMissing(context, client.missing);
    const { address, eureka, register } = await startLargeCatalog();
    const expectAfter = await startClient(client, address);
    const deregister = (id: string) => eureka.send(`DELETE /apps/WEB/${id}`);
    const replace = (oldId: string, id: string, host: number) =>
      deregister(oldId).then(() => register(id, host));

    await expectAfter(Promise.resolve(), [1, 2]);
    await expectAfter(register('c', 3), [1, 2, 3]);
    await expectAfter(deregister('a'), [2, 3]);
    await expectAfter(eureka.send('PUT /apps/WEB/b/status?value=OUT_OF_SERVICE'), [3]);
    await expectAfter(eureka.send('DELETE /apps/WEB/b/status?value=UP'), [2, 3]);
    await expectAfter(register('c', 3, { status: 'DOWN' }), [2]);
    await expectAfter(register('c', 3), [2, 3]);
    // The removal of this ID is still among the recent changes.
    await expectAfter(register('a', 4), [2, 3, 4]);
    // These two leave the hash unchanged.
    await expectAfter(replace('b', 'b', 5), [3, 4, 5]);
    await expectAfter(replace('c', 'd', 6), [4, 5, 6]);
    await expectAfter(Promise.all(['a', 'b', 'd'].map(deregister)), []);
    await expectAfter(register('a', 1), [1]);

    const { instances } = await eureka.list('/apps/delta');
    expect(new Set(instances.map(({ app }) => app))).toEqual(new Set(['WEB', name.toUpperCase()]));
  },
);
