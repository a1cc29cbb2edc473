/** The dialog that revokes a session. It deletes only nodes that it has listed. */
import type { ClusterView } from '../../common/model/ui-views.js';
import { declareActor } from '../components/actions.js';
import { formatCommand } from '../components/cli-command.js';
import {
  type ConfirmDialogSpec,
  replaceConfirmDialog,
  showConfirmDialog,
} from '../components/confirm-dialog.js';
import { NameList } from '../components/name-list.js';
import { apiPath, request, sendJson } from '../data/api-client.js';
import { createConflictError } from '../data/current-view.js';
import { formatCount } from '../format/number-format.js';

export function confirmRevokeSession({ id, name, label }: ClusterView['sessions'][number]): void {
  const loading: ConfirmDialogSpec = {
    title: `Revoke the session of ${label || name}`,
    body: <p class="faint">Loading its nodes …</p>,
    needsReason: () => true,
    command: ({ reason }) =>
      formatCommand(['sessions', 'remove', name], { reason: reason || 'REASON' }),
    button: 'Revoke session',
    isDestructive: true,
  };
  const toDialog = (paths: ReadonlySet<string>): ConfirmDialogSpec => {
    const dialog: ConfirmDialogSpec = {
      ...loading,
      body: <OwnedNodes paths={paths} />,
      execute: async ({ reason }) => {
        const currentPaths = await fetchPaths(id);
        if ([...currentPaths].some((path) => !paths.has(path))) {
          replaceConfirmDialog(dialog, toDialog(currentPaths));
          throw createConflictError('Its nodes have changed: review them again.');
        }
        await sendJson('DELETE', apiPath(['sessions', String(id)], { ...declareActor(), reason }));
        return { text: `The session of ${label || name} was revoked.` };
      },
    };
    return dialog;
  };
  const toFailedDialog = ({ message }: Error): ConfirmDialogSpec => ({
    ...loading,
    body: (
      <p class="error" role="alert">
        Cannot revoke: {message}
      </p>
    ),
  });
  showConfirmDialog(loading);
  void fetchPaths(id)
    .then(toDialog, toFailedDialog)
    .then((dialog) => replaceConfirmDialog(loading, dialog));
}

async function fetchPaths(session: number): Promise<ReadonlySet<string>> {
  const paths = new Set<string>();
  let after = '';
  do {
    const response = await request(apiPath(['sessions', String(session)], { after }));
    const page: { paths: string[]; nextAfter: string } = await response.json();
    for (const path of page.paths) paths.add(path);
    after = page.nextAfter;
  } while (after);
  return paths;
}

/** Lists instances by name, and locks and other nodes by path. */
function OwnedNodes({ paths }: { readonly paths: ReadonlySet<string> }) {
  return (
    <>
      <p>
        It owns {formatCount(paths.size, 'node')}, which will be deleted immediately. Its client may
        open another session.
      </p>
      <NameList names={[...paths].map((path) => path.replace(/^\/services\//, ''))} />
    </>
  );
}
