/** Displays one node: its exact value, who wrote it and why, and its value history. */

import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { describeSize } from '../format/units.js';
import type { ValuesView, ValueVersion } from '../model/ui-views.js';
import { Command, command } from './commands.js';
import { Act } from './confirm-dialog.js';
import { CopyButton } from './copy.js';
import { Difference } from './difference.js';
import { beginDraft, draftOf, Editor } from './editor.js';
import { FileButton } from './fields.js';
import { personOf } from './people.js';
import { hrefOf, place } from './router.js';
import { Moment } from './times.js';
import {
  askDelete,
  askReplace,
  askRestore,
  bytesOf,
  namesOf,
  saveFile,
  type Value,
} from './value-actions.js';
import { hexOf, lineEndsOf, textOf } from './value-text.js';

export function ValueCard({ view, value }: { readonly view: ValuesView; readonly value: Value }) {
  const { path, history } = view;
  const { version, who, time, why, bytes, revision, mayRead } = value;
  const draft = draftOf(path);
  const whole = useWhole(path, value);
  const isFolder = bytes === 0 && history.length < 2 && view.children.length > 0;
  if (isFolder && draft === undefined) return <Folder view={view} value={value} />;
  const compared = history.find((past) => String(past.revision) === place.value.query.compare);
  return (
    <>
      <p class="facts-line">
        Version {version}
        {who && <>, {personOf(who)}</>}, <Moment at={time} key={revision} />
        {why && <>, “{why}”</>}, {describeSize(bytes)}
      </p>
      <div class="value-and-past">
        {draft !== undefined ? (
          <Editor view={view} draft={draft} />
        ) : (
          <section class="card">
            {mayRead ? (
              <Contents view={view} value={value} whole={whole} compared={compared} />
            ) : (
              <p>You can see that this node exists, but do not have permission to read its value.</p>
            )}
          </section>
        )}
        <History view={view} value={value} />
      </div>
    </>
  );
}

/** Shows only the actions for a node that has children but no value, as most parent nodes do. */
function Folder({ view, value }: { readonly view: ValuesView; readonly value: Value }) {
  if (!value.mayWrite) return null;
  return (
    <p class="buttons folder">
      <Act go={() => beginDraft(view.path, value, '')}>Write a value here</Act>
      <Act go={() => askDelete(view)}>Delete</Act>
    </p>
  );
}

/**
 * A node's complete value. The view includes only short text values; others are fetched separately.
 */
interface Whole {
  readonly text: string | undefined;
  readonly bytes: ArrayBuffer | undefined;
}

function useWhole(path: string, value: Value): Whole {
  const { revision, text, mayRead } = value;
  const loaded = useSignal<{ readonly revision: number; readonly bytes: ArrayBuffer } | undefined>(
    undefined,
  );
  const isMissing = text === undefined && mayRead;
  useEffect(() => {
    if (!isMissing) return;
    void bytesOf(path).then(
      (bytes) => {
        loaded.value = { revision, bytes };
      },
      () => {},
    );
  }, [path, revision, isMissing]);
  if (!isMissing) return { text, bytes: undefined };
  const bytes = loaded.value?.revision === revision ? loaded.value.bytes : undefined;
  return { text: bytes && textOf(bytes), bytes };
}

interface Shown {
  readonly view: ValuesView;
  readonly value: Value;
  readonly whole: Whole;
  readonly compared: ValueVersion | undefined;
}

function Contents({ view, value, whole, compared }: Shown) {
  const { path } = view;
  const { text, bytes } = whole;
  const isMixed = text !== undefined && lineEndsOf(text) === 'mixed';
  return (
    <>
      <div class="buttons does">
        {text !== undefined && <CopyButton text={text} what="the value" />}
        <Download path={path} />
        {value.mayWrite && (text === undefined || isMixed) && (
          <FileButton text="Replace with a file" take={(file) => askReplace(path, value, file)} />
        )}
        {value.mayWrite && <Act go={() => askDelete(view)}>Delete</Act>}
        {value.mayWrite && text !== undefined && !isMixed && (
          <Act kind="main" go={() => beginDraft(path, value, text)}>
            Edit
          </Act>
        )}
      </div>
      {compared !== undefined && text !== undefined ? (
        <Compared path={path} past={compared} text={text} />
      ) : text !== undefined ? (
        <Text text={text} />
      ) : bytes === undefined ? (
        <p class="faint">Loading …</p>
      ) : (
        <>
          <p>The value is binary. First bytes:</p>
          <pre class="value">{hexOf(bytes)}</pre>
        </>
      )}
      {isMixed && (
        <p class="faint">
          This value has mixed line endings, which the editor would normalize. To change it, upload
          a file.
        </p>
      )}
      <Command text={command(['tree', 'get', path])} />
    </>
  );
}

/**
 * Displays a text value. Trailing whitespace is highlighted, because it can break values such as
 * port numbers, and is preserved when copied.
 */
function Text({ text }: { readonly text: string }) {
  if (text === '') return <p class="faint">The value is empty.</p>;
  const pieces = text.split(/([ \t]+(?=\r?\n|$))/);
  return (
    <pre class="value">
      {pieces.map((piece, i) =>
        i % 2 === 0 ? (
          piece
        ) : (
          <span key={`${i} ${piece.length}`} class="blanks" title="trailing whitespace">
            {piece}
          </span>
        ),
      )}
    </pre>
  );
}

interface Comparison {
  readonly path: string;
  readonly past: ValueVersion;
  readonly text: string;
}

function Compared({ path, past, text }: Comparison) {
  const old = useSignal<string | undefined>(undefined);
  useEffect(() => {
    void bytesOf(path, past.revision).then((bytes) => {
      old.value = textOf(bytes) ?? '';
    });
  }, [path, past.revision]);
  return (
    <>
      <p class="sides">
        <span>
          Version {past.version}, <Moment at={past.time} key={past.revision} />
        </span>
        <span>
          Current <a href={hrefOf('values', namesOf(path))}>Close</a>
        </span>
      </p>
      {old.value !== undefined && <Difference before={old.value} after={text} />}
    </>
  );
}

function Download({ path }: { readonly path: string }) {
  const download = async () => saveFile(new Blob([await bytesOf(path)]), namesOf(path).at(-1)!);
  return (
    <button type="button" class="quiet" onClick={download}>
      Download
    </button>
  );
}

function History({ view, value }: { readonly view: ValuesView; readonly value: Value }) {
  const { path, history } = view;
  if (history.length === 0) return <aside class="past" />;
  return (
    <aside class="past">
      <h2>History</h2>
      <ol>
        {history.map((past) => {
          const isNow = past.revision === value.revision;
          return (
            <li key={past.revision}>
              <p>
                <b>{past.version}</b> {personOf(past.who) || 'unknown'}{' '}
                <span class="faint">
                  <Moment at={past.time} key={past.revision} />
                </span>
              </p>
              {past.why && <p class="faint">“{past.why}”</p>}
              {isNow ? (
                <p class="faint">current value</p>
              ) : (
                value.mayRead && (
                  <p>
                    <a href={hrefOf('values', namesOf(path), { compare: String(past.revision) })}>
                      Compare<span class="aloud"> version {past.version} with the current value</span>
                    </a>
                    {value.mayWrite && (
                      <Act kind="link" go={() => void askRestore(path, value, past)}>
                        Restore<span class="aloud"> version {past.version}</span>
                      </Act>
                    )}
                  </p>
                )
              )}
            </li>
          );
        })}
      </ol>
      <p class="faint">
        Older versions are not retained, and versions that lasted under ten seconds may be omitted.
      </p>
    </aside>
  );
}
