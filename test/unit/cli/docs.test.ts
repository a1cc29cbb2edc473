/**
 * Checks that docs/reference/cli.md matches the CLI by rendering it from the command definitions.
 */
import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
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

/** Returns the options of a command and its visible subcommands that their sections do not list. */
function findMissingOptions(command: Command, title: string, name: string): string[] {
  const help = command.createHelp();
  const section = renderedDocs.split(/^#+ /m).find((text) => text.startsWith(`${title}\n`)) ?? '';
  const missing = command.options
    .filter(
      ({ hidden, flags }) =>
        !hidden && !section.includes(`| \`${flags.replaceAll('|', '\\|')}\` |`),
    )
    .map(({ flags }) => `${name} ${flags}`);
  const missingInSubcommands = help.visibleCommands(command).flatMap((subcommand) => {
    const fullName = `${name} ${subcommand.name()}`;
    return findMissingOptions(subcommand, fullName, fullName);
  });
  return [...missing, ...missingInSubcommands];
}

it('the CLI reference lists every visible option in the section of its command', () => {
  expect(findMissingOptions(program, 'Options of every command', 'rollcall')).toEqual([]);
});

it('the CLI reference shows option defaults and examples', () => {
  expect(renderedDocs).toMatch(/^\| `--check-interval <duration>` \| .+ \(default: 5s\) \|$/m);
  expect(renderedDocs).toContain('$ rollcall register web -- node server.js');
});
