/**
 * Shows the CLI command equivalent to a UI action, so that operators can learn it and paste it
 * during an incident.
 */
import { quoted } from '../lib/shell-quote.js';
import { CopyButton } from './copy.js';
import { place } from './router.js';

/** Builds a `rollcall` command line. Options with an empty value are omitted. */
export function command(
  words: readonly string[],
  options: Readonly<Record<string, string>> = {},
): string {
  const { namespace = '' } = place.peek().query;
  const said = Object.entries({ ...options, namespace }).filter(([, value]) => value !== '');
  const flags = said.flatMap(([name, value]) => [`--${name}`, quoted(value)]);
  return ['rollcall', ...words.map(quoted), ...flags].join(' ');
}

export function Command({ text }: { readonly text: string }) {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton text={text} what="the command" />
    </div>
  );
}
