/** What has just been done, with the way back where there is one. */
import { signal } from '@preact/signals';
import { Sign } from './status-icons.js';

export interface Note {
  readonly text: string;
  readonly isTrouble?: boolean;
  /** What was said of the same before is over. */
  readonly about?: string;
  readonly way?: { readonly text: string; readonly go: () => void };
}

/** What can be taken back stays for long. */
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
