/** Runs the blocks for routine operations on the cluster of the production guide. */
import { expect, test } from 'vitest';
import { findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import {
  CALL_WEB,
  redirectDoctor,
  startProduction,
  WORKSTATION,
} from '../../support/docs/production.js';
import type { Site } from '../../support/docs/site.js';

const RUNBOOK = 'docs/operations/runbook.md';
const CALL_OFTEN = `for i in $(seq 20); do ${CALL_WEB}; done`;
/** A simulated host loses its files when it shuts down, so `reboot` restarts its units instead. */
const REBOOT = `#!/bin/sh -e
systemctl stop rollcall-agent-leave
systemctl stop rollcall-agent.socket rollcall-agent
systemctl restart web
systemctl start rollcall-agent`;

async function changeConfiguration(site: Site): Promise<void> {
  const page = 'docs/guides/configuration.md';
  const access = 'docs/operations/access-control.md';
  await site.run(WORKSTATION, findShellBlock(access, '> web.token'));
  for (const [block, rps] of [
    [findShellBlock(page, '--create'), 100],
    [findShellBlock(page, '--if-version'), 500],
    [findShellBlock(page, 'tree restore'), 100],
  ] as const) {
    await site.run(WORKSTATION, `(${findShellBlock(access, 'unset ')}${block})`);
    expect(JSON.parse(await site.run(WORKSTATION, 'rollcall tree get /config/web/limits'))).toEqual(
      { rps },
    );
  }
}

async function installAgent(site: Site): Promise<void> {
  const page = 'docs/guides/agent.md';
  await site.run(
    WORKSTATION,
    `${findShellBlock(page, '> agent.token')}
    scp bin/rollcall root@node7:/usr/local/bin/
    scp -r cluster/systemd/* certs/ca.crt agent.token root@node7:`,
  );
  await site.runWithJournal('node7', findShellBlock(page, 'systemctl enable'));
  await site.untilOutput('node7', CALL_WEB, 'hello from host');
  await site.run('node7', findShellBlock('docs/guides/production.md', 'systemd-run'));
  await site.untilOutput('host1', CALL_OFTEN, 'node7');
}

async function expectDrained(site: Site): Promise<void> {
  await site.untilOutput(WORKSTATION, 'rollcall instances web | grep node7', 'DRAINING');
  await site.untilOutput('host1', `${CALL_OFTEN} | grep -c 'from host'`, '20');
}

async function drainHost(site: Site): Promise<void> {
  await site.run('node7', `echo '${REBOOT}' | install /dev/stdin /usr/local/sbin/reboot`);
  const block = findShellBlock('docs/operations/hosts.md', 'reboot');
  const [drainAndReboot, undrain] = block.split(/^(?=rollcall undrain)/m);
  expect(await site.run(WORKSTATION, drainAndReboot!)).toMatch(/^node7 .*DRAINING/m);
  await expectDrained(site);
  await site.run(WORKSTATION, undrain!);
  await site.untilOutput('host1', CALL_OFTEN, 'node7');
}

async function replaceHost(site: Site): Promise<void> {
  await site.run(WORKSTATION, findShellBlock('docs/operations/hosts.md', 'scale-in'));
  await expectDrained(site);
  const erase = 'find /var/lib/rollcall-agent/ -mindepth 1 -delete';
  await site.run('node7', REBOOT.replace('systemctl restart web', erase));
  await site.untilOutput('host1', CALL_OFTEN, 'node7');
}

async function drainInstance(site: Site): Promise<void> {
  const run = (prefix: string) =>
    site.run(WORKSTATION, findInlineCommand(RUNBOOK, prefix).replace('web/a', 'web/node7-8000'));
  await run('rollcall drain web/a');
  await expectDrained(site);
  await run('rollcall undrain web/a');
  await site.untilOutput('host1', CALL_OFTEN, 'node7');
}

async function resolveNames(site: Site): Promise<void> {
  const output = await site.run('host1', findShellBlock('docs/guides/dns.md', 'dig '));
  expect(output).toMatch(/\sA\s+10\.0\.0\.2$/m);
  expect(output).toMatch(/\sSRV\s+\d+ \d+ 8000 /);
}

async function configureBalancing(site: Site): Promise<void> {
  const page = 'docs/guides/balancing.md';
  for (const [block, settings] of [
    [findShellBlock(page, '--policy'), ['"p2c-ewma"', '"slowStartMs":"30000"']],
    [findShellBlock(page, 'subset='), ['"subset":"20"']],
    [findShellBlock(page, '--minimum-healthy'), ['"minimumHealthy":50', '900000']],
  ] as const) {
    await site.run(WORKSTATION, block);
    const shown = await site.run(WORKSTATION, 'rollcall services show web -o json | jq -c .');
    for (const setting of settings) expect(shown).toContain(setting);
  }
}

/** Restores onto node7, because the workstation shares its files with the real machine. */
async function saveAndRestore(site: Site): Promise<void> {
  const page = 'docs/operations/backup.md';
  await site.run(WORKSTATION, findShellBlock(page, 'tree export'));
  await site.run(WORKSTATION, 'scp certs/admin.* root@node7:');
  const asAdmin =
    'export ROLLCALL_ENDPOINTS=10.0.0.1:8655 ROLLCALL_CA=ca.crt ROLLCALL_CERT=admin.crt ROLLCALL_KEY=admin.key';
  for (const block of [findShellBlock(page, 'backup check'), findShellBlock(page, 'zstd')]) {
    await site.run('node7', `rm -rf /var/lib/rollcall2; ${asAdmin}\n${block}`);
    const member = site.start(
      'node7',
      'rollcall serve --name r1 --initial-members r1=127.0.0.1:8656 --data-dir /var/lib/rollcall2 --http-port 9657',
    );
    await member.untilOutput('ready  r');
    const cli = 'rollcall --endpoints 127.0.0.1:8655 --token-file /var/lib/rollcall2/owner.token';
    expect(await site.run('node7', `${cli} tree get /config2/web/limits`)).toContain('"rps":100');
    await member.stop();
  }
}

async function diagnose(site: Site): Promise<void> {
  const run = (block: string) => site.run(WORKSTATION, `${redirectDoctor(block)}cat doctor.txt`);
  const status = await run(findShellBlock(RUNBOOK, 'status'));
  expect(status).toMatch(/survives 1 member failure.*node7.*^ok\b/ms);
  await run(findShellBlock(RUNBOOK, '--bundle'));
  const bundle = await site.run(WORKSTATION, 'zcat trouble.json.gz');
  expect(bundle).toContain('kernel upgrade');
  expect(bundle).not.toMatch(/rct_|PRIVATE KEY|\brps\b/);
  await run(findShellBlock('docs/operations/operating.md', '--expect'));
  await site.untilOutput(WORKSTATION, 'rollcall status', '4 of 10');
}

test('the routine operations have their documented effect on the production cluster', async (context) => {
  const site = await startProduction(context, {
    hosts: { node7: '10.0.0.7' },
    tools: ['jq', 'zstd', 'dig'],
  });
  await changeConfiguration(site);
  await installAgent(site);
  await drainHost(site);
  await replaceHost(site);
  await drainInstance(site);
  await resolveNames(site);
  await configureBalancing(site);
  await saveAndRestore(site);
  await diagnose(site);
}, 900_000);
