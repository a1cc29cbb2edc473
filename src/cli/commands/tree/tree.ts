/**
 * `rollcall tree …`: commands that work directly on the nodes of the tree, including those that
 * store the catalog.
 */

import type { Client, TreeNode } from '../../../client/index.js';
import { describeSession } from '../../../common/format/addresses-and-ids.js';
import {
  describeAgo,
  describeDuration,
  describeSize,
  describeTime,
} from '../../../common/format/units.js';
import { type AclEntry, ADMIN, CREATE, DELETE, READ, WRITE } from '../../../common/model/node.js';
import { lastPathSegment, ROOT } from '../../../common/model/path.js';
import { type Command, type Flags, withClient } from '../../command-helpers.js';
import { Failure, UsageError } from '../../errors.js';
import { nodeNotFoundError, withPathHint } from '../../hints/not-found.js';
import type { ImportFlags } from '../../import/run-import.js';
import { parseZooKeeperUrl } from '../../import/zookeeper/url.js';
import { toStatJson } from '../../json-output.js';
import {
  describeAcl,
  isDataFormat,
  parseAclEntry,
  parseCount,
  parsePath,
} from '../../option-parsers.js';
import { PROCEDURE_TIMEOUT_TEXT } from '../../outages.js';
import {
  type Column,
  note,
  printable,
  printFields,
  printLine,
  printList,
  printObject,
  printResult,
  printTable,
  printText,
  writeBytes,
} from '../../output.js';
import { listNodes, takeFirst } from '../../paginated-listing.js';
import { formatForTerminal, toPayloadJson } from '../../values/node-data.js';
import { addDiff, addHistory } from './history.js';
import { addDu, addQuota } from './quota.js';
import { addRestore } from './restore.js';
import { addTreeWatch } from './watch.js';
import { addCreate, addRemove, addSet } from './write.js';

export function addTree(program: Command): void {
  const group = program.child('tree', 'read, change and watch nodes of the tree');
  for (const addSubcommand of [
    addList,
    addGet,
    addSet,
    addCreate,
    addRemove,
    addTreeWatch,
    addHistory,
    addDiff,
    addRestore,
    addDu,
    addAcl,
    addQuota,
    addExport,
    addImport,
  ]) {
    addSubcommand(group);
  }
  group.examples([
    ['list /', 'list the top-level nodes'],
    ['get /config/limits', 'the data of a node'],
    ['history /config/limits', 'previous values, with actor and reason'],
    ['watch /config --scope subtree', 'stream all changes in a subtree'],
  ]);
}

type ListOptions = Flags & { readonly long?: true };

function addList(group: Command): void {
  group
    .list('list the children of a node, or its whole subtree')
    .argument('[path]', 'path of the node', parsePath, ROOT)
    .option('-r, --recursive', 'list the paths of the node and all descendants, parents first')
    .option('-l, --long', 'with kind, version, size, children, owner and time, like -o wide')
    .option('--limit <n>', 'maximum number of nodes to show', parseCount)
    .output('wide')
    .quickAction(runList)
    .examples([
      ['/', 'names, one per line'],
      ['-l /services/web', 'with details'],
      ['-r /config | grep limit', 'paths, for scripts'],
      ['/config -o json', 'one JSON array'],
    ]);
}

async function runList(client: Client, path: string, options: ListOptions): Promise<void> {
  const { output, long } = options;
  const print = isDataFormat(output) || long || output === 'wide' ? printDetailed : printNames;
  const nodes = listNodes(client, path, options.recursive);
  await withPathHint(client, path, () => print(nodes, options));
}

/** Prints names as they arrive, so that a large listing does not have to fit in memory. */
async function printNames(nodes: AsyncIterable<TreeNode>, options: ListOptions): Promise<void> {
  const { limit = Infinity, recursive } = options;
  let printedCount = 0;
  for await (const { path } of nodes) {
    if (printedCount === limit) return warnTruncated(limit);
    printedCount++;
    const name = recursive ? path : lastPathSegment(path);
    // Escape control characters on a terminal. Pipes and files get the exact name.
    printLine(process.stdout.isTTY ? printable(name) : name);
  }
}

async function printDetailed(nodes: AsyncIterable<TreeNode>, options: ListOptions): Promise<void> {
  const { limit = Infinity, recursive, output } = options;
  const fetchedNodes = await takeFirst(nodes, limit + 1);
  const page = fetchedNodes.slice(0, limit);
  const toJsonRow = ({ path, stat }: TreeNode) => ({ path, ...toStatJson(stat) });
  if (isDataFormat(output)) await printList(page.map(toJsonRow), output);
  else printTable(nodeColumns(recursive === true, Date.now()), page);
  if (fetchedNodes.length > page.length) warnTruncated(limit);
}

function warnTruncated(limit: number): void {
  note(`only the first ${limit} are shown: raise --limit to see more`);
}

function nodeColumns(isRecursive: boolean, now: number): readonly Column<TreeNode>[] {
  return [
    { title: 'KIND', value: ({ stat }) => stat.kind },
    { title: 'VERSION', value: ({ stat }) => String(stat.version), align: 'right' },
    { title: 'BYTES', value: ({ stat }) => String(stat.dataLength), align: 'right' },
    { title: 'CHILDREN', value: ({ stat }) => String(stat.childCount), align: 'right' },
    { title: 'REVISION', value: ({ stat }) => String(stat.modifyRevision), align: 'right' },
    { title: 'OWNER', value: ({ stat }) => (stat.owner === 0 ? '' : describeSession(stat.owner)) },
    { title: 'MODIFIED', value: ({ stat }) => describeTime(stat.modifyTime, now) },
    {
      title: isRecursive ? 'PATH' : 'NAME',
      value: ({ path }) => (isRecursive ? path : lastPathSegment(path)),
    },
  ];
}

type GetOptions = Flags & { readonly stat?: true; readonly raw?: true };

function addGet(group: Command): void {
  group
    .child('get', 'print the data of a node')
    .argument('<path>', 'path of the node', parsePath)
    .option('--stat', 'print kind, versions, revisions, times and owner instead')
    .option('--raw', 'print binary data to a terminal too; pipes and files always get it unchanged')
    .output()
    .quickAction(runGet)
    .examples([
      ['/config/limits', 'text, with control characters made visible'],
      ['/config/logo > logo.png', 'byte for byte'],
      ['/config/limits --stat', 'versions, times, owner'],
      ['/config/limits -o json', 'data and stat; "encoding" is utf8 or base64'],
    ]);
}

async function runGet(client: Client, path: string, options: GetOptions): Promise<void> {
  const node = await client.get(path);
  if (node === undefined) throw await nodeNotFoundError(client, path);
  if (isDataFormat(options.output)) {
    await printObject(
      { path, ...toPayloadJson(node), stat: toStatJson(node.stat) },
      options.output,
    );
  } else if (options.stat) {
    printStat(node, Date.now());
  } else if (options.raw || !process.stdout.isTTY) await writeBytes(node.data);
  else printData(node);
}

function printData({ data }: TreeNode): void {
  const text = formatForTerminal(data);
  if (text !== undefined) return printLine(text.replace(/\n$/, ''));
  throw new Failure(
    `the node's data is binary (${describeSize(data.length)}) and was not printed to the terminal`,
    'write it to a file, or pass --raw or -o json',
  );
}

function printStat({ path, stat }: TreeNode, now: number): void {
  const { owner, ttlMs } = stat;
  printFields([
    ['path', path],
    ['kind', stat.kind],
    ...(owner === 0 ? [] : [['owner', `session ${describeSession(owner)}`] as const]),
    ...(ttlMs === 0 ? [] : [['time to live', describeDuration(ttlMs)] as const]),
    ['bytes', String(stat.dataLength)],
    ['children', `${stat.childCount} (${stat.createCount} ever created)`],
    ['version', `${stat.version} (ACL version ${stat.aclVersion})`],
    ['created', `${describeAgo(stat.createTime, now)}, revision ${stat.createRevision}`],
    ['modified', `${describeAgo(stat.modifyTime, now)}, revision ${stat.modifyRevision}`],
    ['children changed', `revision ${stat.childrenRevision}`],
  ]);
}

type AclOptions = Flags & { readonly set?: readonly AclEntry[] };

/** The effective ACL of a node that has none: all permissions for everyone. */
const OPEN_ACL: readonly AclEntry[] = [
  { scheme: 'world', id: 'anyone', permissions: READ | WRITE | CREATE | DELETE | ADMIN },
];

const PERMISSIONS_HELP = `
Permissions are letters: c create children, d delete children, r read, w write, a change the ACL.`;

function addAcl(group: Command): void {
  group
    .child('acl', 'show or replace the access control list (ACL) of a node')
    .argument('<path>', 'path of the node', parsePath)
    .option(
      '--set <scheme:id:cdrwa>',
      'replace the ACL with these entries, repeatable',
      parseAclEntry,
    )
    .output()
    .quickAction(runAcl)
    .ifVersion('only if the ACL has this version')
    .examples([
      ['/config', 'one entry per line, as for --set'],
      ['/config --set world:anyone:r --set ip:10.0.0.0/8:cdrwa', 'replaces the whole ACL'],
      ['/config -o json', 'with the version, for --if-version'],
    ])
    .addHelpText('after', PERMISSIONS_HELP);
}

async function runAcl(client: Client, path: string, options: AclOptions): Promise<void> {
  const { set, ifVersion: version, output } = options;
  await withPathHint(client, path, async () => {
    if (set !== undefined) {
      const { stat, revision } = await client.setAcl(path, set, { version });
      const message = `${path} ACL version ${stat.aclVersion}, revision ${revision}`;
      return printResult({ path, version: stat.aclVersion, revision }, output, [message]);
    }
    const aclResult = await client.acl(path);
    if (aclResult === undefined) throw await nodeNotFoundError(client, path);
    const acl = describeAcl(aclResult.acl.length === 0 ? OPEN_ACL : aclResult.acl);
    if (isDataFormat(output))
      await printObject({ path, acl, version: aclResult.stat.aclVersion }, output);
    else for (const entry of acl) printText(entry);
  });
}

const EXPORT_HELP = `
Ephemeral nodes and instances with health checks are skipped. Writes made during the export may or may not be
included: \`rollcall backup save\` takes a consistent snapshot of the whole cluster.`;

function addExport(program: Command): void {
  program
    .child('export', 'print a subtree as newline-delimited JSON, for `tree import`')
    .argument('<path>', 'root of the subtree', parsePath)
    .procedureAction(async (client, path: string) =>
      (await import('../../import/export.js')).runExport(client, path),
    )
    .examples([
      ['/config > config.jsonl', 'data, kind, ACL and counters of each node'],
      ['/ | grep limit', 'one node per line'],
    ])
    .addHelpText('after', EXPORT_HELP);
}

const IMPORT_HELP = `
Existing nodes are not changed, unless you add --overwrite. So you can run the same command again to complete an import, or
to copy new nodes. Exit code 1: some nodes could not be copied; the command lists them.`;

function addImport(program: Command): void {
  const command: Command = program
    .child('import', 'import nodes from an export file or a running ZooKeeper')
    .argument('[file]', 'output of `rollcall tree export`; - for standard input')
    .option(
      '--from <zk://host:port/path>',
      'import from a running ZooKeeper instead of a file; use zk://USER:PASSWORD@… if its ACLs require it',
      parseZooKeeperUrl,
    )
    .option(
      '--to <path>',
      'destination path of the root node (default: its original path)',
      parsePath,
    )
    .option('--overwrite', 'overwrite data and ACLs that differ')
    .timeout(PROCEDURE_TIMEOUT_TEXT)
    .action(async (file: string | undefined, flags: ImportFlags) => {
      if ((file === undefined) === (flags.from === undefined))
        throw new UsageError(
          'specify either a file or --from with a ZooKeeper URL',
          'see `rollcall tree import --help`',
        );
      const { runImport } = await import('../../import/run-import.js');
      await withClient(command, (client) => runImport(client, file, flags));
    })
    .examples([
      ['config.jsonl', 'import at the original paths'],
      ['rollcall tree export /config | rollcall tree import - --to /config2', 'copy a subtree'],
      ['--from zk://10.0.0.1:2181/kafka', 'from ZooKeeper, including sequence counters'],
      ['--from zk://10.0.0.1:2181/ --overwrite', 'import again, updating changed nodes'],
    ])
    .addHelpText('after', IMPORT_HELP);
}
