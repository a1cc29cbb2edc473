/** Tests that docs/reference/memory.md lists every memory budget, and that their sum fits. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import {
  computeMemoryBudgets,
  type MemoryBudgets,
} from '../../../src/common/model/memory-budgets.js';
import {
  computeStorageCapacity,
  STORAGE_THRESHOLDS,
} from '../../../src/common/model/storage-quota.js';
import {
  SESSION_WINDOWS_SHARE,
  VALUE_HISTORY_BYTES_MAX,
  VALUE_HISTORY_SHARE,
} from '../../../src/server/state/limits.js';

const MIB = 1024 * 1024;
const PAGE = readFileSync(new URL('../../../docs/reference/memory.md', import.meta.url), 'utf8');

/** The first words of each budget's rows. */
const TITLES: Record<keyof MemoryBudgets, string> = {
  clients: '[Clients]',
  sendBuffers: 'Send buffers',
  responseCache: 'Cached responses',
  views: 'Views',
  viewChanges: 'Recent changes',
  eurekaChanges: 'Changes for Eureka',
  partialIndexes: 'Indexes for',
  retainedLists: 'Outdated lists',
  routingLists: 'Lists of services',
  eventHistory: 'Event history',
  callStats: 'Call statistics',
  log: 'Raft log',
  agentViews: 'Instance lists',
  proxy: 'Connections of the proxy',
};

function readRows(text: string, column: number) {
  return [...text.matchAll(/^\| (.+?) \| \**([\d,]+)\** \| \**([\d,]+)\** \|/gm)].map((match) => ({
    title: match[1]!,
    mib: Number(match[2 + column]!.replace(',', '')),
  }));
}

describe.each([512, 2_048].map((mib, column) => ({ mib, column })))(
  'with $mib MiB',
  ({ mib, column }) => {
    test('each row has the size that the code uses', () => {
      const limits = { limitBytes: mib * MIB, heapMaxBytes: (mib / 2) * MIB };
      const quota = computeStorageCapacity(limits);
      const budgets = Object.entries(computeMemoryBudgets(limits));
      const expected = {
        ...Object.fromEntries(
          budgets.map(([name, bytes]) => [TITLES[name as keyof MemoryBudgets], bytes]),
        ),
        'The state': quota,
        Growth: quota * (STORAGE_THRESHOLDS.update - 1),
        Results: quota * SESSION_WINDOWS_SHARE,
        'Value history': Math.min(VALUE_HISTORY_BYTES_MAX, quota * VALUE_HISTORY_SHARE),
      };
      for (const [prefix, bytes] of Object.entries(expected)) {
        const rows = readRows(PAGE, column).filter(({ title }) => title.startsWith(prefix));
        expect([...new Set(rows.map((row) => row.mib))], prefix).toEqual([Math.round(bytes / MIB)]);
      }
    });

    test.each(['Members', 'Agents'])(
      'the rows of "%s" add up to less than the limit',
      (heading) => {
        const rows = readRows(
          PAGE.split('\n## ').find((text) => text.startsWith(heading))!,
          column,
        );
        const sum = rows.pop()!.mib;
        expect(rows.reduce((total, row) => total + row.mib, 0)).toBe(sum);
        expect(sum).toBeLessThan(mib);
      },
    );
  },
);
