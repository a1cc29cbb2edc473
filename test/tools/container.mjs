/**
 * Runs containers from an image that was built without Docker. Each has its own PID and mount
 * namespaces and uses the image's file system and user, with the settings of a compose service. It
 * shares the host's network and hostname. Needs root.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';

const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export class Container {
  #image;
  #env;
  #process;
  log = '';

  /**
   * `service` is a service of a compose file. `data` is its volume, mounted at the image's data
   * directory.
   */
  constructor(image, service, data) {
    const { root, user, entrypoint, cmd, env } = image;
    const [uid, gid] = user.split(':');
    this.#image = image;
    this.#env = { PATH, ...env, ...service.environment };
    const steps = [
      `mount --bind ${root} ${root}`,
      `mount --bind ${data} ${root}${env.ROLLCALL_DATA_DIR}`,
      `mount -t proc proc ${root}/proc`,
      `mount --rbind /dev ${root}/dev`,
      ...(service.read_only ? [`mount -o remount,bind,ro ${root}`] : []),
      `exec chroot ${root} setpriv --reuid=${uid} --regid=${gid} --clear-groups --no-new-privs --bounding-set=-all "$@"`,
    ];
    // The container's first process is PID 1 in a new PID namespace.
    const namespaceFlags = ['--mount', '--pid', '--fork', '--kill-child=KILL'];
    const command = ['/bin/sh', '-ec', steps.join('\n'), 'container', ...entrypoint, ...cmd];
    this.#process = spawn('/usr/bin/unshare', [...namespaceFlags, ...command], {
      env: this.#env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [this.#process.stdout, this.#process.stderr])
      stream.setEncoding('utf8').on('data', (text) => {
        this.log += text;
      });
  }

  /** Runs a command like `docker exec`, and returns its exit code and output. */
  exec(...command) {
    const { root, user } = this.#image;
    const enter = ['--target', String(this.#initPid), '--mount', '--pid'];
    const args = [...enter, 'chroot', `--userspec=${user}`, root, ...command];
    const { status, stdout, stderr } = spawnSync('/usr/bin/nsenter', args, {
      env: this.#env,
      encoding: 'utf8',
    });
    return { code: status, out: stdout + stderr };
  }

  /** Stops the container like `docker stop`, but without a kill timeout. Returns the exit code. */
  async stop(signal = 'SIGTERM') {
    if (this.#process.exitCode !== null) return this.#process.exitCode;
    const exited = once(this.#process, 'exit');
    process.kill(this.#initPid, signal);
    const [code] = await exited;
    return code;
  }

  /** Host PID of the container's PID 1. */
  get #initPid() {
    const { pid, exitCode } = this.#process;
    const children = `/proc/${pid}/task/${pid}/children`;
    const [childPid] = exitCode === null ? readFileSync(children, 'utf8').split(' ') : [];
    if (!childPid) throw new Error(`the container has exited:\n${this.log}`);
    return Number(childPid);
  }
}
