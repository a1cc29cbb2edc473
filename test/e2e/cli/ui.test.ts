/**
 * Tests `rollcall ui` from a user's point of view through an incident in which first servers and
 * then members fail. The web UI must always show what is wrong.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type {
  ClusterView,
  OverviewView,
  ServicePageView,
} from '../../../src/common/model/ui-views.js';
import { mentioning } from '../../support/assertions/errors.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { Processes } from '../../support/system/processes.js';

const TIMEOUT_MS = 90_000;

const processes = new Processes();
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
}, TIMEOUT_MS);

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

test(
  'the web UI shows each failure with its start time and cause, whichever member is down',
  async () => {
    const ui = processes.start('ui');
    const address = await ui.until(({ lines }) => lines.find((line) => line.includes('/open/')));
    const { origin } = new URL(address);
    const loginResponse = await fetch(address);
    const headers = {
      cookie: loginResponse.headers.get('set-cookie')!.split(';')[0]!,
      'rollcall-relay-key': /'([\w-]{43})'/.exec(await loginResponse.text())![1]!,
    };
    const fetchView = async <View>(name: string): Promise<View> => {
      const response = await fetch(`${origin}/ui/views/${name}`, { headers });
      return (await response.json()) as View;
    };
    const fetchAlerts = async () => (await fetchView<OverviewView>('overview')).issues;

    const server = createServer((_, response) => response.end());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const port = String((server.address() as AddressInfo).port);
    const register = (id: string) => processes.start('register', 'web', '--port', port, '--id', id);
    const [, b] = [register('a'), register('b')];
    await vi.waitFor(async () => {
      expect((await fetchView<OverviewView>('overview')).counts.up).toBe(2);
    }, WAIT_TIMEOUT_MS);
    expect(await fetchAlerts()).toEqual([]);

    const killedAt = Date.now();
    b.kill('SIGKILL');
    await vi.waitFor(async () => {
      expect(await fetchAlerts()).toMatchObject([
        {
          label: 'LOST',
          text: mentioning('web', '1 UP', '1 LOST'),
          cause: 'services/web?tab=departures',
        },
      ]);
    }, WAIT_TIMEOUT_MS);
    const [lostAlert] = await fetchAlerts();
    expect(lostAlert!.since).toBeGreaterThanOrEqual(killedAt);
    const { departures } = await fetchView<ServicePageView>('service?name=web');
    expect(departures).toMatchObject([{ id: 'b', reason: 'disconnected' }]);
    await processes.run('services', 'set', 'web', '--expect', '3');
    await vi.waitFor(async () => {
      expect(await fetchAlerts()).toMatchObject([
        { label: 'TOO FEW', text: expect.stringMatching(/\bweb\b\D*1\D+3\b/) },
      ]);
    }, WAIT_TIMEOUT_MS);

    const { member } = (await fetchView<OverviewView>('overview')).frame;
    cluster.signal(member, 'SIGSTOP');
    await vi.waitFor(async () => {
      const overview = await fetchView<OverviewView>('overview');
      expect(overview.frame.member).not.toBe(member);
      expect(overview.issues).toMatchObject([
        { label: 'TOO FEW' },
        { label: 'RISK', text: mentioning(member) },
      ]);
    }, WAIT_TIMEOUT_MS);
    const { members } = await fetchView<ClusterView>('cluster');
    expect(members.filter(({ isHealthy }) => !isHealthy).map(({ name }) => name)).toEqual([member]);

    const secondMember = (await fetchView<OverviewView>('overview')).frame.member;
    await cluster.kill(secondMember);
    await vi.waitFor(async () => {
      const overview = await fetchView<OverviewView>('overview');
      expect(overview.issues[0]).toMatchObject({ label: 'NO LEADER', level: 'broken' });
      expect(overview.counts.up).toBe(1);
    }, WAIT_TIMEOUT_MS);
    cluster.signal(member, 'SIGCONT');
    await vi.waitFor(async () => {
      expect((await fetchAlerts()).map(({ label }) => label)).toEqual(['TOO FEW', 'RISK']);
    }, WAIT_TIMEOUT_MS);
    server.close();
    server.closeAllConnections();
  },
  TIMEOUT_MS,
);
