/**
 * A dedicated small disk for a member, mounted for one test. It is a tmpfs if only its size
 * matters, or a loop-mounted ext4 image that supports simulated power loss. Tests that need it are
 * skipped if mounting is not permitted.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

const FILLER_FILE = 'filler';

export class SmallDisk {
  readonly path: string;
  readonly #image: string | undefined;

  private constructor(path: string, image: string | undefined) {
    this.path = path;
    this.#image = image;
  }

  /** Mounts a new disk of the given size. It is unmounted when the test ends. */
  static mount(type: 'tmpfs' | 'ext4', bytes: number): SmallDisk {
    const dir = mkdtempSync(join(tmpdir(), 'rollcall-disk-'));
    const path = join(dir, 'disk');
    mkdirSync(path);
    const disk = new SmallDisk(path, type === 'tmpfs' ? undefined : join(dir, 'image'));
    if (type === 'tmpfs')
      runOrThrow('mount', '-t', 'tmpfs', '-o', `size=${bytes}`, 'rollcall', path);
    else disk.#format(bytes);
    onTestFinished(() => {
      spawnSync('umount', ['-l', path]);
      rmSync(dir, { recursive: true, force: true });
    });
    return disk;
  }

  get freeBytes(): number {
    const { bavail, bsize } = statfsSync(this.path);
    return bavail * bsize;
  }

  /**
   * Fills the disk so that only `leaveBytes` remain free, apart from space that files have already
   * allocated.
   */
  fill(leaveBytes = 0): void {
    this.empty();
    const bytes = Math.max(0, this.freeBytes - leaveBytes);
    writeFileSync(join(this.path, FILLER_FILE), Buffer.alloc(bytes));
  }

  empty(): void {
    rmSync(join(this.path, FILLER_FILE), { force: true });
  }

  /** Simulates a power loss: unsynced data is lost, and every further access fails. */
  cutPower(): void {
    runOrThrow('python3', '-c', SHUTDOWN_SCRIPT, this.path);
  }

  /**
   * Remounts the disk after `cutPower`, once no process uses it. The image is copied first: a
   * concurrent test's mount namespace (`unshare`, `ip netns exec`) may still hold the dead file
   * system, and mounting the same file again would reuse it.
   */
  powerOn(): void {
    runOrThrow('umount', this.path);
    const image = `${this.#image}-again`;
    runOrThrow('cp', '--sparse=always', this.#image!, image);
    renameSync(image, this.#image!);
    runOrThrow('mount', '-o', 'loop', this.#image!, this.path);
  }

  remount(mode: 'ro' | 'rw'): void {
    runOrThrow('mount', '-o', `remount,${mode}`, this.path);
  }

  #format(bytes: number): void {
    writeFileSync(this.#image!, '');
    runOrThrow('truncate', '-s', String(bytes), this.#image!);
    runOrThrow('mkfs.ext4', '-q', this.#image!);
    runOrThrow('mount', '-o', 'loop', this.#image!, this.path);
  }
}

/**
 * Python script that calls FS_IOC_SHUTDOWN without flushing the journal, which is how xfstests
 * simulates a power loss.
 */
const SHUTDOWN_SCRIPT = [
  'import fcntl, os, struct, sys',
  'fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack("I", 2))',
].join('\n');

function runOrThrow(command: string, ...args: string[]): void {
  const { status, stderr } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${stderr}`);
}

function checkMountSupport(type: 'tmpfs' | 'ext4'): string | undefined {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-mount-'));
  const image = join(dir, 'image');
  const script =
    type === 'tmpfs'
      ? 'mkdir "$1" && mount -t tmpfs -o size=1m rollcall "$1" && umount "$1"'
      : 'command -v python3 && truncate -s 8M "$2" && mkfs.ext4 -q "$2" && mkdir "$1" && ' +
        'mount -o loop "$2" "$1" && umount "$1"';
  const { status } = spawnSync('sh', ['-c', script, 'sh', join(dir, 'm'), image]);
  rmSync(dir, { recursive: true, force: true });
  return status === 0 ? undefined : `not permitted to mount ${type}`;
}

/** The reason to skip tests that need this kind of disk, or undefined if it can be mounted. */
export const tmpfsMissing = checkMountSupport('tmpfs');
export const ext4Missing = checkMountSupport('ext4');
