/**
 * Exports nodes to a file and imports them from one. An import is compared with the current tree
 * before the user is asked to confirm.
 */
import { describeSize } from '../format/units.js';
import { UI_FILE_BYTES_MAX } from '../model/limits.js';
import { isWithin, parentPath, ROOT } from '../model/path.js';
import { UI_ACTOR } from './actor-name.js';
import { ApiError, apiPath, request } from './api-client.js';
import { formatCommand } from './cli-command.js';
import { type DialogInputs, showConfirmDialog } from './confirm-dialog.js';
import {
  areBytesEqual,
  decodeBase64,
  findRoots,
  type ImportedNode,
  isEphemeral,
  isHidden,
  type ListedNode,
  parseExport,
  toExportLine,
} from './export-format.js';
import {
  nodeApiPath,
  ReplacementPreview,
  saveFile,
  splitPath,
  writeValue,
} from './node-actions.js';
import { formatCount, formatInteger } from './number-format.js';
import { showToast, type Toast } from './toasts.js';
import { decodeUtf8 } from './value-text.js';
import { frame } from './view-feed.js';

/**
 * The root of the service catalog. It is left out of exports, because instances register themselves
 * with whichever cluster they use.
 */
const CATALOG_ROOT = '/services';

/**
 * Lists a node's children or subtree. `fallbackCommand` is the CLI command to suggest if the data
 * is too large for the web UI.
 */
async function listNodes(
  path: string,
  isRecursive: boolean,
  fallbackCommand: string,
): Promise<readonly ListedNode[]> {
  const allNodes: ListedNode[] = [];
  let [pageCursor, totalBytes] = ['', 0];
  const subtreeParams = isRecursive ? { recursive: 'true', withData: 'true' } : {};
  do {
    const response = await request(
      nodeApiPath(path, { list: 'true', ...subtreeParams, after: pageCursor }),
    );
    const { nodes, nextAfter } = await response.json();
    allNodes.push(...nodes);
    totalBytes += nodes.reduce((sum: number, { data }: ListedNode) => sum + data.length, 0);
    if (totalBytes > UI_FILE_BYTES_MAX) throw tooLargeError(fallbackCommand);
    pageCursor = nextAfter;
  } while (pageCursor !== '');
  return allNodes;
}

function tooLargeError(fallbackCommand: string): Error {
  return new Error(
    `The data is larger than ${describeSize(UI_FILE_BYTES_MAX)}. Use the CLI instead: ${fallbackCommand}`,
  );
}

/**
 * Returns the paths of the instances that have health checks. An import would restore only their
 * nodes, which would then stay UP forever.
 */
async function findCheckedInstances(nodes: readonly ListedNode[]): Promise<ReadonlySet<string>> {
  const instances = nodes.filter(
    ({ path, data }) => data !== '' && isWithin(path, CATALOG_ROOT) && splitPath(path).length === 3,
  );
  const checkedPaths = new Set<string>();
  for (const service of new Set(instances.map(({ path }) => parentPath(path)!))) {
    const response = await request(apiPath(splitPath(service))).catch((error: unknown) => {
      // The user may be allowed to read an instance's node, but not its service.
      if (!(error instanceof ApiError) || error.code !== 'DENIED') throw error;
    });
    for (const { id, checks = [] } of (await response?.json())?.instances ?? [])
      if (checks.length > 0) checkedPaths.add(`${service}/${id}`);
  }
  return checkedPaths;
}

export async function exportValues(path: string): Promise<void> {
  const cliCommand = formatCommand(['tree', 'export', path]);
  const roots =
    path === ROOT
      ? (await listNodes(ROOT, false, cliCommand))
          .map((node) => node.path)
          .filter((root) => root !== CATALOG_ROOT)
      : [path];
  const lines: string[] = [];
  let hiddenCount = 0;
  let checkedCount = 0;
  for (const root of roots) {
    const nodes = await listNodes(root, true, cliCommand);
    hiddenCount += nodes.filter((node, i) => isHidden(node, nodes[i + 1])).length;
    const lastingNodes = nodes.filter((node) => !isEphemeral(node));
    const checkedPaths = await findCheckedInstances(lastingNodes);
    const exportedNodes = lastingNodes.filter((node) => !checkedPaths.has(node.path));
    checkedCount += lastingNodes.length - exportedNodes.length;
    lines.push(...exportedNodes.map(toExportLine));
  }
  const name = `${splitPath(path).at(-1) ?? frame.value?.cluster ?? 'tree'}.jsonl`;
  saveFile(new Blob(lines), name);
  const warning =
    hiddenCount === 0
      ? ''
      : ` You cannot fully read ${formatInteger(hiddenCount)} of the nodes, so the export is incomplete.`;
  const checkedNote =
    checkedCount === 0
      ? ''
      : ` Skipped ${formatCount(checkedCount, 'instance')} with health checks.`;
  showToast({
    text: `Exported ${formatCount(lines.length, 'node')} to ${name}.${checkedNote}${warning}`,
    isError: hiddenCount > 0,
  });
}

/**
 * A node from the file, with the current value at its path, or undefined if the node does not
 * exist.
 */
interface ImportEntry extends ImportedNode {
  readonly current: { readonly data: ArrayBuffer; readonly revision: number } | undefined;
}

/**
 * Looks up the current value of each imported node. Parents come first, including missing ancestors
 * that the file does not contain.
 */
async function compareWithTree(
  imported: readonly ImportedNode[],
  cliCommand: string,
): Promise<readonly ImportEntry[]> {
  const currentByPath = new Map<string, NonNullable<ImportEntry['current']>>();
  const missingAncestors = new Set<string>();
  for (const root of findRoots(imported.map(({ path }) => path))) {
    const nodes = await listNodes(root, true, cliCommand).catch(ignoreNotFound);
    for (const { path, data, stat } of nodes ?? [])
      currentByPath.set(path, { data: decodeBase64(data), revision: stat.modifyRevision });
    if (nodes === undefined)
      for (const path of await findMissingAncestors(root)) missingAncestors.add(path);
  }
  const createdAncestors = [...missingAncestors].map((path) => ({
    path,
    data: new ArrayBuffer(0),
    isUnsupported: false,
  }));
  return [...createdAncestors, ...imported].map((entry) => ({
    ...entry,
    current: currentByPath.get(entry.path),
  }));
}

function ignoreNotFound(error: unknown): undefined {
  if (!(error instanceof ApiError) || error.code !== 'NO_NODE') throw error;
}

/** Returns the path's missing ancestors, from the top down. */
async function findMissingAncestors(path: string): Promise<readonly string[]> {
  const missingAncestors: string[] = [];
  for (let ancestor = parentPath(path)!; ancestor !== ROOT; ancestor = parentPath(ancestor)!) {
    if ((await request(nodeApiPath(ancestor)).catch(ignoreNotFound)) !== undefined) break;
    missingAncestors.unshift(ancestor);
  }
  return missingAncestors;
}

export async function confirmImport(file: File): Promise<void> {
  const cliCommand = formatCommand(['tree', 'import', file.name]);
  if (file.size > UI_FILE_BYTES_MAX) throw tooLargeError(cliCommand);
  const text = decodeUtf8(await file.arrayBuffer());
  if (text === undefined)
    throw new Error(`${file.name} is not a text file, so it is not a tree export.`);
  const allEntries = await compareWithTree(parseExport(text), cliCommand);
  const unsupported = allEntries.filter(
    ({ isUnsupported, current }) => isUnsupported && current === undefined,
  );
  // Skip the subtrees of nodes that cannot be imported.
  const entries = allEntries.filter(
    ({ path }) => !unsupported.some((entry) => isWithin(path, entry.path)),
  );
  const added = entries.filter(({ current }) => current === undefined);
  const differing = entries.filter(
    ({ current, data }) => current !== undefined && !areBytesEqual(current.data, data),
  );
  const unchangedCount = entries.length - added.length - differing.length;
  if (added.length + differing.length + unsupported.length === 0)
    return showToast({
      text: `All ${formatCount(unchangedCount, 'node')} in ${file.name} already exist with the same values.`,
    });
  const selectEntries = ({ choice }: DialogInputs) =>
    choice === 'replace' ? [...added, ...differing] : added;
  showConfirmDialog({
    title: `Import ${file.name} into ${frame.value?.cluster}?`,
    body: (
      <ImportPreview
        added={added}
        differing={differing}
        unchangedCount={unchangedCount}
        unsupported={unsupported}
      />
    ),
    isWide: true,
    ...(differing.length > 0 && {
      choice: { label: 'Nodes that differ', options: CONFLICT_OPTIONS },
    }),
    command: ({ choice }) =>
      formatCommand([
        'tree',
        'import',
        file.name,
        ...(choice === 'replace' ? ['--overwrite'] : []),
      ]),
    button: (inputs) => {
      const count = selectEntries(inputs).length;
      return count === 0 ? 'Import nothing' : `Import ${formatCount(count, 'node')}`;
    },
    execute: (inputs) => importEntries(selectEntries(inputs), inputs),
  });
}

const CONFLICT_OPTIONS = [
  ['', 'keep current values'],
  ['replace', 'overwrite'],
] as const;

const LISTED_PATHS_MAX = 10;

interface ImportPreviewProps {
  readonly added: readonly ImportEntry[];
  readonly differing: readonly ImportEntry[];
  readonly unsupported: readonly ImportEntry[];
  readonly unchangedCount: number;
}

function ImportPreview({ added, differing, unsupported, unchangedCount }: ImportPreviewProps) {
  return (
    <>
      <p>
        <b>
          {formatInteger(added.length)} new, {formatInteger(differing.length)}{' '}
          {differs(differing.length)}, {formatInteger(unchangedCount)}{' '}
          {unchangedCount === 1 ? 'is' : 'are'} the same.
        </b>
      </p>
      {added.length > 0 && <p class="names">New: {formatPaths(added)}</p>}
      {differing.slice(0, LISTED_PATHS_MAX).map(({ path, current, data }) => (
        <details key={path} open={differing.length === 1}>
          <summary class="code">{path}</summary>
          <ReplacementPreview before={current!.data} after={data} />
        </details>
      ))}
      {differing.length > LISTED_PATHS_MAX && (
        <p class="names">Also: {formatPaths(differing.slice(LISTED_PATHS_MAX))}</p>
      )}
      {unsupported.length > 0 && (
        <p>
          These nodes and their subtrees are skipped, because they have ACLs or expire
          automatically, which only the CLI can import: {formatPaths(unsupported)}
        </p>
      )}
    </>
  );
}

const differs = (count: number) => (count === 1 ? 'differs' : 'differ');

function formatPaths(entries: readonly ImportEntry[]): string {
  const names = entries.slice(0, LISTED_PATHS_MAX).map(({ path }) => path);
  const omittedCount = entries.length - names.length;
  return names.join(', ') + (omittedCount > 0 ? ` and ${formatInteger(omittedCount)} more` : '');
}

/** A write made by an import, with the information needed to undo it. */
interface AppliedWrite {
  readonly path: string;
  readonly revision: number;
  readonly before: ArrayBuffer | undefined;
}

/**
 * Writes the entries one by one. If another client has changed a node in the meantime, its value is
 * kept and the import stops.
 */
async function importEntries(
  entries: readonly ImportEntry[],
  { reason }: DialogInputs,
): Promise<Toast> {
  const changes: AppliedWrite[] = [];
  const undoAction = { text: 'Undo', onClick: () => void undoImport(changes) };
  for (const { path, data, current } of entries) {
    try {
      const { revision } = await writeValue(path, data, { revision: current?.revision, reason });
      changes.push({ path, revision, before: current?.data });
    } catch (error) {
      if (changes.length === 0) throw error;
      const progress = `${formatInteger(changes.length)} of ${formatCount(entries.length, 'node')}`;
      const text = `Only ${progress} were imported. ${path}: ${(error as Error).message}`;
      return { text, isError: true, action: undoAction };
    }
  }
  const text = `${formatCount(entries.length, 'node')} imported.`;
  return entries.length === 0 ? { text: 'Nothing was imported.' } : { text, action: undoAction };
}

/** Undoes an import in reverse order, so that children are deleted before their parents. */
async function undoImport(changes: readonly AppliedWrite[]): Promise<void> {
  const reason = 'import undone';
  try {
    for (const { path, revision, before } of [...changes].reverse()) {
      if (before !== undefined) await writeValue(path, before, { revision, reason });
      else {
        const headers = { 'if-match': `"${revision}"` };
        await request(nodeApiPath(path, { actor: UI_ACTOR, reason }), {
          method: 'DELETE',
          headers,
        });
      }
    }
    showToast({ text: `The import of ${formatCount(changes.length, 'node')} was undone.` });
  } catch (error) {
    showToast({
      text: `The import was only partly undone: ${(error as Error).message}`,
      isError: true,
    });
  }
}
