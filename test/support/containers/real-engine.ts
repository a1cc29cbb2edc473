/**
 * Runs Docker or Podman on a simulated host. It has its own mount and PID namespaces, so its images,
 * containers and firewall rules end with the test.
 */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { describeMissingNamespaceSupport } from '../network/hosts.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';

export const IMAGE = 'localhost/busybox';
export type EngineName = keyof typeof DAEMONS;

const DAEMONS = {
  docker: 'dockerd --live-restore --host',
  podman: 'podman system service --time 0',
};
const UNSHARE = ['unshare', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
/**
 * The defaults need systemd and the permission to raise limits, and store networks in /etc. If crun
 * is installed, it is preferred, and fails with hybrid cgroups.
 */
const PODMAN_CONFIG = `[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[network]
network_config_dir = "/run/networks"
[engine]
events_logger = "file"
cgroup_manager = "cgroupfs"
runtime = "runc"`;
const INIT = `for dir in /run /var/lib /dev/shm; do mount -t tmpfs none $dir || exit; done
mkdir -p /run/image/bin && cp /bin/busybox /run/image/bin && /run/image/bin/busybox --install /run/image/bin
echo hello >/run/image/index.html; echo ready; sleep 3600 & wait`;

export function describeMissingEngine(name: EngineName): string | undefined {
  const fails = (script: string) => spawnSync('sh', ['-c', script]).status !== 0;
  for (const tool of [DAEMONS[name].split(' ')[0], name, 'iptables'])
    if (fails(`command -v ${tool}`)) return `requires ${tool}`;
  if (fails('test -x /bin/busybox && ! ldd /bin/busybox')) return 'requires busybox-static';
  if (fails(`${UNSHARE.join(' ')} true && grep -E ' cgroup2? rw' /proc/mounts`))
    return 'requires writable cgroups, and permission to create mount and PID namespaces';
  return describeMissingNamespaceSupport();
}

export class RealEngine {
  readonly #directory = temporaryDirectory();
  readonly socketPath = join(this.#directory, 'engine.sock');
  readonly #name: EngineName;
  readonly #unshare: ChildProcess;

  constructor(name: EngineName, networkNamespace: string) {
    this.#name = name;
    writeFileSync(join(this.#directory, 'containers.conf'), PODMAN_CONFIG);
    // Unlike `ip netns exec`, nsenter keeps the cgroups under /sys mounted.
    this.#unshare = spawn('nsenter', [
      `--net=/run/netns/${networkNamespace}`,
      ...UNSHARE,
      'sh',
      '-c',
      INIT,
    ]);
    const exited = once(this.#unshare, 'close');
    onTestFinished(async () => {
      // The cgroups of the containers would outlast the namespaces.
      await this.shell(
        `timeout 10 sh -c '${name} kill $(${name} ps -q); ${name} rm -f $(${name} ps -aq)'`,
      ).catch(() => {});
      this.#unshare.kill('SIGKILL');
      await exited;
    });
  }

  async setUp(): Promise<void> {
    await once(this.#unshare.stdout!, 'data');
    await this.startDaemon();
    await this.shell(`tar -C /run/image -c . | ${this.#name} import - ${IMAGE}`);
  }

  async startDaemon(): Promise<void> {
    await this.shell(
      `${DAEMONS[this.#name]} $DOCKER_HOST >/run/engine.log 2>&1 & echo $! >/run/engine.pid`,
    );
    await expect.poll(() => this.run('ps'), { timeout: 60_000, interval: 500 }).toBeDefined();
  }

  async signalDaemon(signal: 'STOP' | 'CONT' | 'KILL'): Promise<void> {
    await this.shell(`kill -${signal} $(cat /run/engine.pid)`);
  }

  /** Runs the engine's CLI with arguments in shell syntax, and returns its output. */
  run(args: string): Promise<string> {
    return this.shell(`${this.#name} ${args}`);
  }

  async shell(script: string): Promise<string> {
    const { pid } = this.#unshare;
    const init = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim();
    const env = {
      PATH: process.env.PATH,
      DOCKER_HOST: `unix://${this.socketPath}`,
      CONTAINERS_CONF: join(this.#directory, 'containers.conf'),
    };
    const args = ['--target', init, '--mount', '--pid', '--net', 'sh', '-c', script];
    return (await promisify(execFile)('nsenter', args, { env })).stdout.trim();
  }
}
