/**
 * Checks that every `rollcall` command line in the docs uses only commands, options and arguments
 * that exist.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { validateHelpArgs } from '../../../src/cli/help.js';
import { createProgram } from '../../../src/cli/program.js';

const ROOT = new URL('../../../', import.meta.url);
const DOC_FILES = [
  'README.md',
  ...readdirSync(new URL('docs', ROOT), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`),
];
const program = await createProgram([]);

/**
 * Returns the arguments of each `rollcall` command that starts a line in a shell code block of the
 * document.
 */
function extractCommandLines(docFile: string): string[] {
  const text = readFileSync(new URL(docFile, ROOT), 'utf8').replace(/\\\n\s*/g, ' ');
  const blocks = [...text.matchAll(/^```(?:sh|text|console)\n([\s\S]*?)^```$/gm)];
  return blocks.flatMap(([, block]) =>
    [...block!.matchAll(/^\s*(?:\$ )?(?:npx )?rollcall ([a-z-].*)$/gm)].map(([, line]) => line!),
  );
}

/** Splits a command line into unquoted words, up to the first shell operator or comment. */
function splitShellWords(line: string): string[] {
  const words = line.match(/(?:'[^']*'|"[^"]*"|[^\s'"])+/g) ?? [];
  const end = words.findIndex((word) => /^(?:#|\||&|;|>|<|2>|>\/)/.test(word));
  const commandWords = end < 0 ? words : words.slice(0, end);
  return commandWords.map((word) => word.replace(/["']/g, ''));
}

test.each(DOC_FILES)('every rollcall command line in %s parses without error', (docFile) => {
  const invalidLines = extractCommandLines(docFile).flatMap((line) => {
    try {
      validateHelpArgs(program, splitShellWords(line));
      return [];
    } catch (error) {
      return [`${line}: ${(error as Error).message}`];
    }
  });
  expect(invalidLines).toEqual([]);
});

test('no example or deployment file combines TLS certificates with --insecure', () => {
  const files = ['cluster/systemd/member.env', 'cluster/kubernetes/base/members.yaml'];
  const deploymentConfigs = files.map((file) => readFileSync(new URL(file, ROOT), 'utf8'));
  const tlsExamples = [...DOC_FILES.flatMap(extractCommandLines), ...deploymentConfigs].filter(
    (text) => /tls[-_]/i.test(text),
  );
  expect(tlsExamples.length).toBeGreaterThan(files.length);
  expect(tlsExamples.filter((text) => /insecure/i.test(text))).toEqual([]);
});

test('the search for example commands in the docs finds more than 100 command lines', () => {
  expect(DOC_FILES.flatMap(extractCommandLines).length).toBeGreaterThan(100);
});
