/**
 * Checks that docs/reference/cli.md matches the CLI by rendering it from the command definitions.
 */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { CLI_DOCS, renderCliDocs } from '../../../scripts/cli-docs.mjs';
import { createProgram } from '../../../src/cli/program.js';

const program = await createProgram([]);
const renderedDocs: string = renderCliDocs(program);

it('docs/reference/cli.md matches the output of `node scripts/cli-docs.mjs --write`', () => {
  const committedDocs = readFileSync(new URL(`../../../${CLI_DOCS}`, import.meta.url), 'utf8');
  expect(committedDocs).toBe(renderedDocs);
});

it('the CLI reference includes every visible command and no hidden one', () => {
  const names = program
    .createHelp()
    .visibleCommands(program)
    .map((command) => command.name());
  for (const name of names.filter((commandName) => commandName !== 'help')) {
    expect(renderedDocs).toContain(`\n## rollcall ${name}\n`);
  }
  expect(renderedDocs).not.toContain('__complete');
  expect(renderedDocs).not.toContain('--exit-with-parent');
});

it('the CLI reference shows option defaults and examples', () => {
  expect(renderedDocs).toMatch(/^\| `--check-interval <duration>` \| .+ \(default: 5s\) \|$/m);
  expect(renderedDocs).toContain('$ rollcall register web -- node server.js');
});
