/**
 * Goal: a stalled disk write is detected in time, and the disk is declared healthy again only after
 * fast probe writes.
 */
import { expect, it } from 'vitest';
import { DiskHealth } from '../../../../src/server/member/disk/log-disk-monitor.js';

const LIMIT_MS = 900;
const TICK_MS = 15;

class FakeDisk {
  readonly health = new DiskHealth({
    limitMs: LIMIT_MS,
    tickMs: TICK_MS,
    getPeerLatencyMs: () => 5,
  });
  nowMs = 0;
  probes = 0;
  /** Duration of a probe write, or undefined while the disk is stalled. */
  probeMs: number | undefined = 5;
  #probeEndsMs: number | undefined;

  pass(ms: number): this {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += TICK_MS;
      this.health.tick(this.nowMs);
      if (this.#probeEndsMs !== undefined && this.nowMs >= this.#probeEndsMs) {
        this.#probeEndsMs = undefined;
        this.health.onWriteCompleted();
      }
      if (!this.health.takeProbe()) continue;
      this.probes++;
      this.health.onWriteStarted(true);
      this.#probeEndsMs = this.nowMs + (this.probeMs ?? Number.POSITIVE_INFINITY);
    }
    return this;
  }

  /** Creates an unhealthy disk whose stalled write has just completed. */
  static recovering(): FakeDisk {
    const disk = new FakeDisk().pass(TICK_MS);
    disk.probeMs = LIMIT_MS / 2;
    disk.health.onWriteStarted();
    disk.pass(LIMIT_MS + 100);
    expect(disk.health.isStalled).toBe(true);
    disk.health.onWriteCompleted();
    disk.probeMs = 5;
    return disk.pass(LIMIT_MS / 2);
  }
}

it('the disk stays healthy, with no probes, while all writes complete within the limit', () => {
  const disk = new FakeDisk();
  for (let i = 0; i < 20; i++) {
    disk.health.onWriteStarted();
    disk.pass(LIMIT_MS - 50);
    disk.health.onWriteCompleted();
  }
  expect([disk.health.isStalled, disk.probes]).toEqual([false, 0]);
});

it('the disk becomes unhealthy as soon as the oldest pending write exceeds the limit', () => {
  const disk = new FakeDisk().pass(TICK_MS);
  disk.probeMs = undefined;
  disk.health.onWriteStarted();
  disk.pass(LIMIT_MS - TICK_MS);
  disk.health.onWriteStarted();
  expect(disk.health.isStalled).toBe(false);
  disk.pass(3 * TICK_MS);
  expect(disk.health.isStalled).toBe(true);
  expect(disk.health.waitingMs).toBeGreaterThan(LIMIT_MS);
});

it('a process pause does not make the disk unhealthy', () => {
  const disk = new FakeDisk().pass(TICK_MS);
  disk.health.onWriteStarted();
  disk.nowMs += 60_000;
  disk.health.tick(disk.nowMs);
  expect(disk.health.isStalled).toBe(false);
  expect(disk.health.waitingMs).toBeLessThanOrEqual(2 * TICK_MS);
});

it('the disk becomes healthy again after two seconds of fast probe writes, and probing stops', () => {
  const disk = FakeDisk.recovering();
  const probes = disk.probes;
  disk.pass(1_900);
  expect(disk.health.isStalled).toBe(true);
  disk.pass(700);
  expect(disk.health.isStalled).toBe(false);
  expect(disk.probes - probes).toBeGreaterThanOrEqual(4);
  const { probes: probesAtRecovery } = disk;
  expect(disk.pass(5_000).probes).toBe(probesAtRecovery);
});

it('the disk stays unhealthy while client writes or probe writes are slow', () => {
  const disk = FakeDisk.recovering();
  for (let i = 0; i < 10; i++) {
    disk.pass(1_000);
    disk.health.onWriteStarted();
    disk.pass(LIMIT_MS / 2);
    disk.health.onWriteCompleted();
  }
  expect(disk.health.isStalled).toBe(true);
  const slowDisk = FakeDisk.recovering();
  slowDisk.probeMs = LIMIT_MS / 2;
  expect(slowDisk.pass(20_000).health.isStalled).toBe(true);
});
