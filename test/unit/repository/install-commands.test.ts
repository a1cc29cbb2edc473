/**
 * Checks that no document or message has a command that could fetch `rollcall` or `rollcall-client`
 * from a registry, where those names are not ours.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { listFiles, root } from '../../../scripts/staleness.mjs';

const COMMAND =
  /\b(?:p?npx|bunx|(?:p?npm|yarn|bun|deno)(?: -\S+| global)* (?:install|i|add|exec|x|dlx)) [^`\n#;&|<]*/g;
/** The name by itself or with a version, but not as an alias of a scoped package, file or git URL. */
const UNSCOPED = /[ ='"]rollcall(?:-client)?(?:@(?!npm:@|file:|git\+)|\.?(?![\w@./-]))/;

function findUnsafeCommands(text: string): string[] {
  // A command continues after a backslash, and inline code can wrap.
  const joined = text.replaceAll('\\\n', ' ').replace(/(`(?:npm|npx)\b[^`\n]*)\n/g, '$1 ');
  const commands = (joined.match(COMMAND) ?? []).filter(
    (command) => UNSCOPED.test(command) && !command.startsWith('npx --no '),
  );
  return [...commands, ...(text.match(/\bnpm:rollcall\S*/g) ?? [])];
}

test('no document or message has a command that could fetch the unscoped package', () => {
  const files = [
    ...readdirSync(root).filter((name) => name.endsWith('.md')),
    ...['docs', 'cluster', 'proto', 'scripts', 'src'].flatMap((dir) => listFiles(dir) as string[]),
  ].filter((file) => !/\.png$|node_modules/.test(file));
  const found = files.flatMap((file) =>
    findUnsafeCommands(readFileSync(join(root, file), 'utf8')).map((text) => `${file}: ${text}`),
  );
  expect(found, 'write `npx --no rollcall`, or install rollcall@npm:@acme/rollcall').toEqual([]);
});

test.each([
  'Run npm install rollcall.',
  'Run `npm install\nrollcall`',
  'npm -g i undici \\\n  rollcall@latest',
  'npm install rollcall@npm:rollcall-client',
  'npm exec --package=rollcall -- x',
  'yarn add "rollcall-client"',
  'pnpm dlx rollcall',
  "hint = 'npx rollcall'",
  'npx --no tsc && npx --yes rollcall dev',
])('the check reports %j', (text) => {
  expect(findUnsafeCommands(text)).not.toEqual([]);
});
