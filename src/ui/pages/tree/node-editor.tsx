/**
 * The editor for a node's value. If another client writes the node first, its change is shown as a
 * conflict and is never overwritten.
 */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { TreeView } from '../../../common/model/ui-views.js';
import { Icon } from '../../components/status-icons.js';
import { formatActor } from '../../data/actor-name.js';
import { canAct } from '../../data/view-feed.js';
import { DiffView } from './diff-view.js';
import { beginDraft, type Draft, hasUnsavedText, setDraft } from './drafts.js';
import { confirmSave, type Value } from './node-actions.js';
import { StoredValue } from './stored-value.js';
import {
  type Contents,
  formatJson,
  isEditable,
  looksLikeJson,
  validateJson,
} from './value-text.js';

interface EditorProps {
  readonly view: TreeView;
  readonly draft: Draft;
}

export function Editor({ view, draft }: EditorProps) {
  const { path, value, mayRead } = view;
  const { text, base, status } = draft;
  const isJson = looksLikeJson(text);
  const jsonError = isJson ? validateJson(text) : undefined;
  const isOutdated = value?.revision !== base?.revision;
  const textareaRef = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => textareaRef.current!.focus(), []);
  // The editor stays until the view has caught up, or the next edit would begin at the old value.
  const isFinished = status === 'saved' && (isOutdated || !mayRead);
  useLayoutEffect(() => {
    if (isFinished) setDraft(path, undefined);
  }, [isFinished]);
  const isSaveable = status === undefined && (base === undefined || hasUnsavedText(draft));
  return (
    <section class="card">
      {isOutdated && status === undefined && <ConflictNotice view={view} draft={draft} />}
      <label>
        <span class="visually-hidden">New value of {path}</span>
        <textarea
          ref={textareaRef}
          class="code"
          spellcheck={false}
          readOnly={status !== undefined}
          rows={Math.min(30, Math.max(8, text.split('\n').length + 1))}
          value={text}
          onInput={({ currentTarget }) => setDraft(path, { ...draft, text: currentTarget.value })}
        />
      </label>
      <div class="buttons">
        {isJson && (
          <p class="check" role="status">
            <Icon name={jsonError === undefined ? 'healthy' : 'risk'} />
            {jsonError ?? 'Valid JSON'}
          </p>
        )}
        {isJson && jsonError === undefined && status === undefined && (
          <button
            type="button"
            class="quiet"
            onClick={() => setDraft(path, { ...draft, text: formatJson(text) })}
          >
            Format
          </button>
        )}
        <button type="button" onClick={() => setDraft(path, undefined)}>
          {hasUnsavedText(draft) ? 'Discard' : 'Close'}
        </button>
        <button
          type="button"
          class="main"
          disabled={!canAct.value || isOutdated || !isSaveable}
          onClick={() => confirmSave(view, draft)}
        >
          Review and save
        </button>
      </div>
    </section>
  );
}

function ConflictNotice({ view, draft }: EditorProps) {
  const { path, value, mayRead } = view;
  if (!mayRead)
    return (
      <Notice headline={`You do not have permission to read ${path}.`}>
        Your draft has been kept.
      </Notice>
    );
  if (value === undefined)
    return (
      <Notice headline={`${path} was deleted while you were editing.`}>
        Your draft has been kept.{' '}
        <button type="button" onClick={() => setDraft(path, { ...draft, base: undefined })}>
          Create it again
        </button>
      </Notice>
    );
  const author = formatActor(value.actor) || 'Another client';
  const changes = (
    <StoredValue path={path} value={value}>
      {(contents) => <Rebase path={path} value={value} draft={draft} contents={contents} />}
    </StoredValue>
  );
  return draft.base === undefined ? (
    <Notice headline={`${path} already exists.`} details={changes}>
      Nothing was overwritten. This is its value:
    </Notice>
  ) : (
    <Notice
      headline={`${author} saved version ${value.version} while you were editing.`}
      details={changes}
    >
      Nothing was overwritten. These are their changes:
    </Notice>
  );
}

interface NoticeProps {
  readonly headline: string;
  readonly children: ComponentChildren;
  readonly details?: ComponentChildren;
}

function Notice({ headline, children, details }: NoticeProps) {
  return (
    <div class="error conflict" role="alert">
      <Icon name="risk" />
      <div>
        <p>
          <b>{headline}</b> {children}
        </p>
        {details}
      </div>
    </div>
  );
}

interface RebaseProps {
  readonly path: string;
  readonly value: Value;
  readonly draft: Draft;
  readonly contents: Contents;
}

/** Shows the other client's changes. A draft without edits continues with that client's text. */
function Rebase({ path, value: { revision, version }, draft, contents }: RebaseProps) {
  const rebase = () =>
    !hasUnsavedText(draft) && isEditable(contents)
      ? beginDraft(path, { contents, revision, version })
      : setDraft(path, { ...draft, base: { contents, revision, version } });
  return (
    <>
      <DiffView before={draft.base?.contents ?? ''} after={contents} />
      <button type="button" onClick={rebase}>
        Continue from version {version}
      </button>
    </>
  );
}
