/**
 * The dialogs that delete a node or a subtree. The member counts what they remove, and refuses the
 * delete if that has changed.
 */
import { asSentence } from '../../../common/format/sentence-case.js';
import { lastPathSegment, splitPath } from '../../../common/model/path.js';
import type { DeleteImpact, SubtreeSummary, TreeView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import {
  type ConfirmDialogSpec,
  replaceConfirmDialog,
  showConfirmDialog,
} from '../../components/confirm-dialog.js';
import type { Toast } from '../../components/toasts.js';
import { UI_ACTOR } from '../../data/actor-name.js';
import { type ApiError, request } from '../../data/api-client.js';
import { createConflictError, fetchCurrentView } from '../../data/current-view.js';
import { formatCount } from '../../format/number-format.js';
import { renderInlineCode } from '../../layout/error-banners.js';
import { buildHref, navigate } from '../../router.js';
import { LossWarning, Warning } from './loss-warning.js';
import type { Value } from './node-actions.js';
import { nodeApiPath } from './stored-value.js';

export function confirmDelete(view: TreeView, value: Value): void {
  if (value.children > 0) confirmDeleteSubtree(view.path);
  else confirmDeleteLeaf(view, value);
}

function confirmDeleteLeaf({ path, history }: TreeView, value: Value): void {
  const { version, revision } = value;
  const hasHistory = isRestorable(value) || history.length > 1;
  showConfirmDialog({
    title: `Delete ${path}`,
    body: <Consequences impact={value} />,
    isDestructive: true,
    command: ({ reason }) =>
      formatCommand(['tree', 'remove', path], { 'if-version': String(version), reason }),
    button: `Delete ${lastPathSegment(path)}`,
    execute: ({ reason }) =>
      deleteNode(path, { query: { reason }, headers: { 'if-match': `"${revision}"` }, hasHistory }),
  });
}

function confirmDeleteSubtree(path: string): void {
  const name = lastPathSegment(path);
  const counting: ConfirmDialogSpec = {
    title: `Delete ${path} and its subtree`,
    body: <p class="faint">Counting its nodes …</p>,
    confirmText: name,
    isDestructive: true,
    command: ({ reason }) => formatCommand(['tree', 'remove', '-r', path], { reason }),
    button: `Delete ${name} and its subtree`,
  };
  const toDialog = (subtree: SubtreeSummary): ConfirmDialogSpec => {
    const dialog: ConfirmDialogSpec = {
      ...counting,
      body: <SubtreePreview subtree={subtree} />,
      execute: ({ reason }) => {
        const query = { reason, recursive: 'true', unchangedSince: String(subtree.revision) };
        return deleteNode(path, { query, hasHistory: isRestorable(subtree) }).catch(
          async (error: ApiError) => {
            if (error.code !== 'BAD_VERSION') throw error;
            await loadPreview(dialog);
            throw createConflictError('The subtree has changed: review it again.');
          },
        );
      },
    };
    return dialog;
  };
  const toFailedDialog = ({ message }: Error): ConfirmDialogSpec => ({
    ...counting,
    body: <p role="alert">It cannot be deleted here. {renderInlineCode(asSentence(message))}</p>,
  });
  const loadPreview = async (dialog: ConfirmDialogSpec) =>
    replaceConfirmDialog(dialog, await fetchSubtree(path).then(toDialog, toFailedDialog));
  showConfirmDialog(counting);
  void loadPreview(counting);
}

async function fetchSubtree(path: string): Promise<SubtreeSummary> {
  return (await fetchCurrentView<TreeView>('tree', { path, subtree: 'true' })).subtree!;
}

function SubtreePreview({ subtree }: { readonly subtree: SubtreeSummary }) {
  const { nodes, children, firstNames } = subtree;
  const unnamedCount = children - firstNames.length;
  return (
    <>
      <p>
        <b>{formatCount(nodes, 'node')} will be deleted.</b> It has{' '}
        {formatCount(children, 'child', 'children')}
        {firstNames.map((name, i) => (
          <span key={name}>
            {i === 0 ? ': ' : ', '}
            <bdi>{name}</bdi>
          </span>
        ))}
        {unnamedCount > 0 && ` and ${formatCount(unnamedCount, 'other')}`}.
      </p>
      <Consequences impact={subtree} />
    </>
  );
}

/** Says which running programs a deletion affects, and whether it can be undone. */
function Consequences({ impact }: { readonly impact: DeleteImpact }) {
  const { values, ephemeralNodes, heldLocks, lossReason } = impact;
  return (
    <>
      {heldLocks.length > 0 && (
        <Warning>
          <b>This breaks what a running program holds.</b> Another can take over before it has
          stopped.
          {[...new Set(heldLocks)].map((text) => (
            <span key={text} class="held-lock">
              {text}
            </span>
          ))}
        </Warning>
      )}
      {ephemeralNodes > heldLocks.length && (
        <Warning>
          This takes {formatCount(ephemeralNodes, 'ephemeral node')} from running programs.
        </Warning>
      )}
      {lossReason === undefined ? (
        <p>{describeRestore(values)}</p>
      ) : (
        <LossWarning reason={lossReason} />
      )}
    </>
  );
}

function describeRestore(values: number): string {
  if (values === 0) return 'No value is lost, and any earlier values stay in the history.';
  const subject = values === 1 ? 'The value' : `Each of the ${formatCount(values, 'value')}`;
  return `${subject} can be restored, for as long as its history is retained.`;
}

interface DeleteOptions {
  readonly query: Record<string, string>;
  readonly headers?: Record<string, string>;
  /** Whether the history will have anything to show afterwards. */
  readonly hasHistory: boolean;
}

async function deleteNode(
  path: string,
  { query, headers = {}, hasHistory }: DeleteOptions,
): Promise<Toast> {
  const url = nodeApiPath(path, { actor: UI_ACTOR, ...query });
  const { nodes } = await (await request(url, { method: 'DELETE', headers })).json();
  navigate(buildHref('tree', splitPath(path).slice(0, -1)));
  const viewHistory = () => navigate(buildHref('tree', splitPath(path)));
  return {
    text: `${formatCount(Number(nodes), 'node')} deleted: ${path}.`,
    ...(hasHistory && { action: { text: 'View history', onClick: viewHistory } }),
  };
}

const isRestorable = ({ values, lossReason }: DeleteImpact) =>
  values > 0 && lossReason === undefined;
