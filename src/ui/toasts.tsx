/** Toast notifications for completed actions, with an undo button where possible. */
import { signal } from '@preact/signals';
import { Sign } from './status-icons.js';

export interface Note {
  readonly text: string;
  readonly isTrouble?: boolean;
  /** A new toast replaces any earlier toast with the same key. */
  readonly about?: string;
  readonly way?: { readonly text: string; readonly go: () => void };
}

/** How long an error or an undoable toast stays visible. */
const SHOWN_MS = 60_000;
const SAID_MS = 8_000;
const SHOWN_MAX = 3;

const notes = signal<readonly Note[]>([]);

export function tell(note: Note): void {
  const others = notes.value.filter(({ about }) => about === undefined || about !== note.about);
  notes.value = [...others, note].slice(-SHOWN_MAX);
  setTimeout(() => dismiss(note), note.way || note.isTrouble ? SHOWN_MS : SAID_MS);
}

function dismiss(note: Note): void {
  notes.value = notes.value.filter((other) => other !== note);
}

export function Notes() {
  return (
    <div class="notes" role="status">
      {notes.value.map((note) => (
        <p key={note} class="said">
          <Sign name={note.isTrouble ? 'risk' : 'well'} />
          <span>{note.text}</span>
          {note.way && (
            <button
              type="button"
              onClick={() => {
                dismiss(note);
                note.way!.go();
              }}
            >
              {note.way.text}
            </button>
          )}
          <button type="button" class="quiet" aria-label="Close" onClick={() => dismiss(note)}>
            <Sign name="close" />
          </button>
        </p>
      ))}
    </div>
  );
}
