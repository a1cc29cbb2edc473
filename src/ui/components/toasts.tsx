/** Toast notifications for completed actions, with an undo button where possible. */
import { signal } from '@preact/signals';
import { onIdentityChange } from '../data/identity.js';
import { Icon } from './status-icons.js';

export interface Toast {
  readonly text: string;
  readonly isError?: boolean;
  /** A new toast replaces any earlier toast with the same key. */
  readonly dedupeKey?: string;
  readonly action?: { readonly text: string; readonly onClick: () => void };
}

/** How long an error or an undoable toast stays visible. */
const LONG_TOAST_MS = 60_000;
const SHORT_TOAST_MS = 8_000;
const VISIBLE_TOASTS_MAX = 3;

const toasts = signal<readonly Toast[]>([]);

onIdentityChange(() => {
  toasts.value = [];
});

export function showToast(toast: Toast): void {
  const otherToasts = toasts.value.filter(
    ({ dedupeKey }) => dedupeKey === undefined || dedupeKey !== toast.dedupeKey,
  );
  toasts.value = [...otherToasts, toast].slice(-VISIBLE_TOASTS_MAX);
  setTimeout(() => dismiss(toast), toast.action || toast.isError ? LONG_TOAST_MS : SHORT_TOAST_MS);
}

function dismiss(toast: Toast): void {
  toasts.value = toasts.value.filter((other) => other !== toast);
}

export function ToastList() {
  return (
    <div class="toasts" role="status">
      {toasts.value.map((toast) => (
        <p key={toast} class="toast">
          <Icon name={toast.isError ? 'risk' : 'healthy'} />
          <span>{toast.text}</span>
          {toast.action && (
            <button
              type="button"
              onClick={() => {
                dismiss(toast);
                toast.action!.onClick();
              }}
            >
              {toast.action.text}
            </button>
          )}
          <button type="button" class="quiet" aria-label="Close" onClick={() => dismiss(toast)}>
            <Icon name="close" />
          </button>
        </p>
      ))}
    </div>
  );
}
