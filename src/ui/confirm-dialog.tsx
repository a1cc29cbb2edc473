/**
 * The confirmation dialog for an action. It shows the effect, the target and the cluster, asks for
 * a reason, and gives the equivalent CLI command. It stays open until the member responds, so that
 * the UI only ever shows changes that took effect.
 */

import { type Signal, signal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Refusal } from './api-client.js';
import { Command } from './commands.js';
import { canAct, tryNow } from './feed.js';
import { type Choices, Field, Select } from './fields.js';
import { Sign } from './status-icons.js';
import { type Note, tell } from './toasts.js';

interface Acting {
  readonly kind?: 'main' | 'link';
  readonly go: () => void;
  readonly children: ComponentChildren;
}

/** A button that starts a write. It is disabled while writes are unavailable. */
export function Act({ kind, go, children }: Acting) {
  return (
    <button type="button" class={kind} disabled={!canAct.value} onClick={go}>
      {children}
    </button>
  );
}

export interface Answers {
  readonly reason: string;
  /** The value of the selected option. */
  readonly choice: string;
}

export interface Question {
  readonly title: string;
  readonly body: ComponentChildren;
  readonly choice?: Choices;
  /** Returns whether a reason is required. If absent, the reason is optional. */
  readonly needsReason?: (answers: Answers) => boolean;
  /** Text that the user must type to confirm a high-risk action. */
  readonly typed?: string;
  readonly command: (answers: Answers) => string;
  readonly button: string | ((answers: Answers) => string);
  readonly isDangerous?: boolean;
  /** Whether the dialog needs extra width, for example to show a diff. */
  readonly isWide?: boolean;
  /** Performs the action. Throws an `ApiError` if it fails. */
  readonly act: (answers: Answers) => Promise<Note>;
}

const asked = signal<Question | undefined>(undefined);

export function put(question: Question): void {
  asked.value = question;
}

function close(): void {
  asked.value = undefined;
}

export function OpenQuestion() {
  const question = asked.value;
  return question === undefined ? null : <QuestionBox question={question} />;
}

function QuestionBox({ question }: { readonly question: Question }) {
  const box = useRef<HTMLDialogElement>(null);
  const reason = useSignal('');
  const choice = useSignal(question.choice?.options[0]?.[0] ?? '');
  const typed = useSignal('');
  const isWriting = useSignal(false);
  const refusal = useSignal<Refusal | undefined>(undefined);
  // Focus the dialog before the next key press. `useEffect` would wait for an animation frame and
  // lose what is typed meanwhile.
  useLayoutEffect(() => {
    const before = document.activeElement;
    box.current!.showModal();
    box.current!.querySelector('input')!.focus();
    return () => {
      // Restore the focus in a microtask, because nothing outside a modal dialog can be focused
      // until it is gone.
      if (before instanceof HTMLElement) queueMicrotask(() => before.focus());
    };
  }, []);
  const answers = { reason: reason.value.trim(), choice: choice.value };
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    isWriting.value = true;
    refusal.value = undefined;
    try {
      tell(await question.act(answers));
      close();
    } catch (error) {
      refusal.value = error instanceof Refusal ? error : new Refusal('FAILED', `${error}`, true);
    }
    isWriting.value = false;
  };
  const isExplained = question.needsReason?.(answers) === true;
  const isTyped = question.typed === undefined || typed.value === question.typed;
  const button = typeof question.button === 'string' ? question.button : question.button(answers);
  return (
    <dialog
      ref={box}
      class={question.isWide ? 'wide-box' : ''}
      aria-labelledby="question"
      onClose={close}
    >
      <form onSubmit={submit}>
        <h2 id="question">{question.title}</h2>
        <div class="body">{question.body}</div>
        <fieldset disabled={isWriting.value}>
          <Fields question={question} typed={typed} choice={choice} />
          <Field
            label={isExplained ? 'Reason' : 'Reason (optional)'}
            text={reason}
            isRequired={isExplained}
          />
        </fieldset>
        {refusal.value && <Refused refusal={refusal.value} />}
        <div class="buttons">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button
            type="submit"
            class={question.isDangerous ? 'main danger' : 'main'}
            disabled={isWriting.value || !isTyped || !canAct.value}
          >
            {isWriting.value ? 'Applying …' : button}
          </button>
        </div>
        <p class="as-command">Equivalent command</p>
        <Command text={question.command(answers)} />
      </form>
    </dialog>
  );
}

interface Besides {
  readonly question: Question;
  readonly typed: Signal<string>;
  readonly choice: Signal<string>;
}

function Fields({ question, typed, choice }: Besides) {
  const choose = (chosen: string) => {
    choice.value = chosen;
  };
  return (
    <>
      {question.typed !== undefined && (
        <Field label={`Type “${question.typed}” to confirm`} text={typed} />
      )}
      {question.choice && <Select {...question.choice} value={choice.value} choose={choose} />}
    </>
  );
}

function Refused({ refusal }: { readonly refusal: Refusal }) {
  const lookAgain = () => {
    close();
    tryNow();
  };
  return (
    <p class="refused" role="alert">
      <Sign name="risk" />
      {refusal.isUnknown ? (
        <span>
          The change may or may not have been applied. {refusal.message}{' '}
          <button type="button" onClick={lookAgain}>
            Refresh
          </button>
        </span>
      ) : (
        <span>The change was not applied. {refusal.message}</span>
      )}
    </p>
  );
}
