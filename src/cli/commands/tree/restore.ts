/** `rollcall tree restore`: restores a previous value of a node, or the nodes of one deletion. */

import type { Client } from '../../../client/index.js';
import { count } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { ignoreErrorCodes } from '../../../common/model/errors.js';
import { changesFlags } from '../../../common/rpc/value-restore.js';
import type { Command, Flags } from '../../command-helpers.js';
import { Failure } from '../../errors.js';
import { parsePath, parseRevision } from '../../option-parsers.js';
import { printText } from '../../output.js';
import { describePayload } from '../../values/node-data.js';
import { fetchHistory, findVersion } from './history.js';
import { warnOfValueLoss } from './warnings.js';

const HELP = `
A deleted node gets its ACL back, and a Consul key its flags. -r overwrites nothing, and creates nodes
that had no value only as parents, without an ACL. If it fails, repeat it to continue.`;

export function addRestore(group: Command): void {
  group
    .child('restore', 'restore a previous value of a node; recreates the node if it was deleted')
    .argument('<path>', 'path of the node, which may have been deleted', parsePath)
    .argument(
      '<revision>',
      'revision of the value, or with -r of the deletion, as shown by `rollcall tree history`',
      parseRevision,
    )
    .option('-r, --recursive', 'restore all nodes of the subtree that this revision has deleted')
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .dryRun()
    .quickAction((client, path: string, revision: number, flags: Flags) =>
      (flags.recursive ? restoreDeletion : restoreOne)(client, path, revision, flags),
    )
    .examples([
      ['/config/limits 5312', 'prints version and revision'],
      ['/config/limits 5312 --dry-run', 'show the value and what it would replace'],
      ['/config/limits 5312 --reason "too slow"', 'record a reason in the history'],
      ['-r /config 5340', 'undo the `tree remove -r` that printed revision 5340'],
    ])
    .addHelpText('after', HELP);
}

async function restoreOne(
  client: Client,
  path: string,
  revision: number,
  { reason, dryRun }: Flags,
): Promise<void> {
  const values = await fetchHistory(client, path);
  const value = findVersion(values, revision);
  const current = values.find(({ end }) => end === undefined);
  if (current && Buffer.compare(value.data, current.data) === 0 && !changesFlags(value, current))
    return printText(`${path} already has that value, since revision ${current.revision}`);
  if (dryRun) {
    const effect = current ? `replacing ${describePayload(current)}` : 'as a new node';
    printText(`${path} would be set to ${describePayload(value)}, ${effect}`);
    const node = await client.get(path);
    return warnOfValueLoss(node ? [node] : []);
  }
  const options = { reason, ifRevision: current?.revision ?? 0 };
  const result = await client.admin.restoreValue(path, revision, options);
  printText(
    `${path} version ${result.version}, revision ${result.revision}: restored the value of revision ${revision}`,
  );
}

async function restoreDeletion(
  client: Client,
  path: string,
  deleteRevision: number,
  { reason, dryRun }: Flags,
): Promise<void> {
  // The API takes 0 for every deletion.
  const nodes = deleteRevision > 0 ? await client.admin.deletedNodes(path, { deleteRevision }) : [];
  if (nodes.length === 0)
    throw new Failure(
      `nothing that revision ${deleteRevision} deleted in ${path} is left to restore`,
      `list the deleted nodes with ${inlineCommand`rollcall tree history -r ${path}`}`,
    );
  if (dryRun) {
    for (const node of nodes) printText(`${node.path} would be restored`);
    return;
  }
  let restoredCount = 0;
  for (const node of nodes) {
    const result = await client.admin
      .restoreValue(node.path, node.revision, { reason, ifRevision: 0 })
      .catch(ignoreErrorCodes('BAD_VERSION'));
    if (result !== undefined) restoredCount++;
    printText(`${node.path} ${result ? 'restored' : 'exists again, and was not changed'}`);
  }
  printText(`${count(restoredCount, 'node')} restored`);
}
