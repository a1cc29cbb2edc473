/** Commands that show the contents of a backup file and verify its checksums. */

import { count, describeAgo, describeSize } from '../../../common/format/units.js';
import { isRollcallError } from '../../../common/model/errors.js';
import {
  type BackupSummary,
  verifyBackup as verifyBackupFile,
} from '../../../server/backup/backup-file.js';
import { Failure } from '../../errors.js';
import { isDataFormat, type Output } from '../../option-parsers.js';
import { printLine, printObject, printText, renderFields } from '../../output.js';

export async function inspectBackup(file: string, output: Output): Promise<void> {
  const contents = await scanBackup(file);
  if (isDataFormat(output)) return printObject(toSummaryRow(contents), output);
  const { cluster, clusterId, generation, revision, member, nodes, instances, sessions, bytes } =
    toSummaryRow(contents);
  const fields = renderFields([
    ['cluster', `${cluster}, ${clusterId}, generation ${generation}`],
    ['revision', String(revision)],
    ['taken', `${describeAgo(contents.head.takenMs, Date.now())}, from ${member}`],
    ['nodes', String(nodes)],
    ['instances', String(instances)],
    ['sessions', String(sessions)],
    ['size', describeSize(bytes)],
  ]);
  for (const line of fields) printText(line);
}

export async function verifyBackup(file: string): Promise<void> {
  const { head, nodes } = await scanBackup(file);
  const { index } = head.meta.snapshot;
  printLine(`all checksums are valid: ${count(nodes, 'node')} at revision ${index}`);
}

function toSummaryRow({ head, ...counts }: BackupSummary) {
  const { cluster, clusterEpoch, member, takenMs, meta } = head;
  return {
    cluster,
    clusterId: clusterEpoch.clusterId,
    generation: clusterEpoch.generation,
    revision: meta.snapshot.index,
    time: new Date(takenMs).toISOString(),
    member,
    ...counts,
  };
}

function scanBackup(file: string): Promise<BackupSummary> {
  return verifyBackupFile(file).catch((error) => {
    throw toBackupFailure(error);
  });
}

/**
 * Converts an error from reading a backup into a CLI failure. The error's own message describes
 * what is wrong with the file.
 */
export function toBackupFailure(error: unknown): unknown {
  if (!isRollcallError(error)) return error;
  const hint = error.code === 'NEWER_VERSION' ? 'use the build that wrote it, or a newer one' : '';
  return new Failure(error.message, hint);
}
