/** Tests which clusters enforce access control without being asked to, from another machine. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { createFileDisk } from '../../../src/server/storage/file-disk.js';
import { readIdentity, writeIdentity } from '../../../src/server/storage/member-identity.js';
import { MAIN } from '../../support/clusters/processes.js';
import { describeMissingNamespaceSupport, Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { issueMemberCertificate, mintAuthority } from '../../support/security/credentials.js';
import { Program } from '../../support/system/languages.js';

const ADDRESS = '10.0.0.1';
const ONE_MEMBER = `--initial-members r1=${ADDRESS}:8656`;
const toPorts = (n: number) => `--client-port ${n}8655 --peer-port ${n}8656 --http-port ${n}8657`;
const ON_LOOPBACK = '--initial-members r1=127.0.0.1:8656';
const ON_NETWORK = `--listen ${ADDRESS} ${ONE_MEMBER}`;
const ON_ALL = `--listen 0.0.0.0 ${ON_LOOPBACK}`;
const RECOVER =
  'recover r1 --to r1 --accept-data-loss --tls-cert crt --tls-key key --tls-ca ca.crt';
const toServeLine = (name: string, flags: string) =>
  `serve --name ${name} --data-dir ${name} --tls-cert crt --tls-key key --tls-ca ca.crt ${flags}`;

async function setUp(context: TestContext) {
  skipIfMissing(context, describeMissingNamespaceSupport());
  const dir = temporaryDirectory();
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  hosts.add('member', `${ADDRESS}/24`);
  hosts.add('visitor', '10.0.0.2/24');
  const ca = await mintAuthority('rollcall', 1);
  const { cert, key } = await issueMemberCertificate(ca, 'any', {
    cluster: 'rollcall',
    hosts: [ADDRESS, '127.0.0.1'],
  });
  for (const [name, text] of Object.entries({ 'ca.crt': ca.cert, crt: cert, key }))
    writeFileSync(join(dir, name), text, { mode: 0o600 });
  const start = (host: string, line: string) => {
    const enter = ['ip', 'netns', 'exec', hosts.getNamespaceName(host)];
    const env = { PATH: process.env.PATH, HOME: dir };
    const program = new Program([...enter, process.execPath, MAIN, ...line.split(' ')], dir, env);
    onTestFinished(() => program.kill());
    return program;
  };
  const run = async (host: string, line: string) => {
    const program = start(host, line);
    await program.ended;
    return `${program.lines.join('\n')}\n${program.stderr}`;
  };
  const serve = async (name: string, flags: string) => {
    const member = start('member', toServeLine(name, flags));
    await member.until(/^ready/, 0, WAIT_TIMEOUT_MS);
    return member;
  };
  const connection = (port: number) => `--endpoints ${ADDRESS}:${port} --ca ca.crt`;
  const visit = (line: string, port = 8655) => run('visitor', `${line} ${connection(port)}`);
  const asOwner = (line: string) =>
    run('member', `${line} ${connection(8655)} --token-file r1/owner.token`);
  const locally = (line: string) => run('member', `${line} --endpoints 127.0.0.1:8655 --ca ca.crt`);
  return { dir, run, serve, visit, asOwner, locally };
}

const untilLogged = (member: Program, event: string) =>
  expect.poll(() => member.stderr, { timeout: WAIT_TIMEOUT_MS }).toContain(`"${event}"`);

test('a new cluster denies other machines, and logs a command that creates its administrator', async (context) => {
  const { dir, run, serve, visit } = await setUp(context);
  const flags = `--listen ${ADDRESS} ${ONE_MEMBER}`;
  const member = await serve('r1', flags);
  for (const line of ['tree create /a', 'backup save all', 'access token create x --role admin'])
    expect(await visit(line), line).toContain('DENIED');
  await untilLogged(member, 'access.no_admin');
  const [, command] = /on this machine: rollcall ([^"]+)/.exec(member.stderr)!;
  const [token] = /^rct_[\w.-]{49}/.exec(await run('member', command!))!;
  writeFileSync(join(dir, 'admin.token'), token, { mode: 0o600 });
  await member.kill();
  const restarted = await serve('r1', flags);
  await expect
    .poll(() => visit('access mode --token-file admin.token'), { timeout: WAIT_TIMEOUT_MS })
    .toMatch(/^enforce/);
  expect(restarted.stderr).not.toMatch(/"access\.no/);
});

test('a crash before the first election does not leave the cluster open', async (context) => {
  const { dir, serve, visit } = await setUp(context);
  const flags = `--listen ${ADDRESS} ${ONE_MEMBER}`;
  await (await serve('r1', `${flags} --insecure`)).kill();
  // The bootstrap has written this field, and the log has no mode yet.
  const disk = createFileDisk(join(dir, 'r1'));
  await writeIdentity(disk, { ...(await readIdentity(disk))!, isEnforcementPending: true });
  await serve('r1', flags);
  expect(await visit('tree create /a')).toContain('DENIED');
  expect(await readIdentity(disk)).not.toHaveProperty('isEnforcementPending');
});

test('a restart, a join, a recovery and a restore keep a cluster open', async (context) => {
  const { dir, run, serve, visit } = await setUp(context);
  const flags = `--listen ${ADDRESS} ${ONE_MEMBER}`;
  const expectOpen = async (member: Program, port?: number) => {
    expect(await visit('access mode', port)).toMatch(/^open/);
    await untilLogged(member, 'access.not_enforced');
  };
  const first = await serve('r1', `${flags} --insecure`);
  await visit('status --wait --timeout 1m');
  expect(await visit('backup save all')).not.toContain('error');
  await first.kill();
  const restarted = await serve('r1', flags);
  await expectOpen(restarted);
  const joined = await serve('r2', `--listen ${ADDRESS} ${toPorts(2)} --join ${ADDRESS}:8656`);
  await expectOpen(joined, 28655);
  await Promise.all([restarted.kill(), joined.kill()]);
  expect(await run('member', RECOVER)).not.toContain('error');
  const recovered = await serve('r1', flags);
  await expectOpen(recovered);
  await recovered.kill();
  rmSync(join(dir, 'r1'), { recursive: true });
  expect(await run('member', 'backup restore all --to r1')).not.toContain('error');
  await expectOpen(await serve('r1', flags));
});

test('a member that was refused after its join is refused again when it restarts', async (context) => {
  const { serve, locally } = await setUp(context);
  await serve('r1', ON_LOOPBACK);
  await locally('access mode report --timeout 1m');
  const flags = `--listen ${ADDRESS} ${toPorts(2)} --join 127.0.0.1:8656`;
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(serve('r2', flags)).rejects.toThrow(/is report.*--insecure/);
});

async function forgetExposure(dataDir: string) {
  const disk = createFileDisk(dataDir);
  await writeIdentity(disk, { ...(await readIdentity(disk))!, exposure: undefined });
}

test.for(['a restart', 'a wildcard address', 'an upgrade', 'a restore', 'a recovery', 'a join'])(
  'a cluster that leaves loopback by %s denies other machines',
  async (move, context) => {
    const { dir, run, serve, visit, locally } = await setUp(context);
    const local = await serve('r1', ON_LOOPBACK);
    expect(await locally('tree set /secret private --create --timeout 1m')).not.toContain('error');
    if (move === 'a restore') expect(await locally('backup save all')).not.toContain('error');
    if (move !== 'a join') await local.kill();
    if (move === 'an upgrade') await forgetExposure(join(dir, 'r1'));
    if (move === 'a restore') {
      rmSync(join(dir, 'r1'), { recursive: true });
      expect(await run('member', 'backup restore all --to r1')).not.toContain('error');
    }
    if (move === 'a recovery') expect(await run('member', RECOVER)).not.toContain('error');
    const flags = {
      'a wildcard address': ON_ALL,
      'a recovery': ON_ALL,
      'a join': `--listen ${ADDRESS} ${toPorts(2)} --join 127.0.0.1:8656`,
    }[move];
    const [name, port] = move === 'a join' ? ['r2', 28655] : ['r1', 8655];
    await untilLogged(await serve(name, flags ?? ON_NETWORK), 'access.no_admin');
    for (const line of ['tree get /secret', 'access token create x --role admin'])
      expect(await visit(line, port), line).toContain('DENIED');
    const asOwner = `--endpoints ${ADDRESS}:${port} --ca ca.crt --token-file ${name}/owner.token`;
    expect(await run('member', `tree list / ${asOwner}`)).toContain('secret');
  },
);

test('a cluster that was set to report on loopback leaves it only with --insecure', async (context) => {
  const { run, serve, visit, locally } = await setUp(context);
  const local = await serve('r1', ON_LOOPBACK);
  await locally('access mode report --timeout 1m');
  await local.kill();
  for (let attempt = 0; attempt < 2; attempt++)
    expect(await run('member', toServeLine('r1', ON_NETWORK))).toMatch(/is report.*--insecure/);
  await (await serve('r1', `${ON_NETWORK} --insecure`)).kill();
  await serve('r1', ON_NETWORK);
  expect(await visit('access mode')).toMatch(/^report/);
});

test('a cluster that has served the network stays open after a start on loopback, a recovery and an upgrade', async (context) => {
  const { dir, run, serve, visit } = await setUp(context);
  const expectOpen = async (flags: string) => {
    const member = await serve('r1', flags);
    expect(await visit('access mode')).toMatch(/^open/);
    await member.kill();
  };
  for (const flags of [ON_LOOPBACK, `${ON_ALL} --insecure`, ON_LOOPBACK])
    await (await serve('r1', flags)).kill();
  await expectOpen(ON_ALL);
  expect(await run('member', RECOVER)).not.toContain('error');
  await expectOpen(ON_ALL);
  await forgetExposure(join(dir, 'r1'));
  await expectOpen(`${ON_ALL} --insecure`);
  await expectOpen(ON_ALL);
});

test.for(['an upgrade', 'a restore'])(
  'after %s, an open cluster with a loopback peer address serves all addresses only once it is enforced',
  async (move, context) => {
    const { dir, run, serve, visit, locally } = await setUp(context);
    const local = await serve('r1', ON_LOOPBACK);
    expect(await locally('tree set /secret private --create --timeout 1m')).not.toContain('error');
    expect(await locally('backup save all')).not.toContain('error');
    await local.kill();
    if (move === 'an upgrade') await forgetExposure(join(dir, 'r1'));
    else {
      rmSync(join(dir, 'r1'), { recursive: true });
      expect(await run('member', 'backup restore all --to r1')).not.toContain('error');
    }
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(serve('r1', ON_ALL)).rejects.toThrow(/does not record whether.*--insecure/);
    const again = await serve('r1', ON_LOOPBACK);
    await locally('access token create ann --role admin --timeout 1m');
    expect(await locally('access mode enforce --token-file r1/owner.token')).toMatch(/^enforce/);
    await again.kill();
    await forgetExposure(join(dir, 'r1'));
    await serve('r1', ON_ALL);
    expect(await visit('tree get /secret')).toContain('DENIED');
  },
);

test('enforcing lists the rules that were set without authentication, in all namespaces', async (context) => {
  const { dir, serve, visit, asOwner } = await setUp(context);
  await serve('r1', `--listen ${ADDRESS} ${ONE_MEMBER} --insecure`);
  const saveToken = (name: string, output: string) =>
    writeFileSync(join(dir, name), /^rct_.*/m.exec(output)![0], { mode: 0o600 });
  saveToken('visitor.token', await visit('access token create visitor --role admin'));
  await visit('access grant ip:10.0.0.2 operator --token-file visitor.token');
  await visit('namespaces create staging');
  await visit('--namespace staging access token create ci --role operator');
  saveToken('ann.token', await asOwner('access token create ann --role admin'));
  await visit('access token create --service web --token-file ann.token');
  const output = await asOwner('access mode enforce');
  expect(output.match(/^ {2}.*/gm)!.map((line) => line.replace(/by .* as/, 'by'))).toEqual([
    '  grant to ip:10.0.0.2 (operator), set by token:visitor',
    '  token visitor (admin), set by ip:10.0.0.2',
    '  token ci in staging (operator), set by ip:10.0.0.2',
  ]);
});
