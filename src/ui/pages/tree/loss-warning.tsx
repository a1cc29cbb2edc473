/** The warnings of the dialogs that replace or delete values. */
import type { ComponentChildren } from 'preact';
import { Icon } from '../../components/status-icons.js';

export function Warning({ children }: { readonly children: ComponentChildren }) {
  return (
    <p class="error">
      <Icon name="risk" />
      <span>{children}</span>
    </p>
  );
}

/** Warns if the member has given a reason why the history will not keep a value. */
export function LossWarning({ reason }: { readonly reason: string | undefined }) {
  if (reason === undefined) return null;
  return (
    <Warning>
      <b>Treat this as permanent.</b> What is there now cannot be restored: {reason}.
    </Warning>
  );
}
