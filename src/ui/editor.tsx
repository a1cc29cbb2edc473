/**
 * The editor for a node's value. Drafts survive navigation within the UI. If another client writes
 * the node first, its change is shown as a conflict and is never overwritten.
 */
import { signal } from '@preact/signals';
import type { ValuesView } from '../model/ui-views.js';
import { Difference } from './difference.js';
import { canAct } from './feed.js';
import { personOf } from './people.js';
import { Sign } from './status-icons.js';
import { askSave, type Value } from './value-actions.js';
import {
  fromField,
  jsonProblem,
  type LineEnds,
  lineEndsOf,
  looksLikeJson,
  toField,
} from './value-text.js';

interface Draft {
  /** The draft text, as the textarea holds it. */
  readonly text: string;
  readonly ends: LineEnds;
  /** The version that the draft is based on, or undefined if the node did not exist. */
  readonly over:
    | { readonly text: string; readonly revision: number; readonly version: number }
    | undefined;
}

const drafts = signal<ReadonlyMap<string, Draft>>(new Map());

export const draftOf = (path: string): Draft | undefined => drafts.value.get(path);

function keep(path: string, draft: Draft | undefined): void {
  const next = new Map(drafts.value);
  if (draft === undefined) next.delete(path);
  else next.set(path, draft);
  drafts.value = next;
}

export function beginDraft(path: string, value: Value | undefined, text = ''): void {
  const over = value && { text, revision: value.revision, version: value.version };
  keep(path, { text: toField(text), ends: lineEndsOf(text), over });
}

const isChanged = ({ text, over }: Draft): boolean => text !== toField(over?.text ?? '');

addEventListener('beforeunload', (event) => {
  if ([...drafts.value.values()].some(isChanged)) event.preventDefault();
});

export function Editor({ view, draft }: { readonly view: ValuesView; readonly draft: Draft }) {
  const { path, value } = view;
  const { text, ends, over } = draft;
  const problem = looksLikeJson(text) ? jsonProblem(text) : undefined;
  const isOvertaken = value?.revision !== over?.revision;
  const format = () => keep(path, { ...draft, text: JSON.stringify(JSON.parse(text), null, 2) });
  const save = () =>
    askSave({ path, text: fromField(text, ends), over, saved: () => keep(path, undefined) });
  return (
    <section class="card editor">
      {isOvertaken && <Overtaken view={view} draft={draft} />}
      <label>
        <span class="aloud">New value of {path}</span>
        <textarea
          class="code"
          spellcheck={false}
          rows={Math.min(30, Math.max(8, text.split('\n').length + 1))}
          value={text}
          onInput={({ currentTarget }) => keep(path, { ...draft, text: currentTarget.value })}
        />
      </label>
      <div class="buttons">
        {looksLikeJson(text) && (
          <p class="check" role="status">
            <Sign name={problem === undefined ? 'well' : 'risk'} />
            {problem ?? 'Valid JSON'}
          </p>
        )}
        {looksLikeJson(text) && problem === undefined && (
          <button type="button" class="quiet" onClick={format}>
            Format
          </button>
        )}
        <button type="button" onClick={() => keep(path, undefined)}>
          {isChanged(draft) ? 'Discard' : 'Close'}
        </button>
        <button
          type="button"
          class="main"
          disabled={!canAct.value || isOvertaken || (over !== undefined && !isChanged(draft))}
          onClick={save}
        >
          Review and save
        </button>
      </div>
    </section>
  );
}

function Overtaken({ view, draft }: { readonly view: ValuesView; readonly draft: Draft }) {
  const { path, value } = view;
  const who = personOf(value?.who ?? '') || 'Another client';
  if (value === undefined) {
    return (
      <div class="refused" role="alert">
        <Sign name="risk" />
        <p>
          <b>{path} was deleted while you were editing.</b> Your draft has been kept.{' '}
          <button type="button" onClick={() => keep(path, { ...draft, over: undefined })}>
            Create it again
          </button>
        </p>
      </div>
    );
  }
  const { text = '', revision, version } = value;
  return (
    <div class="refused overtaken" role="alert">
      <Sign name="risk" />
      <div>
        <p>
          <b>
            {who} saved version {version} while you were editing.
          </b>{' '}
          Nothing was overwritten. These are their changes:
        </p>
        <Difference before={draft.over?.text ?? ''} after={text} />
        <button
          type="button"
          onClick={() => keep(path, { ...draft, over: { text, revision, version } })}
        >
          Continue from version {version}
        </button>
      </div>
    </div>
  );
}
