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
import { type Draft, hasUnsavedText, rebaseDraft, setDraft } from './drafts.js';
import { hasConflictMarkers } from './line-merge.js';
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
  const hasConflicts = hasConflictMarkers(text);
  const isJson = !hasConflicts && looksLikeJson(text);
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
      {hasConflicts && <UnresolvedNotice />}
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
        <CloseButton path={path} draft={draft} />
        <button
          type="button"
          class="main"
          disabled={!canAct.value || isOutdated || hasConflicts || !isSaveable}
          onClick={() => confirmSave(view, draft)}
        >
          Review and save
        </button>
      </div>
    </section>
  );
}

function CloseButton({ path, draft }: { readonly path: string; readonly draft: Draft }) {
  const isUnsaved = hasUnsavedText(draft);
  const close = () => {
    if (!isUnsaved || confirm('Discard your unsaved text?')) setDraft(path, undefined);
  };
  return (
    <button type="button" onClick={close}>
      {isUnsaved ? 'Discard' : 'Close'}
    </button>
  );
}

function UnresolvedNotice() {
  return (
    <Notice headline="Both of you changed the same lines.">
      The text has both versions, from {'<<<<<<<'} to {'>>>>>>>'}. Keep what is right, and delete
      the marker lines.
    </Notice>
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

/** Shows the other client's changes, and offers to merge them into the draft. */
function Rebase({ path, value: { revision, version }, draft, contents }: RebaseProps) {
  const rebase = () => setDraft(path, rebaseDraft(draft, { contents, revision, version }));
  return (
    <>
      <DiffView before={draft.base?.contents ?? ''} after={contents} />
      <button type="button" onClick={rebase}>
        {isEditable(contents)
          ? `Continue from version ${version}`
          : `Replace version ${version}, which cannot be merged`}
      </button>
    </>
  );
}
