/** What is counted of this door, where operators look: the metrics of its member, and "mntr". */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openZooKeeperDoor } from '../../../src/protocols/zookeeper/server.js';
import { startMember } from '../../../src/server/main.js';
import { FastForwardClock } from '../../support/fast-forward-clock.js';
import { eventually, SILENT } from '../../support/protocols/grpc/harness.js';
import {
  children,
  create,
  exists,
  get,
  set,
  Talk,
} from '../../support/protocols/zookeeper/talk.js';

it('requests by type and result, connections and watches', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'rollcall-zookeeper-'));
  const time = new FastForwardClock();
  const member = await startMember({
    name: 'a',
    dataDir,
    initialMembers: [{ name: 'a', peerAddress: '127.0.0.1:1' }],
    peerListen: '127.0.0.1:0',
    clientAddress: '127.0.0.1:2',
    httpAddress: '127.0.0.1:3',
    logger: SILENT,
    time,
    doors: [{ listen: '127.0.0.1:0', open: openZooKeeperDoor }],
  });
  onTestFinished(async () => {
    await time.advanceUntil(member.close());
    rmSync(dataDir, { recursive: true });
  });
  await time.advanceUntil(eventually(() => member.service.status().hasQuorum));
  const { address } = member.doors[0]!;
  const talk = await Talk.begin(address);
  for (const request of [create('/a'), get('/a', true), children('/a', true), exists('/b', true)])
    await talk.do(...request);
  const read = async (name: string): Promise<string[]> => {
    const text = await member.metrics.registry.getSingleMetricAsString(name);
    return text.split('\n').filter((line) => line.startsWith('rollcall_'));
  };
  expect(await read('rollcall_requests_total')).toEqual([
    'rollcall_requests_total{method="ZooKeeper/create",code="OK"} 1',
    'rollcall_requests_total{method="ZooKeeper/getData",code="OK"} 1',
    'rollcall_requests_total{method="ZooKeeper/getChildren",code="OK"} 1',
    'rollcall_requests_total{method="ZooKeeper/exists",code="NO_NODE"} 1',
  ]);
  expect(await read('rollcall_listener_connections')).toEqual([
    'rollcall_listener_connections{protocol="zookeeper"} 1',
  ]);
  const watches = (count: number) => [`rollcall_listener_watches{protocol="zookeeper"} ${count}`];
  expect(await read('rollcall_listener_watches')).toEqual(watches(3));
  talk.ask(set('/a', ''));
  expect(await talk.event()).toBe('dataChanged /a');
  expect(await read('rollcall_listener_watches')).toEqual(watches(2));

  const operator = new Talk(address);
  operator.raw(Buffer.from('mntr'));
  const said = await operator.rest();
  expect(said).toContain('zk_server_state\tleader\n');
  expect(said).toMatch(/zk_packets_received\t[5-9]\n/);
  expect(said).toMatch(/zk_min_proposal_size\t\d+\n/);
  talk.close();
});
