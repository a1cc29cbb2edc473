/** Tests what the web UI's overview says about failed calls. */
import { expect, onTestFinished, test } from 'vitest';
import type { Views } from '../../../../src/common/model/ui-views.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { refreshUntil, useFixedRefreshInterval } from '../../../support/protocols/http/views.js';

useFixedRefreshInterval();

async function start() {
  const harness = await Harness.start({ extraListeners: [startHttpServer] });
  onTestFinished(() => harness.stop());
  const baseUrl = `http://${harness.member.protocolServers[1]!.address}`;
  const fetchView = async <Name extends keyof Views>(name: Name, query = '') =>
    (await (await fetch(`${baseUrl}/ui/views/${name}?${query}`)).json()) as Views[Name];
  const register = (service: string) =>
    fetch(`${baseUrl}/api/v1/services/${service}/instances/a?ttl=600s`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ address: '10.0.0.1', port: 80 }),
    });
  /** Reports 200 calls to the service. */
  const reportCalls = async (service: string, failures: number) => {
    const caller = connect([harness.address], { tls: false, learnMembers: false });
    const discovery = await caller.discover(service).ready();
    for (let i = 199; i >= 0; i--) discovery.acquire().report(i < failures ? 'error' : 'ok', 10);
    await caller.close();
  };
  return { harness, fetchView, register, reportCalls };
}

test('the overview names the three services with the most failed calls, even if they are healthy', async () => {
  const { harness, fetchView, register, reportCalls } = await start();
  for (const [service, failures] of Object.entries({ a: 1, b: 4, c: 0, d: 2, e: 3 })) {
    await register(service);
    await reportCalls(service, failures);
  }
  await refreshUntil(harness, async () => {
    const { mostFailures, issues } = await fetchView('overview');
    expect(mostFailures).toEqual([
      { name: 'b', failedShare: 0.02 },
      { name: 'e', failedShare: 0.015 },
      { name: 'd', failedShare: 0.01 },
    ]);
    expect(issues.map(({ label }) => label)).not.toContain('FAILING');
  });
});

test('the overview and the service page date failing calls from their start, not from the registration', async () => {
  const { harness, fetchView, register, reportCalls } = await start();
  await register('web');
  const registered = (await fetchView('service', 'name=web')).service.since;
  await harness.time.advance(120_000);
  await reportCalls('web', 100);
  await refreshUntil(harness, async () => {
    const { issues } = await fetchView('overview');
    const { service } = await fetchView('service', 'name=web');
    expect(service.since).toBeGreaterThan(registered);
    expect(issues).toContainEqual(
      expect.objectContaining({ label: 'FAILING', since: service.since }),
    );
  });
});
