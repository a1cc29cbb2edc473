import { expect, it } from 'vitest';
import { expandLegacyAliases, validateHelpArgs } from '../../../src/cli/help.js';
import { createProgram } from '../../../src/cli/program.js';

const program = await createProgram([]);
const listedCommands = program.commands.map((command) => command.name());

it.each([
  ['member remove r2 --dry-run', 'members remove r2 --dry-run'],
  [
    '--endpoints member:1 member transfer-leader r2',
    '--endpoints member:1 members transfer-leader r2',
  ],
  ['session show 0x14c -o json', 'sessions show 0x14c -o json'],
  ['service set web --expect 3', 'services set web --expect 3'],
  ['callers web --limit 3', 'services callers web --limit 3'],
  ['audit --limit 3', 'events audit --limit 3'],
  ['slow --since 1h', 'events slow --since 1h'],
  ['export /config', 'tree export /config'],
  ['import - --to /copy', 'tree import - --to /copy'],
  ['demo --for 1s', 'dev --demo --for 1s'],
])(
  'the legacy command `%s` is rewritten to the valid command `%s` and is no longer listed',
  (legacyLine, currentLine) => {
    const line = expandLegacyAliases(legacyLine.split(' '));
    expect(line.join(' ')).toBe(currentLine);
    expect(() => validateHelpArgs(program, line)).not.toThrow();
    expect(listedCommands).not.toContain(legacyLine.replace(/^--endpoints \S+ /, '').split(' ')[0]);
  },
);

it.each(['register member -- audit', 'tree ls /service', '', '--help', 'constructor'])(
  'leaves `%s` unchanged, because only a legacy name in the command position is rewritten',
  (line) => {
    expect(expandLegacyAliases(line.split(' ')).join(' ')).toBe(line);
  },
);
