/**
 * The unsaved edits of node values. A draft belongs to the user who began it. It survives
 * navigation and that user's next sign-in, and is discarded when another user signs in.
 */
import { computed, effect, signal } from '@preact/signals';
import { frame } from '../../data/view-feed.js';
import { mergeLines } from './line-merge.js';
import {
  type Contents,
  detectLineEndings,
  isEditable,
  type LineEndings,
  toTextarea,
} from './value-text.js';

/** The stored value that an edit replaces. */
export interface Base {
  readonly contents: Contents;
  readonly revision: number;
  readonly version: number;
}

export interface Draft {
  /** The draft text, as the textarea holds it. */
  readonly text: string;
  readonly lineEndings: LineEndings;
  /** Undefined if the node did not exist when editing began. */
  readonly base: Base | undefined;
  /** Set from the start of a write until it fails, or until the view shows its result. */
  readonly status?: 'saving' | 'saved';
}

type DraftsByPath = ReadonlyMap<string, Draft>;

const draftsByActor = signal<ReadonlyMap<string | undefined, DraftsByPath>>(new Map());
const actor = computed(() => frame.value?.actor);

effect(() => {
  // An anonymous view may only mean that the user's session has expired.
  if (!actor.value) return;
  const ownEntries = [...draftsByActor.peek()].filter(([owner]) => owner === actor.value);
  draftsByActor.value = new Map(ownEntries);
});

export const getDraft = (path: string): Draft | undefined =>
  draftsByActor.value.get(actor.value)?.get(path);

/** Stores or removes a draft. `owner` keeps a late response from giving it to the next user. */
export function setDraft(path: string, draft: Draft | undefined, owner = actor.value): void {
  const drafts = new Map(draftsByActor.value.get(owner));
  if (draft === undefined) drafts.delete(path);
  else drafts.set(path, draft);
  draftsByActor.value = new Map(draftsByActor.value).set(owner, drafts);
}

/** Opens the editor on a text value, or on a new node if `base` is undefined. */
export function beginDraft(path: string, base?: Base & { readonly contents: string }): void {
  const text = base?.contents ?? '';
  setDraft(path, { text: toTextarea(text), lineEndings: detectLineEndings(text), base });
}

/**
 * Makes a draft replace a newer value, and merges that value's changes into its text. A value that
 * the editor cannot hold is not merged.
 */
export function rebaseDraft(draft: Draft, base: Base): Draft {
  const { contents, version } = base;
  if (!isEditable(contents)) return { ...draft, base };
  const oldContents = draft.base?.contents;
  const text = mergeLines({
    base: typeof oldContents === 'string' ? toTextarea(oldContents) : '',
    mine: draft.text,
    theirs: toTextarea(contents),
    theirLabel: `version ${version}`,
  });
  return { text, lineEndings: detectLineEndings(contents), base };
}

export function hasUnsavedText({ text, base, status }: Draft): boolean {
  const contents = base?.contents ?? '';
  return status !== 'saved' && (typeof contents !== 'string' || text !== toTextarea(contents));
}

addEventListener('beforeunload', (event) => {
  const drafts = [...draftsByActor.value.values()].flatMap((byPath) => [...byPath.values()]);
  if (drafts.some(hasUnsavedText)) event.preventDefault();
});
