/** Checks that the disaster recovery report tells the operator which data may be lost. */
import { expect, test } from 'vitest';
import { describeRecovery, describeRestored } from '../../../../src/cli/member/recover.js';
import type {
  DataDirSummary,
  Recovery,
} from '../../../../src/server/member/disaster-recovery/recover.js';

const TIME = new Date(2026, 0, 2, 12, 4, 9).getTime();
const voters = ['r1', 'r2', 'r3'].map((name) => ({ id: name, name, peerAddress: `${name}:8656` }));
const makeSurvivor = (name: string, overrides: object = {}): DataDirSummary =>
  ({
    name,
    memberId: name,
    directory: `/${name}`,
    configuration: { voters, learners: [] },
    last: { term: 2, index: 30 },
    commitIndex: 28,
    time: TIME,
    ...overrides,
  }) as unknown as DataDirSummary;

function formatRecoveryReport(
  summaries: DataDirSummary[],
  isDryRun = true,
  responding: object[] = [],
): string {
  const [taken] = summaries;
  const recovery = {
    summaries,
    selected: taken,
    responding,
    unreadable: [],
    promotedServices: [],
    clusterEpoch: { generation: 2 },
  };
  const reportOptions = { targetDir: '/new', isDryRun, now: TIME };
  return describeRecovery(recovery as unknown as Recovery, reportOptions).join('\n');
}

test('the recovery report warns of possible data loss unless intact data directories of a majority survive', () => {
  const reportForOneSurvivor = formatRecoveryReport([makeSurvivor('r1')]);
  expect(reportForOneSurvivor).toMatchSnapshot();
  const reportWithOneUncommitted = formatRecoveryReport([makeSurvivor('r1', { commitIndex: 29 })]);
  expect(reportWithOneUncommitted).toMatchSnapshot();
  expect(reportForOneSurvivor).toContain('--accept-data-loss');
  expect(formatRecoveryReport([makeSurvivor('r1'), makeSurvivor('r2')])).toMatchSnapshot();
  const reportWithDamagedLog = formatRecoveryReport([
    makeSurvivor('r1'),
    makeSurvivor('r2', { damage: 'log segment 1: torn' }),
  ]);
  expect(reportWithDamagedLog).toMatchSnapshot();
  expect(formatRecoveryReport([makeSurvivor('r1')], true, [voters[2]!])).toMatchSnapshot();
});

test('the report of a completed recovery lists the next commands to run', () => {
  expect(formatRecoveryReport([makeSurvivor('r1')], false)).toMatchSnapshot();
});

test('the recovery report says how many committed entries of a damaged log are lost', () => {
  const damaged = { damage: 'log segment 1: wrong checksum', commitIndex: 57 };
  const report = formatRecoveryReport([makeSurvivor('r1'), makeSurvivor('r2', damaged)]);
  expect(report).toMatch(/lost: at least 27 of the entries that r2 had committed.*keep \/r2/);
});

test('the recovery report does not say that the selected member wrote without itself', () => {
  const report = formatRecoveryReport([makeSurvivor('r1', { damage: 'log segment 1: torn' })]);
  expect(report).toMatch(/^possibly lost: writes after [\d:]+$/m);
});

test('the report of a restore names the services whose primary must be promoted', () => {
  const report = (promotedServices: string[]) => {
    const result = {
      head: { cluster: 'c', takenMs: TIME },
      self: voters[0],
      sessionlessServices: [],
      promotedServices,
    };
    return describeRestored(result as never, '/new', false).join('\n');
  };
  expect(report(['/services/db'])).toMatch(/no primary until you run `rollcall promote .*: db$/m);
  expect(report([])).not.toContain('promote');
});
