/**
 * The editor for a node's value. Drafts survive navigation within the UI. If another client writes
 * the node first, its change is shown as a conflict and is never overwritten.
 */
import { signal } from '@preact/signals';
import type { TreeView } from '../../../common/model/ui-views.js';
import { Icon } from '../../components/status-icons.js';
import { formatActor } from '../../data/actor-name.js';
import { canAct } from '../../data/view-feed.js';
import { DiffView } from './diff-view.js';
import { confirmSave, type Value } from './node-actions.js';
import {
  detectLineEndings,
  fromTextarea,
  type LineEndings,
  looksLikeJson,
  toTextarea,
  validateJson,
} from './value-text.js';

interface Draft {
  /** The draft text, as the textarea holds it. */
  readonly text: string;
  readonly lineEndings: LineEndings;
  /** The node's value and version when editing began, or undefined if the node did not exist. */
  readonly base:
    | { readonly text: string; readonly revision: number; readonly version: number }
    | undefined;
}

const drafts = signal<ReadonlyMap<string, Draft>>(new Map());

export const getDraft = (path: string): Draft | undefined => drafts.value.get(path);

function setDraft(path: string, draft: Draft | undefined): void {
  const updatedDrafts = new Map(drafts.value);
  if (draft === undefined) updatedDrafts.delete(path);
  else updatedDrafts.set(path, draft);
  drafts.value = updatedDrafts;
}

export function beginDraft(path: string, value: Value | undefined, text = ''): void {
  const base = value && { text, revision: value.revision, version: value.version };
  setDraft(path, { text: toTextarea(text), lineEndings: detectLineEndings(text), base });
}

const isChanged = ({ text, base }: Draft): boolean => text !== toTextarea(base?.text ?? '');

addEventListener('beforeunload', (event) => {
  if ([...drafts.value.values()].some(isChanged)) event.preventDefault();
});

export function Editor({ view, draft }: { readonly view: TreeView; readonly draft: Draft }) {
  const { path, value } = view;
  const { text, lineEndings, base } = draft;
  const jsonError = looksLikeJson(text) ? validateJson(text) : undefined;
  const hasConflict = value?.revision !== base?.revision;
  const format = () =>
    setDraft(path, { ...draft, text: JSON.stringify(JSON.parse(text), null, 2) });
  const save = () =>
    confirmSave({
      path,
      text: fromTextarea(text, lineEndings),
      base,
      onSaved: () => setDraft(path, undefined),
    });
  return (
    <section class="card">
      {hasConflict && <ConflictNotice view={view} draft={draft} />}
      <label>
        <span class="visually-hidden">New value of {path}</span>
        <textarea
          class="code"
          spellcheck={false}
          rows={Math.min(30, Math.max(8, text.split('\n').length + 1))}
          value={text}
          onInput={({ currentTarget }) => setDraft(path, { ...draft, text: currentTarget.value })}
        />
      </label>
      <div class="buttons">
        {looksLikeJson(text) && (
          <p class="check" role="status">
            <Icon name={jsonError === undefined ? 'healthy' : 'risk'} />
            {jsonError ?? 'Valid JSON'}
          </p>
        )}
        {looksLikeJson(text) && jsonError === undefined && (
          <button type="button" class="quiet" onClick={format}>
            Format
          </button>
        )}
        <button type="button" onClick={() => setDraft(path, undefined)}>
          {isChanged(draft) ? 'Discard' : 'Close'}
        </button>
        <button
          type="button"
          class="main"
          disabled={!canAct.value || hasConflict || (base !== undefined && !isChanged(draft))}
          onClick={save}
        >
          Review and save
        </button>
      </div>
    </section>
  );
}

function ConflictNotice({ view, draft }: { readonly view: TreeView; readonly draft: Draft }) {
  const { path, value } = view;
  const author = formatActor(value?.actor ?? '') || 'Another client';
  if (value === undefined) {
    return (
      <div class="error" role="alert">
        <Icon name="risk" />
        <p>
          <b>{path} was deleted while you were editing.</b> Your draft has been kept.{' '}
          <button type="button" onClick={() => setDraft(path, { ...draft, base: undefined })}>
            Create it again
          </button>
        </p>
      </div>
    );
  }
  const { text = '', revision, version } = value;
  return (
    <div class="error conflict" role="alert">
      <Icon name="risk" />
      <div>
        <p>
          <b>
            {author} saved version {version} while you were editing.
          </b>{' '}
          Nothing was overwritten. These are their changes:
        </p>
        <DiffView before={draft.base?.text ?? ''} after={text} />
        <button
          type="button"
          onClick={() => setDraft(path, { ...draft, base: { text, revision, version } })}
        >
          Continue from version {version}
        </button>
      </div>
    </div>
  );
}
