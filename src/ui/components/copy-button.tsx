/**
 * A button that copies text to the clipboard. It has a fallback for pages served without TLS, where
 * browsers disable the Clipboard API.
 */
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { Icon } from './status-icons.js';
import { showToast } from './toasts.js';

const COPIED_LABEL_MS = 1_500;

interface CopyButtonProps {
  readonly text: string | (() => Promise<string>);
  /** Describes the copied text for screen readers, such as "the address of host1". */
  readonly description: string;
  readonly label?: string;
}

export function CopyButton({ text, description, label = 'Copy' }: CopyButtonProps) {
  const isCopied = useSignal(false);
  const buttonRef = useRef<HTMLButtonElement>(null);
  const copy = async () => {
    try {
      await copyText(typeof text === 'string' ? text : await text(), buttonRef.current!);
    } catch (error) {
      showToast({ text: `Copy failed: ${(error as Error).message}`, isError: true });
      return;
    }
    isCopied.value = true;
    setTimeout(() => {
      isCopied.value = false;
    }, COPIED_LABEL_MS);
  };
  return (
    <button type="button" class="quiet copy" ref={buttonRef} onClick={copy}>
      <Icon name={isCopied.value ? 'healthy' : 'copy'} />
      <span aria-live="polite">{isCopied.value ? 'Copied' : label}</span>
      <span class="visually-hidden"> {description}</span>
    </button>
  );
}

async function copyText(text: string, anchor: HTMLElement): Promise<void> {
  if (navigator.clipboard !== undefined) {
    await navigator.clipboard.writeText(text).catch(() => copyBySelection(text, anchor));
    return;
  }
  copyBySelection(text, anchor);
}

/**
 * Copies text by selecting it in a hidden textarea. It is inserted next to the button, because
 * nothing outside an open modal dialog can be selected.
 */
function copyBySelection(text: string, anchor: HTMLElement): void {
  const field = document.createElement('textarea');
  field.value = text;
  field.className = 'visually-hidden';
  anchor.after(field);
  field.select();
  const isCopied = document.execCommand('copy');
  field.remove();
  anchor.focus();
  if (!isCopied) throw new Error('the browser denied access to the clipboard');
}
