/**
 * Tests help requests: help for an unknown command or option fails with a suggestion, and every
 * valid request shows help.
 */
import { describe, expect, it } from 'vitest';
import { normalizeHelpCommand, validateHelpArgs } from '../../../src/cli/help.js';
import { createProgram } from '../../../src/cli/program.js';

const program = await createProgram([]);
const validateHelpRequest = (line: string) => () =>
  validateHelpArgs(program, normalizeHelpCommand(line.split(' ')));

describe('help requests', () => {
  it.each([
    'lokc --help',
    '--help lokc',
    'help lokc',
    '--endpoints a:1 statsu -h',
    'tree lisst --help',
    'help bench lod',
    'members remov --help',
    'status --outptu json --help',
    'status more --help',
  ])(
    'rejects the help request `%s`, which contains an unknown command, option or argument',
    (line) => {
      expect(validateHelpRequest(line)).toThrowErrorMatchingSnapshot();
    },
  );

  it.each([
    '--help',
    'help',
    '--help --all',
    'help tree list',
    'status -o json --help',
    'call web /x --timeout=5 --help',
    'call web -X POST --help',
    'watch web --exec -- ls --what --help',
    'drain web/a web/b web/c --help',
    'tree set /a b --if-version 3 --help',
    'members -o json --help',
    'events --since 1h --help',
  ])('accepts the help request `%s`', (line) => {
    expect(validateHelpRequest(line)).not.toThrow();
  });

  it('the default help lists only common commands and options, and points to the full help for the rest', async () => {
    const shortHelp = program.helpInformation();
    for (const name of ['register', 'split', 'rollout']) expect(shortHelp).toContain(`  ${name} `);
    expect(shortHelp).not.toContain('deregister [options]');
    expect(shortHelp).toMatch(/\d+ .*\d+ .*rollcall help --all/);
    const register = program.commands.find((command) => command.name() === 'register')!;
    expect(register.helpInformation()).toMatch(/\d+ .*rollcall register --help --all/);
    const split = program.commands.find((command) => command.name() === 'split')!;
    expect(split.helpInformation()).toContain('1 more option: ');
    const fullHelpProgram = await createProgram(['--help', '--all']);
    expect(fullHelpProgram.helpInformation()).toContain('deregister [options]');
  });
});
