/**
 * Runs the blocks of docs/operations that create or secure a cluster. They replace steps of the
 * production guide, so they run on its machines but not on its cluster.
 */
import { expect, test } from 'vitest';
import { findShellBlock } from '../../support/docs/blocks.js';
import {
  bootSite,
  followProductionGuide,
  MEMBERS,
  untilHealthy,
  WORKSTATION,
} from '../../support/docs/production.js';
import type { Job, Site } from '../../support/docs/site.js';

const CLUSTERING = 'docs/operations/clustering.md';
const CERTIFICATES = 'docs/operations/certificates.md';
const ACCESS = 'docs/operations/access-control.md';
const WRITE_CONFIG = `cat > r1.yaml <<END
name: r1
listen: 10.0.0.1
data-dir: /var/lib/rollcall
insecure: true
initial-members: r1=10.0.0.1:8656,r2=10.0.0.2:8656,r3=10.0.0.3:8656
END`;

/** Gives the command of r1 the name and the address of another member. */
const adaptToMember = (command: string, n: number) =>
  command.replace(/(?<=--name r|--listen 10\.0\.0\.)1/g, `${n}`);

async function startMembers(site: Site, command: string): Promise<Job[]> {
  const members = MEMBERS.map((host, i) => site.start(host, adaptToMember(command, i + 1)));
  for (const member of members) await member.untilOutput('ready  r');
  return members;
}

async function bootstrapWithoutTls(site: Site): Promise<void> {
  const serve = findShellBlock(CLUSTERING, '--insecure');
  const [r1, r2, r3] = await startMembers(site, serve);
  await site.run(WORKSTATION, 'export ROLLCALL_ENDPOINTS=$R1:8655');
  await untilHealthy(site);
  const getStatus = (name: string) =>
    `curl -s -o /dev/null -w '%{http_code}' -H 'Host: ${name}' $R1:8657/api/v1/services`;
  expect(await site.run(WORKSTATION, getStatus('rollcall'))).toBe('403');
  await r1!.stop();
  await site.run('host1', WRITE_CONFIG);

  const withNames = site.start('host1', findShellBlock(ACCESS, '--allowed-hosts'));
  await withNames.untilOutput('ready  r');
  await site.untilOutput(WORKSTATION, getStatus('rollcall'), '200');
  expect(await site.run(WORKSTATION, getStatus('other'))).toBe('403');
  await withNames.stop();

  const withBackups = site.start(
    'host1',
    findShellBlock('docs/operations/backup.md', '--backup-every'),
  );
  await withBackups.untilOutput('ready  r');
  await site.untilOutput('host1', 'ls /var/backups/rollcall/*.backup', '-r1-');
  await site.run('host1', 'rollcall backup check /var/backups/rollcall/*.backup');
  await withBackups.stop();

  // The other members have no secret, so r1 has a quorum only once r2 gets it.
  const block = findShellBlock(CLUSTERING, 'join-secret');
  const withSecret = site.start('host1', `mkdir /etc/rollcall\n${block}`);
  await withSecret.untilOutput('join secret');
  await r2!.stop();
  await site.run(
    WORKSTATION,
    'ssh root@host1 cat /etc/rollcall/join-secret | ssh root@host2 "umask 077; cat > secret"',
  );
  const peer = site.start('host2', `${adaptToMember(serve, 2).trim()} --join-secret-file secret`);
  await site.untilOutput(
    WORKSTATION,
    'rollcall tree create /authenticated --sequential',
    '/authenticated',
  );
  for (const member of [withSecret, peer, r3!]) await member.stop();
  for (const host of MEMBERS) await site.run(host, 'rm -rf /var/lib/rollcall /etc/rollcall');
}

async function bootstrapWithTls(site: Site): Promise<void> {
  const run = (script: string) => site.run(WORKSTATION, script);
  const shown = await run(`mkdir first; (cd first\n${findShellBlock(CERTIFICATES, 'cert show')})`);
  expect(shown).toContain('r1.example');
  await run(
    'openssl verify -CAfile first/certs/ca.crt -verify_hostname r1.example first/certs/r1.crt',
  );

  await run(findShellBlock(CLUSTERING, 'cert init'));
  await startMembers(site, findShellBlock(CLUSTERING, '--tls-dir'));
  const anonymous = 'rollcall --ca certs/ca.crt tree get /';
  expect(await site.runFailing(WORKSTATION, anonymous)).toContain('DENIED');
  expect(await site.runFailing(WORKSTATION, 'rollcall tree get /')).toContain('TLS');
  await run(findShellBlock(ACCESS, 'cert client ann'));
  await run('rollcall status --wait --timeout 2m');
  expect(await run(findShellBlock(CERTIFICATES, 'ROLLCALL_CA='))).toContain('survives 1');
  expect(await run(findShellBlock(CLUSTERING, 'ROLLCALL_ENDPOINTS='))).toContain('survives 1');
  await run('rollcall backup save ann.backup');

  const token = (await run('rollcall access token create --service web')).trim();
  await run('unset ROLLCALL_CERT ROLLCALL_KEY');
  expect(await site.runFailing(WORKSTATION, anonymous)).toContain('DENIED');
  await run(`ROLLCALL_TOKEN=${token} rollcall tree set /config/web 1 --create`);
}

test('the operations pages bootstrap a cluster without TLS, and one with it', async (context) => {
  const site = await bootSite(context, { tools: ['openssl'] });
  await followProductionGuide(site, 'cert init');
  for (const host of MEMBERS)
    await site.run(WORKSTATION, `scp bin/rollcall root@${host}:/usr/local/bin/`);
  await bootstrapWithoutTls(site);
  await bootstrapWithTls(site);
}, 900_000);
