/**
 * Runs the code blocks of docs/guides/production.md on a workstation and four hosts with a real
 * systemd, and then checks what the guide promises. `scp` is replaced by a local copy.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import {
  buildSingleExecutable,
  checkSeaPrerequisites,
} from '../../../scripts/release/one-file.mjs';
import { describeMissingSystemdSupport, SystemdHost } from '../../support/clusters/systemd-host.js';
import { until } from '../../support/fault-injection/drill.js';
import { Hosts } from '../../support/network/hosts.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand, readCodeBlocks } from '../../support/system/languages.js';

const CLUSTER_DIR = fileURLToPath(new URL('../../../cluster', import.meta.url));
const RUNBOOK = new URL('../../../docs/operations/runbook.md', import.meta.url);
const MEMBERS = ['host1', 'host2', 'host3'];
const ADDRESSES = { host1: '10.0.0.1', host2: '10.0.0.2', host3: '10.0.0.3', monitor: '10.0.0.9' };
const INSTALLED_UNITS = ['prometheus.service', 'prometheus-alertmanager.service'];
const TOOLS = ['python3', 'curl', 'prometheus', 'promtool', 'amtool'];
/** The machines that run a block, by the block's first line. */
const MACHINES: Readonly<Record<string, readonly string[]>> = {
  '# On the workstation, in the clone': ['workstation'],
  '# On the workstation': ['workstation'],
  '# On each of the three hosts, as root': MEMBERS,
  '# On the monitoring host, as root': ['monitor'],
};
const CALL_WEB = 'curl -s --fail --proxy 127.0.0.1:8658 http://web.rollcall.internal/';
const WAIT_MS = 180_000;

/** Stands in for `scp [-r] FILE... root@ADDRESS:PATH`. ~/hosts/ADDRESS links to root's home. */
const SCP = `#!/bin/bash
target=\${!#}
address=\${target%%:*}
exec cp "\${@:1:$#-1}" ~/hosts/"\${address#root@}/\${target#*:}"
`;

class Site {
  readonly #home = temporaryDirectory();
  readonly #hosts = new Hosts();
  readonly #enterByMachine = new Map<string, readonly string[]>();

  async boot(): Promise<void> {
    onTestFinished(() => this.#hosts.close());
    await this.#createWorkstation();
    for (const [name, address] of Object.entries(ADDRESSES)) {
      this.#hosts.add(name, `${address}/24`);
      this.#hosts.ip(name, 'route', 'add', 'default', 'dev', 'eth0');
      const host = await SystemdHost.boot(this.#hosts, name, INSTALLED_UNITS);
      this.#enterByMachine.set(name, host.enter);
      symlinkSync(host.home, join(this.#home, 'hosts', address));
    }
  }

  async #createWorkstation(): Promise<void> {
    const home = this.#home;
    for (const name of ['bin', 'hosts', 'clone/release'])
      mkdirSync(join(home, name), { recursive: true });
    writeFileSync(join(home, 'bin', 'scp'), SCP, { mode: 0o755 });
    cpSync(CLUSTER_DIR, join(home, 'clone', 'cluster'), { recursive: true });
    await buildSingleExecutable(join(home, 'clone', 'release'), '0.0.0');
    // Each script continues in the directory and with the variables that the previous one left.
    const saveState = `trap '{ export -p; echo "cd $PWD"; } > ~/state' EXIT`;
    writeFileSync(join(home, 'state'), 'cd ~/clone\n');
    writeFileSync(join(home, 'profile'), `unset BASH_ENV\n. ~/state\n${saveState}\n`);
    this.#hosts.add('workstation', '10.0.0.100/24');
    const network = ['ip', 'netns', 'exec', this.#hosts.getNamespaceName('workstation')];
    const env = [`HOME=${home}`, `PATH=${home}/bin:/usr/bin:/bin`, `BASH_ENV=${home}/profile`];
    this.#enterByMachine.set('workstation', [...network, 'env', '-i', ...env]);
  }

  /** Runs a script and returns its output. Rejects if any command in it fails. */
  run(machine: string, script: string): Promise<string> {
    // The shell ignores -e for a command before `&&`.
    const bash = ['bash', '--norc', '-ec', script.replaceAll(' && ', '; ')];
    const [program, ...args] = [...this.#enterByMachine.get(machine)!, ...bash];
    return new Promise((resolve, reject) => {
      execFile(program!, args, { timeout: WAIT_MS }, (error, out, err) => {
        if (error === null) resolve(out);
        else reject(new Error(`failed on ${machine}:\n${script}\n${out}${err}`));
      });
    });
  }

  async followGuide(): Promise<void> {
    for (const { language, text } of readCodeBlocks('docs/guides/production.md')) {
      const machines = MACHINES[text.split('\n')[0]!];
      if (language !== 'sh' || machines === undefined)
        throw new Error(`this block does not say where it runs:\n${text}`);
      // `doctor` exits with 1 if this machine is busy. The test checks its other results.
      const script = text.replace(/^rollcall doctor$/m, '$& > doctor.txt || [ $? = 1 ]');
      for (const machine of machines) await this.#runWithJournal(machine, script);
    }
  }

  async #runWithJournal(machine: string, script: string): Promise<void> {
    await this.run(machine, script).catch(async (error: Error) => {
      const host = machine === 'workstation' ? MEMBERS[0]! : machine;
      throw new Error(`${error.message}\n${await this.run(host, 'journalctl --lines 40')}`);
    });
  }

  async untilOutput(machine: string, script: string, text: string): Promise<void> {
    const hasText = async () => {
      const output = await this.run(machine, `${script} || true; sleep 0.5`);
      return output.includes(text);
    };
    await until(hasText, `\`${script}\` prints "${text}" on ${machine}`, WAIT_MS);
  }
}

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
    '/etc/rollcall/r1.key 640 root:rollcall',
  ]);
}

/** Commands need no flags beside an agent, and its ports stay open while it is not running. */
async function expectAgentOperable(site: Site): Promise<void> {
  const run = (script: string) => site.run('host2', script);
  expect(await run('rollcall agent reload && rollcall instances web')).toContain('host1-8000');
  const asNobody = 'cd / && setpriv --reuid 65534 rollcall instances web 2>&1 || echo failed';
  expect(await run(`(${asNobody})`)).toMatch(/--token-file.*failed/s);
  const upgrade = 'cp /usr/local/bin/rollcall new && install -m 755 new /usr/local/bin/rollcall';
  expect(await run(`${upgrade} && systemctl restart rollcall-agent && ${CALL_WEB}`)).toContain(
    'hello from',
  );
}

/** Erases all members' data, and restores the guide's backup with the runbook's command. */
async function expectRestorable(site: Site): Promise<void> {
  const [, restore] = /systemd \| `(rollcall backup restore .*)`/.exec(
    readFileSync(RUNBOOK, 'utf8'),
  )!;
  for (const host of MEMBERS)
    await site.run(host, 'systemctl stop rollcall; find /var/lib/rollcall -mindepth 1 -delete');
  await site.run('workstation', 'scp first.backup root@$R1:');
  await site.run('host1', restore!.replace('FILE', 'first.backup'));
  for (const host of MEMBERS) await site.run(host, 'systemctl start rollcall');
  await site.untilOutput('workstation', 'rollcall status', 'survives 1 member failure');
  await site.run('workstation', 'rollcall wait web --id host2-8000 --timeout 2m');
  await expectSecured(site);
}

test('the production guide yields a secured cluster with a service, alerts and backups', async (context) => {
  const missingTool = TOOLS.find((command) => !hasCommand(command));
  skipIfMissing(context, missingTool ?? describeMissingSystemdSupport() ?? checkSeaPrerequisites());
  const site = new Site();
  await site.boot();

  await site.followGuide();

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
