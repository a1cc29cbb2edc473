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

function findSection(anchor: string): string {
  const sections = renderedDocs.split(/^#+ /m);
  return sections.find((text) => toAnchor(text.split('\n')[0]!) === anchor) ?? '';
}

const toAnchor = (title: string) => title.toLowerCase().replaceAll(' ', '-');

/** Returns the section that describes the flag: the command's own, or the one that it refers to. */
function findDescribingSection(title: string, flag: string): string {
  const section = findSection(toAnchor(title));
  const references = [...section.matchAll(/^\[.+\]\(#(.+)\): (.+)$/gm)];
  const reference = references.find(([, , flags]) => flags!.includes(`\`${flag}\``));
  return reference === undefined ? section : findSection(reference[1]!);
}

/** Returns the options of a command and its visible subcommands that their sections do not list. */
function findMissingOptions(command: Command, title: string, name: string): string[] {
  const help = command.createHelp();
  const missing = command.options
    .filter((option) => {
      const description = help.optionDescription(option).replaceAll('<', '&lt;');
      const row = `| \`${option.flags}\` | ${description} |`;
      const section = findDescribingSection(title, option.long!).replaceAll('\\|', '|');
      return !option.hidden && !section.includes(row);
    })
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
