/** The row of the conformance matrix for the drain wait: it covers exactly the readers that need it. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { connect } from '../client/connect.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { startCluster } from './cluster.js';
import type { Reader } from './readers.js';

/** It exceeds the lag that any protocol declares by itself, and is below the longest wait. */
const INTERVAL_MS = 18_000;

export function describeDrainWaitRow(readers: readonly Reader[]): void {
  describe('a client reads twice, 18 s apart', () => {
    const cleanups: (() => unknown)[] = [];
    const waitsMs = new Map<Reader, number>();
    afterAll(async () => {
      for (const cleanup of cleanups.reverse()) await cleanup();
    });
    beforeAll(async () => {
      const directory = await mkdtemp(join(tmpdir(), 'rollcall-test-'));
      cleanups.push(() => rm(directory, { recursive: true }));
      // Eureka's clients fetch all services, which would delay the drains in the other columns.
      for (const readsAll of [false, true]) {
        const { at, time } = await startCluster({ directory, cleanups }, `drain-${readsAll}`);
        const client = connect(at.grpc);
        cleanups.push(() => client.close());
        const columns = readers.filter(({ name }) => (name === 'Eureka') === readsAll);
        const target = { address: '10.0.0.1', port: 80 };
        const views = [];
        for (const [i, reader] of columns.entries()) {
          await client.register(`s${i}`, target, { static: true });
          const view = await reader.open(at, `s${i}`);
          cleanups.push(() => view.close?.());
          views.push(view);
        }
        for (const advanceMs of [INTERVAL_MS, 0]) {
          for (const view of views)
            await vi.waitFor(
              async () => expect(await view.read(1)).not.toEqual([]),
              WAIT_TIMEOUT_MS,
            );
          await time.advance(advanceMs);
        }
        for (const [i, reader] of columns.entries())
          waitsMs.set(reader, (await client.admin.service(`s${i}`)).drainWaitMs);
      }
    });
    for (const reader of readers) {
      const isPoller = !reader.isStream && !reader.keepsNoList;
      test(`${reader.name}: a drain ${isPoller ? 'waits' : 'does not wait'} for its next read`, () =>
        expect(waitsMs.get(reader) >= INTERVAL_MS).toBe(isPoller));
    }
  });
}
