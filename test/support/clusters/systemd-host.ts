/**
 * A simulated machine that runs a real systemd, with its own processes, users and files. Units
 * therefore run with their real accounts, file permissions and sandbox. Requires root.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { until } from '../fault-injection/drill.js';
import { describeMissingNamespaceSupport, type Hosts } from '../network/hosts.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';

const BOOT_SCRIPT = fileURLToPath(new URL('../programs/boot-systemd.sh', import.meta.url));
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const BOOT_TIMEOUT_MS = 60_000;

function findCgroupRoot(): string | undefined {
  return /^\S+ (\S+) cgroup2 rw/m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1];
}

/** Returns the reason why systemd cannot be booted on this machine, or undefined if it can. */
export function describeMissingSystemdSupport(): string | undefined {
  if (!existsSync('/lib/systemd/systemd')) return 'requires systemd';
  if (findCgroupRoot() === undefined) return 'requires a writable cgroup2 file system';
  if (!/\boverlay$/m.test(readFileSync('/proc/filesystems', 'utf8'))) return 'requires overlayfs';
  return describeMissingNamespaceSupport();
}

export class SystemdHost {
  /** The command prefix that runs a program on the host as root, in root's home directory. */
  readonly enter: readonly string[];
  /** Root's home directory, as a path on this machine. */
  readonly home: string;

  private constructor(pid: string) {
    const environment = ['env', '-i', '--chdir=/root', 'HOME=/root', `PATH=${PATH}`];
    this.enter = ['nsenter', '--target', pid, '--all', ...environment];
    this.home = `/proc/${pid}/root/root`;
  }

  /**
   * Boots systemd on one of `hosts`, until the test ends. `units` are the installed units that the
   * host can start.
   */
  static async boot(hosts: Hosts, name: string, units: readonly string[]): Promise<SystemdHost> {
    const cgroup = join(findCgroupRoot()!, hosts.getNamespaceName(name));
    mkdirSync(cgroup);
    const namespaces = ['--pid', '--mount', '--uts', '--ipc', '--cgroup', '--kill-child'];
    // `ip netns exec` mounts a new /sys, in which the cgroup is not visible.
    const outside = ['nsenter', `--mount=/proc/${process.pid}/ns/mnt`];
    const joinCgroup = ['sh', '-ec', 'echo $$ > "$0/cgroup.procs"; exec "$@"', cgroup];
    const boot = ['sh', BOOT_SCRIPT, temporaryDirectory(), name, ...units];
    const init = hosts.exec(name, ...outside, ...joinCgroup, 'unshare', ...namespaces, ...boot);
    onTestFinished(async () => {
      init.kill('SIGKILL');
      const isEmpty = () =>
        readFileSync(join(cgroup, 'cgroup.events'), 'utf8').includes('populated 0');
      await until(isEmpty, `the processes of ${name} have exited`);
      execFileSync('find', [cgroup, '-type', 'd', '-delete']);
    });
    const findBootedHost = () => {
      if (init.errors !== '') throw new Error(`${name} did not boot: ${init.errors}`);
      const pid = readFileSync(`/proc/${init.pid}/task/${init.pid}/children`, 'utf8').trim();
      if (pid === '' || readFileSync(`/proc/${pid}/comm`, 'utf8') !== 'systemd\n') return undefined;
      const host = new SystemdHost(pid);
      const [program, ...args] = [...host.enter, 'systemctl', 'is-active', 'multi-user.target'];
      return spawnSync(program, args).status === 0 && host;
    };
    return until(findBootedHost, `${name} has booted`, BOOT_TIMEOUT_MS);
  }
}
