/**
 * Tests that disaster recovery never creates a second cluster next to a live one, however outdated
 * the member list in the old data directory is. Uses one member's data directory, with different
 * kinds of process listening at its voters' addresses.
 */
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { Secret } from '../../../src/lib/secret.js';
import { initialEpoch } from '../../../src/model/cluster-epoch.js';
import { asMemberId } from '../../../src/model/ids.js';
import { recoverCluster } from '../../../src/server/disaster-recovery/recover.js';
import { openStorage } from '../../../src/storage/open.js';
import type { PeerAuthenticator } from '../../../src/transport/peer-auth.js';
import { createSocketTransport } from '../../../src/transport/socket-transport.js';
import { errorWith } from '../../support/errors.js';
import { freePorts } from '../../support/ports.js';
import { redact } from '../../support/redact.js';
import { CLUSTER, MEMBER, storeMember } from '../../support/storage/stored-member.js';
import { createSecretAuthenticator, silentLogger } from '../../support/transport/support.js';

let folder: string;
/** Peer addresses of r1 to r5. The data directory knows only the first three. */
let addresses: string[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  addresses = (await freePorts(5)).map((port) => `127.0.0.1:${port}`);
  const ids = [MEMBER, asMemberId('r2'), asMemberId('r3')];
  const voters = ids.map((id, i) => ({ id, name: `r${i + 1}`, peerAddress: addresses[i]! }));
  const founders = { voters, learners: [] };
  await storeMember(await openStorage(join(folder, 'r1')), { trim: false, founders });
});

const recover = (more: object = {}) =>
  recoverCluster({
    folders: [join(folder, 'r1')],
    out: join(folder, 'new'),
    isDryRun: false,
    actor: 'ada',
    clock: { wallMs: () => Date.now() },
    ...more,
  });

/** Starts a member's peer transport at the address with the given 1-based number. */
async function live(number: number, id: string, authenticator?: PeerAuthenticator): Promise<void> {
  const self = { id: asMemberId(id), name: `r${number}` };
  const listen = addresses[number - 1]!;
  const transport = await createSocketTransport({
    listen,
    self,
    logger: silentLogger,
    authenticator,
  });
  onTestFinished(() => transport.close());
  const existingCluster = { history: initialEpoch(CLUSTER), founders: [], version: 10 };
  await transport.bootstrap({ initialMembers: [], existingCluster });
}

test('recovery from an old data directory is rejected when a replacement member of the cluster is running', async () => {
  await live(2, 'successor');
  await expect(recover()).rejects.toThrow(errorWith('QUORUM_AT_RISK', 'r2', addresses[1]!));
  expect(existsSync(join(folder, 'new'))).toBe(false);
});

test('recovery checks the voters listed in a damaged data directory even when it recovers from another one', async () => {
  const later = [1, 4, 5].map((number) => ({
    id: number === 1 ? MEMBER : asMemberId(`r${number}`),
    name: `r${number}`,
    peerAddress: addresses[number - 1]!,
  }));
  const founders = { voters: later, learners: [] };
  const damaged = join(folder, 'damaged');
  await storeMember(await openStorage(damaged), { trim: true, founders });
  for (const name of readdirSync(damaged).filter((each) => /^(current-)?state/.test(each)))
    rmSync(join(damaged, name), { recursive: true });
  await live(4, 'r4');
  await live(5, 'r5');
  const folders = [damaged, join(folder, 'r1')];
  await expect(recover({ folders })).rejects.toThrow(errorWith('QUORUM_AT_RISK', 'r4, r5'));
});

test('recovery is rejected when members accept connections but hang, because they may be alive', async () => {
  for (const address of addresses.slice(1, 3)) {
    const hung = createServer(() => {});
    const { port } = new URL(`http://${address}`);
    await new Promise<void>((resolve) => hung.listen(Number(port), '127.0.0.1', resolve));
    onTestFinished(() => void hung.close());
  }
  await expect(recover({ probeTimeoutMs: 200 })).rejects.toThrow(errorWith('QUORUM_AT_RISK', 'r2, r3'));
});

test('recovery needs valid peer credentials to tell a surviving minority member from a live cluster', async () => {
  await live(2, 'r2', createSecretAuthenticator('r2'));
  await expect(recover()).rejects.toThrow(
    errorWith('QUORUM_AT_RISK', addresses[1]!, '--join-secret-file'),
  );
  const trust = { cluster: 'rollcall', joinSecret: new Secret(Buffer.from('s'.repeat(32))) };
  const { answering } = await recover({ trust, isDryRun: true });
  expect(answering.map(({ name }) => name)).toEqual(['r2']);
  // The running member may have more data than the given data directories.
  await expect(recover({ trust })).rejects.toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: QUORUM_AT_RISK: r2 is still running: stop it and specify its data directory too, because it may have newer data]`,
  );
  const wrong = {
    trust: { cluster: 'rollcall', joinSecret: new Secret(Buffer.from('another secret')) },
    out: join(folder, 'n'),
  };
  const refusal = await recover(wrong).then(() => '', String);
  expect(redact(refusal, { address: addresses[1]! })).toMatchInlineSnapshot(
    `"RollcallError: QUORUM_AT_RISK: a member is running at <address>, but requires authentication to report whether the cluster is alive: it rejected the given credentials. Join the cluster if it is alive; otherwise stop r2 and specify its data directory too"`,
  );
});

test('recovery never writes into a surviving data directory', async () => {
  const before = readdirSync(join(folder, 'r1'));
  const out = join(folder, 'r1', 'new');
  await expect(recover({ out })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(readdirSync(join(folder, 'r1'))).toEqual(before);
  const file = join(folder, 'r1', 'identity.json');
  await expect(recover({ folders: [file] })).rejects.toThrow(errorWith('INVALID_ARGUMENT', file));
  await expect(recover({ out: file })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});
