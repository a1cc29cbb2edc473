/** `rollcall tree restore`: restores a previous value of a node, or the nodes of one deletion. */

import type { Client, DeletedNode } from '../../../client/index.js';
import { count } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { ignoreErrorCodes } from '../../../common/model/errors.js';
import { changesFlags } from '../../../common/rpc/value-restore.js';
import type { Command, Flags } from '../../command-helpers.js';
import { Failure, UsageError } from '../../errors.js';
import { parsePath, parseRevision } from '../../option-parsers.js';
import { printText } from '../../output.js';
import { describePayload } from '../../values/node-data.js';
import { fetchHistory, findVersion } from './history.js';
import { listReplaceWarnings, printWarnings } from './warnings.js';

const HELP = `
A deleted node gets its ACL back, and a Consul key its flags. -r overwrites nothing, and creates nodes
that had no value only as parents, without an ACL. If it fails, repeat it to continue.`;

type RestoreFlags = Flags & { readonly until?: number };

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
    .option('--until <revision>', 'with -r, also those deleted up to this revision', parseRevision)
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .dryRun()
    .quickAction((client, path: string, revision: number, flags: RestoreFlags) =>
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
  { reason, dryRun, until }: RestoreFlags,
): Promise<void> {
  if (until !== undefined) throw new UsageError('--until needs -r', 'add -r, or omit --until');
  const values = await fetchHistory(client, path);
  const value = findVersion(values, revision);
  const current = values.find(({ end }) => end === undefined);
  if (current && Buffer.compare(value.data, current.data) === 0 && !changesFlags(value, current))
    return printText(`${path} already has that value, since revision ${current.revision}`);
  const warnings = await listReplaceWarnings(client, path);
  if (dryRun) {
    const effect = current ? `replacing ${describePayload(current)}` : 'as a new node';
    printText(`${path} would be set to ${describePayload(value)}, ${effect}`);
    return printWarnings(warnings);
  }
  const options = { reason, ifRevision: current?.revision ?? 0 };
  const result = await client.admin.restoreValue(path, revision, options);
  printText(
    `${path} version ${result.version}, revision ${result.revision}: restored the value of revision ${revision}`,
  );
  printWarnings(warnings);
}

async function listDeletedBetween(
  { admin }: Client,
  path: string,
  [first, last]: readonly [number, number],
): Promise<readonly DeletedNode[]> {
  if (first === last) return admin.deletedNodes(path, { deleteRevision: first });
  const nodes = await admin.deletedNodes(path);
  return nodes.filter(({ end }) => end!.revision >= first && end!.revision <= last);
}

async function restoreDeletion(
  client: Client,
  path: string,
  deleteRevision: number,
  { reason, dryRun, until = deleteRevision }: RestoreFlags,
): Promise<void> {
  const nodes = await listDeletedBetween(client, path, [deleteRevision, until]);
  const revisions =
    until === deleteRevision ? `revision ${until}` : `revisions ${deleteRevision} to ${until}`;
  if (nodes.length === 0)
    throw new Failure(
      `nothing that ${revisions} deleted in ${path} is left to restore`,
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
