/**
 * Runs the procedures of docs/operations that repair or change members, one after another, on the
 * cluster of the production guide. After each, the cluster must have its data and serve its agents.
 */
import { expect, test } from 'vitest';
import { findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import {
  CALL_WEB,
  MEMBERS,
  startProduction,
  untilHealthy,
  WORKSTATION,
} from '../../support/docs/production.js';
import type { Site } from '../../support/docs/site.js';

const RUNBOOK = 'docs/operations/runbook.md';
const CLUSTERING = 'docs/operations/clustering.md';
const CERTIFICATES = 'docs/operations/certificates.md';
const LOSE_DISK = 'systemctl stop rollcall; find /var/lib/rollcall -mindepth 1 -delete';

async function expectIntact(site: Site): Promise<void> {
  await untilHealthy(site);
  expect(await site.run(WORKSTATION, 'rollcall tree get /kept')).toContain('acknowledged');
  await site.run(WORKSTATION, 'rollcall wait web --min 3 --timeout 2m');
  // The proxy would also work from its cache, so the agent must make a new registration.
  const name = `after-${Date.now()}`;
  const file = '/etc/rollcall-agent/services/after.yaml';
  await site.run(
    'host2',
    `echo '{ service: ${name}, id: after, port: 8000 }' > ${file}; systemctl reload rollcall-agent`,
  );
  await site.run(WORKSTATION, `rollcall wait ${name} --timeout 2m`);
  await site.untilOutput('host2', CALL_WEB, 'hello from');
  const anonymous = 'rollcall --endpoints 10.0.0.2:8655 --ca /etc/rollcall/ca.crt tree get /kept';
  expect(await site.runFailing('host2', anonymous)).toContain('DENIED');
}

async function startOnEmptyDisks(site: Site, ...hosts: string[]): Promise<void> {
  for (const host of hosts) await site.run(host, findInlineCommand(RUNBOOK, 'systemctl start'));
}

/** Reads a copy of the data first, without a network, as the runbook does for a forked log. */
async function replaceDisk(site: Site): Promise<void> {
  await site.run(WORKSTATION, 'rollcall --endpoints $R2:8655 tree get /kept');
  await site.run('host2', 'systemctl stop rollcall; cp -r /var/lib/rollcall copy');
  const reader = site.start(
    'host2',
    `unshare --net bash -e <<'END'
ip link set lo up
${findShellBlock(RUNBOOK, 'tree export')}cat forked.jsonl
END`,
  );
  await reader.untilOutput('acknowledged"');
  await reader.stop();
  await site.run('host2', LOSE_DISK);
  await startOnEmptyDisks(site, 'host2');
}

/** Runs a recovery block on host1, and repeats its `recover` command where its comment says so. */
async function recover(site: Site, block: string): Promise<string> {
  const [command] = /^rollcall recover(?:\\\n|[^#\n])*/m.exec(block)!;
  const script = block.replace(/^# Repeat the command with (\S+), then:$/m, `${command} $1`);
  const output = await site.runWithJournal('host1', script);
  expect(await site.run('host1', 'ls /var/lib/rollcall')).toContain('before-');
  await startOnEmptyDisks(site, 'host2', 'host3');
  return output;
}

async function recoverFromOneDisk(site: Site): Promise<void> {
  for (const host of ['host2', 'host3']) await site.run(host, LOSE_DISK);
  await site.runFailing(WORKSTATION, 'rollcall status');
  await recover(site, findShellBlock(RUNBOOK, 'systemctl stop'));
  // The agent's session from before the recovery expires, which leaves one agent.
  await site.untilOutput(WORKSTATION, "rollcall hosts | tr -s ' '", 'host1 UP up ');
}

async function recoverWithLearnerDisk(site: Site): Promise<void> {
  await site.run(
    WORKSTATION,
    `rollcall cert member r4 --host 10.0.0.4
    scp bin/rollcall root@host4:/usr/local/bin/
    ssh root@host4 mkdir /etc/rollcall
    scp certs/ca.crt certs/r4.* root@host4:/etc/rollcall/`,
  );
  const learner = site.start('host4', findShellBlock('docs/operations/operating.md', '--name r4'));
  await learner.untilOutput('ready  r');
  await untilHealthy(site);
  expect(await site.run(WORKSTATION, 'rollcall members')).toMatch(/^r4 .*learner/m);
  await learner.stop();
  // The block assumes that r1 has the newest data.
  await site.run(
    WORKSTATION,
    'rollcall tree create /newer; rollcall --endpoints $R1:8655 tree get /newer',
  );
  for (const host of ['host2', 'host3']) await site.run(host, LOSE_DISK);
  await site.run(
    WORKSTATION,
    'ssh root@host4 tar -cC /var/lib/rollcall . | ssh root@host1 "mkdir -p /mnt/r4; tar -xC /mnt/r4"',
  );
  expect(await recover(site, findShellBlock(CLUSTERING, 'rollcall recover'))).toContain('/mnt/r4');
}

/** The new executable differs by one byte. test/robustness/recovery covers a new cluster version. */
async function upgrade(site: Site): Promise<void> {
  const block = findShellBlock(CLUSTERING, 'for host in');
  const [, file] = /scp (\S+)/.exec(block)!;
  await site.run(WORKSTATION, `cp bin/rollcall ${file}; echo >> ${file}\n${block}`);
  for (const host of MEMBERS)
    await site.run(host, `cmp ${file} /proc/$(systemctl show --value -p MainPID rollcall)/exe`);
  const output = await site.run(WORKSTATION, findShellBlock(CLUSTERING, 'upgrade --dry-run'));
  expect(output).toMatch(/^the cluster version is \d+, the newest/m);
}

async function untilServed(site: Site, address: string, file: string): Promise<void> {
  const serial = await site.run(WORKSTATION, `openssl x509 -noout -serial -in ${file}`);
  const served = `openssl s_client -connect ${address}:8657 < /dev/null | openssl x509 -noout -serial`;
  await site.untilOutput(WORKSTATION, served, serial);
}

async function renewCertificate(site: Site): Promise<void> {
  await site.run(WORKSTATION, findShellBlock(CERTIFICATES, '--renew'));
  expect(await site.runFailing(WORKSTATION, 'cmp certs/r1.crt r1/member.crt')).toContain('differ');
  await untilServed(site, '$R1', 'certs/r1.crt');
}

function installCertificate(site: Site, path: string, host: string): Promise<string> {
  return site.run(
    WORKSTATION,
    `for kind in crt key; do scp ${path}.$kind root@${host}:/etc/rollcall/member.$kind; done`,
  );
}

async function useOwnCa(site: Site): Promise<void> {
  const block = findShellBlock(CERTIFICATES, 'r1.ext');
  await site.run(WORKSTATION, `mkdir own; cp certs/ca.* own; (cd own\n${block})`);
  await installCertificate(site, 'own/r1', 'host1');
  await site.run('host1', 'systemctl restart rollcall');
  await untilServed(site, '$R1', 'own/r1.crt');
}

async function rotateCa(site: Site): Promise<void> {
  const trust = (file: string) =>
    site.run(
      WORKSTATION,
      `cp ${file} certs/ca.crt
    for dir in host{1,2,3}:/etc/rollcall{,-agent}; do scp ${file} root@$dir/ca.crt; done`,
    );
  await site.run(WORKSTATION, findShellBlock(CERTIFICATES, 'new/ca.crt'));
  await trust('ca.crt');
  const issue = findInlineCommand(CERTIFICATES, 'rollcall cert member r1 --host');
  for (const n of [1, 2, 3]) {
    await site.run(WORKSTATION, issue.replace(/1\b/g, `${n}`));
    await installCertificate(site, `new/r${n}`, `host${n}`);
  }
  for (const n of [1, 2, 3]) await untilServed(site, `$R${n}`, `new/r${n}.crt`);
  await site.run(WORKSTATION, findInlineCommand(CERTIFICATES, 'rollcall cert client admin'));
  await trust('new/ca.crt');
  await site.run(WORKSTATION, 'mv certs old; mv new certs');
  // Open connections would hide a peer or an agent that rejects the new certificates.
  for (const host of MEMBERS) await site.run(host, 'systemctl restart rollcall');
  await untilHealthy(site);
  const oldAdmin = 'rollcall --cert old/admin.crt --key old/admin.key tree get /kept';
  expect(await site.runFailing(WORKSTATION, oldAdmin)).toContain('UNAUTHENTICATED');
}

async function changeAddress(site: Site): Promise<void> {
  await site.run(WORKSTATION, 'ip route add 10.0.1.1 dev eth0');
  await site.run('host1', 'ip address add 10.0.1.1/32 dev eth0');
  for (const host of MEMBERS)
    await site.run(host, 'sed -i s/10.0.0.1/10.0.1.1/ /etc/rollcall/member.env');
  await site.run('host1', 'systemctl restart rollcall');
  await site.run(WORKSTATION, 'rollcall status --wait --timeout 2m');
  await site.run(WORKSTATION, findShellBlock(CLUSTERING, '--renew'));
  await installCertificate(site, 'certs/r1', 'host1');
  await site.untilOutput(WORKSTATION, 'rollcall --endpoints 10.0.1.1:8655 members', '10.0.1.1');
}

test('the production cluster keeps its data through each repair and change', async (context) => {
  const site = await startProduction(context, { hosts: { host4: '10.0.0.4' }, tools: ['openssl'] });
  await site.run(WORKSTATION, 'rollcall tree create /kept acknowledged');
  for (const procedure of [
    replaceDisk,
    recoverFromOneDisk,
    recoverWithLearnerDisk,
    upgrade,
    renewCertificate,
    useOwnCa,
    rotateCa,
    changeAddress,
  ]) {
    await procedure(site);
    await expectIntact(site).catch((cause) => {
      throw new Error(`the cluster is not intact after ${procedure.name}`, { cause });
    });
  }
}, 1_200_000);
