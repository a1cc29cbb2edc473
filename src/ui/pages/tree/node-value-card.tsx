/** Displays one node: its exact value, who wrote it and why, and its value history. */

import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { describeSize } from '../../../common/format/units.js';
import type { TreeView, ValueVersion } from '../../../common/model/ui-views.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { CopyButton } from '../../components/copy-button.js';
import { FileButton } from '../../components/form-controls.js';
import { Moment } from '../../components/time-display.js';
import { formatActor } from '../../data/actor-name.js';
import { buildHref, currentRoute } from '../../router.js';
import { DiffView } from './diff-view.js';
import {
  confirmDelete,
  confirmReplace,
  confirmRestore,
  fetchValue,
  saveFile,
  splitPath,
  type Value,
} from './node-actions.js';
import { beginDraft, Editor, getDraft } from './node-editor.js';
import { decodeUtf8, detectLineEndings, formatHexDump } from './value-text.js';

export function ValueCard({ view, value }: { readonly view: TreeView; readonly value: Value }) {
  const { path, history } = view;
  const { version, actor, time, reason, bytes, revision, mayRead } = value;
  const draft = getDraft(path);
  const fullValue = useFullValue(path, value);
  const isContainerOnly = bytes === 0 && history.length < 2 && view.children.length > 0;
  if (isContainerOnly && draft === undefined)
    return <EmptyParentActions view={view} value={value} />;
  const comparedVersion = history.find(
    (entry) => String(entry.revision) === currentRoute.value.query.compare,
  );
  return (
    <>
      <p class="metadata">
        Version {version}
        {actor && <>, {formatActor(actor)}</>}, <Moment at={time} key={revision} />
        {reason && <>, “{reason}”</>}, {describeSize(bytes)}
      </p>
      <div class="value-layout">
        {draft !== undefined ? (
          <Editor view={view} draft={draft} />
        ) : (
          <section class="card">
            {mayRead ? (
              <ValueContents
                view={view}
                value={value}
                fullValue={fullValue}
                comparedVersion={comparedVersion}
              />
            ) : (
              <p>
                You can see that this node exists, but do not have permission to read its value.
              </p>
            )}
          </section>
        )}
        <ValueHistory view={view} value={value} />
      </div>
    </>
  );
}

/** Shows only the actions for a node that has children but no value, as most parent nodes do. */
function EmptyParentActions({ view, value }: { readonly view: TreeView; readonly value: Value }) {
  if (!value.mayWrite) return null;
  return (
    <p class="buttons folder">
      <ActionButton onClick={() => beginDraft(view.path, value, '')}>
        Write a value here
      </ActionButton>
      <ActionButton onClick={() => confirmDelete(view)}>Delete</ActionButton>
    </p>
  );
}

/**
 * A node's complete value. The page data includes only short text values; binary or long values are
 * fetched separately.
 */
interface FullValue {
  readonly text: string | undefined;
  readonly bytes: ArrayBuffer | undefined;
}

function useFullValue(path: string, value: Value): FullValue {
  const { revision, text, mayRead } = value;
  const fetchedValue = useSignal<
    { readonly revision: number; readonly bytes: ArrayBuffer } | undefined
  >(undefined);
  const needsFetch = text === undefined && mayRead;
  useEffect(() => {
    if (!needsFetch) return;
    void fetchValue(path).then(
      (bytes) => {
        fetchedValue.value = { revision, bytes };
      },
      () => {},
    );
  }, [path, revision, needsFetch]);
  if (!needsFetch) return { text, bytes: undefined };
  const bytes = fetchedValue.value?.revision === revision ? fetchedValue.value.bytes : undefined;
  return { text: bytes && decodeUtf8(bytes), bytes };
}

interface ValueContentsProps {
  readonly view: TreeView;
  readonly value: Value;
  readonly fullValue: FullValue;
  readonly comparedVersion: ValueVersion | undefined;
}

function ValueContents({ view, value, fullValue, comparedVersion }: ValueContentsProps) {
  const { path } = view;
  const { text, bytes } = fullValue;
  const hasMixedLineEndings = text !== undefined && detectLineEndings(text) === 'mixed';
  return (
    <>
      <div class="buttons actions">
        {text !== undefined && <CopyButton text={text} description="the value" />}
        <DownloadButton path={path} />
        {value.mayWrite && (text === undefined || hasMixedLineEndings) && (
          <FileButton
            text="Replace with a file"
            onFile={(file) => confirmReplace(path, value, file)}
          />
        )}
        {value.mayWrite && <ActionButton onClick={() => confirmDelete(view)}>Delete</ActionButton>}
        {value.mayWrite && text !== undefined && !hasMixedLineEndings && (
          <ActionButton kind="main" onClick={() => beginDraft(path, value, text)}>
            Edit
          </ActionButton>
        )}
      </div>
      {comparedVersion !== undefined && text !== undefined ? (
        <VersionDiff path={path} entry={comparedVersion} text={text} />
      ) : text !== undefined ? (
        <ValueText text={text} />
      ) : bytes === undefined ? (
        <p class="faint">Loading …</p>
      ) : (
        <>
          <p>The value is binary. First bytes:</p>
          <pre class="value">{formatHexDump(bytes)}</pre>
        </>
      )}
      {hasMixedLineEndings && (
        <p class="faint">
          This value has mixed line endings, which the editor would normalize. To change it, upload
          a file.
        </p>
      )}
      <Command text={formatCommand(['tree', 'get', path])} />
    </>
  );
}

/**
 * Displays a text value. Trailing whitespace is highlighted, because it can break values such as
 * port numbers, and is preserved when copied.
 */
function ValueText({ text }: { readonly text: string }) {
  if (text === '') return <p class="faint">The value is empty.</p>;
  const segments = text.split(/([ \t]+(?=\r?\n|$))/);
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
  readonly text: string;
}

function VersionDiff({ path, entry, text }: VersionDiffProps) {
  const earlierText = useSignal<string | undefined>(undefined);
  useEffect(() => {
    void fetchValue(path, entry.revision).then((bytes) => {
      earlierText.value = decodeUtf8(bytes) ?? '';
    });
  }, [path, entry.revision]);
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
      {earlierText.value !== undefined && <DiffView before={earlierText.value} after={text} />}
    </>
  );
}

function DownloadButton({ path }: { readonly path: string }) {
  const download = async () =>
    saveFile(new Blob([await fetchValue(path)]), splitPath(path).at(-1)!);
  return (
    <button type="button" class="quiet" onClick={download}>
      Download
    </button>
  );
}

function ValueHistory({ view, value }: { readonly view: TreeView; readonly value: Value }) {
  const { path, history } = view;
  if (history.length === 0) return <aside class="history" />;
  return (
    <aside class="history">
      <h2>History</h2>
      <ol>
        {history.map((entry) => {
          const isCurrent = entry.revision === value.revision;
          return (
            <li key={entry.revision}>
              <p>
                <b>{entry.version}</b> {formatActor(entry.actor) || 'unknown'}{' '}
                <span class="faint">
                  <Moment at={entry.time} key={entry.revision} />
                </span>
              </p>
              {entry.reason && <p class="faint">“{entry.reason}”</p>}
              {isCurrent ? (
                <p class="faint">current value</p>
              ) : (
                value.mayRead && (
                  <p>
                    <a
                      href={buildHref('tree', splitPath(path), {
                        compare: String(entry.revision),
                      })}
                    >
                      Compare
                      <span class="visually-hidden">
                        {' '}
                        version {entry.version} with the current value
                      </span>
                    </a>
                    {value.mayWrite && (
                      <ActionButton
                        kind="link"
                        onClick={() => void confirmRestore(path, value, entry)}
                      >
                        Restore<span class="visually-hidden"> version {entry.version}</span>
                      </ActionButton>
                    )}
                  </p>
                )
              )}
            </li>
          );
        })}
      </ol>
      <p class="faint">
        Older versions are not retained, and those that a program replaced within ten seconds may be
        omitted.
      </p>
    </aside>
  );
}
