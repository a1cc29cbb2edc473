/** The value history of a node, which may have been deleted. */

import { splitPath } from '../../../common/model/path.js';
import type { TreeView, ValueVersion } from '../../../common/model/ui-views.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { Moment } from '../../components/time-display.js';
import { formatActor } from '../../data/actor-name.js';
import { buildHref } from '../../router.js';
import { confirmRestore } from './node-actions.js';

export function ValueHistory({ view }: { readonly view: TreeView }) {
  const { history } = view;
  if (history.length === 0) return <aside class="history" />;
  return (
    <aside class="history">
      <h2>History</h2>
      <ol>
        {history.flatMap((entry, i) => [
          <Deletion key={`end ${entry.revision}`} entry={entry} successor={history[i - 1]} />,
          <li key={entry.revision}>
            <Change title={String(entry.version)} change={entry} />
            <EntryActions view={view} entry={entry} />
          </li>,
        ])}
      </ol>
      <p class="faint">
        Older versions are not retained, and those that a program replaced within ten seconds may be
        omitted.
      </p>
    </aside>
  );
}

interface DeletionProps {
  readonly entry: ValueVersion;
  readonly successor: ValueVersion | undefined;
}

/** Marks where the node was deleted, because the versions of a new node start again at 0. */
function Deletion({ entry, successor }: DeletionProps) {
  if (entry.deletion !== undefined)
    return (
      <li>
        <Change title="Deleted" change={entry.deletion} />
      </li>
    );
  // The value that the node had when it was deleted is not always retained.
  if (successor === undefined || successor.version > entry.version) return null;
  return (
    <li>
      <b>Deleted</b>
    </li>
  );
}

interface ChangeProps {
  readonly title: string;
  readonly change: Pick<ValueVersion, 'time' | 'actor' | 'reason'>;
}

function Change({ title, change: { time, actor, reason } }: ChangeProps) {
  return (
    <>
      <p>
        <b>{title}</b> <bdi>{formatActor(actor) || 'unknown'}</bdi>{' '}
        <span class="faint">
          <Moment at={time} />
        </span>
      </p>
      {reason && (
        <p class="faint">
          “<bdi>{reason}</bdi>”
        </p>
      )}
    </>
  );
}

function EntryActions({ view, entry }: { readonly view: TreeView; readonly entry: ValueVersion }) {
  const { path, value, mayRead, frame } = view;
  if (entry.revision === value?.revision) return <p class="faint">current value</p>;
  if (!mayRead) return null;
  return (
    <p>
      <a href={buildHref('tree', splitPath(path), { compare: String(entry.revision) })}>
        Compare
        <span class="visually-hidden"> version {entry.version} with the current value</span>
      </a>
      {frame.may.write && (
        <ActionButton kind="link" onClick={() => confirmRestore(view, entry)}>
          Restore<span class="visually-hidden"> version {entry.version}</span>
        </ActionButton>
      )}
    </p>
  );
}
