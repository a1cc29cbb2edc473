/**
 * `rollcall namespace`: creates, lists and removes namespaces, which are isolated partitions of one
 * cluster.
 */

import type { NamespaceView } from '../../client/index.js';
import { describeSize } from '../../format/units.js';
import { isRollcallError } from '../../model/errors.js';
import type { Command, Flags } from '../context.js';
import { CAUSES, Failure, withRemedy } from '../errors.js';
import { REASON } from '../instance-actions.js';
import { type Column, printRows, printText } from '../output.js';
import { nodesOf } from './tree/quota.js';

const COLUMNS: readonly Column<NamespaceView>[] = [
  { title: 'NAME', value: (row) => row.name },
  { title: 'NODES', value: nodesOf, align: 'right' },
  { title: 'SESSIONS', value: (row) => `${row.sessions}`, align: 'right' },
  {
    title: 'BYTES MAX',
    value: ({ maxBytes }) => (maxBytes === 0 ? '' : describeSize(maxBytes)),
    align: 'right',
  },
];

export function addNamespace(program: Command): void {
  const group = program
    .child('namespace', 'keep environments apart: each with its own services, nodes and rights')
    .examples([
      ['create staging', 'a part of the cluster of its own'],
      ['rollcall --namespace staging register web -- node server.js', 'a server there'],
      ['rollcall --namespace staging access token create ci --role operator', 'a token for there'],
      ['rollcall --namespace staging tree quota / --nodes 10000', 'how much may stand there'],
    ]);
  // Namespaces are always managed from the default namespace, whatever ROLLCALL_NAMESPACE says.
  group.hook('preAction', () => {
    process.env.ROLLCALL_NAMESPACE = '';
  });
  group
    .list('list namespaces, with how much is in each')
    .output()
    .quickAction(async (client, { output }: Flags) => {
      const found = await client.admin.namespaces();
      await printRows(found, output, { row: (row) => row, columns: COLUMNS });
    })
    .examples([['', '`default` is where everybody else is']]);
  group
    .child('create', 'create a namespace')
    .argument('<name>', 'small letters, digits, dashes, dots')
    .option('--reason <text>', REASON)
    .quickAction(async (client, name: string, { reason }: Flags) => {
      const revision = await client.admin
        .createNamespace(name, { reason })
        .catch(withRemedy(CAUSES.existingNamespace));
      const use = `use it with --namespace ${name}`;
      printText(`namespace ${name} created, revision ${revision}: ${use}`);
    })
    .examples([['staging', 'nobody has rights in it yet']]);
  group
    .child('remove', 'remove a namespace, with its tokens, rules and quotas')
    .argument('<name>', 'as it was created')
    .option('-r, --recursive', 'with its nodes; otherwise it must have none')
    .option('--reason <text>', REASON)
    .quickAction(async (client, name: string, { recursive, reason }: Flags) => {
      const removed = client.admin
        .removeNamespace(name, { recursive, reason })
        .catch(withRemedy(CAUSES.unknownNamespace));
      const revision = await removed.catch((error) => Promise.reject(inUse(name, error)));
      printText(`namespace ${name} removed, revision ${revision}`);
    })
    .examples([
      ['staging', 'refused while clients or nodes are there'],
      ['staging --recursive', 'its nodes are gone for ever'],
    ]);
}

function inUse(name: string, error: unknown): unknown {
  if (!isRollcallError(error, 'NOT_EMPTY')) return error;
  const hint = `\`rollcall --namespace ${name} sessions\` names its clients; --recursive deletes its nodes with it`;
  return new Failure(error.message, hint);
}
