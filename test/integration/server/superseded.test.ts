/**
 * Tests that members of a superseded cluster epoch stop permanently once a member of the newer
 * epoch contacts them. One of three members restarts as if the cluster had been recovered from it
 * alone.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { recoverCluster } from '../../../src/server/disaster-recovery/recover.js';
import { type MemberConfig, startMember } from '../../../src/server/main.js';
import { openStorage } from '../../../src/storage/open.js';
import { until } from '../../support/drill.js';
import { freePorts } from '../../support/ports.js';

const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

type Member = Awaited<ReturnType<typeof startMember>>;

/** Starts three initial members. Returns them along with helpers to configure and restart each. */
async function found() {
  const folder = await mkdtemp(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  const ports = await freePorts(3);
  const initialMembers = ports.map((port, i) => ({
    name: `r${i + 1}`,
    peerAddress: `127.0.0.1:${port}`,
  }));
  const config = (i: number): MemberConfig => {
    const { name, peerAddress } = initialMembers[i]!;
    const places = { peerListen: peerAddress, clientAddress: 'none:1', httpAddress: 'none:1' };
    const rest = { initialMembers, ...places, logger: SILENT, protocols: [] };
    return { name, dataDir: join(folder, name), ...rest };
  };
  const start = async (one: MemberConfig): Promise<Member> => {
    const member = await startMember(one);
    onTestFinished(() => member.close());
    return member;
  };
  const members = await Promise.all([0, 1, 2].map((i) => start(config(i))));
  await until(() => members[0]!.service.status().hasQuorum, 'a leader');
  return { folder, config, start, members: members as [Member, Member, Member] };
}

test('a member of a newer cluster epoch stops the members of the older one, even across restarts', async () => {
  const { config, start, members } = await found();
  const [first, second, third] = members;
  await third.close();

  const storage = await openStorage(config(2).dataDir);
  const history = { ...storage.identity!.history!, generation: 2, mark: 'ab' };
  await storage.writeIdentity({ ...storage.identity!, history });
  await storage.close();
  const recovered = await start(config(2));
  for (const member of [first, second])
    expect(await member.failed).toMatchObject({ code: 'REMOVED' });
  expect(recovered.service.status()).toMatchObject({ history, isQuarantined: false });

  // A superseded member's data may be the only remaining copy of some writes, so it must be left
  // intact.
  await recovered.close();
  await first.close();
  await expect(start(config(0))).rejects.toMatchObject({ code: 'REMOVED' });
  const left = await openStorage(config(0).dataDir);
  expect((await left.openLog()).recovered.runs.length).toBeGreaterThan(0);
  await left.close();
});

test('a member waiting to join while the majority is lost joins the recovered cluster automatically', async () => {
  const { folder, config, start, members } = await found();
  const [first, second, third] = members;
  await Promise.all([second.close(), third.close()]);
  const said: string[] = [];
  const logger = { ...SILENT, info: (_: object, text: string) => said.push(text) };
  const way = { initialMembers: [], joinVia: [config(0).peerListen] };
  const joining = start({ ...config(1), dataDir: join(folder, 'emptied'), ...way, logger });
  await until(() => said.includes('waiting to join'), 'the member is waiting to join');
  await first.close();
  const { dataDir } = config(0);
  const out = join(folder, 'recovered');
  const clock = { wallMs: () => Date.now() };
  await recoverCluster({ folders: [dataDir], out, isDryRun: false, actor: 'ada', clock });
  const recovered = await start({ ...config(0), dataDir: out });
  const { history } = recovered.service.status();
  expect((await joining).service.status()).toMatchObject({ history, leader: 'r1' });
});
