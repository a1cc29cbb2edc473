/**
 * Runs the code blocks of docs/guides/production.md on a workstation and four hosts with a real
 * systemd, and then checks what the guide promises. `scp` is replaced by a local copy.
 */

import { expect, test } from 'vitest';
import { findInlineCommand } from '../../support/docs/blocks.js';
import {
  bootSite,
  CALL_WEB,
  followProductionGuide,
  MEMBERS,
} from '../../support/docs/production.js';
import type { Site } from '../../support/docs/site.js';

async function expectSecured(site: Site): Promise<void> {
  const getStatus = (url: string) =>
    site.run(
      'host1',
      `curl -s -o /dev/null -w '%{http_code}' --cacert /etc/rollcall/ca.crt ${url}`,
    );
  expect(await getStatus('https://10.0.0.2:8657/api/v1/services')).toMatch(/^40[13]$/);
  expect(await getStatus('http://10.0.0.2:8657/api/v1/services')).toMatch(/^4/);
  const secrets =
    'find /etc/rollcall* ~ -type f -regex ".*[.]\\(key\\|token\\)" -printf "%p %m %u:%g\\n"';
  expect((await site.run('host1', `${secrets} | sort`)).trim().split('\n')).toEqual([
    '/etc/rollcall-agent/agent.token 600 rollcall-agent:root',
    '/etc/rollcall/member.key 640 root:rollcall',
  ]);
}

/** Commands need no flags beside an agent, and its ports stay open while it is not running. */
async function expectAgentOperable(site: Site): Promise<void> {
  const run = (script: string) => site.run('host2', script);
  expect(await run('rollcall agent reload && rollcall instances web')).toContain('host1-8000');
  expect(await run('rollcall status --wait --timeout 2m')).toContain('3 of 3 members');
  const asNobody = 'cd / && setpriv --reuid 65534 rollcall instances web 2>&1 || echo failed';
  expect(await run(`(${asNobody})`)).toMatch(/--token-file.*failed/s);
  const upgrade = 'cp /usr/local/bin/rollcall new && install -m 755 new /usr/local/bin/rollcall';
  expect(await run(`${upgrade} && systemctl restart rollcall-agent && ${CALL_WEB}`)).toContain(
    'hello from',
  );
}

/** Erases all members' data, and restores the guide's backup with the runbook's command. */
async function expectRestorable(site: Site): Promise<void> {
  const restore = findInlineCommand('docs/operations/runbook.md', 'rollcall backup restore');
  for (const host of MEMBERS)
    await site.run(host, 'systemctl stop rollcall; find /var/lib/rollcall -mindepth 1 -delete');
  await site.run('workstation', 'scp first.backup root@$R1:');
  await site.run('host1', restore.replace('FILE', 'first.backup'));
  for (const host of MEMBERS) await site.run(host, 'systemctl start rollcall');
  await site.untilOutput('workstation', 'rollcall status', 'survives 1 member failure');
  await site.run('workstation', 'rollcall wait web --id host2-8000 --timeout 2m');
  await expectSecured(site);
}

test('the production guide yields a secured cluster with a service, alerts and backups', async (context) => {
  const site = await bootSite(context, {
    hosts: { monitor: '10.0.0.9' },
    units: ['prometheus.service', 'prometheus-alertmanager.service'],
    tools: ['prometheus', 'promtool', 'amtool'],
  });

  await followProductionGuide(site);

  const passedChecks = await site.run('workstation', 'grep ^ok doctor.txt');
  expect(passedChecks.split(/\W+/)).toEqual(
    expect.arrayContaining(['quorum', 'members', 'services', 'certificates', 'access']),
  );
  await expectSecured(site);
  for (const host of MEMBERS) {
    await site.untilOutput('host1', CALL_WEB, `hello from ${host}`);
    await site.untilOutput(host, 'ls /var/backups/rollcall', '.backup');
  }

  await expectAgentOperable(site);

  // At boot, systemd applies tmpfiles.conf again, now to the agent's files too.
  const restart = 'systemctl restart rollcall rollcall-agent';
  await site.run('host1', `systemd-tmpfiles --create rollcall.conf; ${restart}`);
  await site.run('workstation', 'rollcall status --wait --timeout 2m');
  await site.untilOutput('host1', CALL_WEB, 'hello from');

  // At shutdown, systemd stops this unit first. The alert fires only after ten minutes.
  await site.run('host3', 'systemctl stop rollcall-agent-leave');
  const alerts = 'promtool query instant http://localhost:9090 ALERTS';
  await site.untilOutput('monitor', alerts, 'RollcallServiceBelowExpected');

  await expectRestorable(site);
}, 900_000);
