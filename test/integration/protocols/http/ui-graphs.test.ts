/** Tests the web UI's sparklines and graphs on a member whose clock passes a minute boundary. */
import { expect, onTestFinished, test } from 'vitest';
import type { Views } from '../../../../src/common/model/ui-views.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { refreshUntil, useFixedRefreshInterval } from '../../../support/protocols/http/views.js';

useFixedRefreshInterval();

test('calls appear in the sparkline and the request rate once their minute is complete', async () => {
  const harness = await Harness.start({ extraListeners: [startHttpServer] });
  onTestFinished(() => harness.stop());
  const baseUrl = `http://${harness.member.protocolServers[1]!.address}`;
  const fetchView = async <Name extends keyof Views>(name: Name, query = '') =>
    (await (await fetch(`${baseUrl}/ui/views/${name}?${query}`)).json()) as Views[Name];
  await fetch(`${baseUrl}/api/v1/services/web/instances/a?ttl=600s`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ address: '10.0.0.1', port: 80 }),
  });
  const caller = connect([harness.address], { tls: false, learnMembers: false });
  const web = await caller.discover('web').ready();
  for (let i = 0; i < 600; i++) web.acquire().report(i % 2 === 0 ? 'error' : 'ok', 10);
  await caller.close();

  await refreshUntil(harness, async () => {
    const { graphs } = await fetchView('service', 'name=web&graphs=true');
    expect(graphs!.markers.map(({ kind }) => kind)).toContain('failing');
  });
  await harness.time.advance(60_000);
  await refreshUntil(harness, async () => {
    const { rows, gap } = await fetchView('services');
    expect(rows[0]!.trend!.requests).toContain(600);
    expect(rows[0]!.trend!.failures).toContain(300);
    expect(gap).toMatchObject({ members: ['a'] });
    const { graphs } = await fetchView('service', 'name=web&graphs=true');
    expect(graphs!.points).toContainEqual(
      expect.objectContaining({ perSecond: 10, failedShare: 0.5, instances: 1 }),
    );
  });
  expect(await fetchView('service', 'name=web')).not.toHaveProperty('graphs');
});

test('a DOWN instance lowers the UP count, and later registrations do not move "DOWN since"', async () => {
  const harness = await Harness.start({ extraListeners: [startHttpServer] });
  onTestFinished(() => harness.stop());
  const baseUrl = `http://${harness.member.protocolServers[1]!.address}`;
  const url = `${baseUrl}/ui/views/service?name=web&graphs=true`;
  const fetchView = async () => (await (await fetch(url)).json()) as Views['service'];
  const put = (id: string, state: string) =>
    fetch(`${baseUrl}/api/v1/services/web/instances/${id}?ttl=600s`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ address: '127.0.0.1', port: id.charCodeAt(0), state }),
    });
  for (const id of ['a', 'b']) await put(id, 'UP');
  await fetchView();
  await harness.time.advance(60_000);
  await put('a', 'DOWN');
  await harness.time.advance(60_000);
  let downSince = 0;
  await refreshUntil(harness, async () => {
    const { service } = await fetchView();
    expect(service.reason).toBe('instances_down');
    downSince = service.since;
  });
  await put('c', 'UP');
  await refreshUntil(harness, async () => {
    const { service, graphs } = await fetchView();
    expect(service).toMatchObject({ up: 2, since: downSince });
    const known = graphs!.points.filter(({ up }) => up !== undefined);
    const counts = new Set(known.map(({ up, instances }) => `${up} of ${instances}`));
    expect([...counts]).toEqual(['2 of 2', '1 of 2', '2 of 3']);
  });
});
