/**
 * Replays logs that an earlier build has recorded, and compares the outcome of each entry and the
 * final digest. Members of two builds that apply an entry differently diverge during an upgrade, so
 * a changed result needs a new cluster version, even if no format changes. Before the first release,
 * record them again with `ROLLCALL_GOLDEN=write npx vitest run test/unit/server/state/golden`.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { decodeCommand } from '../../../../../src/common/codec/command.js';
import { asRevision, asTerm } from '../../../../../src/common/model/id-types.js';
import { Tree } from '../../../../../src/server/state/state-machine.js';
import { START_TIME_MS } from '../../../../support/state/driver.js';
import { generateLogs } from './logs.js';

const FILE = new URL('logs.json.gz', import.meta.url);

interface RecordedLog {
  readonly name: string;
  /** The encoded entries, in hexadecimal. */
  readonly entries: readonly string[];
  readonly result: string;
}

function replay(entries: readonly string[]): string {
  const tree = new Tree();
  const outcomes = entries.map((entry, i) => {
    const command = decodeCommand(new Uint8Array(Buffer.from(entry, 'hex')))!;
    const context = {
      revision: asRevision(i + 1),
      term: asTerm(1),
      time: START_TIME_MS + i * 1_000,
    };
    const outcome = tree.apply(command, context).applied?.outcome;
    return outcome?.type === 'refused' ? outcome.code : (outcome?.type ?? 'skipped');
  });
  return `${outcomes.join(' ')} ${tree.digest()}`;
}

if (process.env.ROLLCALL_GOLDEN === 'write') {
  const logs = [...(await generateLogs())].map(([name, encoded]): RecordedLog => {
    const entries = encoded.map((bytes) => Buffer.from(bytes).toString('hex'));
    return { name, entries, result: replay(entries) };
  });
  writeFileSync(FILE, gzipSync(JSON.stringify(logs)));
}

test('the recorded logs have the outcomes and the digests that they had when they were recorded', () => {
  const logs: RecordedLog[] = JSON.parse(gunzipSync(readFileSync(FILE)).toString());
  const differences = logs
    .map(({ name, entries, result }) => ({ name, recorded: result, actual: replay(entries) }))
    .filter(({ recorded, actual }) => recorded !== actual);
  expect(logs).not.toEqual([]);
  expect(differences).toEqual([]);
});
