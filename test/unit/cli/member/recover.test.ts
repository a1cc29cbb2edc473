/** Checks that the disaster recovery report tells the operator which data may be lost. */
import { expect, test } from 'vitest';
import { describeRecovery } from '../../../../src/cli/member/recover.js';
import type { DataDirSummary, Recovery } from '../../../../src/server/disaster-recovery/recover.js';

const TIME = new Date(2026, 0, 2, 12, 4, 9).getTime();
const voters = ['r1', 'r2', 'r3'].map((name) => ({ id: name, name, peerAddress: `${name}:8656` }));
const held = (name: string, more: object = {}): DataDirSummary =>
  ({
    name,
    memberId: name,
    folder: `/${name}`,
    configuration: { voters, learners: [] },
    last: { term: 2, index: 30 },
    commitIndex: 28,
    time: TIME,
    ...more,
  }) as unknown as DataDirSummary;

function told(holdings: DataDirSummary[], isDryRun = true, answering: object[] = []): string {
  const [taken] = holdings;
  const recovery = { holdings, taken, answering, unreadable: [], history: { generation: 2 } };
  const telling = { targetDir: '/new', isDryRun, now: TIME };
  return describeRecovery(recovery as unknown as Recovery, telling).join('\n');
}

test('the recovery report warns of possible data loss unless intact data directories of a majority survive', () => {
  const one = told([held('r1')]);
  expect(one).toMatchSnapshot();
  const single = told([held('r1', { commitIndex: 29 })]);
  expect(single).toMatchSnapshot();
  expect(one).toContain('--accept-data-loss');
  expect(told([held('r1'), held('r2')])).toMatchSnapshot();
  const damaged = told([held('r1'), held('r2', { damage: 'log segment 1: torn' })]);
  expect(damaged).toMatchSnapshot();
  expect(told([held('r1')], true, [voters[2]!])).toMatchSnapshot();
});

test('the report of a completed recovery lists the next commands to run', () => {
  expect(told([held('r1')], false)).toMatchSnapshot();
});
