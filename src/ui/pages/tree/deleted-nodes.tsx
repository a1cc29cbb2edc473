/** Lists the deleted nodes that can be restored, and restores those of one deletion together. */
import { signal } from '@preact/signals';
import { describeSize } from '../../../common/format/units.js';
import { ROOT, splitPath } from '../../../common/model/path.js';
import type { DeletedNodeRow, TreeView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import {
  ActionButton,
  type ConfirmDialogSpec,
  replaceConfirmDialog,
  showConfirmDialog,
} from '../../components/confirm-dialog.js';
import { NameList } from '../../components/name-list.js';
import { Moment } from '../../components/time-display.js';
import { formatActor } from '../../data/actor-name.js';
import { ApiError, apiPath, request } from '../../data/api-client.js';
import { formatCount } from '../../format/number-format.js';
import { buildHref, currentRoute } from '../../router.js';
import { confirmRestore, restoreValue } from './node-actions.js';

type Target = Pick<DeletedNodeRow, 'path' | 'revision'>;

export function DeletedNodes({ view }: { readonly view: TreeView }) {
  const { path, deleted, frame } = view;
  if (deleted === undefined) return null;
  const { nodes, hasMore } = deleted;
  const isOneDeletion = currentRoute.value.query.deleted !== undefined;
  // The page already shows the history of its own path.
  if (nodes.length === 1 && nodes[0]!.path === path) return null;
  if (nodes.length === 0)
    return isOneDeletion ? (
      <p class="faint">
        This deletion has no value left to restore: the history did not keep any, or the nodes exist
        again.
      </p>
    ) : null;
  const { revision } = nodes[0]!.deletion;
  const canRestoreAll = frame.may.write && nodes.every((it) => it.deletion.revision === revision);
  return (
    <section>
      <h2>Deleted nodes</h2>
      {canRestoreAll && (
        <p>
          <ActionButton onClick={() => confirmRestoreAll(isOneDeletion ? ROOT : path, revision)}>
            Restore all
          </ActionButton>
        </p>
      )}
      <table>
        <thead>
          <tr>
            <th>Path</th>
            <th class="number wide">Size</th>
            <th>Deleted</th>
            <th>
              <span class="visually-hidden">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {nodes.map((node) => (
            <DeletedRow key={node.path} view={view} node={node} />
          ))}
        </tbody>
      </table>
      {hasMore && <p class="faint">These are the first {formatCount(nodes.length, 'node')}.</p>}
    </section>
  );
}

function DeletedRow({ view, node }: { readonly view: TreeView; readonly node: DeletedNodeRow }) {
  const { path, bytes, deletion } = node;
  return (
    <tr>
      <th scope="row">
        <a href={buildHref('tree', splitPath(path))}>
          <bdi>{path}</bdi>
        </a>
      </th>
      <td class="number wide">{describeSize(bytes)}</td>
      <td>
        <a href={buildHref('tree', splitPath(view.path), { deleted: String(deletion.revision) })}>
          <Moment at={deletion.time} key={deletion.revision} />
        </a>{' '}
        <bdi class="faint">{formatActor(deletion.actor)}</bdi>
      </td>
      <td class="actions">
        {view.frame.may.write && (
          <ActionButton onClick={() => confirmRestore({ path }, node)}>
            Restore<span class="visually-hidden"> {path}</span>
          </ActionButton>
        )}
      </td>
    </tr>
  );
}

/** Restores the nodes below `path` that one revision has deleted. The dialog names all of them. */
function confirmRestoreAll(path: string, deleteRevision: number): void {
  const loading: ConfirmDialogSpec = {
    title: 'Restore the deleted nodes',
    body: <p class="faint">Loading …</p>,
    command: ({ reason }) =>
      formatCommand(['tree', 'restore', '-r', path, String(deleteRevision)], { reason }),
    button: 'Restore',
  };
  const toFailedDialog = ({ message }: Error): ConfirmDialogSpec => ({
    ...loading,
    body: <p role="alert">The nodes could not be listed: {message}</p>,
  });
  showConfirmDialog(loading);
  void fetchTargets(path, deleteRevision)
    .then((targets) => ({ ...loading, ...planRestoreAll(targets) }), toFailedDialog)
    .then((dialog) => replaceConfirmDialog(loading, dialog));
}

async function fetchTargets(path: string, deleteRevision: number): Promise<Target[]> {
  const targets: Target[] = [];
  let after = '';
  do {
    const query = { path, deleteRevision: String(deleteRevision), after };
    const page: { nodes: Target[]; nextAfter: string } = await (
      await request(apiPath(['deleted-nodes'], query))
    ).json();
    targets.push(...page.nodes);
    after = page.nextAfter;
  } while (after);
  return targets;
}

/** The targets are in path order, so parents come first. A retry continues where it has failed. */
function planRestoreAll(targets: readonly Target[]): Partial<ConfirmDialogSpec> {
  const doneCount = signal(0);
  let skippedCount = 0;
  const skipExisting = (error: ApiError) => {
    if (error.code === 'BAD_VERSION') return void skippedCount++;
    const progress = `${doneCount.value} of ${formatCount(targets.length, 'node')} are done`;
    throw new ApiError(
      error.code,
      `${progress}: ${error.message}`,
      error.isOutcomeUnknown || doneCount.value > 0,
    );
  };
  return {
    body: (
      <>
        <p>
          {formatCount(targets.length, 'node')} will be created again. Nodes that had no value are
          created only as their parents, without an ACL. Nothing is overwritten.
        </p>
        <NameList names={targets.map((target) => target.path)} />
        <progress aria-label="Restored nodes" max={targets.length} value={doneCount} />
      </>
    ),
    button: `Restore ${formatCount(targets.length, 'node')}`,
    execute: async ({ reason }) => {
      for (const { path, revision } of targets.slice(doneCount.value)) {
        await restoreValue(path, revision, { revision: undefined, reason }).catch(skipExisting);
        doneCount.value++;
      }
      const skipped = skippedCount === 0 ? '' : ` ${skippedCount} already existed.`;
      return { text: `${formatCount(targets.length - skippedCount, 'node')} restored.${skipped}` };
    },
  };
}
