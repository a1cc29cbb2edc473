/** Finds the examples of a document, so that tests run its text and not a copy. */
import { readFileSync } from 'node:fs';
import { type CodeBlock, readCodeBlocks } from '../system/languages.js';

export const SHELL_LANGUAGES = ['sh', 'bash', 'shell', 'zsh', 'console'];

/** Returns whether the block contains `marker`, or directly follows that line, such as a heading. */
export function hasMarker({ text, precedingLine }: CodeBlock, marker: string): boolean {
  return text.includes(marker) || precedingLine === marker;
}

/** Returns the first code block of the document that is in one of `languages` and has `marker`. */
export function findBlock(document: string, marker: string, ...languages: string[]): string {
  for (const block of readCodeBlocks(document))
    if (languages.includes(block.language) && hasMarker(block, marker)) return block.text;
  throw new Error(`${document} has no ${languages.join(' or ')} block with "${marker}"`);
}

/**
 * Returns the commands of a shell block, without prompts, output and `rollcall dev`.
 * test/unit/repository/shell-blocks.test.ts finds the calls, so pass a literal as `marker`, and a
 * literal or a constant of the same file as `document`.
 */
export function findShellBlock(document: string, marker: string): string {
  const text = findBlock(document, marker, ...SHELL_LANGUAGES);
  const commands = text.startsWith('$ ') ? text.match(/(?<=^\$ ).*\n/gm)!.join('') : text;
  return commands.replace(/^rollcall dev\b.*\n/m, '');
}

/** Returns the first inline code of the document that begins with `prefix`. */
export function findInlineCommand(document: string, prefix: string): string {
  const text = readFileSync(new URL(`../../../${document}`, import.meta.url), 'utf8');
  const command = text.split('`').find((part) => part.startsWith(prefix));
  if (command === undefined) throw new Error(`${document} has no command "${prefix}"`);
  return command;
}
