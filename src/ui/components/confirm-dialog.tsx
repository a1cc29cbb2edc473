/**
 * The confirmation dialog for an action. It shows the effect, the target and the cluster, asks for
 * a reason, and gives the equivalent CLI command. It stays open until the member responds, so that
 * the UI only ever shows changes that took effect.
 */

import { type Signal, signal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ApiError } from '../data/api-client.js';
import { onIdentityChange } from '../data/identity.js';
import { describeScope } from '../data/scope.js';
import { canAct, retryNow } from '../data/view-feed.js';
import { Command } from './cli-command.js';
import { type Choices, Field, Select } from './form-controls.js';
import { Icon } from './status-icons.js';
import { showToast, type Toast } from './toasts.js';

interface ActionButtonProps {
  readonly kind?: 'main' | 'link';
  readonly onClick: () => void;
  readonly children: ComponentChildren;
}

/** A button that starts a write. It is disabled while writes are unavailable. */
export function ActionButton({ kind, onClick, children }: ActionButtonProps) {
  return (
    <button type="button" class={kind} disabled={!canAct.value} onClick={onClick}>
      {children}
    </button>
  );
}

export interface DialogInputs {
  readonly reason: string;
  /** The value of the selected option. */
  readonly choice: string;
}

export interface ConfirmDialogSpec {
  /** The action, such as "Drain web/a". The dialog adds the cluster and the namespace. */
  readonly title: string;
  readonly body: ComponentChildren;
  readonly choice?: Choices;
  /** Returns whether a reason is required. If absent, the reason is optional. */
  readonly needsReason?: (inputs: DialogInputs) => boolean;
  /** Text that the user must type to confirm a high-risk action. */
  readonly confirmText?: string;
  readonly command: (inputs: DialogInputs) => string;
  readonly button: string | ((inputs: DialogInputs) => string);
  readonly isDestructive?: boolean;
  /** Whether the dialog needs extra width, for example to show a diff. */
  readonly isWide?: boolean;
  /** Performs the action. Throws an `ApiError` if it fails. Without it, the button is disabled. */
  readonly execute?: (inputs: DialogInputs) => Promise<Toast>;
}

const activeDialog = signal<ConfirmDialogSpec | undefined>(undefined);

export function showConfirmDialog(dialog: ConfirmDialogSpec): void {
  activeDialog.value = dialog;
}

/** Replaces a dialog if it is still open. What the user has entered stays. */
export function replaceConfirmDialog(
  dialog: ConfirmDialogSpec,
  replacement: ConfirmDialogSpec,
): void {
  if (activeDialog.value === dialog) activeDialog.value = replacement;
}

function close(): void {
  activeDialog.value = undefined;
}

// A dialog belongs to the user and the page that opened it.
onIdentityChange(close);
addEventListener('hashchange', close);

export function ActiveConfirmDialog() {
  const dialog = activeDialog.value;
  return dialog === undefined ? null : <ConfirmDialog dialog={dialog} />;
}

/** Returns the ref of a `dialog` that is modal for as long as its component is mounted. */
function useModalDialog() {
  const dialogRef = useRef<HTMLDialogElement>(null);
  // Focus the dialog before the next key press. `useEffect` would wait for an animation frame and
  // lose what is typed meanwhile.
  useLayoutEffect(() => {
    const previousFocus = document.activeElement;
    dialogRef.current!.showModal();
    dialogRef.current!.querySelector('input')!.focus();
    return () => {
      // Restore the focus in a microtask, because nothing outside a modal dialog can be focused
      // until it is gone.
      if (previousFocus instanceof HTMLElement) queueMicrotask(() => previousFocus.focus());
    };
  }, []);
  return dialogRef;
}

function ConfirmDialog({ dialog }: { readonly dialog: ConfirmDialogSpec }) {
  const dialogRef = useModalDialog();
  const reason = useSignal('');
  const choice = useSignal(dialog.choice?.options[0]?.[0] ?? '');
  const typedText = useSignal('');
  const isSubmitting = useSignal(false);
  const apiError = useSignal<ApiError | undefined>(undefined);
  // A retry fails if an earlier attempt was applied, so its error does not prove the opposite.
  const mayBeApplied = useSignal(false);
  const inputs = { reason: reason.value.trim(), choice: choice.value };
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    isSubmitting.value = true;
    apiError.value = undefined;
    try {
      showToast(await dialog.execute!(inputs));
      if (dialogRef.current) close();
    } catch (error) {
      apiError.value = error instanceof ApiError ? error : new ApiError('FAILED', `${error}`, true);
      mayBeApplied.value ||= apiError.value.isOutcomeUnknown;
      // The user has closed the dialog in the meantime, and must still learn of the failure.
      if (!dialogRef.current) showToast({ text: apiError.value.message, isError: true });
    }
    isSubmitting.value = false;
  };
  const isReasonRequired = dialog.needsReason?.(inputs) === true;
  const isConfirmed = dialog.confirmText === undefined || typedText.value === dialog.confirmText;
  const buttonLabel = typeof dialog.button === 'string' ? dialog.button : dialog.button(inputs);
  return (
    <dialog
      ref={dialogRef}
      class={dialog.isWide ? 'wide-box' : ''}
      aria-labelledby="question"
      onClose={close}
    >
      <form onSubmit={submit}>
        <h2 id="question">
          {dialog.title} in {describeScope()}?
        </h2>
        <div class="body">{dialog.body}</div>
        <fieldset disabled={isSubmitting.value}>
          <ExtraFields dialog={dialog} typedText={typedText} choice={choice} />
          <Field
            label={isReasonRequired ? 'Reason' : 'Reason (optional)'}
            text={reason}
            isRequired={isReasonRequired}
          />
        </fieldset>
        {apiError.value && <DialogError error={apiError.value} mayBeApplied={mayBeApplied.value} />}
        <div class="buttons">
          <button type="button" onClick={close}>
            Cancel
          </button>
          <button
            type="submit"
            class={dialog.isDestructive ? 'main danger' : 'main'}
            disabled={isSubmitting.value || !isConfirmed || !canAct.value || !dialog.execute}
          >
            {isSubmitting.value ? 'Applying …' : buttonLabel}
          </button>
        </div>
        <p class="command-label">Equivalent command</p>
        <Command text={dialog.command(inputs)} />
      </form>
    </dialog>
  );
}

interface ExtraFieldsProps {
  readonly dialog: ConfirmDialogSpec;
  readonly typedText: Signal<string>;
  readonly choice: Signal<string>;
}

function ExtraFields({ dialog, typedText, choice }: ExtraFieldsProps) {
  const choose = (option: string) => {
    choice.value = option;
  };
  return (
    <>
      {dialog.confirmText !== undefined && (
        <Field label={`Type “${dialog.confirmText}” to confirm`} text={typedText} />
      )}
      {dialog.choice && <Select {...dialog.choice} value={choice.value} onSelect={choose} />}
    </>
  );
}

interface DialogErrorProps {
  readonly error: ApiError;
  readonly mayBeApplied: boolean;
}

function DialogError({ error, mayBeApplied }: DialogErrorProps) {
  const closeAndRefresh = () => {
    close();
    retryNow();
  };
  return (
    <p class="error" role="alert">
      <Icon name="risk" />
      {mayBeApplied ? (
        <span>
          The change may or may not have been applied. {error.message}{' '}
          <button type="button" onClick={closeAndRefresh}>
            Refresh
          </button>
        </span>
      ) : (
        <span>The change was not applied. {error.message}</span>
      )}
    </p>
  );
}
