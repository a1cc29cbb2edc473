/** Displays one node: its exact value, who wrote it and why, and its value history. */

import { describeSize } from '../../../common/format/units.js';
import { lastPathSegment, splitPath } from '../../../common/model/path.js';
import type { TreeView, ValueVersion } from '../../../common/model/ui-views.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { CopyButton } from '../../components/copy-button.js';
import { FileButton } from '../../components/form-controls.js';
import { Moment } from '../../components/time-display.js';
import { formatActor } from '../../data/actor-name.js';
import { buildHref, currentRoute } from '../../router.js';
import { DiffView } from './diff-view.js';
import { beginDraft, getDraft } from './drafts.js';
import { confirmReplace, type Value } from './node-actions.js';
import { confirmDelete } from './node-delete.js';
import { Editor } from './node-editor.js';
import { StoredValue } from './stored-value.js';
import { ValueHistory } from './value-history.js';
import { type Contents, formatHexDump, isEditable } from './value-text.js';
import './tree.css';

interface ValueProps {
  readonly view: TreeView;
  readonly value: Value;
}

export function ValueCard({ view, value }: ValueProps) {
  const { path, history, mayRead } = view;
  const { version, actor, time, reason, bytes, revision } = value;
  const draft = getDraft(path);
  const isContainerOnly = bytes === 0 && history.length < 2 && value.children > 0;
  if (isContainerOnly && draft === undefined)
    return <EmptyParentActions view={view} value={value} />;
  return (
    <>
      <p class="metadata">
        Version {version}
        {actor && (
          <>
            , <bdi>{formatActor(actor)}</bdi>
          </>
        )}
        , <Moment at={time} key={revision} />
        {reason && (
          <>
            , “<bdi>{reason}</bdi>”
          </>
        )}
        , {describeSize(bytes)}
      </p>
      <div class="value-layout">
        {draft !== undefined ? (
          <div class="editor-column">
            <Comparison view={view} value={value} />
            <Editor view={view} draft={draft} />
          </div>
        ) : (
          <section class="card">
            {mayRead ? (
              <StoredValue path={path} value={value}>
                {(contents) => <ValueContents view={view} value={value} contents={contents} />}
              </StoredValue>
            ) : (
              <p>
                You can see that this node exists, but do not have permission to read its value.
              </p>
            )}
          </section>
        )}
        <ValueHistory view={view} />
      </div>
    </>
  );
}

/** Shows the version that the user compares, if any, while the editor hides the value. */
function Comparison({ view, value }: ValueProps) {
  const entry = findComparedVersion(view);
  if (entry === undefined) return null;
  return (
    <section class="card">
      <StoredValue path={view.path} value={value}>
        {(contents) => <VersionDiff path={view.path} entry={entry} current={contents} />}
      </StoredValue>
    </section>
  );
}

/** Shows a path that has no node any more, but still has a value history. */
export function DeletedNodeCard({ view }: { readonly view: TreeView }) {
  const entry = findComparedVersion(view);
  return (
    <div class="value-layout">
      <section class="card">
        <p>
          <b>
            <bdi>{view.path}</bdi> was deleted.
          </b>{' '}
          Its history has the values that can be restored.
        </p>
        {entry !== undefined && <VersionDiff path={view.path} entry={entry} current="" />}
      </section>
      <ValueHistory view={view} />
    </div>
  );
}

const findComparedVersion = ({ history }: TreeView) =>
  history.find(({ revision }) => String(revision) === currentRoute.value.query.compare);

/** Shows only the actions for a node that has children but no value, as most parent nodes do. */
function EmptyParentActions({ view, value }: ValueProps) {
  if (!value.mayWrite) return null;
  return (
    <p class="buttons folder">
      <ActionButton onClick={() => beginDraft(view.path, { ...value, contents: '' })}>
        Write a value here
      </ActionButton>
      <ActionButton onClick={() => confirmDelete(view, value)}>Delete</ActionButton>
    </p>
  );
}

function ValueContents({ view, value, contents }: ValueProps & { readonly contents: Contents }) {
  const { path } = view;
  const isText = typeof contents === 'string';
  const comparedVersion = findComparedVersion(view);
  return (
    <>
      <div class="buttons actions">
        {isText && <CopyButton text={contents} description="the value" />}
        <button type="button" class="quiet" onClick={() => download(path, contents)}>
          Download
        </button>
        {value.mayWrite && !isEditable(contents) && (
          <FileButton
            text="Replace with a file"
            onFile={(file) => confirmReplace(path, value, file)}
          />
        )}
        {value.mayWrite && (
          <ActionButton onClick={() => confirmDelete(view, value)}>Delete</ActionButton>
        )}
        {value.mayWrite && isEditable(contents) && (
          <ActionButton kind="main" onClick={() => beginDraft(path, { ...value, contents })}>
            Edit
          </ActionButton>
        )}
      </div>
      {comparedVersion !== undefined ? (
        <VersionDiff path={path} entry={comparedVersion} current={contents} />
      ) : isText ? (
        <ValueText text={contents} />
      ) : (
        <>
          <p>The value is binary. First bytes:</p>
          <pre class="value">{formatHexDump(contents)}</pre>
        </>
      )}
      {isText && !isEditable(contents) && (
        <p class="faint">
          This value has mixed line endings, which the editor would normalize. To change it, upload
          a file.
        </p>
      )}
      <Command text={formatCommand(['tree', 'get', path])} />
    </>
  );
}

function download(path: string, contents: Contents): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([contents]));
  link.download = lastPathSegment(path);
  link.click();
  URL.revokeObjectURL(link.href);
}

/**
 * Displays a text value. Trailing whitespace is highlighted, because it can break values such as
 * port numbers, and is preserved when copied.
 */
function ValueText({ text }: { readonly text: string }) {
  if (text === '') return <p class="faint">The value is empty.</p>;
  const segments = text.split(/((?<![ \t])[ \t]+(?=\r?\n|$))/);
  return (
    <pre class="value">
      {segments.map((segment, i) =>
        i % 2 === 0 ? (
          segment
        ) : (
          <span key={`${i} ${segment.length}`} class="trailing-space" title="trailing whitespace">
            {segment}
          </span>
        ),
      )}
    </pre>
  );
}

interface VersionDiffProps {
  readonly path: string;
  readonly entry: ValueVersion;
  readonly current: Contents;
}

function VersionDiff({ path, entry, current }: VersionDiffProps) {
  return (
    <>
      <p class="sides">
        <span>
          Version {entry.version}, <Moment at={entry.time} key={entry.revision} />
        </span>
        <span>
          Current <a href={buildHref('tree', splitPath(path))}>Close</a>
        </span>
      </p>
      <StoredValue path={path} value={entry}>
        {(earlier) => <DiffView before={earlier} after={current} />}
      </StoredValue>
    </>
  );
}
