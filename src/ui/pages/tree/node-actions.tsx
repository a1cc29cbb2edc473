/**
 * The web UI's actions on a node. Each previews its effect, and writes only if the node is still at
 * the version that the user saw.
 */
import { describeSize } from '../../../common/format/units.js';
import type { TreeView, ValueVersion } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { type DialogInputs, showConfirmDialog } from '../../components/confirm-dialog.js';
import { UI_ACTOR } from '../../data/actor-name.js';
import { apiPath, request } from '../../data/api-client.js';
import { frame } from '../../data/view-feed.js';
import { formatCount } from '../../format/number-format.js';
import { buildHref, navigate } from '../../router.js';
import { DiffView } from './diff-view.js';
import { decodeUtf8 } from './value-text.js';

export type Value = NonNullable<TreeView['value']>;

export const splitPath = (path: string): string[] => path.split('/').filter((name) => name !== '');
const clusterName = () => frame.value?.cluster ?? '';

export const nodeApiPath = (path: string, query: Record<string, string> = {}) =>
  apiPath(['nodes', ...splitPath(path)], query);

/** Fetches a node's current value, or the value written at `revision`. */
export async function fetchValue(path: string, revision?: number): Promise<ArrayBuffer> {
  const query = revision === undefined ? {} : { at: String(revision) };
  return (await request(nodeApiPath(path, query))).arrayBuffer();
}

export function saveFile(contents: Blob, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(contents);
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
}

export interface WriteResult {
  readonly version: number;
  readonly revision: number;
}

/**
 * Writes a value only if the node is still at `revision`. If `revision` is undefined, the node must
 * not exist.
 */
export async function writeValue(
  path: string,
  body: BodyInit,
  { revision, reason }: { readonly revision: number | undefined; readonly reason: string },
): Promise<WriteResult> {
  const isNew = revision === undefined;
  const response = await request(
    nodeApiPath(path, { actor: UI_ACTOR, reason, parents: isNew ? 'true' : '' }),
    {
      method: 'PUT',
      headers: {
        'content-type': 'application/octet-stream',
        ...(isNew ? { 'if-none-match': '*' } : { 'if-match': `"${revision}"` }),
      },
      body,
    },
  );
  return response.json();
}

/** Returns the value as a CLI argument, or the placeholder @FILE if it does not fit on a line. */
const toCliValue = (text: string): string =>
  text.length > 120 || text.includes('\n') ? '@FILE' : text;

export interface SaveRequest {
  readonly path: string;
  readonly text: string;
  /** The version that the text is compared with and replaces, or undefined for a new node. */
  readonly base:
    | { readonly text: string; readonly revision: number; readonly version: number }
    | undefined;
  readonly onSaved: () => void;
}

export function confirmSave({ path, text, base, onSaved }: SaveRequest): void {
  const nextVersion = base === undefined ? 0 : base.version + 1;
  showConfirmDialog({
    title:
      base === undefined
        ? `Create ${path} in ${clusterName()}?`
        : `Save version ${nextVersion} of ${path}?`,
    body: <DiffView before={base?.text ?? ''} after={text} />,
    isWide: true,
    command: ({ reason }) =>
      base === undefined
        ? formatCommand(['tree', 'set', path, toCliValue(text), '--create'], { reason })
        : formatCommand(['tree', 'set', path, toCliValue(text)], {
            'if-version': String(base.version),
            reason,
          }),
    button: base === undefined ? 'Create' : `Save version ${nextVersion}`,
    execute: async ({ reason }) => {
      const { version } = await writeValue(path, text, { revision: base?.revision, reason });
      onSaved();
      return {
        text:
          base === undefined ? `${path} was created.` : `Version ${version} of ${path} was saved.`,
      };
    },
  });
}

/** Previews the replacement of a value: a diff for text, or only the sizes for binary data. */
function ReplacementPreview({ before, after }: Record<'before' | 'after', ArrayBuffer>) {
  const [oldText, newText] = [decodeUtf8(before), decodeUtf8(after)];
  if (oldText !== undefined && newText !== undefined)
    return <DiffView before={oldText} after={newText} />;
  return (
    <p>
      {describeSize(after.byteLength)} will replace {describeSize(before.byteLength)}.
    </p>
  );
}

export async function confirmRestore(
  path: string,
  currentValue: Value,
  earlierVersion: ValueVersion,
): Promise<void> {
  const [earlierBytes, currentBytes] = await Promise.all([
    fetchValue(path, earlierVersion.revision),
    fetchValue(path),
  ]);
  showConfirmDialog({
    title: `Restore version ${earlierVersion.version} of ${path} as version ${currentValue.version + 1}?`,
    body: <ReplacementPreview before={currentBytes} after={earlierBytes} />,
    isWide: true,
    command: ({ reason }) =>
      formatCommand(['tree', 'restore', path, String(earlierVersion.revision)], { reason }),
    button: `Restore version ${earlierVersion.version}`,
    execute: async ({ reason }) => {
      const { version } = await writeValue(path, earlierBytes, {
        revision: currentValue.revision,
        reason,
      });
      return {
        text: `Version ${earlierVersion.version} of ${path} was restored as version ${version}.`,
      };
    },
  });
}

export function confirmReplace(path: string, currentValue: Value, file: File): void {
  showConfirmDialog({
    title: `Replace the value of ${path} with ${file.name}?`,
    body: (
      <p>
        {describeSize(file.size)} will replace {describeSize(currentValue.bytes)}, byte for byte.
      </p>
    ),
    command: ({ reason }) =>
      formatCommand(['tree', 'set', path, `@${file.name}`], {
        'if-version': String(currentValue.version),
        reason,
      }),
    button: `Save version ${currentValue.version + 1}`,
    execute: async ({ reason }) => {
      const { version } = await writeValue(path, file, { revision: currentValue.revision, reason });
      return { text: `Version ${version} of ${path} was saved.` };
    },
  });
}

export function confirmDelete({ path, value, children, hasMore }: TreeView): void {
  const name = splitPath(path).at(-1)!;
  const hasChildren = children.length > 0;
  const childCountText = `${children.length}${hasMore ? ' or more' : ''}`;
  showConfirmDialog({
    title: `Delete ${path}${hasChildren ? ' and its subtree' : ''} in ${clusterName()}?`,
    body: (
      <>
        {hasChildren && (
          <p>
            {childCountText} {children.length === 1 ? 'child' : 'children'} will be deleted too,
            along with any descendants:{' '}
            {children
              .slice(0, 10)
              .map((child) => splitPath(child.path).at(-1))
              .join(', ')}
            {children.length > 10 && ' …'}
          </p>
        )}
        <p>It can be restored for as long as its value history is retained.</p>
      </>
    ),
    ...(hasChildren ? { confirmText: name } : {}),
    isDestructive: true,
    command: ({ reason }) =>
      formatCommand(['tree', 'remove', ...(hasChildren ? ['-r'] : []), path], { reason }),
    button: hasChildren ? `Delete ${name} and its subtree` : `Delete ${name}`,
    execute: (inputs) => deleteNode(path, { hasChildren, revision: value?.revision }, inputs),
  });
}

async function deleteNode(
  path: string,
  {
    hasChildren,
    revision,
  }: { readonly hasChildren: boolean; readonly revision: number | undefined },
  { reason }: DialogInputs,
) {
  const response = await request(
    nodeApiPath(path, { actor: UI_ACTOR, reason, recursive: hasChildren ? 'true' : '' }),
    {
      method: 'DELETE',
      headers: hasChildren || revision === undefined ? {} : { 'if-match': `"${revision}"` },
    },
  );
  const { nodes } = await response.json();
  navigate(buildHref('tree', splitPath(path).slice(0, -1)));
  return {
    text: `${formatCount(Number(nodes), 'node')} deleted: ${path}.`,
    action: { text: 'View history', onClick: () => navigate(buildHref('tree', splitPath(path))) },
  };
}
