/**
 * `rollcall namespaces`: creates, lists and removes namespaces, which are isolated partitions of one
 * cluster.
 */

import type { NamespaceView } from '../../client/index.js';
import { describeSize } from '../../common/format/units.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { isRollcallError } from '../../common/model/errors.js';
import type { Command, Flags } from '../command-helpers.js';
import { CAUSES, Failure, rethrowWithHint } from '../errors.js';
import { REASON_HELP } from '../instance-actions.js';
import { type Column, printRows, printText } from '../output.js';
import { formatNodeUsage } from './tree/quota.js';

const COLUMNS: readonly Column<NamespaceView>[] = [
  { title: 'NAME', value: (row) => row.name },
  { title: 'NODES', value: formatNodeUsage, align: 'right' },
  { title: 'SESSIONS', value: (row) => `${row.sessions}`, align: 'right' },
  {
    title: 'BYTE QUOTA',
    value: ({ maxBytes }) => (maxBytes === 0 ? '' : describeSize(maxBytes)),
    align: 'right',
  },
];

export function addNamespaces(program: Command): void {
  const group = program
    .child('namespaces', 'manage namespaces, each with its own services, nodes and permissions')
    .examples([
      ['create staging', 'create an isolated environment'],
      ['rollcall --namespace staging register web -- node server.js', 'register a server in it'],
      [
        'rollcall --namespace staging access token create ci --role operator',
        'create a token for it',
      ],
      ['rollcall --namespace staging tree quota set / --nodes 10000', 'set its quota'],
    ]);
  // Namespaces are always managed from the default namespace, whatever ROLLCALL_NAMESPACE says.
  group.hook('preAction', () => {
    process.env.ROLLCALL_NAMESPACE = '';
  });
  group
    .list('list namespaces and their usage')
    .output()
    .quickAction(async (client, { output }: Flags) => {
      const namespaces = await client.admin.namespaces();
      await printRows(namespaces, output, { row: (row) => row, columns: COLUMNS });
    })
    .examples([['', 'clients that specify no namespace use `default`']]);
  group
    .child('create', 'create a namespace')
    .argument('<name>', 'lowercase letters, digits, dashes and dots')
    .option('--reason <text>', REASON_HELP)
    .quickAction(async (client, name: string, { reason }: Flags) => {
      const revision = await client.admin
        .createNamespace(name, { reason })
        .catch(rethrowWithHint(CAUSES.existingNamespace));
      const usageHint = `use it with --namespace ${name}`;
      printText(`namespace ${name} created, revision ${revision}: ${usageHint}`);
    })
    .examples([['staging', 'a new namespace has no role bindings yet']]);
  group
    .child('remove', 'remove a namespace, with its tokens, rules and quotas')
    .argument('<name>', 'name of the namespace')
    .option('-r, --recursive', 'also delete its nodes; otherwise it must be empty')
    .option('--reason <text>', REASON_HELP)
    .quickAction(async (client, name: string, { recursive, reason }: Flags) => {
      const removal = client.admin
        .removeNamespace(name, { recursive, reason })
        .catch(rethrowWithHint(CAUSES.unknownNamespace));
      const revision = await removal.catch((error) =>
        Promise.reject(withNotEmptyHint(name, error)),
      );
      printText(`namespace ${name} removed, revision ${revision}`);
    })
    .examples([
      ['staging', 'fails while it has clients or nodes'],
      ['staging --recursive', 'also deletes its nodes permanently'],
    ]);
}

function withNotEmptyHint(name: string, error: unknown): unknown {
  if (!isRollcallError(error, 'NOT_EMPTY')) return error;
  const hint = `${inlineCommand`rollcall --namespace ${name} sessions`} lists its clients; --recursive also deletes its nodes`;
  return new Failure(error.message, hint);
}
