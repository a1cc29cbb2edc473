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
import { ApiError, apiPath, request, sendJson } from '../data/api-client.js';
import { formatCount } from '../format/number-format.js';

interface SessionNodes {
  readonly paths: ReadonlySet<string>;
  /** The list has every node that the session owned at this revision and still owns. */
  readonly revision: number;
}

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
  const toDialog = ({ paths, revision }: SessionNodes): ConfirmDialogSpec => {
    const dialog: ConfirmDialogSpec = {
      ...loading,
      body: <OwnedNodes paths={paths} />,
      execute: async ({ reason }) => {
        const query = { ...declareActor(), reason, nodesRevision: String(revision) };
        await sendJson('DELETE', apiPath(['sessions', String(id)], query)).catch(async (error) => {
          if (error instanceof ApiError && error.code === 'BAD_VERSION')
            replaceConfirmDialog(dialog, toDialog(await fetchNodes(id)));
          throw error;
        });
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
  void fetchNodes(id)
    .then(toDialog, toFailedDialog)
    .then((dialog) => replaceConfirmDialog(loading, dialog));
}

async function fetchNodes(session: number): Promise<SessionNodes> {
  const paths = new Set<string>();
  let after = '';
  let revision: number | undefined;
  do {
    const response = await request(apiPath(['sessions', String(session)], { after }));
    const page: { paths: string[]; nextAfter: string; revision: number } = await response.json();
    revision ??= page.revision;
    for (const path of page.paths) paths.add(path);
    after = page.nextAfter;
  } while (after);
  return { paths, revision };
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
