/**
 * Shows the CLI command equivalent to a UI action, so that operators can learn it and paste it
 * during an incident.
 */
import { shellQuote } from '../../common/lib/shell-quote.js';
import { getNamespace } from '../data/scope.js';
import { CopyButton } from './copy-button.js';

/** Builds a `rollcall` command line for the current namespace. Empty options are omitted. */
export function formatCommand(
  args: readonly string[],
  options: Readonly<Record<string, string>> = {},
): string {
  const namespace = getNamespace() ?? '';
  const presentOptions = Object.entries({ ...options, namespace }).filter(
    ([, value]) => value !== '',
  );
  const flags = presentOptions.flatMap(([name, value]) => [`--${name}`, shellQuote(value)]);
  return ['rollcall', ...args.map(shellQuote), ...flags].join(' ');
}

export function Command({ text }: { readonly text: string }) {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton text={text} description="the command" />
    </div>
  );
}
